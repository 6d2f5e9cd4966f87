package inspection

import (
	"cmp"
	"context"
	"errors"
	"net"
	"os"
	"os/user"
	"path/filepath"
	"sync"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/dump"
	"github.com/keepmesh/keepmesh/internal/lan"
	"github.com/keepmesh/keepmesh/internal/script"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/settings/translate"
	"github.com/keepmesh/keepmesh/internal/track"
	"github.com/keepmesh/keepmesh/internal/util/account"
	"github.com/keepmesh/keepmesh/internal/util/fsguard"
)

// dumpSnapshotTimeout is how long a dump waits for the vrrp process, which may be late on a busy machine.
const dumpSnapshotTimeout = time.Second

// Dumps writes keepalived's dump files, and the copies for config_save_dir (savedir.go).
type Dumps struct {
	*sources
	mu sync.Mutex // serialises writing dumps
}

// Subscriptions returns the events that the service handles.
func (s *Dumps) Subscriptions() host.Service {
	return host.Service{Name: "dumps", HandOver: host.Stateless, Prepare: s.prepareSaving, FromGuardian: s.fromGuardian}
}

func (s *Dumps) fromGuardian(m *ipc.Message) {
	if m.Dump != nil {
		go s.write(m.Dump)
	}
}

// write writes one of keepalived's dump files from a fresh snapshot, and returns when it is
// done. The loop must not call it.
func (s *Dumps) write(wanted *ipc.Dump) {
	n := s.proc.NodeStatusWithin(context.Background(), dumpSnapshotTimeout)
	snap := s.proc.LastSnapshot()
	write := fromLoop(s.ctx, s.proc, func() func() {
		if n.VRRPSilent {
			s.log.Warn("the vrrp process does not reply, dumping its last report", "as_of", n.AsOf)
		}
		return s.prepareDump(wanted, &snap)
	})
	if write != nil {
		write()
	}
}

// prepareDump runs on the loop. It returns the part that accesses files, which must not, or nil.
func (s *Dumps) prepareDump(wanted *ipc.Dump, snap *ipc.Snapshot) (write func()) {
	kind, model := wanted.Kind, s.proc.Model()
	if model == nil {
		s.log.Error("cannot write a dump, because the configuration is not loaded yet or can no longer be parsed", "kind", kind)
		return nil
	}
	env := s.env()
	if s.proc.Settings().MaskedDumps {
		model = dump.Masked(model)
	}
	if wanted.Clear {
		s.proc.ClearStatistics()
	}
	var servers []dump.Server
	checks := kind == ipc.DumpData && s.lvs.Balancer() != nil && !s.proc.Settings().LVS.Off
	if checks {
		servers = s.lvs.Balancer().Dump()
	}
	wrote := func(kind any, err error) {
		if err != nil {
			s.log.Error("cannot write a dump", "kind", kind, "err", err)
		}
	}
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		wrote(kind, dump.Write(kind, "", "", model, snap, env))
		if kind == ipc.DumpData {
			wrote("parent", dump.WriteParent("", model, env))
		}
		if checks {
			wrote("checks", dump.WriteChecks("", model, servers, env))
		}
	}
}

// env collects the facts about this host that dumps and SNMP show.
func (s *sources) env() dump.Env {
	env := dump.Env{User: lookupIDs, Executable: executable}
	if files := s.trackers.FileStates(); files != nil {
		values := map[string]int64{}
		for _, f := range files {
			values[f.ID] = int64(f.Value)
		}
		env.FileValue = func(name string) int64 { return values[translate.FileTracker(name)] }
	}
	if procs := s.trackers.ProcessStates(); procs != nil {
		states := map[string]track.ProcessState{}
		for _, state := range procs {
			states[state.ID] = state
		}
		env.Process = func(name string) (int, bool) {
			state := states[translate.ProcessTracker(name)]
			return state.Count, state.Changing
		}
	}
	env.Hostname, _ = os.Hostname()
	if u, err := user.Current(); err == nil {
		env.Username = u.Username
	}
	c := s.proc.Model()
	on, err := translate.ThisMachine(c, nil)
	if err != nil {
		s.log.Warn("the dump may show wrong names for virtual interfaces", "err", err)
	}
	virtual, carrier := translate.Carriers(c, s.proc.Settings().Mesh, on)
	env.Carrier = carrier
	links, noLinks := net.Interfaces()
	addresses, noAddresses := lan.AddressesByIndex()
	if err := errors.Join(noLinks, noAddresses); err != nil {
		s.log.Warn("cannot list the interfaces for a dump", "err", err)
	}
	for _, l := range links {
		x := dump.Interface{Name: l.Name, Index: l.Index, MAC: l.HardwareAddr, Flags: l.Flags, MTU: l.MTU}
		if v, ours := virtual[l.Name]; ours {
			x.Base, x.Kind, x.Mode, x.Ours = v.Parent, "VMAC", "private", true
			if v.Kind == "ipvlan" {
				x.Kind, x.Mode = "IPVLAN", "L2 "+cmp.Or(v.Mode, "bridge")
			}
		}
		x.Addrs = addresses[l.Index]
		env.Interfaces = append(env.Interfaces, x)
	}
	return env
}

// executable resolves a script's first word to its file, or returns "".
func executable(word string) string {
	path, err := script.LookPath(word)
	if err != nil {
		return ""
	}
	if real, err := fsguard.Do(path, func() (string, error) { return filepath.EvalSymlinks(path) }); err == nil {
		return real
	}
	return path
}

func lookupIDs(name, group string) (uid, gid uint32, ok bool) {
	if name == "" {
		return 0, 0, false
	}
	found, err := account.Lookup(name, group)
	if err != nil {
		return 0, 0, false
	}
	return found.UID, found.GID, true
}

package node

import (
	"context"
	"fmt"
	"maps"
	"net"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/control/cluster"
	"github.com/keepmesh/keepmesh/daemon/guardian"
	"github.com/keepmesh/keepmesh/daemon/inforce"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/restart"
	"github.com/keepmesh/keepmesh/daemon/settings"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/vrrp"
)

// The state of format 1 has the text of the configuration, but not what was found on the host. This
// file reads the rest again, and has the trial compare it with what the running daemon shows.

// completeFormat1 reads what a state of format 1 lacks. The previous guardian has checked that
// mesh.conf is unchanged.
func (l *loader) completeFormat1(state *restart.Daemon) (*restart.Loaded, error) {
	mesh, err := l.mesh(nil)
	if err != nil {
		return nil, err
	}
	l.keepPushedCommands(mesh)
	ownPolicy, _ := l.agreedPolicy(mesh, nil)
	node := l.names(mesh)
	loaded := &restart.Loaded{
		Host: l.host, NodeName: node.name, ReadAs: node.in(state.Config.Unpack()), Others: node.others,
		Mesh: mesh, OwnPolicy: ownPolicy, KeyLost: l.keyLost, Mark: inforce.Mark{Version: state.Version},
	}
	if state.Version == 0 {
		restoreBytes(state, loaded.ReadAs)
	}
	if mesh == nil {
		return loaded, nil
	}
	if state.Version == 0 && state.Config.Unpack().Empty() {
		l.awaitOwn()
	}
	disk := inforce.In(mesh.DataDir).Beside(l.opt.RunDir)
	if text, err := disk.Choose(l.opt.ConfigFile); err == nil && text.Mark.Version == state.Version {
		loaded.Mark = text.Mark
	} else if state.Version != 0 { // a push has just begun
		loaded.Mark.Hash = inforce.Hash(state.Config.Unpack())
	}
	return loaded, nil
}

// restoreBytes repairs a text that is not UTF-8, such as a password in Latin-1, from its file.
// Format 1 has replaced each such byte.
func restoreBytes(state *restart.Daemon, readAs string) {
	isAltered := func(f inforce.BundleFile) bool { return strings.ContainsRune(f.Text, '\ufffd') }
	if !slices.ContainsFunc(state.Config.Files, isAltered) {
		return
	}
	c, _ := config.Load(config.File(state.ConfigFile), config.Options{NodeID: readAs})
	isSame := func(onDisk config.BundleFile, f inforce.BundleFile) bool {
		return string([]rune(onDisk.Text)) == f.Text
	}
	if c != nil && slices.EqualFunc(c.Bundle.Files, state.Config.Files, isSame) {
		state.Config = inforce.Pack(&c.Bundle)
	}
}

// statusTimeout is how long the trial waits for the running daemon's report.
const statusTimeout = 10 * time.Second

// compareFormat1 reports a difference between the running daemon and v, which was built from a
// state of format 1.
func (l *loader) compareFormat1(state *restart.Daemon, v *guardian.Version) error {
	if l.keyLost {
		return misconfigured("the key file %s cannot be read; restore it", v.Control.Mesh.EncryptKeyFile)
	}
	ctx, cancel := context.WithTimeout(context.Background(), statusTimeout)
	defer cancel()
	running, err := client.New(state.RunDir).Node(ctx)
	if err != nil {
		return fmt.Errorf("comparing with the running daemon: %w", err)
	}
	for _, compare := range []func(*status.Node, *guardian.Version) error{
		l.compareHostName, compareChecks, compareClusterKeys, l.compareKeyFiles, compareLookups,
	} {
		if err := compare(&running, v); err != nil {
			return err
		}
	}
	var held []string
	for n := range running.Instances {
		if i := &running.Instances[n]; i.IsMaster() {
			held = append(held, i.Name)
		}
	}
	if guardian.Unbridgeable(&v.VRRP, held) != "" {
		return l.unedited(v) // the old guardian stops, and passes no state to the new one
	}
	return nil
}

// compareHostName refuses a new host name that selects other @id lines. Without a mesh, a node
// reports the host name that it has started with.
func (l *loader) compareHostName(running *status.Node, v *guardian.Version) error {
	if v.Control.Mesh != nil || l.opt.NodeID != "" || running.Name == l.host {
		return nil
	}
	before, _ := config.Load(v.Control.Effective(), config.Options{Host: running.Name})
	now, _ := config.Load(v.Control.Effective(), config.Options{Host: l.host})
	if before != nil && now != nil && len(config.Diff(before, now)) == 0 {
		return nil
	}
	return misconfigured("the host name has changed from %s to %s, so other @id lines would apply; restore the name, or use `systemctl restart`", running.Name, l.host)
}

// compareChecks refuses a script that has been installed or removed since the last reload.
func compareChecks(running *status.Node, v *guardian.Version) error {
	active := map[string]bool{}
	for n := range running.Instances {
		for _, c := range running.Instances[n].Checks {
			active[c.Tracker] = true
		}
	}
	for _, s := range v.Control.Scripts {
		if !active[s.ID] && isTracked(&v.VRRP, s.ID) {
			return misconfigured("vrrp_script %s is disabled in the running daemon, but would run now; run `keepmesh reload` first", s.Name)
		}
		delete(active, s.ID)
	}
	for _, id := range slices.Sorted(maps.Keys(active)) {
		if name, isScript := strings.CutPrefix(id, "script:"); isScript {
			return misconfigured("vrrp_script %s runs in the running daemon, but would be disabled now; restore its program", name)
		}
	}
	return nil
}

// isTracked reports whether an instance or a sync group has the tracker.
func isTracked(v *settings.VRRP, id string) bool {
	is := func(t vrrp.Track) bool { return string(t.ID) == id }
	return slices.ContainsFunc(v.Router.Instances, func(i vrrp.InstanceConfig) bool { return slices.ContainsFunc(i.Trackers, is) }) ||
		slices.ContainsFunc(v.Router.Groups, func(g vrrp.GroupConfig) bool { return slices.ContainsFunc(g.Trackers, is) })
}

func compareClusterKeys(running *status.Node, v *guardian.Version) error {
	if len(running.KeyIDs) == 0 || v.Control.Mesh == nil {
		return nil
	}
	file := v.Control.Mesh.EncryptKeyFile
	if !slices.Equal(cluster.KeyIDsIn(file), running.KeyIDs) {
		return misconfigured("%s has another key than the running daemon; restore it, or run `keepmesh reload` first", file)
	}
	if err := cluster.CheckCertificates(v.Control.Mesh); err != nil {
		return misconfigured("%w", err)
	}
	return nil
}

// compareKeyFiles refuses a key of auth_hmac whose file has changed since the last reload, which
// has written the record in the run directory.
func (l *loader) compareKeyFiles(_ *status.Node, v *guardian.Version) error {
	record, err := os.Stat(recordIn(l.opt.RunDir).path)
	for _, file := range keyFiles(&v.VRRP) {
		if err != nil || changedSince(file, record.ModTime()) {
			return misconfigured("the key file %s is missing or has changed since it was loaded; restore it, and run `keepmesh reload` first", file)
		}
	}
	return nil
}

// changedSince reports whether a file is missing, or it or its symbolic link has been touched.
func changedSince(file string, t time.Time) bool {
	for _, stat := range []func(string, *unix.Stat_t) error{unix.Stat, unix.Lstat} {
		var st unix.Stat_t
		if stat(file, &st) != nil || time.Unix(st.Ctim.Unix()).After(t) {
			return true
		}
	}
	return false
}

// compareLookups refuses a host name in the url of a passing check that cannot be resolved within
// the check's timeout. The running daemon may be using cached addresses.
func compareLookups(running *status.Node, v *guardian.Version) error {
	failing := map[string]bool{}
	for n := range running.Instances {
		for _, t := range running.Instances[n].Terms {
			failing[t.Tracker] = t.State != ipc.TrackerUp
		}
	}
	for _, s := range v.Control.Scripts {
		u, err := url.Parse(s.Check.URL)
		if err != nil || u.Hostname() == "" || failing[s.ID] {
			continue
		}
		ctx, cancel := context.WithTimeout(context.Background(), min(s.Timeout, statusTimeout))
		_, err = net.DefaultResolver.LookupHost(ctx, u.Hostname())
		cancel()
		if err != nil {
			return misconfigured("vrrp_script %s would fail, because %s cannot be resolved within %s; try again when the name server replies", s.Name, u.Hostname(), s.Timeout)
		}
	}
	return nil
}

package control

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"runtime/debug"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/control/balance"
	"github.com/keepmesh/keepmesh/daemon/control/host"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/script"
	"github.com/keepmesh/keepmesh/daemon/settings"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/daemon/translate"
	"github.com/keepmesh/keepmesh/internal/xslices"
	"github.com/keepmesh/keepmesh/lvs/ipvs"
)

// lvsFile, in the run directory, has the state that load balancing keeps across a restart.
const lvsFile = "lvs.json"

// ipvsVariable set to "memory" replaces the kernel's IPVS table with one in memory, for tests and
// measurements on hosts without IPVS. Nothing is balanced then. "memory:FILE" also appends every
// change to a file.
const ipvsVariable = "KEEPMESH_IPVS"

func openIPVS(g *config.Global) (ipvs.Kernel, error) {
	if how, file, _ := strings.Cut(os.Getenv(ipvsVariable), ":"); how == "memory" {
		r := ipvs.NewRecorder()
		if file == "" {
			return r, nil
		}
		f, err := os.OpenFile(file, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
		if err != nil {
			return nil, err
		}
		r.Record(f)
		return r, nil
	}
	netns := g.IPVSNamespace()
	if netns != "" && !strings.Contains(netns, "/") {
		netns = filepath.Join("/run/netns", netns)
	}
	return ipvs.Open(ipvs.Options{NetNS: netns, LoadModule: true, ReceiveBuffer: g.ReceiveBuffer("lvs_netlink_cmd")}), nil
}

// PurgeIPVS removes the virtual servers that a dead daemon with this configuration may have left;
// see balance.Purge.
func PurgeIPVS(ctx context.Context, model *config.Config) (services int, err error) {
	k, err := openIPVS(&model.Global)
	if err != nil {
		return 0, err
	}
	defer k.Close()
	return balance.Purge(ctx, model, k)
}

// prepareLVS plans the load balancing of an offer. The Balancer is only created once a virtual
// server is configured.
func (p *process) prepareLVS(o *offer) error {
	if p.lvs() == nil && !o.cfg.LVS.Wanted {
		return nil
	}
	model := o.parsed.get()
	if model == nil {
		return nil
	}
	if o.cfg.LVS.Off {
		// The sync daemon that follows an instance belongs to VRRP.
		bare := *model
		bare.VirtualServers = nil
		if s := bare.Global.LVSSync; s != nil && s.Instance == "" {
			bare.Global.LVSSync = nil
		}
		model = &bare
	}
	if p.lvs() == nil {
		if !translate.Balances(model) {
			return nil
		}
		b, err := balance.New(balance.Options{
			Log: p.log, Kernel: openIPVS, Executor: p.exec, Resolve: func(s *config.ScriptSpec) (*script.Command, error) {
				return p.preparing.Load().resolve(&settings.Command{Args: s.Args, Line: s.Label(), User: s.User, Group: s.Group}, p.log)
			},
			Tell: p.serverChanged, Mail: p.mails.Send, Event: p.event, Trouble: p.setLVSAlarms,
			Publish: func(parts map[uint8][]byte) { replaceValue(p.checkResults, parts) }, Propose: p.proposeDown, Outvoted: p.setLocalFailures, Beat: p.sendHeartbeat,
			StateFile: filepath.Join(o.cfg.RunDir, lvsFile), Inherited: p.inherited.Balancer,
		})
		if err != nil {
			return fmt.Errorf("starting the health checks: %w", err)
		}
		p.balancer.Store(b)
	}
	p.preparing.Store(o)
	plan, err := p.lvs().Prepare(balance.Setup{Model: model, Facts: o.facts, RouterID: o.cfg.Mail.RouterID, NoMails: model.Global.NoCheckerEmails})
	if err != nil {
		return fmt.Errorf("load balancing: %w", err)
	}
	o.lvs = plan
	for _, text := range plan.Defects {
		o.cfg.Defects = append(o.cfg.Defects, settings.Defect{Text: text})
	}
	return nil
}

// lvs returns the Balancer, or nil.
func (p *process) lvs() *balance.Balancer { return p.balancer.Load() }

// largePlanSize is the number of real servers and checkers from which saving memory is worth more
// frequent garbage collection.
const largePlanSize = 30000

// freeMemoryDelay is enough for the kernel's table and the first checks to be set up.
const freeMemoryDelay = 3 * time.Second

func (p *process) applyLVS(o *offer) {
	if o.lvs != nil {
		p.commitLVS(o.lvs)
	}
	hasLostReaders := p.inherited.Balancer != nil && len(p.inherited.Notifier.FIFOs) == 0 && len(o.cfg.FIFOs) > 0
	if hasLostReaders && p.lvs() != nil {
		go func() { p.notifier.InformNewReaders(p.lvs().Servers()) }()
	}
}

func (p *process) stopLVS() {
	if b := p.lvs(); b != nil {
		ctx, cancel := context.WithTimeout(context.Background(), lvsStopTimeout)
		defer cancel()
		b.Close(ctx, p.cfg.LVS.KeepOnStop)
	}
}

// commitLVS activates a plan. For a large one it returns the garbage of parsing to the system and
// collects more often, since the heap is then mostly long-lived.
func (p *process) commitLVS(plan *balance.Plan) {
	large := plan.Size() >= largePlanSize
	b := p.lvs() // it may be new, so it is given the current states below
	b.Commit(plan)
	snap := p.snapshots.Latest()
	for i := range xslices.Refs(snap.Instances) {
		p.lvsInstance(i.Name, i.RouterState())
	}
	p.lvsSessions(snap.BFD)
	if p.files != nil {
		for _, f := range p.files.States() {
			b.Tracker(f.ID, f.Value)
		}
	}
	p.gcPercent = defaultGC
	if large {
		p.gcPercent = 15
		time.AfterFunc(freeMemoryDelay, debug.FreeOSMemory)
	}
	debug.SetGCPercent(p.gcPercent)
}

func (p *process) lvsInstance(name string, state ipc.RouterState) {
	if p.lvs() != nil && state != "" && state != ipc.Init {
		p.lvs().VRRP(name, state == ipc.Master)
	}
}

func (p *process) lvsSessions(list []ipc.BFDStatus) {
	if b := p.lvs(); b != nil {
		for _, s := range list {
			b.Session(s.Name, s.Up, s.Cause)
		}
	}
}

func (p *process) lvsStatus(ctx context.Context) status.LVS {
	l := status.LVS{Kernel: "ok", VirtualServers: []status.VirtualServer{}}
	if p.lvs() != nil {
		l = p.lvs().Status(ctx)
	}
	l.Mistakes = errorTexts(p.reloading.currentErrors())
	return l
}

// setLVSAlarms shows in status what keeps clients from reaching the virtual servers.
func (p *process) setLVSAlarms(list []string) {
	all := map[string]status.Alarm{}
	for n, text := range list {
		all[fmt.Sprintf("lvs %04d", n)] = status.Alarm{Severity: status.Warning, Kind: status.OfLog, Text: text + "; see `keepmesh lvs`"}
	}
	p.alarms.Replace("lvs ", all)
}

// lvsStopTimeout bounds removing the table at shutdown, so that the whole stop stays within
// keepalived's child_wait_time.
const lvsStopTimeout = 3 * time.Second

// lvsQueryTimeout bounds a query to the Balancer.
const lvsQueryTimeout = 2 * time.Second

func (p *process) lvsRoutes(mux *http.ServeMux) {
	mux.HandleFunc("GET /v1/lvs", func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), lvsQueryTimeout)
		defer cancel()
		l := p.lvsStatus(ctx)
		if host.MaySeeSecrets(ctx) {
			l.ShowCommands()
		}
		host.Reply(w, l)
	})
	mux.HandleFunc("POST /v1/lvs/drain", func(w http.ResponseWriter, r *http.Request) {
		q := host.QueryOf(r)
		limit := q.Duration("for")
		if q.Err() == nil && q.Text("for") != "" && limit == 0 {
			q.Invalid("for", "a duration such as 30s, 10m or 2h")
		}
		if q.Refused(w) {
			return
		}
		p.serveDrain(w, r, func(real, virtual string) ([]balance.Drained, error) { return p.lvs().Drain(real, virtual, limit) })
	})
	mux.HandleFunc("POST /v1/lvs/undrain", func(w http.ResponseWriter, r *http.Request) {
		p.serveDrain(w, r, func(real, virtual string) ([]balance.Drained, error) { return p.lvs().Undrain(real, virtual) })
	})
}

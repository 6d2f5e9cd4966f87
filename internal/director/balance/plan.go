package balance

import (
	"context"
	"crypto/tls"
	"net/netip"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/checks"
	"github.com/keepmesh/keepmesh/checks/probe"
	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/script"
	"github.com/keepmesh/keepmesh/internal/settings/facts"
	"github.com/keepmesh/keepmesh/internal/settings/translate"
	"github.com/keepmesh/keepmesh/internal/track"
	"github.com/keepmesh/keepmesh/internal/util/expiry"
	"github.com/keepmesh/keepmesh/internal/util/logalarm"
	"github.com/keepmesh/keepmesh/lvs"
)

// Setup is the input of Prepare.
type Setup struct {
	Facts    *facts.Set // for the files of client certificates; nil reads them
	Model    *config.Config
	RouterID string // in the subjects of mails; empty: the name of this host
	// NoMails is no_checker_emails, which suppresses mails about a checker unless its real server
	// changes state too.
	NoMails bool
	// KeepsConnections means that keep_connections puts copies into the kernel's table.
	KeepsConnections bool
}

// Plan is a validated configuration, ready for Commit.
type Plan struct {
	Certificates []expiry.Watch // the chain that SSL_GET sends
	Defects      []string       // the parts of the configuration that do not run, each with its reason
	Warnings     []string       // as from Balancer.Risks

	setup     Setup
	made      *translate.Balancing
	lvs       *lvs.Plan
	checks    *checks.Plan
	virtual   []virtual      // parallel to made.Virtual
	byID      map[string]int // index into virtual, by the planner's ID
	removals  []removal
	have      *lvs.Table
	kernel    error                 // why have is nil
	instances map[netip.Addr]string // see instancesByAddress
}

// virtual holds the resolved scripts of a virtual server.
type virtual struct {
	quorumUp, quorumDown *script.Command
	reals                map[int]realScripts // only those that have any
	kept                 []int32             // the real servers' weights before a reload, or fresh; nil for a new virtual server
}

type realScripts struct{ up, down *script.Command }

// Prepare translates and validates a configuration. Before the first Commit it also reads the
// kernel's table. It changes nothing.
func (b *Balancer) Prepare(s Setup) (*Plan, error) {
	p := &Plan{setup: s}
	host := translate.Host{
		FileValue: func(path string) int { v, _ := track.ReadValue(path); return v },
		Script:    b.misc,
		Mark:      b.marks.allocator(s.Model),
		Certificate: func(ssl *config.SSL) ([]tls.Certificate, error) {
			list, err := clientCertificate(ssl, s.Facts)
			for i := range list {
				p.Certificates = expiry.Chain(expiry.ParseDER(list[i].Certificate...))
			}
			return list, err
		},
	}
	p.made = translate.LVS(s.Model, host)
	p.Defects = slices.Clone(p.made.Notes)
	for _, n := range p.made.Notes {
		b.log.Warn(n)
	}
	p.virtual, p.byID = make([]virtual, len(p.made.Virtual)), make(map[string]int, len(p.made.Virtual))
	for i := range p.made.Virtual {
		p.byID[p.made.Config.VirtualServers[i].ID] = i
		p.Defects = append(p.Defects, b.scripts(&p.virtual[i], p.made.Virtual[i].Model)...)
	}
	if len(p.made.Config.VirtualServers) > 0 || p.made.Config.Sync != nil {
		p.have, p.kernel = b.table.open(&s.Model.Global)
	}
	var err error
	if !b.do(func() {
		if !b.started && b.opt.Inherited == nil {
			b.saver.recall(p.made)
		}
		if p.lvs, err = b.planner.Prepare(p.made.Config); err == nil {
			p.checks, err = b.machine.Prepare(p.made.Checks)
		}
	}) {
		err = errEnded
	}
	if err == nil {
		p.Warnings, p.removals = b.risks(context.Background(), &p.made.Config, s.KeepsConnections)
	}
	return p, err
}

// Services returns the keys of the plan's IPVS services. It must be called before Commit.
func (p *Plan) Services() []lvs.Key { return p.lvs.Services() }

// scripts resolves the notify scripts of a virtual server and its real servers. One that cannot run
// is reported and left out.
func (b *Balancer) scripts(v *virtual, m *config.VirtualServer) (defects []string) {
	one := func(s *config.ScriptSpec) *script.Command {
		if s == nil {
			return nil
		}
		c, err := b.opt.Resolve(s)
		if err != nil {
			b.log.Error("a notify script is disabled", logalarm.Tracked(), "vs", m.Name(), "err", err)
			defects = append(defects, "a notify script of virtual_server "+m.Name()+" is disabled: "+err.Error())
			return nil
		}
		return c
	}
	v.quorumUp, v.quorumDown = one(m.QuorumUp), one(m.QuorumDown)
	for n, r := range m.RealServers {
		if r.NotifyUp == nil && r.NotifyDown == nil {
			continue
		}
		if v.reals == nil {
			v.reals = map[int]realScripts{}
		}
		v.reals[n] = realScripts{one(r.NotifyUp), one(r.NotifyDown)}
	}
	return defects
}

func (b *Balancer) misc(m *config.MiscCheck) (probe.Script, error) {
	cmd, err := b.opt.Resolve(&m.Script)
	if err != nil {
		return nil, err
	}
	return &miscScript{exec: b.opt.Executor, cmd: *cmd}, nil
}

type miscScript struct {
	exec *script.Executor
	cmd  script.Command
}

func (m *miscScript) Start(limit time.Duration, done func(probe.Exit)) {
	m.exec.Start(m.cmd, nil, limit, func(r script.Result) {
		done(probe.Exit{Code: r.Code, Signal: int(r.Signal), TimedOut: r.TimedOut, Err: r.Err, Stopped: r.Stopped})
	})
}

// Commit activates the plan of the last Prepare.
func (b *Balancer) Commit(p *Plan) { b.do(func() { b.commit(p) }) }

func (b *Balancer) commit(p *Plan) {
	first := !b.started
	if first && len(p.made.Virtual) == 0 && p.made.Config.Sync == nil {
		// Without load balancing, start nothing and do not load the kernel module.
		b.plan = p
		return
	}
	now := time.Now()
	b.previous, b.plan = b.plan, p
	p.remember(b.previous)
	b.drainNew()
	b.mark(p)
	actions := b.planner.Commit(now, p.lvs)
	b.machine.Commit(b.now(), p.checks)
	b.install(p)
	b.act(actions)
	if first {
		b.started = true
		b.table.state(p.kernel)
		followsCrash := b.markRunning()
		if saved := b.opt.Inherited; saved != nil {
			b.inheritResults(saved.Checkers)
			b.act(b.planner.Resume(now, p.have, &saved.Planner))
		} else {
			if followsCrash {
				b.recoverTable(p.have)
			}
			b.act(b.planner.Step(now, lvs.Start{Have: p.have}))
		}
	}
	for _, warning := range p.Warnings {
		b.log.Warn(warning)
	}
	b.rememberRemovals(p.removals)
	p.slim()
	b.applyDrains()
	b.shareAll()
	b.suspendAll()
	b.feed(func(*config.Checker) bool { return true })
	b.followVRRP()
	b.previous = nil
	b.table.soon()
}

// slim frees the data that only the commit needed.
func (p *Plan) slim() {
	p.made.Checks, p.made.Targets, p.made.Owners = nil, nil, nil
	p.made.SharedIDs = nil
	p.checks = &checks.Plan{Numbers: p.checks.Numbers}
	p.lvs, p.have = nil, nil
}

// Size returns the number of checkers and real servers in the plan.
func (p *Plan) Size() (n int) {
	n = len(p.checks.Numbers)
	for i := range p.made.Config.VirtualServers {
		n += len(p.made.Config.VirtualServers[i].Reals)
	}
	return n
}

// install maps the machine's numbers to the plan.
func (b *Balancer) install(p *Plan) {
	highest := checks.Number(-1)
	for _, n := range p.checks.Numbers {
		highest = max(highest, n)
	}
	b.slots = slices.Grow(b.slots[:0], int(highest)+1)[:highest+1]
	clear(b.slots)
	for i, n := range p.checks.Numbers {
		o := p.made.Owners[i]
		b.slots[n] = slot{id: p.made.Checks[i].ID, sharedID: p.made.SharedIDs[i], target: p.made.Targets[i], owner: owner{o.Virtual, o.Real, o.Checker}}
	}
}

// model returns a checker's configuration.
func (b *Balancer) model(n checks.Number) *config.Checker {
	o := b.slots[n].owner
	return b.plan.made.Virtual[o.vs].Model.RealServers[o.real].Checkers[o.check]
}

// kind names a checker by its keyword and, if configured, its target. A real server may have
// several of a kind.
func (b *Balancer) kind(n checks.Number) string {
	model := b.model(n)
	kind := string(model.Kind)
	if c := model.Connect; c != nil && (c.IP.IsValid() || c.Port != 0) {
		kind += " " + targetText(b.slots[n].target)
	}
	return kind
}

// names returns keepalived's names of a virtual and a real server.
func (b *Balancer) names(o owner) (vs, real string) {
	v := &b.plan.made.Virtual[o.vs]
	return v.Name, v.RealName(&b.plan.made.Config.VirtualServers[o.vs].Reals[o.real])
}

// Tracker reports the value of a tracked file ("file:NAME") to the checkers that use it.
func (b *Balancer) Tracker(id string, value int) {
	b.later(func() {
		if old, known := b.files[id]; known && old == value {
			return
		}
		b.files[id] = value
		b.feed(func(c *config.Checker) bool { return c.Kind == config.CheckFile && translate.FileTracker(c.Name) == id })
	})
}

// Session reports the state of a BFD session to the checkers that use it.
func (b *Balancer) Session(name string, up bool, cause string) {
	b.later(func() {
		if old, known := b.sessions[name]; known && old.up == up {
			return
		}
		b.sessions[name] = sessionUp{up, cause}
		b.feed(func(c *config.Checker) bool { return c.Kind == config.CheckBFD && c.Name == name })
	})
}

// feed passes the state of files and BFD sessions to the checkers that want selects.
func (b *Balancer) feed(want func(*config.Checker) bool) {
	if !b.started {
		return
	}
	for _, n := range b.plan.checks.Numbers {
		if b.slots[n].target != nil {
			continue
		}
		c := b.model(n)
		if !want(c) {
			continue
		}
		var r checks.Result
		switch c.Kind {
		case config.CheckFile:
			r = b.fileResult(c)
		case config.CheckBFD:
			s, known := b.sessions[c.Name]
			if !known {
				continue
			}
			r = checks.Result{OK: s.up, Reason: s.cause}
		default:
			continue
		}
		b.carryOut(b.machine.Step(b.now(), &checks.External{Checker: n, Result: r}))
	}
}

func (b *Balancer) fileResult(c *config.Checker) checks.Result {
	for _, f := range b.plan.setup.Model.TrackFiles {
		if f.Name == c.Name {
			value, known := b.files[translate.FileTracker(f.Name)]
			if !known {
				value, _ = track.ReadValue(f.Path)
			}
			weight, reverse := translate.FileWeight(c, f)
			return translate.FileResult(weight, reverse, value)
		}
	}
	return checks.Result{OK: true}
}

// VRRP reports the state of an instance to the sync daemon that follows it.
func (b *Balancer) VRRP(instance string, master bool) {
	b.later(func() {
		if old, known := b.master[instance]; known && old == master {
			return
		}
		b.master[instance] = master
		b.followVRRP()
	})
}

func (b *Balancer) followVRRP() {
	if !b.started {
		return
	}
	s := b.plan.made.Config.Sync
	if s == nil || s.Instance == "" {
		return
	}
	if master, known := b.master[s.Instance]; known {
		b.act(b.planner.Step(time.Now(), lvs.VRRPState{Master: master}))
	}
}

// addrText formats an address and its port, unless that is 0.
func addrText(a netip.AddrPort) string {
	if a.Port() == 0 {
		return a.Addr().String()
	}
	return a.String()
}

// openTime is the timeout for the first read of the kernel's table.
const openTime = 2 * time.Second

func within(d time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.Background(), d)
}

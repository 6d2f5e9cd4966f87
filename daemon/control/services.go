package control

import (
	"github.com/keepmesh/keepmesh/daemon/control/connections"
	"github.com/keepmesh/keepmesh/daemon/control/host"
	"github.com/keepmesh/keepmesh/daemon/control/internal/director"
	"github.com/keepmesh/keepmesh/daemon/control/operator"
	"github.com/keepmesh/keepmesh/daemon/control/spreader"
)

// wire creates the services and connects them. It is the only place that knows all features.
func (p *process) wire() {
	h := hostAdapter{p}
	memory := newMemory(p)
	mail := newMail(p)
	graces := newGrace(p)
	scripts := newNotify(p, mail, graces)
	trackers := newTrackers(p, graces)
	graces.probe = trackers.probe
	p.overrides.set(host.Grace, graces.override)
	copies := newConnectionSync(p)
	raiser := operator.Raiser{Host: h, Node: p.node}
	maintenance := new(operator.MaintenanceFlag)
	clouds := newClouds(p, raiser, maintenance)
	traps := &snmpTraps{ctx: p.ctx}
	lvs := newDirector(p, &directorNeeds{
		scripts: scripts, mail: mail, traps: traps, files: trackers, memory: memory, copies: copies,
		movers: director.Movers{Raise: raiser.Raise, Give: clouds.Give},
	})
	p.overrides.set(host.Director, lvs.Chooser.Override)
	dumps := &dumpService{p: p, trackers: trackers, lvs: lvs}
	lans := newLAN(p)
	isolation := newIsolation(p, lans)
	stalls := newStalls(p)
	pushes := &pushService{p: p, lans: lans, trackers: trackers, lvs: lvs, clouds: clouds}
	membership := &membershipService{p: p, lans: lans, stalls: stalls, push: pushes}
	p.cluster = membership.newManager()
	commands := newOperator(p, clouds, lans, lvs, maintenance)
	pools := spreader.New(h, spreader.Settings{Log: p.log, Node: p.node, Republish: h.Republish, Give: clouds.Give})
	p.overrides.set(host.Spread, pools.Override)

	// Every event goes through this list from top to bottom, and a stop from bottom to top. Where
	// the order matters, the later service says so in its After.
	p.services = []host.Service{
		commands.service(),
		clouds.service(),
		graces.service(),
		scripts.service(),
		(&crashService{p: p}).service(),
		graces.states(),
		(&eventLogService{p: p}).service(),
		mail.service(),
		stalls.service(),
		membership.service(),
		(&httpService{p: p}).service(),
		{Name: "flapping", HandOver: host.Rebuilt, StateChanged: p.alarms.StateChanged}, // a successor counts anew
		{Name: "status", HandOver: host.Stateless, NodeRoutes: p.statusRoutes, PeerRoutes: p.relayRoutes},
		(&metricsService{p: p, lvs: lvs, mail: mail}).service(),
		{Name: "reload", HandOver: host.Rebuilt, Routes: p.reloadRoutes(lvs.ReloadWarnings)},
		{Name: "restart", HandOver: host.Stateless, Routes: p.restartRoutes},
		(&dbusService{p: p, dumps: dumps}).service(),
		newSNMP(p, traps, lvs, dumps).service(),
		connections.New(h, connections.Settings{
			Log: p.log, Node: p.node, Cloud: clouds.Report, Clustered: func() bool { return p.mesh() != nil },
		}).Subscriptions(),
		copies.Subscriptions(),
		pools.Subscriptions(),
		trackers.service(),
		lvs.Subscriptions(),
		dumps.service(),
		(&schedulingService{p: p, hasChecks: lvs.IsRunning}).service(),
		memory.service(),
		pushes.service(),
		(&preemptionService{p: p}).service(),
		(&groupService{p: p}).service(),
		lans.service(),
		isolation.service(),
		newStandalone(p, lans).service(),
		newGate(p).service(),
		(&preflightService{p: p, lans: lans, clouds: clouds, lvs: lvs}).service(),
		(&vridService{p}).service(),
		newAlerting(p).service(),
		p.overrideService(clouds),
		(&gossipService{p: p, clouds: clouds, operator: commands, pools: pools}).service(),
		(&socketService{p: p}).service(),
	}
	p.initAPI(isolation)
}

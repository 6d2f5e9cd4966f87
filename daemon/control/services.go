package control

import (
	"github.com/keepmesh/keepmesh/daemon/control/connections"
	"github.com/keepmesh/keepmesh/daemon/control/host"
	"github.com/keepmesh/keepmesh/daemon/control/internal/director"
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
	agent := newSNMP(p)
	lvs := newDirector(p, scripts, trackers, memory, copies, agent.serverChanged)
	dumps := &dumpService{p: p, trackers: trackers, lvs: lvs}
	agent.lvs, agent.dumps = lvs, dumps
	lans := newLAN(p)
	isolation := newIsolation(p, lans)
	stalls := newStalls(p)
	pushes := &pushService{p: p, lans: lans, trackers: trackers, lvs: lvs}
	membership := &membershipService{p: p, lans: lans, stalls: stalls, push: pushes}
	p.cluster = membership.newManager()
	clouds := newClouds(p)
	operator := newOperator(p, clouds, lans, lvs)
	clouds.operator = operator
	p.overrides.routed = clouds
	lvs.Chooser.Movers = director.Movers{Raise: operator.Raise, Give: clouds.Give}
	p.overrides.set(host.Director, lvs.Chooser.Override)
	pools := spreader.New(h, spreader.Settings{Log: p.log, Node: p.node, Republish: h.Republish, Give: clouds.Give})
	p.overrides.set(host.Spread, pools.Override)

	// Every event goes through this list from top to bottom, and a stop from bottom to top. Where
	// the order matters, the later service says so in its After.
	p.services = []host.Service{
		operator.service(),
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
		agent.service(),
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
		p.overrideService(),
		(&gossipService{p: p, clouds: clouds, operator: operator, pools: pools}).service(),
		(&socketService{p: p}).service(),
	}
	p.initAPI(isolation)
}

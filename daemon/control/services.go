package control

import (
	"net/http"

	"github.com/keepmesh/keepmesh/daemon/status"
)

// service is one feature of the process. Its functions are optional, except for handOver. The life cycle is:
//
//	run ──▶ prepare ──▶ apply ──▶ quiesce ──▶ stop
//	           ▲──reload──┘
//
// The phases from prepare on are driven by the loop, in the order of the list; stop goes in reverse.
type service struct {
	name string

	// run is started in a goroutine with the process, before there is a configuration.
	run func()
	// prepare does everything that can fail for a new configuration. An error rejects it.
	prepare func(*offer) error
	// apply activates a prepared configuration. process.cfg is already the new one.
	apply func(*offer)
	// runInMesh is started in a goroutine for each mesh session, and its work must end
	// with the session's context.
	runInMesh func(*meshSession)
	// report adds to this node's status. It may be called from any goroutine.
	report func(*status.Node)
	// quiesce ends the service's own activity, before any service is stopped.
	quiesce func()
	// stop releases the service. With stopInBackground it may block on a disk or the network: the
	// other services are stopped meanwhile, and it is abandoned after backgroundStopTimeout.
	stop             func()
	stopInBackground bool
	// busy reports whether the service is moving an address, which a restart waits for. It may be
	// called from any goroutine.
	busy func() bool
	// handOver replaces quiesce and stop in `keepmesh restart`. It must leave everything outside the
	// process as it is. A service that passes nothing on says why, with stateless, rebuilt or
	// inResolved.
	handOver func(*bequest) error

	// The routes of the service, by who may use them.
	routes     func(*http.ServeMux) // operators
	openRoutes func(*http.ServeMux) // anyone, without authentication
	peerRoutes func(*http.ServeMux) // other members
	nodeRoutes func(*http.ServeMux) // operators, other members, and this node through Host.Call
}

// newServices returns the list of services. A service may rely on those above it.
func (p *process) newServices() []service {
	return []service{
		{name: "notify scripts", handOver: p.handOverNotify, prepare: p.prepareNotify, apply: p.applyNotify, stop: p.stopNotify},
		{name: "mail", handOver: p.ends("mail", p.stopMail), apply: p.applyMail, stop: p.stopMail, stopInBackground: true},
		{name: "maintenance and holds", handOver: p.ends("maintenance and holds", p.operator.Close), busy: p.operator.Busy, apply: p.openLocalState, quiesce: p.closeOperator, routes: p.operator.Routes, nodeRoutes: p.operator.Orders},
		{name: "stall history", handOver: p.ends("stall history", p.stalls.Close), report: p.stalls.Report, stop: p.stalls.Close, stopInBackground: true},
		{name: "cluster membership", handOver: p.ends("cluster membership", p.cluster.HandOver), apply: p.applyCluster, stop: p.cluster.Stop, stopInBackground: true, routes: p.clusterRoutes, peerRoutes: p.cluster.PeerRoutes},
		{name: "API socket", handOver: stateless, apply: p.applySocket, stop: func() { p.socket.Close() }},
		{name: "http_listen", handOver: inResolved, apply: p.applyHTTPListen, stop: func() { p.listener.Close() }},
		{name: "status", handOver: stateless, nodeRoutes: p.statusRoutes, peerRoutes: p.relayRoutes},
		{name: "metrics", handOver: stateless, openRoutes: p.metricsRoutes},
		{name: "reload", handOver: inResolved, routes: p.reloadRoutes},
		{name: "restart", handOver: stateless, routes: p.restartRoutes},
		{name: "D-Bus", handOver: rebuilt, apply: p.applyDBus, stop: func() { p.dbus.Stop(dbusStopTimeout) }},
		{name: "SNMP", handOver: rebuilt, apply: p.applySNMP, stop: p.stopSNMP},
		{name: "scheduling", handOver: rebuilt, apply: p.applyScheduling},
		{name: "clouds", handOver: p.handOverClouds, busy: p.clouds.Busy, prepare: p.prepareClouds, apply: p.applyClouds, quiesce: p.clouds.Close, nodeRoutes: p.clouds.Orders},
		{name: "end_connections", handOver: rebuilt, apply: func(o *offer) { p.connections.Apply(&o.cfg.Connections) }, report: p.connections.Report, quiesce: p.connections.Stop, peerRoutes: p.connections.PeerRoutes},
		{name: "pools", handOver: p.handOverPools, busy: p.spreader.Busy, apply: p.inheritPools, run: p.spreader.Run, report: p.spreader.Report, quiesce: p.spreader.Close, routes: p.spreader.Routes, nodeRoutes: p.spreader.NodeRoutes},
		{name: "trackers", handOver: p.handOverTrackers, prepare: p.prepareScripts, apply: p.applyTrackers, quiesce: p.closeTrackers},
		{name: "load balancing", handOver: p.handOverLVS, prepare: p.prepareLVS, apply: p.applyLVS, stop: p.stopLVS, routes: p.lvsRoutes},
		{name: "shared checks", handOver: rebuilt, runInMesh: p.shareChecksInMesh},
		{name: "configuration push", handOver: rebuilt, runInMesh: func(m *meshSession) { m.pusher.Start() }, routes: p.pushRoutes, peerRoutes: p.pushPeerRoutes},
		{name: "sync groups", handOver: rebuilt, runInMesh: p.publishSyncGroups},
		{name: "LAN scan", handOver: rebuilt, runInMesh: func(m *meshSession) { m.scanner.Run(m.Context()) }},
		{name: "MTU probes", handOver: rebuilt, runInMesh: func(m *meshSession) { m.mtu.Run(m.Context()) }},
		{name: "isolation", handOver: rebuilt, run: p.isolation.RunWithoutMesh},
		{name: "gate watchdog", handOver: rebuilt, run: p.watchGate},
		{name: "preflight", handOver: stateless, routes: p.preflightRoutes, nodeRoutes: p.preflightNodeRoutes},
		{name: "VRIDs", handOver: stateless, routes: p.vridRoutes},
	}
}

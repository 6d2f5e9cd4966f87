// Package control is the third process of the daemon, shown by ps as `keepmesh cluster`. It runs
// everything that may be slow, large or faulty, so that none of it can affect an address: scripts
// and notifications, gossip and Raft, health checks and the IPVS table, and the API.
//
//	vrrp ──State, Event, Snapshot──▶ loop ──▶ notify, events, gossip
//	     ◀──Tracker, Wire, Ask─────       ◀── trackers, cluster, API
//	guardian ──Prepare, Commit, Dump, Stop──▶
//
// Each feature has its own folder below internal. This package starts, wires and stops them:
// services.go has the list. A new feature is a package that uses host.Host, or a narrower interface
// of its own, and returns a [host.Service], and one entry in that list. Several files here still have
// an adapter that subscribes a feature and holds the whole process.
//
// One goroutine, the loop, owns the mutable state; other goroutines send it jobs. The loop never
// waits for the vrrp process. If that does not reply in time, its last snapshot is used.
package control

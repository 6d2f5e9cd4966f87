// Package sim runs the nodes of a cluster in simulated time, on a simulated network and kernel, and
// records which node held which address when. It serves `keepmesh simulate`, and the tests that search
// for two holders.
//
//	configurations ──▶ New ──▶ Cluster ──▶ Tenures: who answered, from when to when
//	faults ("lb1 dies") ──────▶   │
//	                              ▼ for each node, as in the vrrp process
//	    speaker.Loop, fencing.Speaker, vrrp.Router, plan.Planner, gatedeadline.Keeper
//
// All decisions are made by the daemon's own code. This package supplies its surroundings, which are
// sockets, links and kernel addresses (machine.go, process.go). A mesh that exists from the start
// replaces the control process (configure.go). Tracked scripts and files are up until a fault breaks
// them. Spontaneous link failures, firewalls and auth_hmac keys are not simulated.
//
// The tests also reload running nodes and push configuration versions to them, using the daemon's
// packages effects, rollout, versions and configstore. A node can stand in for keepalived by rejecting
// the adverts that keepalived rejects. The tests break single ports, apply priority overrides by the rules
// of package override, and compare a cluster with the same nodes under plain VRRP.
//
// Each process is a coroutine that yields where the daemon would wait. Everything runs in the
// goroutine that calls Run, and clusters share no state. The same seed gives the same run.
//
// Read in this order:
//
//	cluster.go, fault.go  a simulated cluster and its faults
//	node.go, process.go   one node and its vrrp process
//	whatif/               predicts how a real cluster reacts, for `keepmesh simulate`
//
// README.md describes the searches.
package sim

// Package spreader runs the planner of package spread in the control process. With the
// keyword spread, the nodes share the addresses of a pool evenly.
//
//	snapshots ──▶ Observe ──┐             ┌─▶ Override: the levels, for the vrrp process
//	gossip ─────▶ Run ──────┴─▶ Planner ──┼─▶ Gossip: heirs and readiness, for the members
//	                                      └─▶ /v1/node/give on the holder
//
// It stores nothing. A new process reads the levels from the first snapshot, and keeps them until
// gossip gives a reason to change them.
//
// Read in this order:
//
//	internal/spread  the rules, with the DESIGN.md
//	subscribe.go     the events that the service receives
//	service.go       runs the Planner
//	moves.go         handovers, and `keepmesh rebalance`
package spreader

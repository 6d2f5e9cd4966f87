// Package spread distributes the units of a pool evenly over the nodes of a mesh, without a leader.
// A unit is a vrrp_instance or a sync group with the keyword spread.
//
// The package only chooses priorities and requests handovers. VRRP, the veto and the leases still
// decide who holds, so a failover needs none of this code. Each node runs one [Planner] on its own
// state and on the gossip of the others:
//
//  1. A holder rises to the level [Heir] at once, and to [Holder] when another member hears it.
//  2. A holder at that level names an heir for each unit, so that its death leaves the loads even.
//  3. A named node rises to the level [Heir]. It stays there until a holder names another node.
//     A healthy node also rises if no heir replaces a holder whose check has failed.
//  4. An emptiest node requests a unit from a fullest one. It rises to [Holder] first. The holder
//     checks the request against its own true load, and resigns or refuses.
//
// Each granted request lowers the sum of the squared loads divided by the weights, so moves come to
// an end. The package is pure: it does no I/O and reads no clock.
//
// Read in this order:
//
//	node.go              units, levels and nodes
//	planner.go           the Planner, with rules 1 to 3
//	balance.go, move.go  the loads, and rule 4
//
// DESIGN.md has the guarantees and limits. Package spreader runs the Planner in the daemon.
package spread

// Package operator carries out an operator's temporary changes: failover, maintenance and drills.
// It needs no quorum, only the nodes involved.
//
//	failover ──▶ the called node ──▶ new holder: keep      raises its priority
//	                             ──▶ other backups: aside  stay out for a few seconds
//	                             ──▶ old holder: resign
//	                             ──▶ new holder: keep      for the requested time
//
// Each priority override is stored on the disk of the node that it applies to. It survives restarts
// and expires by itself. The control process passes it on to the vrrp process.
//
// A command is all or nothing. Each step is either reverted when a later one fails, or expires
// unless it is confirmed, so it is also undone if the coordinating node dies or is cut off. An
// address that a cloud provider has moved by then returns if the old holder is the better node.
//
// Read in this order:
//
//	operator.go, state.go     the service, and its state on disk
//	failover.go               executes a plan of daemon/failover
//	holds.go, handover.go     its steps on the new and on the old holder
//	maintenance.go, drill.go  the other two commands
//	turn/                     runs such commands one at a time across the cluster
//	meshpreflight/            `keepmesh preflight` in a running cluster
//
// DESIGN.md has the rules of planned moves.
package operator

// Package connreset implements end_connections: when an address moves, the old holder closes its
// TCP sockets and the new holder makes the clients notice. Clients then reconnect at once instead of
// waiting for a timeout.
//
//	states, snapshots, calls of other nodes ──▶ connlist.Ledger ──▶ run: sock_diag, ACK segments, calls
//
// Package connlist decides; this package connects it to the kernel and the mesh. One goroutine does all
// kernel work, and nothing in the process waits for it. Lists name clients, so they stay in memory
// and never reach logs, events, gossip or Raft.
//
// Read in this order:
//
//	connlist/     the pure core, with the DESIGN.md
//	subscribe.go  the events that the service receives
//	service.go    the Service and its goroutine
//	kernel.go     lists and closes sockets
//	notify.go     sends the ACK segments that make clients notice
//	peers.go      exchanges the lists with other nodes
package connreset

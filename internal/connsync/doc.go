// Package connsync implements keep_connections: every director has a copy of the others' IPVS
// connections, so that they survive a move of their address.
//
//	kernel ◀──▶ relay ◀──▶ conntable.Table ── send.go ──▶ other directors
//	                              ▲────────── receive.go ◀─┘
//
// Three things make a move lossless. The old holder sends its last entries, including unfinished
// handshakes (listing.go). The new holder drops unknown packets until those have arrived
// (holdback.go). And a node without a current copy defers preemption (receive.go). A takeover waits
// for none of them.
//
// A backup's kernel has what the holder's kernel has, because each link between them is reconciled:
// each table with its kernel (reconcile.go, listing.go), and the two tables (source.go).
//
// Entries name clients, so they stay in memory and never reach logs, events, gossip or Raft.
//
// Read in this order:
//
//	conntable/               the pure core, with the DESIGN.md
//	service.go, director.go  the Service, and its state while the keyword is on
//	send.go, receive.go      the exchange between directors
//	kernel.go, relay/        the exchange with the kernel
package connsync

// Package moves keeps the history of moves: each node's releases and takeovers, copied to every member.
//
//	transitions ──▶ recorder ──▶ store ◀──▶ moves.jsonl
//	                              ▲ │
//	     other members ◀─ copy.go ┘ └──▶ package history: moves, the timeline and flapping
//
// The event log cannot serve for this. A node's events die with it, and a few moves of many instances
// overwrite them.
//
// Read service.go first. recorder.go turns transitions into halves, and lets those that happen together
// share one line. store.go bounds the record, and disk.go writes it. copy.go fetches the halves that
// other members announce by gossip, which needs no quorum.
//
// A node that dies within about half a second of a transition takes that half with it, until it returns.
// Package history then infers the holder from the successor's half. A router outside the cluster records no
// half. If it replaces a member that has crashed, that move appears only with the next one, and with its time.
package moves

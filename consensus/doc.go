// Package consensus is the cluster's replicated key-value store. It consists of a Raft log, a pure
// state machine, and the forwarding of writes to the leader.
//
//	Put ── leader? ── yes ─> Raft ─> Apply (fsm.go, pure) ─> State, on every node
//	          └───── no ─── keepmesh-forward stream ─> the leader's Put
//
// # Identity and addresses
//
// A server's ID is its node's UUID, and its address is UUID@HOST:PORT. A connection fails if
// another node answers at that address. Addresses are taken from gossip when dialing, and the
// leader records changes in the Raft configuration.
//
// # Forming a cluster
//
// A node without state and with bootstrap_expect N forms a cluster once it knows N live voters that
// have no state and all propose the same N servers. Each node gossips a hash of its proposal first,
// so nodes with different views do not act. All of them then write the same configuration.
//
// A node that finds an existing cluster never forms one (seen.go); the leader admits it. State is never
// overwritten, and state that belongs to another cluster name is rejected at startup.
//
// # Voters
//
// The leader changes the configuration one step at a time; see planInput.next. A new node starts as a
// non-voter. An odd number of servers vote, up to MaxVoters, and the others are standbys. In a
// cluster with more nodes than its bootstrap_expect, a voter that stops hands on its vote (stopping.go),
// and a node that is gone expires (expire.go).
//
// # Size
//
// The leader rejects a put that would take the store beyond MaxStore before it proposes the entry,
// counting the puts that are under way. Apply has no limit, and a snapshot of any size is restored.
//
// # Disk failures
//
// Every store operation has a deadline. A missed deadline or any disk error shuts down this node's
// Raft cleanly, and Status reports it. The process keeps running, the other nodes carry on, and the
// store is reopened when the disk responds again.
//
// # Authority
//
// Being the leader grants no rights by itself, and neither does Raft's VerifyLeader.
// GetLinearizable goes through the log.
//
// # Concurrency
//
// A Node is safe for concurrent use. One goroutine forms the cluster, admits nodes and tracks
// addresses; Raft has its own. A State is immutable once published.
//
// The example of package [github.com/keepmesh/keepmesh/mesh] starts a cluster with both packages.
package consensus

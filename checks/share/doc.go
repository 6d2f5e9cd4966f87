// Package share lets nodes share their check results. It decides which node runs which check, which
// result applies to each check, and which verdicts are written to the replicated log.
//
//	events                                  actions
//	Local, Seen, Heard,     ──▶ Board  ──▶  Assign, Tell, Publish, Outvoted,
//	Members, Verdicts,          Step()      Beat, Propose
//	Proposed, Tick              Deadline()
//
// By default a check is local, and the node's own result applies, as in keepalived. With an
// agreement of K, a check is down once K nodes have found it down. One node proposes that
// verdict to the log: the leader, or the first node with the check if the leader lacks it. A node
// that sees K failures does not wait for the log, but a server returns only once the log agrees.
//
// A sharded check runs on only max(K, 1) nodes. They are chosen by rendezvous hashing from the live
// nodes that have the check and can run it. The other nodes use the verdict.
//
// The local result applies whenever there is no agreement, that is without a quorum or with fewer
// than K results. Every node then runs its sharded checks itself. The exception is a node's first
// seconds, when the cluster may be about to form and live nodes share the checks without a quorum.
//
// Gossip takes seconds to declare a node dead. If sharded checks are due more often than that,
// their nodes send heartbeats (Beat). The next nodes in line run a silent node's checks within two
// rounds. Their results count once gossip agrees, so a wrong suspicion only costs a few probes.
//
// Invariants:
//
//   - A verdict of down needs K nodes. A single node that is cut off from the targets removes no
//     server from the others.
//   - Verdicts never remove the last server of a service that this node finds healthy.
//   - The result of a node that stands in for a suspected one does not count.
//   - A check that no node has run yet is not reported.
//   - At most one proposal is pending, and proposals are at least ProposeEvery apart.
//
// The package does no I/O, starts no goroutine, takes no lock and reads no clock. A check costs
// about 70 bytes plus one byte per node in memory, and two bits per node on the wire.
//
// A Board is not safe for concurrent use.
package share

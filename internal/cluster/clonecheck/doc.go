// Package clonecheck decides whether a starting node is the one that the cluster knows under its
// identity, or a copy of it. Each accepted change of machine starts a new generation of the
// identity, called a term. It is unrelated to Raft's terms.
//
//	start ── Claim: my identity and my previous machine ──▶ each member
//	      ◀─ Word: when I last heard that identity ────────
//	      Application.Judge ──▶ Begin, Wait, or Bind (ask members to commit to a new term)
//
// Nothing on a machine distinguishes a disk that was moved from one that was copied. The only
// difference is whether the previous process is still running. A node therefore asks the members
// before it uses its identity. While it waits it takes no part in gossip, votes or leases.
//
//   - If it runs in the same directory on the same boot of the same machine, it is certainly the
//     successor and starts at once.
//   - If the machine or one of its network cards is the same, it starts unless a member hears
//     the identity elsewhere.
//   - In any other case, and whenever a member knows a later term than this disk does, more than
//     half of the other voters must attest that the identity has been silent for [Silence]. This
//     attestation is outside Raft, so nodes that are still waiting can give it too. That lets a
//     cluster start after all its nodes have moved.
//
// A member that has attested a new term permanently rejects earlier ones ([Register.Superseded]),
// which must then apply again. Any majority that includes the previous copy and any that includes
// the new one share a voter who has attested, so both cannot count.
//
// # Purity
//
// Nothing here does I/O, reads a clock, takes a lock or starts a goroutine.
package clonecheck

// Package defence decides how a master reacts to claims, which are other hosts' ARP packets and neighbour
// advertisements for its addresses. It is a pure state machine: it takes events, and returns actions and one
// deadline.
//
// ARP caches keep the last claim, so a master answers with an announcement. The claimant may be its successor,
// a previous holder that is late, a duplicate IP, or a second master that follows the same rules. The Machine
// cannot tell them apart by their packets. It uses the time since it gained the address, whether the claimant
// echoes its answers, and whether the claimant replies to probes.
//
// The invariants, which simulation_test.go and leased_test.go check:
//
//  1. Two masters stop answering each other within 10 s. While the other one remains, its claims are not
//     answered again. When it has gone, the survivor announces.
//  2. After a move, the new holder has the last announcement, even if the previous one releases 5 s late.
//  3. Any other claim is answered for each address, after 50 ms, or 250 ms after the previous answer. The answers
//     to a persistent claimant back off, and end if it replies to probes.
//  4. A conflict that has ended leaves no state. Backoff never delays HearOwner.
//  5. The state is bounded by maxRivals entries for each held address, and a repeated claim allocates nothing.
//  6. A holder with a lease answers each claim of a host that is no member, unless that host echoes the answers.
//     This overrides 1 and 3, except that a flood of claims still gets backoff, and an answer starts no new exchange.
//
// The Machine never delays or suppresses a configured announcement.
package defence

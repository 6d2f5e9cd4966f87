// Package lease implements the quorum fencing policy, in which a node may hold an address only while
// a majority of voters grants it a lease. No two nodes have a lease on the same address at the same
// time, regardless of partitions, delayed datagrams, stalls and restarts.
//
//	            Request: claims, releases, Duration
//	Holder ───────────────────────────────────────────▶ Voter   one on each
//	       ◀───────────────────────────────────────────         voting node,
//	            Answer: Session, refusals                       including this one
//
// A voter that grants an address promises not to grant it to anyone else for [Promise] of the
// requested duration, measured on its own clock from the moment it answers. The holder relies on the
// answer for the requested duration, measured on its own clock from the moment it asked. The promise
// therefore outlasts the lease as long as the clock rates differ by less than 20%. Any two majorities
// share a voter, and that voter has promised the address to only one node.
//
// Every request renews all earlier grants to its sender. A request that arrives after they have
// expired starts a new session, and the holder must claim its addresses again.
//
// A promise ends early only at the request of its holder, which first stops relying on it. The holder
// may release an address, or give back the tail of a long lease (see [Request.Shorten]).
//
// There is no election, disk write or replicated log on this path, so a takeover costs one round
// trip to the nearest voters. Of the nodes that wait for the same promise to end, the voters let the
// highest rank go first. If two nodes claim a free address at once, the lower rank yields.
//
// # Safety and policy
//
// Safety depends on [Voter] and on the Tracker in internal/grants, which owns the grants that a
// holder relies on. docs/internals/adr/0011-leases-from-a-majority.md specifies both. The rest of
// [Holder] is policy, which DESIGN.md describes.
//
// # Voter sets
//
// The set of voters has a version. A voter promises nothing to a holder that uses an older set than
// the newest it has heard of. Consecutive sets differ by one voter. [Set.Next] describes when the
// next set may take effect.
//
// A voter's [Memory] survives a restart of its process. A voter that has lost it does not vote until
// the longest possible promise has expired.
//
// # Concurrency
//
// [Holder] and [Voter] do no I/O, start no goroutines and read no clock. They are not safe for
// concurrent use.
package lease

// Package incident decides which messages the alarms of a cluster cause.
//
//	status ──▶ Observe ──▶ Tracker.Step ──▶ Ledger ──▶ Retries.Next ──▶ a delivery
//	                                          ▲▼ Merge
//	                                     the other nodes
//
// One node, the [Reporter], polls the cluster's status at the pace of a [Pacer]. An alarm that lasts
// opens an incident, and its end closes it. Both add a [Message] to the [Ledger], of which every node
// has a copy. The next reporter therefore neither repeats nor loses a message, and no quorum is needed.
//
// Invariants:
//   - Merging ledgers is commutative, associative and idempotent.
//   - The messages about one reason reach a channel in order, at least once and however late, unless
//     [Partitions] withdraws them.
//   - A full ledger drops its oldest message. If that was undelivered, its open incidents are announced again.
//   - An incident is not resolved while a worse problem hides its alarm, or while lost adverts cause
//     another alarm in its place.
//
// The package does no I/O and reads no clock.
package incident

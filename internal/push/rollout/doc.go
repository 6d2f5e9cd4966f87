// Package rollout decides how a configuration version is rolled out: which node is next, whether
// the version is healthy, and whether to continue or roll back. It is pure, with events in, and
// actions and one deadline out.
//
//	reports of nodes ──┐
//	findings ──────────┼─▶ Machine.Step ─▶ ToApply, ToGoBack   to one node
//	confirm, abort ────┤                ─▶ ToWrite             to the replicated log
//	timer ─ Deadline ──┘
//
// The cluster's leader runs one Machine during a push. All its state is in the log and on the
// nodes, so a new leader can rebuild it.
//
// Three invariants hold despite lost messages, delays and crashes. The tests search for event
// orders that break them:
//
//   - Every push ends, because each phase has a deadline.
//   - All nodes end on the same version. A node rolls back at its own deadline, which only this
//     machine extends, unless it reads in the log that the version is kept.
//   - A version is recorded as kept only while all participating nodes run it.
package rollout

// Package ranking chooses the director that reaches the most real servers, for track_checks.
//
//	check results of all nodes ──▶ Comparison ──▶ a Lead for each peer ──▶ Planner ──▶ priorities, Moves
//
// Nodes notice the same failure or recovery at different times. A [Comparison] therefore gives each
// peer's lead as a range, which covers both the old and the new result of a server until the change
// is confirmed.
//
// A [Planner] acts on these ranges. A holder hands over only to a peer that is certainly ahead. A
// backup lowers its priority if such a peer exists, and does not preempt a holder that may be ahead.
// It stays a backup, so that it still takes over when no other node can.
//
// The package does no I/O, starts no goroutine, takes no lock and reads no clock. Times are durations
// since an arbitrary start.
package ranking

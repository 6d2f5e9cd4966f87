// Package grace keeps a takeover from causing the next one.
//
// A notify script often restarts the service that a check watches. A fast check then fails on each
// new holder, and the address moves for ever. The [Machine] therefore defers a failure that begins
// while a script runs, or right after it:
//
//	script starts ──▶ script ends ──▶ settleTime ──▶ a run of the check passes ──▶ settled
//	      │                │               │
//	      └────────────────┴───────────────┴──▶ the check fails: deferred until it passes, or the grace ends
//
// A check that keeps failing soon after takeovers, for whatever reason, is damped. Its node stops
// preempting, and its graces grow.
//
// Invariants:
//   - A failure is deferred for [MaxGrace] at most, however many scripts run.
//   - A check that has settled, or that has neither a script nor damping, is never deferred.
//   - A backup with a deferred failure lets all other nodes go first.
//   - No rule bars a node from a free address.
//
// The package is pure: it does no I/O and reads no clock. A Machine is not safe for concurrent use.
package grace

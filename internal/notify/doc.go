// Package notify reports state changes as keepalived does, with notify scripts and lines on notify
// FIFOs.
//
// A [Transition] is written to every FIFO. Its scripts start in keepalived's order and run
// concurrently: that of the state (notify_master and so on), then `notify` with `INSTANCE|GROUP
// NAME STATE PRIO` appended. DESIGN.md has the contract that sequence.go (order and
// repetition), states.go (stalls and crashes) and removal.go (reloads) implement.
//
// For virtual and real servers ([Server]) the script starts before the line is written. They have
// no `notify`.
//
// Invariants:
//   - Transition and Notify never wait for a script or a reader. A full FIFO loses the line,
//     which is counted and logged.
//   - A line on a FIFO is complete or absent.
//   - A FIFO that already existed is not removed at shutdown.
//
// Threading: all methods are safe for concurrent use, and changes are reported in the order of the
// calls.
//
// Read in this order:
//
//	notify.go              the Notifier, which reports one change
//	sequence.go, fifo.go   scripts and FIFOs
//	service.go, states.go  the service that feeds it with the states of the vrrp process
//	mail/                  the mails of smtp_alert
package notify

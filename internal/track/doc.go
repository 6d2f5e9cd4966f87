// Package track watches the conditions outside VRRP that change priorities or cause faults: the
// results of vrrp_scripts, the values of track_files and the processes of vrrp_track_process.
//
// [Script] is the pure state machine of one vrrp_script, which turns results into up and down with
// keepalived's counter. [Tracker] runs scripts through internal/script, and built-in checks through
// checks/probe. [Files] watches files, and [Processes] watches processes with the kernel's proc
// connector or by polling /proc.
//
// Invariants:
//   - Each script reports up or down after its first run, regardless of rise and fall, and then
//     only on a change. A built-in check also reports a new reason for its failure.
//   - A failure that the [Deferrer] holds back leaves the state as it is, and is not reported.
//   - A script never runs twice at once.
//   - Apply leaves an unchanged script alone. A changed one runs at once, and keeps its state.
//
// Threading: the machines are plain values. Tracker, Files and Processes are safe for concurrent
// use. Each calls its emit function from one goroutine, in order, and that function must not call
// Apply or Close.
//
// Read in this order:
//
//	trackers.go             the service of the control process
//	counter.go, tracker.go  scripts; urlcheck.go has the built-in checks
//	files.go, processes.go  files and processes
//	graceservice.go         defers and damps failures, as checks/grace decides
package track

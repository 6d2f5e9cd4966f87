// Package script starts every script of the daemon: vrrp_script and MISC
// checks, notify scripts and readers of notify FIFOs.
//
// A [Command] has the words into which package config splits the text, and gets the
// rest by [Command.Resolve] from the machine's files and users; only a resolved one
// can be started. [Security] is keepalived's check that nobody but root can
// change what root runs.
//
// Invariants:
//   - A script runs as the leader of its own process group, dies by SIGTERM
//     when the daemon dies, and inherits no descriptor but 0, 1 and 2. One without
//     a timeout can be passed to another process; see [Lifeline].
//   - It runs under SCHED_OTHER at nice 0 with an empty signal mask and the
//     umask of [Executor.SetUmask], whatever the daemon itself runs under.
//   - Scripts without a timeout start in the order of the calls of [Executor.Start],
//     except that the others overtake one whose program hangs.
//   - A program on a hung file system blocks only its own runs. They time out, also
//     when the kernel cannot kill them, and their processes do not pile up.
//   - The function given to Start is called exactly once, unless the run is released.
//   - Start and Terminate never wait, not even for a program on a file system
//     that hangs.
//   - A signal is sent to a process group only while its leader has not been
//     reaped, so that it can never reach another process with a recycled id.
//
// Threading: all methods may be called from any goroutine. All forks are made
// on one thread, because the parent-death signal and
// the attributes that a child inherits belong to the thread that forks. The
// thread lives as long as the Executor; Close ends it after the last script
// that has not been released.
//
// Read in this order:
//
//	command.go, security.go  what runs, and whether it may
//	executor.go, run.go      starting a script, and its result
//	fork.go, child.go        the forking thread and the child
package script

// Package guardian is the first of the three processes. It reads the configuration, starts the vrrp
// and control processes, and restarts them when they die. It also removes what a dead vrrp process
// left in the kernel, maintains the pid files, notifies the service manager, and turns signals into
// messages.
//
//	        SIGHUP ─▶ load ─▶ Prepare ─▶ both children ─▶ Prepared ─▶ Commit
//	guardian
//	        child died ─▶ purge (vrrp only) ─▶ wait 0, 1, 2, 4 .. 60 s ─▶ start
//
// The goroutine that calls [Run] owns all state. For each child, one goroutine reads its control
// socket and another waits for its exit; both only send on channels.
//
// A reload has two phases. Every engine must accept Prepare before any Commit is sent, so a failed
// reload changes nothing.
package guardian

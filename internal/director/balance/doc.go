// Package balance runs load balancing. It connects the checker machine, the prober, the planner and
// the kernel's IPVS table.
//
//	           ┌── Start ──▶ probe ──┐ results
//	checks.Machine ◀─────────────────┘
//	   │ Changed                                     ┌─▶ scripts, FIFOs, mail
//	   ▼                                             │   after the kernel update
//	lvs.Planner ── Kernel{ops} ──▶ table goroutine ──┤
//	   ▲                                │ read       └─▶ events
//	   └────────── KernelTable ◀────────┘ periodically
//
// Threading: one goroutine, the loop, owns the machine and the planner. A second one talks to the
// kernel, so that slow netlink calls delay no check. A third manages the connection sync daemons,
// which can take many seconds to stop.
//
// Invariants:
//   - No script, FIFO or mail reports a change before it was sent to the kernel.
//   - Without IPVS, checks, scripts, mails, FIFOs and status still work. The error is logged
//     once, and IPVS is retried.
//   - The table is continually compared with the desired one, at a cost below 1 % of a core.
//   - A crash loses nothing: the kernel's table stays, and drains and failed checkers are saved
//     in the run directory.
package balance

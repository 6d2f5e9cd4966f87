// Package offload keeps system calls that may block off the thread that sends adverts.
//
// Most changes to the kernel's network configuration, and many queries, wait for the RTNL
// lock, which any program on the host can hold for seconds. The advert loop therefore hands
// such calls to a [Worker]. A [Queue] adds sequential control flow on top of that: a task
// reads like ordinary blocking code, but it is suspended while its call runs, and the loop
// goes on.
//
//	loop ── task ──▶ Await(call) ··· adverts, leases, timers ··· task continues
//	                    └──▶ worker goroutine: call ──▶ eventfd ──┘
//
// All methods belong to the loop's goroutine. Tasks and completion callbacks never run
// concurrently with the loop, so only the calls themselves need to keep away from its state.
// Calls must not use raw system calls that can block: the runtime could not give the
// process's only processor back to the loop.
package offload

// Package speaker connects the pure vrrp.Router to a clock and to raw VRRP sockets.
//
//	Loop ──┬─ raw socket per interface ──▶ packet.Check ──▶ Router.Step
//	       └─ one timer, for the earliest deadline ───────▶ Router.Step
//	                                                        actions ──▶ sockets, Host
//
// A Speaker sends and receives adverts, and has its Host add, remove and announce addresses. It
// implements plain VRRP. All that a cluster adds is behind the Mesh interface, which package
// fencing implements.
//
// # Concurrency and timing
//
// Everything runs in the goroutine of one Loop, and no method is safe for concurrent use. The
// steady state does not allocate, and only the loop itself waits. Long waits go through the
// runtime's poller, so that an idle process sleeps on one thread. Waits of less than two
// milliseconds, and all other calls on the packet path, are raw system calls, because an ordinary
// one would wake the runtime's monitor thread.
//
// The sockets are read once more before any timer is served. An advert that is already queued in
// the kernel therefore always prevents the takeover that it forbids.
package speaker

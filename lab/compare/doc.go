// Package compare runs ordinary events against default keepalived and the setups that the README
// recommends, and judges them as a client would. The benchmark and the end-to-end tests share it.
//
// Each sample runs on a site, which is a lab with these hosts:
//
//	Flat:   lb1, lb2, gateway, client, witness ── core
//
//	Racks:  lb1, backend1 ── rack1 ──┐
//	                                 core ── gateway, client, witness
//	        lb2, backend2 ── rack2 ──┘
//
// The client sends a request to port 80 of the floating address every 20 ms (100 ms in a virtual
// machine), through its kernel's ARP cache. It is an ordinary host and sends no ARP probes, so the
// measurement neither repairs a stale cache nor reaches a node through a blocked port. It also
// opens idle connections to a second port: before the event, during outages, and whenever another
// node starts to serve. They outlive a restart of the service, so only the daemon or the event can
// end them.
//
// A ring is the other kind of lab. It has the file that people bring from keepalived: default timers,
// preemption, and an address for each of three or five hosts. Its events are races, so each is repeated.
//
// Invariants:
//   - A sample counts only if its fault was seen to take effect.
//   - A sample in which the machine stalled is repeated. If all attempts stall, the result says so.
//   - A site is reused only if no node changed its state, so no event sees the moves of another.
package compare

// Package lanprobe decides which ARP and neighbour discovery probes a node sends, and what their
// replies prove.
//
// One Machine serves all instances of a node, because they share each port's budget of probes
// (budget.go, ADR 20) and what is known about the hosts on each LAN (neighbours.go). It answers these
// questions:
//
//	question                                         started by       result
//	Does a silent master's address still reply?      Probe            Report of a veto.ProbeResult
//	Does this node's own LAN work?                   Test             Report of a veto.LANTested
//	Does another node's takeover show on the LAN?    Verify           Verified
//	Does another host have this node's addresses?    CheckDuplicates  DupChecked
//	Has such a host released the address?            PollClaimant     its return value
//	May an heir rely on its LAN?                     ProbeForHeir     LANWorks
//	Is a silent holder gone?                         CheckPair        PairCheck.Result
//
// A check is a series of steps with at most one probe in each:
//
//	idle ── start ──▶ stepping ── last step ──▶ awaiting replies ── deadline ──▶ idle, with a result
//	                      └────────── a reply settles the question ──────────▶
//
// The caller passes on packets, calls Due at an instance's Deadline, and takes the resulting actions
// with Next. A probe is the one effect that is not an action: it goes through the Host at once,
// because a probe that could not be sent must never count as unanswered. The package itself does no
// I/O and reads no clock.
package lanprobe

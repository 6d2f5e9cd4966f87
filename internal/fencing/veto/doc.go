// Package veto decides whether a VRRP backup may take over from a master that has gone silent on the
// LAN, when both are also connected by the peer link of a mesh.
//
// With plain VRRP, lost adverts create a second master. With the veto, the backup first asks the
// master on the peer link and probes its address on the LAN, and stays backup if the master is
// working. This is the whole of the availability policy, which has no votes. The quorum policy asks
// for a lease after it (package lease).
//
// There is one [Machine] for each instance, beside its [vrrp.Router]. A "member" is another node of
// the mesh, the "holder" is the node that is master, and a holder is "unheard" if its address does
// not reply on the LAN. In the comments, A is the advert interval, S the Skew_Time and M the
// Active_Down_Interval.
//
//	   events                                      actions
//	Advert (both wires), WantHold, ──▶ Machine ──▶ Permit, Refuse, Takeover,
//	Answer, ProbeResult, Query,        Step()      Ask, Probe, SendAnswer,
//	Unheard, Self, Timers, ...         Deadline()  SendUnheard, Shut, Alarm, ...
//
//	last LAN advert ────────── M-A: query every member ────────── M: decide
//
// # The backup's decision
//
// The query is sent one interval before VRRP's timer expires, so that the answers are in by then. If
// none arrives, the failover happens exactly at M, whatever state the mesh is in.
//
// A holder is confirmed by its answer to a recent query, or by an advert on the peer link that is at
// most 5/4 A old. That advert is sent after the LAN's copy, and is authenticated and in sequence, so a
// path that carries adverts but loses queries does not create a second master. For a confirmed holder,
// a probe of the LAN decides:
//
//	the address replies, or probes are useless    Vetoed
//	the address is silent, a neighbour replies    NotHeard: ask the holder to release the address
//	nothing replies                               Isolated
//
// Without a confirmed holder the backup takes over: Stalled, Unfit, Lapsed, UnknownInstance, NoAnswer.
//
// # Never worse than plain VRRP
//
// A master yields to a higher priority that it hears on the peer link, and a backup waits for a master
// that it hears there. Neither proves that clients can reach the sender. These rules keep any fault
// from costing more than it would with VRRP alone:
//
//   - A backup that is held back without a reply from the address itself complains to the holder
//     during the last interval of its timer. The holder tests its own LAN, and if nothing replies there
//     it has released the address by the time the timer expires (complaint.go).
//   - A node preempts a holder that hears the peer link only if its own LAN replies and its kernel
//     accepts its adverts (preempt.go).
//   - A node that follows a holder on the peer link alone leaves the address to a lower priority only
//     if that holder's LAN works (lesser.go).
//   - When the holder is gone, a node whose LAN does not reply lets the others go first, once.
//   - A holder whose kernel refuses its adverts is replaced only by a node that can send. If there is
//     none, its adverts on the peer link stand in for those on the LAN (sending.go).
//   - A holder that receives nothing at all also stops advertising on the peer link (silence.go).
//   - A node whose link is down gives way to one that has a link, and a node with addresses on another
//     LAN holds them as a last resort although its LAN test fails (links.go).
//   - With nopreempt, a node that takes over without having heard anybody uses the lowest priority
//     (tentative.go).
//
// # The holder's side
//
// A holder that receives a complaint tests its LAN. It shuts, which means that it releases its
// addresses and goes to FAULT, if the test fails, or if a majority of the fit members, counting itself,
// repeats the complaint after a test has passed. Otherwise it declines, or reports a split LAN.
//
// After a failed test it is a backup again as soon as its LAN replies, and takes the address back at
// once if plain VRRP would not have moved it. After being outvoted it is a backup again after M, and
// does not preempt during a hold-off that doubles with each relapse (shut.go).
//
// A holder whose kernel refuses its adverts shuts in the same way, as soon as another member confirms
// that it has taken over.
//
// # Invariants
//
//   - WantHold is answered by exactly one Permit or Refuse in the same Step.
//   - If all members are silent, the machine permits as soon as the Router asks, unless this node
//     has stalled and must finish a query first.
//   - The LAN is probed only for a confirmed holder, before a preemption or a takeover with nopreempt,
//     after a resignation that only the peer link carried, and by a holder that has a reason to doubt
//     its LAN: a complaint, a rival, MeshSilent or LANSilent.
//   - The machine emits a Takeover only while adverts on the peer link hold the Router's timer back,
//     after a holder has yielded or failed to reply, and for a preemption or return that has waited
//     for a LAN test.
//   - Step does not allocate in the steady state, with adverts on both wires.
//
// # Using a Machine
//
// A Machine does no I/O, starts no goroutine, takes no lock and reads no clock, and is not safe for
// concurrent use. The caller must read its sockets before it serves a timer, because a queued advert is
// older than the decision that it could change. If the Router and the machine are due at the same
// instant, either may be served first.
package veto

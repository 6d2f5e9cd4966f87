// Package vrrp implements the VRRP state machine. One [Router] owns all virtual router instances,
// sync groups and trackers of a node, so that a group changes state in one step.
//
// The package is pure: it does no I/O, starts no goroutine, takes no lock and reads no clock. The
// caller, or "shell" (package speaker, the simulator, a test), feeds it events and carries out the
// returned actions in order:
//
//	   events                                   actions
//	Advert, Tick, TrackerChanged, ──▶ Router ──▶ SendAdvert, Hold, Release,
//	Permit, Refuse, Revoke, ...      Step()      Announce, WantHold, StateChanged, ...
//	                                 Deadline()
//
// [Router.Deadline] returns the one instant at which the Router next needs a Tick, so the caller
// has no timers to cancel. It may be early, but is never late.
//
// The configuration changes in two steps: Prepare validates it and assigns IDs, and Commit applies
// it. Step does not allocate in the steady state, which is an advert received in Backup or a Tick
// that sends adverts in Active.
//
// # Two paths
//
// The same advert may arrive on the LAN and on the peer link, and is processed the same way on
// both. A copy that follows on the other path within half an interval is not answered again, and
// does not restart Skew_Time.
//
// # Sync groups
//
// Internally a lone instance is a group of one, so that every transition takes the same code path.
// The members of a group are always in the same state, unless a reload has just joined instances in
// different states. A newcomer to an Active group then runs its own timer in Backup and follows. An
// advert that keeps it in Backup takes the whole group there.
//
// # Terms
//
// The code uses the terms of RFC 9568. Operators and scripts see keepalived's:
//
//	RFC 9568                      keepalived                 here
//	Virtual Router                vrrp_instance              Instance
//	-                             vrrp_sync_group            Group
//	Initialize                    INIT, FAULT, STOP          Initialize, Fault, Stopped
//	Backup                        BACKUP                     Backup
//	Active (formerly Master)      MASTER                     Active
//	Advertisement_Interval        advert_int                 AdvertInterval
//	Active_Adver_Interval         master_adver_int           the learnt interval
//	Skew_Time                     skew                       SkewTime
//	Active_Down_Interval          master down timer          ActiveDownInterval
//	Preempt_Mode                  nopreempt (negated)        NoPreempt
//	address owner, priority 255   owner                      Owner
package vrrp

// Package lvs is the load balancing engine. From the configured virtual servers and the results of
// their checkers, it decides which real servers take part with which weight, and computes the
// kernel's IPVS table.
//
//	  events                                  actions
//	Start, CheckerChanged,    ──▶ Planner ──▶ Kernel{Ops},
//	Drain, Suspend,               Step()      RealChanged, QuorumChanged,
//	VRRPState, KernelTable,                   WeightChanged,
//	KernelErrors, Stop                        SyncDaemons
//
// The package is pure: it does no I/O, starts no goroutine, takes no lock and reads no clock. The
// caller carries out the actions in order. Package ipvs talks to the kernel, and checkers and
// scripts run elsewhere.
//
// # The order of actions
//
// A Step or Commit returns at most one [Kernel] action. It comes first, so the table is correct
// before any notification is sent. The real servers follow in configuration order, each virtual
// server's before its quorum, and the sync daemons are last.
//
// # The desired table
//
// The Planner derives the desired [Table] from its state, and emits the difference to the previous
// one. A [KernelTable] event is compared with the same desired table, so one mechanism handles
// leftovers of a crash, manual removals and failed operations. Other programs' services are left
// alone unless lvs_flush is configured. Our services have exactly the desired destinations.
//
// # Quorum
//
// The quorum is gained when the weights of the live real servers add up to quorum + hysteresis, and
// lost below quorum - hysteresis or at 0. If there is a sorry server, it replaces the live real
// servers while the quorum is lost. Otherwise they stay.
//
// A real server is alive while all its checkers are up. A dead one leaves the table, or stays with
// weight 0 under inhibit_on_failure. A draining one stays with weight 0, even if it is dead or the
// sorry server is in, so that its connections continue. While it is alive, its weight counts for the
// quorum as long as another server takes new connections. If only draining servers are left, the
// quorum is lost. During a drain, the schedulers sh and mh get their fallback flag and dh becomes
// lblc, because they would refuse the clients that hash to a server of weight 0.
package lvs

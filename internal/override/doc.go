// Package override decides which priority override applies to an instance, and when a node leaves an
// address to other nodes because of one. Maintenance, pools, pushes and other features choose a holder
// by raising or lowering priorities in this way.
//
//	the overrides of every Source ──▶ Combine ──▶ one Override for the Router
//	                              └─▶ GiveBack ─▶ instances that resign
//
// [Precedence] is the only place that treats one source differently from another. [Yields] is the rule
// behind the source [Group].
//
// The package does no I/O, starts no goroutine, takes no lock and reads no clock. Times are durations
// since an arbitrary start.
//
// Read in this order:
//
//	override.go, precedence.go  an override, its sources and their ranks
//	giveback.go                 when a last resort resigns
//	group.go, yielder.go        nodes that have only part of a sync group
package override

// Package override decides which priority override applies to an instance, and when a node leaves an
// address to other nodes because of one.
//
//	the overrides of nine Sources ──▶ Combine ──▶ one Override for the Router
//	                              └─▶ GiveBack ─▶ instances that resign
//
// [Precedence] is the only place that treats one source differently from another. [Yields] is the rule
// behind the source [Group].
//
// The package does no I/O, starts no goroutine, takes no lock and reads no clock. Times are durations
// since an arbitrary start.
package override

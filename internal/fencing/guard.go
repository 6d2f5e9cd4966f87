package fencing

import "github.com/keepmesh/keepmesh/internal/fencing/outdated"

// Guard keeps an instance from taking addresses that a host outside its group of routers has, under either
// policy. That is another cluster with the same VRID (guard_foreign.go), or a member with a newer configuration
// (guard_outdated.go). Probes for duplicate IPs decide (guard_dupcheck.go).
type Guard struct {
	*shared
	lan *LAN
}

// guardState is the Guard's part of an instance.
type guardState struct {
	foreign  []foreignRouter
	outdated outdated.Instance
	isExempt bool // as in the last vrrp.PreemptionExempt
}

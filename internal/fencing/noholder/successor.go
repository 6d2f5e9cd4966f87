package noholder

import (
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
)

// maxHesitation bounds the wait under the quorum policy. The backup's Skew_Time may end it sooner.
const maxHesitation = 500 * time.Millisecond

// Successor is a backup whose holder has resigned.
type Successor struct {
	ResignedAt vrrp.Instant
	// Failing is set if a check that can cause FAULT has failed its last run, but still counts as up.
	Failing bool
	// Timed is set for a timed failover_speed.
	Timed bool
	// Peers counts the other nodes that have instances.
	Peers int
}

// Hesitates reports whether the backup waits for the next result of its check. The service may be
// restarting on both nodes, and a takeover would then only end the clients' connections. With more
// nodes, it would hold up a healthy backup.
func (s Successor) Hesitates(now vrrp.Instant) bool {
	return s.Failing && s.Timed && s.Peers == 1 && now.Sub(s.ResignedAt) < maxHesitation
}

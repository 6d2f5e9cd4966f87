package vrrpd

import (
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
)

func TestStallDoesNotChangeTheSuspendedTime(t *testing.T) {
	const suspended = time.Minute
	now := vrrp.Instant(time.Hour)
	stall := 40 * time.Millisecond
	boot := func() time.Duration {
		up := time.Duration(now) + suspended
		now = now.Add(stall)
		stall = 0
		return up
	}
	if got := clockDifference(boot, func() vrrp.Instant { return now }); got != suspended {
		t.Errorf("suspended for %s, want %s", got, suspended)
	}
}

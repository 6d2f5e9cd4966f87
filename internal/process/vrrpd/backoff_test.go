package vrrpd

import (
	"slices"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
)

func TestRepairsThatDoNotStickBackOff(t *testing.T) {
	start := vrrp.Instant(time.Hour)
	now, alarms := start, 0
	clock := func() vrrp.Instant { return now }
	b := repairBackoff{alarm: func(string) { alarms++ }}
	var repairs []time.Duration
	repair := func() { repairs = append(repairs, now.Sub(start)) }

	// Another program undoes each repair at once.
	for len(repairs) < 11 {
		before := len(repairs)
		if b.attempt(clock, "interface vrrp.51", repair); len(repairs) == before {
			now = b.next
			b.runDue(now)
		}
	}
	want := []time.Duration{0, 0, 0, 500, 1500, 3500, 7500, 15500, 31500, 61500, 91500}
	for n := range want {
		want[n] *= time.Millisecond
	}
	if !slices.Equal(repairs, want) || alarms != 1 {
		t.Errorf("repairs at %v with %d alarms, want %v with 1", repairs, alarms, want)
	}

	repairs = nil
	if b.attempt(clock, "interface vrrp.52", repair); len(repairs) != 1 {
		t.Error("the repair of another object was delayed")
	}

	repairs, now = nil, now.Add(repairStuckAfter+time.Second)
	for range immediateRepairs {
		b.attempt(clock, "interface vrrp.51", repair)
	}
	if len(repairs) != immediateRepairs {
		t.Errorf("%d immediate repairs after one that lasted, want %d", len(repairs), immediateRepairs)
	}
}

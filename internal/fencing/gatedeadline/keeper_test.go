package gatedeadline

import (
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
)

// deadlines is indexed by guard, starting at 1.
type deadlines []uint64

func (d deadlines) Guards() int                 { return len(d) - 1 }
func (d deadlines) Until(guard int) uint64      { return d[guard] }
func (d deadlines) Set(guard int, until uint64) { d[guard] = until }
func (d deadlines) Settle()                     {}

// A released address normally needs no deadline, because it is removed. A host's own address stays
// configured, so it is silenced until its instance holds again.
func TestAddressThatStaysIsSilentWhileItIsNotHeld(t *testing.T) {
	const now = vrrp.Instant(time.Hour)
	for _, c := range []struct {
		name  string
		h     Holder
		after uint64 // its deadline when it is released
		held  uint64 // when it holds again
		left  uint64 // and when the process has ended and the gate stays
	}{
		{"added for the instance", Holder{Timeout: time.Second}, Open, uint64(now) + uint64(time.Second), Open},
		{"of an address owner", Holder{Stays: true}, longAgo, Open, Open},
		{"of a host that needs a lease", Holder{Stays: true, Leases: true, LeaseEnd: now.Add(time.Minute)}, longAgo, uint64(now.Add(time.Minute)), longAgo},
	} {
		d := deadlines{0, uint64(now)}
		k := Keeper{Deadlines: d}
		if k.Released(&c.h); d[1] != c.after {
			t.Errorf("%s: released, it may answer until %d, want %d", c.name, d[1], c.after)
		}
		c.h.Holding = true
		if k.Reopen(now, &c.h); d[1] != c.held {
			t.Errorf("%s: held, it may answer until %d, want %d", c.name, d[1], c.held)
		}
		if k.Left(&c.h); d[1] != c.left {
			t.Errorf("%s: left alone, it may answer until %d, want %d", c.name, d[1], c.left)
		}
	}
}

// A process wins a lease, stalls until another node has the next lease, and then continues with its
// takeover.
func TestLateTakeoverIsSilent(t *testing.T) {
	const now = vrrp.Instant(time.Hour)
	for _, c := range []struct {
		name string
		h    Holder
		want uint64
	}{
		{"its lease has ended", Holder{Leases: true, LeaseEnd: now.Add(-time.Second)}, uint64(now.Add(-time.Second))},
		{"its lease goes on", Holder{Leases: true, LeaseEnd: now.Add(time.Second)}, Open},
		{"its lease has no end", Holder{Leases: true}, Open},
		{"it needs none", Holder{Timeout: time.Second}, Open},
	} {
		d := deadlines{0, Open}
		k := Keeper{Deadlines: d}
		if k.Holds(now, &c.h); d[1] != c.want {
			t.Errorf("%s: it may answer until %d, want %d", c.name, d[1], c.want)
		}
	}
}

func TestSilenceBeginsAtTheDeadline(t *testing.T) {
	const now = vrrp.Instant(time.Hour)
	for until, want := range map[uint64]time.Duration{Open: 0, longAgo: 0, uint64(now): time.Minute} {
		k := Keeper{Deadlines: deadlines{0, until}, Slept: time.Minute}
		if got := k.SilentFor(now, &Holder{Leases: true, Holding: true}); got != want {
			t.Errorf("with the deadline %d: got %v, want %v", until, got, want)
		}
	}
}

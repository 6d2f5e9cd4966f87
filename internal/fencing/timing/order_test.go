package timing_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/lease"
	"github.com/keepmesh/keepmesh/internal/fencing/pair"
	"github.com/keepmesh/keepmesh/internal/fencing/silentholder"
	"github.com/keepmesh/keepmesh/internal/fencing/timing"
)

// order is an invariant of DESIGN.md: each time is less than the next.
type order struct {
	rule  string
	times []time.Duration
}

func ascending(rule string, times ...time.Duration) order { return order{rule, times} }

// leaseOrders returns the invariants of a short lease of duration d.
func leaseOrders(d, long time.Duration) []order {
	renewal := lease.RenewEvery(d)
	retry := lease.Retry(d)
	heard := silentholder.MajorityHeardFor(retry)
	return []order{
		ascending("one lost renewal starts nothing", renewal, lease.MayBeDeafAfter(d), silentholder.SuspectAfter(d), silentholder.SilentAfter(d)),
		ascending("a deaf holder stops after four renewals", 3*renewal, lease.DeafAfter(d), 4*renewal),
		ascending("a deaf holder gives back time, and leaves some for the queue", 2*retry, lease.GiveBackTo(d), lease.DeafAfter(d)),
		ascending("a long lease is granted before the short one ends", lease.DeafAfter(d), lease.OverdueAfter(d), d-renewal),
		ascending("four requests in a row may be lost", 5*retry, lease.MaxAnswerGap(retry), 6*retry, heard),
		ascending("heirs probe the LAN before the lease ends", silentholder.SilentAfter(d)+3*retry, d),
		ascending("heirs queue, the gate closes, the promises end", silentholder.SuspectAfter(d)+heard, d, lease.Promise(d), long),
		ascending("a free lease goes to the highest priority", heard, silentholder.VacancyDelay(retry, 254), silentholder.VacancyDelay(retry, 1), d),
	}
}

// speedOrders returns the invariants that tie a lease and a pair to their failover time.
func speedOrders(speed timing.Speed) []order {
	d := speed.Lease()
	timeout := pair.Timeout(speed.Time())
	poll := pair.PollEvery(timeout)
	bound := max(speed.Time(), pair.Timeout(0)+time.Millisecond)
	return []order{
		ascending("a tolerated stall ends no lease", speed.Tolerance()+lease.RenewEvery(d), d),
		ascending("the claim fits into the failover time", lease.Promise(d)+lease.Retry(d), speed.Time()),
		ascending("a tolerated stall moves no pair", speed.Tolerance()+poll, timeout, bound),
		ascending("heartbeats begin before the probes", poll, pair.HeartbeatAfter(timeout), 2*poll, timeout-pair.ProbeTime),
	}
}

func TestTimersKeepTheirOrder(t *testing.T) {
	advertIntervals := []time.Duration{10 * time.Millisecond, 500 * time.Millisecond, time.Second, 255 * time.Second}
	for ms := 100; ms <= 60_000; ms++ {
		speed := timing.Speed(fmt.Sprintf("%d.%03d", ms/1000, ms%1000))
		orders := speedOrders(speed)
		for _, interval := range advertIntervals {
			node := timing.Node{RealTime: true, Gated: true, Long: timing.LongDuration(interval)}
			d, brake := timing.ShortDuration(node, timing.Group{Speed: speed})
			if brake != "" {
				t.Fatalf("failover_speed %s with advert_int %s gets no short lease: %s", speed, interval, brake)
			}
			orders = append(orders, leaseOrders(d, node.Long)...)
		}
		for _, o := range orders {
			for i := 1; i < len(o.times); i++ {
				if o.times[i-1] >= o.times[i] {
					t.Fatalf("failover_speed %s breaks the rule %q: %v is not ascending", speed, o.rule, o.times)
				}
			}
		}
	}
}

package outdated

import (
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
)

func TestOutsiderGoesLast(t *testing.T) {
	const membersNeed = 4*time.Second + takeoverMargin
	type step struct {
		after  time.Duration
		check  Check
		yields bool
	}
	vacant := Check{}
	for name, c := range map[string]struct {
		standing Standing
		leased   bool
		steps    []step
	}{
		"a member":          {Standing{Behind: true}, false, []step{{0, vacant, false}}},
		"a leased instance": {Standing{Outside: true}, true, []step{{0, vacant, false}, {time.Second, Check{Active: true, Replied: true}, false}}},
		"a holder":          {Standing{Outside: true}, false, []step{{0, Check{Active: true}, false}}},
		"a proxy replies":   {Standing{Outside: true}, false, []step{{0, Check{Replied: true}, false}}},
		"nobody answers": {Standing{Outside: true}, false, []step{
			{0, vacant, true}, {membersNeed - time.Millisecond, vacant, true}, {membersNeed, vacant, false},
		}},
		"a member answers meanwhile": {Standing{Outside: true}, false, []step{
			{0, vacant, true}, {time.Second, Check{Replied: true, Rival: true}, true}, {membersNeed, vacant, true}, {2 * membersNeed, vacant, false},
		}},
		"a member advertises meanwhile": {Standing{Outside: true}, false, []step{
			{0, vacant, true}, {2 * membersNeed, Check{LastAdvert: now.Add(time.Second)}, true},
		}},
		"the last check was long ago": {Standing{Outside: true}, false, []step{{0, vacant, true}, {time.Hour, vacant, true}}},
	} {
		i, n := Instance{Leased: c.leased}, nodeIn(c.standing)
		for _, s := range c.steps {
			s.check.AdvertInterval, s.check.DownAdverts = time.Second, 3
			if got := i.Checked(now+vrrp.Instant(s.after), n, s.check); got != s.yields {
				t.Errorf("%s: after %s it yields: %t", name, s.after, got)
			}
		}
	}
}

func TestLeasesIgnoreThatTheNodeIsOutside(t *testing.T) {
	n := nodeIn(Standing{Outside: true})
	for _, leased := range []bool{false, true} {
		i := Instance{Leased: leased}
		if i.Yields(n) == leased || i.MayPreempt(n) != leased || i.IsExempt(n) != leased {
			t.Errorf("leased %t: yields %t, may preempt %t, exempt %t", leased, i.Yields(n), i.MayPreempt(n), i.IsExempt(n))
		}
	}
}

package lease

import (
	"slices"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
)

const quick = 300 * time.Millisecond

// tailed is a holder that has just changed from long leases to short ones.
type tailed struct {
	*Holder
	voters map[NodeID]*Voter
	now    vrrp.Instant
	until  vrrp.Instant        // the lease, as last reported
	edit   func(*Request)      // changes each request on its way
	hold   func(*Answer) bool  // reports whether an answer is delayed
	held   map[NodeID][]Answer // the delayed answers
}

func newTailed(t *testing.T) *tailed {
	t.Helper()
	x := &tailed{
		Holder: NewHolder(1), voters: map[NodeID]*Voter{one: voting(), two: voting(), three: voting()}, now: begin,
		edit: func(*Request) {}, hold: func(*Answer) bool { return false }, held: map[NodeID][]Answer{},
	}
	x.SetVoters(1, []NodeID{one, two, three})
	x.SetDuration(term)
	x.Claim(begin, 0, []Address{1}, 1, 100, false)
	x.run(t, 10*time.Millisecond)
	x.SetGroupDurations(one, map[ID]time.Duration{0: quick})
	return x
}

// run checks after each request that a majority of the promises covers the lease.
func (x *tailed) run(t *testing.T, d time.Duration) {
	t.Helper()
	for end := x.now.Add(d); x.now < end; x.now = x.now.Add(time.Millisecond) {
		for _, a := range slices.Clone(x.Flush(x.now)) {
			switch a := a.(type) {
			case *Won:
				if a.ID == 0 {
					x.until = a.Until
				}
			case *Renewed:
				x.until = a.Urgent
			case *Ask:
				x.edit(&a.Request)
				answer, _ := x.voters[a.To].Answer(x.now, one, &a.Request)
				answer.Consent = Agrees
				if x.hold(&answer) {
					x.held[a.To] = append(x.held[a.To], answer)
				} else {
					x.Answered(x.now, a.To, &answer)
				}
			}
			if promised := x.promised(); x.until > max(promised, x.now) {
				t.Fatalf("the lease outlasts the promises by %v", x.until.Sub(promised))
			}
		}
	}
}

// promised returns when a majority would grant the address to another node.
func (x *tailed) promised() vrrp.Instant {
	var ends []vrrp.Instant
	for _, v := range x.voters {
		_, end, _ := v.Owner(x.now, 1)
		ends = append(ends, end)
	}
	slices.Sort(ends)
	return ends[len(ends)/2]
}

func TestTailIsGivenBack(t *testing.T) {
	x := newTailed(t)
	x.run(t, 50*time.Millisecond)
	if left := x.promised().Sub(x.now); left > Promise(quick) {
		t.Errorf("promised for another %v", left)
	}
	if left := x.ReservedUntil(x.now, 0).Sub(x.now); left > Promise(quick) {
		t.Errorf("reported as reserved for another %v", left)
	}
}

// The request for the tail is lost, or the voters have been downgraded and ignore it.
func TestTailThatStaysIsReported(t *testing.T) {
	x := newTailed(t)
	x.edit = func(r *Request) { r.Shorten = false }
	x.run(t, 200*time.Millisecond)
	if got, want := x.ReservedUntil(x.now, 0), x.promised(); got != want || want.Sub(x.now) < term {
		t.Errorf("reserved for %v, promised for %v", got.Sub(x.now), want.Sub(x.now))
	}
}

func TestProlongedLeaseIsNotGivenBack(t *testing.T) {
	x := newTailed(t)
	x.Prolong()
	end := x.now.Add(MaxDuration)
	for x.now < end {
		if x.run(t, 100*time.Millisecond); x.until < end {
			t.Fatalf("the lease ends %v early", end.Sub(x.until))
		}
	}
}

func TestLateAnswersDoNotRestoreTheTail(t *testing.T) {
	for name, delay := range map[string]func(*tailed){
		"to a long request": func(x *tailed) {
			x.SetGroupDurations(one, nil)
			x.hold = func(*Answer) bool { return true }
			x.run(t, term/Renewals)
			x.hold = func(*Answer) bool { return false }
			x.SetGroupDurations(one, map[ID]time.Duration{0: quick})
		},
		"of leaving voters": func(x *tailed) {
			x.run(t, 50*time.Millisecond)
			for _, id := range []NodeID{two, three} {
				farewell, _ := x.voters[id].Leave(x.now, one, x.Boot())
				x.held[id] = append(x.held[id], farewell)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			x := newTailed(t)
			delay(x)
			x.run(t, 120*time.Millisecond)
			if left := x.promised().Sub(x.now); left > Promise(quick) || len(x.held[two]) == 0 {
				t.Fatalf("promised for another %v, with %d delayed answers", left, len(x.held[two]))
			}
			for id, answers := range x.held {
				for n := range answers {
					x.Answered(x.now, id, &answers[n])
				}
			}
			x.run(t, 50*time.Millisecond)
		})
	}
}

// The voters extend their promises after the request that reported the tail, restart, and then apply
// the request that gives it back. Their announcement arrives last.
func TestExtensionBeforeShortenIsIgnored(t *testing.T) {
	x := newTailed(t)
	farewells := map[NodeID]Answer{}
	x.edit = func(r *Request) {
		if !r.Shorten || len(farewells) > 0 {
			return
		}
		x.hold = func(*Answer) bool { return true }
		for _, id := range []NodeID{two, three} {
			farewells[id], _ = x.voters[id].Leave(x.now, one, x.Boot())
		}
	}
	for len(farewells) == 0 {
		x.run(t, time.Millisecond)
	}
	for id, a := range farewells {
		x.Answered(x.now, id, &a)
	}
	x.edit = func(r *Request) { r.Duration = quick }
	x.run(t, 10*time.Millisecond)
}

// The voter had granted the address before its machine booted.
func TestRebootedVoterIsReportedAsReserved(t *testing.T) {
	x := newTailed(t)
	x.run(t, 50*time.Millisecond)
	rebooted := NewVoter(make(Memory, MemoryWords), 8, x.now)
	rebooted.Heard(1)
	x.voters[three] = rebooted
	x.run(t, 50*time.Millisecond)
	if got, want := x.ReservedUntil(x.now, 0), rebooted.SilentUntil(); got < want {
		t.Errorf("reserved for %v, but the voter is silent for %v", got.Sub(x.now), want.Sub(x.now))
	}
}

// A node that is sent a long duration stops monitoring the holder, and would not be its heir.
func TestVoterThatBeginsToVoteIsAlwaysSentTheShortDuration(t *testing.T) {
	x := newTailed(t)
	x.voters[NodeID{4}], x.voters[NodeID{5}] = voting(), NewVoter(make(Memory, MemoryWords), 8, x.now)
	x.voters[NodeID{5}].Heard(1)
	x.SetVoters(1, []NodeID{one, two, three, {4}, {5}})
	x.SetGroupDurations(one, map[ID]time.Duration{0: quick, 1: 0})
	x.Claim(x.now, 1, []Address{2}, 1, 100, false)
	x.run(t, time.Second)
	x.edit = func(r *Request) {
		if r.Shortest() != quick {
			t.Fatalf("a request for %v", r.Shortest())
		}
	}
	x.run(t, Promise(MaxDuration))
}

func TestStallDoesNotRaiseTheDistance(t *testing.T) {
	x := newTailed(t)
	x.hold = func(*Answer) bool { return true }
	x.run(t, quick)
	for n := range x.held[two] {
		x.Answered(x.now.Add(time.Second), two, &x.held[two][n])
	}
	if trip, distance := x.RoundTrip(two), x.Distance(two); trip < time.Second || distance > time.Millisecond {
		t.Errorf("round trip %v, distance %v", trip, distance)
	}
}

// A voter that got an extra request must not cost the holder a wake-up of its own from then on.
func TestRenewalsShareOneTimer(t *testing.T) {
	x := newTailed(t)
	for _, v := range x.Holder.voters {
		x.run(t, 110*time.Millisecond)
		v.lastRequest = 0
	}
	x.run(t, quick)
	wakeUps := map[vrrp.Instant]int{}
	x.edit = func(*Request) { wakeUps[x.now]++ }
	x.run(t, quick)
	if len(wakeUps) != Renewals {
		t.Errorf("%d wake-ups in one lease, want %d: %v", len(wakeUps), Renewals, wakeUps)
	}
}

// Until the next control process runs, nothing would demote the scripts of a stalled holder.
func TestInheritedLeaseIsNotGivenBackAtOnce(t *testing.T) {
	x := newTailed(t)
	x.Prolong()
	x.run(t, 10*time.Millisecond)
	saved, want := x.Save(), x.promised()
	x.Holder = NewHolder(2)
	x.SetDuration(term)
	x.SetGroupDurations(one, map[ID]time.Duration{0: quick})
	x.Inherit(x.now, &saved, map[Address]ID{1: 0})
	x.run(t, inheritedFor*9/10)
	if got := x.promised(); got < want {
		t.Errorf("got promises for another %v, want %v", got.Sub(x.now), want.Sub(x.now))
	}
	x.run(t, inheritedFor/2)
	if got := x.promised().Sub(x.now); got > Promise(quick) {
		t.Errorf("later: got promises for another %v, want at most %v", got, Promise(quick))
	}
}

package lease

import (
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
)

// Claims arrive one by one while the voters are too busy to reply. Resending all open claims with
// each new one would take quadratic traffic.
func TestManyClaimsTakeLinearTraffic(t *testing.T) {
	const claims, gap = 240, 100 * time.Microsecond
	h := NewHolder(1)
	h.SetDuration(term)
	h.SetVoters(1, []NodeID{one, two, three})
	sent := map[Address]int{}
	flush := func(now vrrp.Instant) {
		for _, a := range h.Flush(now) {
			if ask, ok := a.(*Ask); ok && ask.To == two {
				for _, c := range ask.Request.Claims {
					sent[c.Address]++
				}
			}
		}
	}
	for n := range claims {
		now := begin.Add(time.Duration(n) * gap)
		h.Claim(now, ID(n), []Address{Address(n)}, 1, 100, false)
		flush(now)
		if sent[Address(n)] != 1 {
			t.Fatalf("claim %d was sent %d times at once, want 1", n, sent[Address(n)])
		}
	}
	for address, times := range sent {
		if times > 2 {
			t.Fatalf("claim %d was sent %d times within %s", address, times, claims*gap)
		}
	}
}

func TestLostClaimIsRepeatedWhileOthersKeepComing(t *testing.T) {
	h := NewHolder(1)
	h.SetDuration(term)
	h.SetVoters(1, []NodeID{one, two, three})
	for n := range 6 {
		now := begin.Add(time.Duration(n) * RetryInterval / 4)
		h.Claim(now, ID(n), []Address{Address(n)}, 1, 100, false)
		for _, a := range h.Flush(now) {
			if ask, ok := a.(*Ask); ok && n > 0 && ask.Request.Claims[0].Address == 0 {
				return
			}
		}
	}
	t.Errorf("the first claim was not repeated after %s", RetryInterval)
}

func TestEarlierPromiseOutlastsItsLease(t *testing.T) {
	const short = 300 * time.Millisecond
	j := newJury(one, map[NodeID]*Voter{one: voting(), two: voting(), three: voting()})
	j.Claim(begin, 0, []Address{1}, 1, 100, false)
	j.flush(begin)
	j.SetDuration(short)
	now := begin
	for ; now < begin.Add(term); now = now.Add(short / Renewals) {
		j.flush(now)
	}
	if got, want := j.ReservedUntil(now, 0), begin.Add(Promise(term)); got != want {
		t.Errorf("reserved for another %s, want %s", got.Sub(now), want.Sub(now))
	}
}

func TestPromiseOfALeavingVoterIsReported(t *testing.T) {
	j := newJury(one, map[NodeID]*Voter{one: voting(), two: voting(), three: voting()})
	j.Claim(begin, 0, []Address{1}, 1, 100, false)
	j.flush(begin)
	for _, id := range []NodeID{two, three} {
		farewell, ok := j.voters[id].Leave(begin, one, j.Boot())
		if !ok {
			t.Fatal("the voter has extended no promise")
		}
		j.Answered(begin, id, &farewell)
	}
	if got := j.ReservedUntil(begin, 0).Sub(begin); got != Promise(MaxDuration) {
		t.Errorf("reserved for %s, want %s", got, Promise(MaxDuration))
	}
}

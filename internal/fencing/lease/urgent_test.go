package lease

import (
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
)

// A voter frees an urgent address before its holder's other addresses, but never earlier than it
// has promised. A voter that restarts with its memory keeps all addresses for the longer time.
func TestAnUrgentAddressIsFreeFirst(t *testing.T) {
	const short = 300 * time.Millisecond
	v, round := voting(), uint64(0)
	ask := func(now vrrp.Instant, claims ...Claim) uint64 {
		t.Helper()
		round++
		a, ok := v.Answer(now, one, &Request{Boot: 1, Round: round, Duration: term, UrgentDuration: short, Set: v.Set(), Claims: claims})
		if !ok || a.Session == 0 || len(a.Refused) > 0 {
			t.Fatalf("%+v", a)
		}
		return a.Session
	}
	promised := func(when string, a Address, want vrrp.Instant) {
		t.Helper()
		if _, until, _ := v.Owner(begin, a); until != want {
			t.Errorf("%s: %d is promised for %v, want %v", when, a, until.Sub(begin), want.Sub(begin))
		}
	}
	first := ask(begin, Claim{Address: 5, Epoch: 1, Urgent: true}, Claim{Address: 6, Epoch: 1}, Claim{Address: 7, Epoch: 1})
	promised("at first", 5, begin.Add(Promise(short)))
	promised("at first", 6, begin.Add(Promise(term)))

	now := begin.Add(short)
	if ask(now, Claim{Address: 6, Epoch: 1, Urgent: true}) != first {
		t.Error("a renewal in time has another session")
	}
	promised("when it has become urgent", 6, begin.Add(Promise(term)))

	now = now.Add(Promise(short))
	second := ask(now)
	if second == first {
		t.Error("a late renewal has the same session")
	}
	promised("after a late renewal", 7, now.Add(Promise(term)))

	v = NewVoter(v.memory, v.memory[atBootID], now)
	promised("after a restart", 5, now.Add(Promise(term)))
	if again := ask(now); again == first || again == second {
		t.Error("a restarted voter that forgot the urgent addresses has the same session")
	}
	ask(now, Claim{Address: 5, Epoch: 1, Urgent: true})
	promised("when it is urgent again", 5, now.Add(Promise(term)))
}

package lease

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
)

// pingLab is an idle holder on node 1 with three voters. A nil voter does not answer.
type pingLab struct {
	holder *Holder
	voters map[NodeID]*Voter
	now    vrrp.Instant
	drops  func() bool // whether the next ping is lost; nil: none is
}

func (p *pingLab) start(id NodeID) {
	p.voters[id] = NewVoter(make(Memory, MemoryWords), 1, p.now)
	p.voters[id].Heard(1)
}

// pingFor pings once and lets the time pass.
func (p *pingLab) pingFor(d time.Duration) {
	p.holder.Ping()
	for end := p.now.Add(d); p.now < end; p.now = p.now.Add(10 * time.Millisecond) {
		for _, action := range slices.Clone(p.holder.Flush(p.now)) {
			lost := p.drops != nil && p.drops()
			if ask := action.(*Ask); p.voters[ask.To] != nil && !lost {
				answer, _ := p.voters[ask.To].Answer(p.now, NodeID{1}, &ask.Request)
				p.holder.Answered(p.now, ask.To, &answer)
			}
		}
	}
}

func TestPingsFollowAVoterThroughARestart(t *testing.T) {
	self, other, third := NodeID{1}, NodeID{2}, NodeID{3}
	p := &pingLab{holder: NewHolder(7), voters: map[NodeID]*Voter{}, now: 1}
	p.holder.SetVoters(1, []NodeID{self, other, third})
	expect := func(want VoterState, awaited bool) {
		t.Helper()
		if got := p.holder.Contacts(p.now)[2]; got.State != want || p.holder.AwaitsVoters(p.now, self) != awaited {
			t.Fatalf("got %+v, want %s; a stop should wait: %t", got, want, awaited)
		}
	}
	expect(Unconfirmed, false)
	for _, id := range []NodeID{self, other, third} {
		p.start(id)
	}
	p.pingFor(Promise(MaxDuration))
	expect(Voting, false)
	if p.pingFor(time.Second); p.voters[third].InUse(p.now) {
		t.Error("a ping obtained a promise")
	}

	p.holder.Answered(p.now, third, new(Farewell(7)))
	p.voters[third] = nil
	p.pingFor(time.Second)
	expect(Restarting, true)
	p.start(third)
	p.pingFor(time.Second)
	expect(Starting, true)
	p.pingFor(Promise(MaxDuration))
	expect(Voting, false)

	p.voters[third] = nil
	p.pingFor(unreachableAfter / 2)
	expect(Voting, false)
	p.pingFor(unreachableAfter)
	expect(Unreachable, false)
}

func TestHopelessClaimYieldsToAnyOther(t *testing.T) {
	self, rival := NodeID{1}, NodeID{2}
	for _, reachable := range []bool{true, false} {
		p := &pingLab{holder: NewHolder(7), voters: map[NodeID]*Voter{}, now: 1}
		p.holder.SetVoters(1, []NodeID{self, rival, {3}, {4}, {5}})
		p.start(self)
		p.start(rival)
		if reachable {
			p.start(NodeID{3})
		}
		p.pingFor(time.Second)
		p.holder.Claim(p.now, 0, []Address{9}, 1, 200, false)
		if yielded := p.holder.Yield(p.now, self, rival, []Claim{{Address: 9, Epoch: 1, Rank: 100}}); (len(yielded) == 0) != reachable {
			t.Errorf("majority reachable: %t; yielded %v", reachable, yielded)
		}
	}
}

func TestVoterWithAnotherSetIsRefusing(t *testing.T) {
	p := &pingLab{holder: NewHolder(7), voters: map[NodeID]*Voter{two: voting()}, now: begin}
	p.holder.SetVoters(1, []NodeID{two})
	p.voters[two].Heard(9)
	for _, want := range []VoterState{Starting, Refusing} {
		p.pingFor(refusingAfter * 2 / 3)
		if got := p.holder.Contacts(p.now)[0].State; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

// An observer and a voter would otherwise split the votes until one claim times out.
func TestObserverYieldsToTheNewClaimOfAVoter(t *testing.T) {
	for name, c := range map[string]struct {
		refusal Refusal
		yields  bool
	}{
		"its own claim":          {Refusal{Address: 5, Epoch: 9, Owner: two}, true},
		"its previous lease":     {Refusal{Address: 5, Epoch: 8, Owner: two}, false},
		"a third node's promise": {Refusal{Address: 5, Epoch: 9, Owner: three}, false},
	} {
		h := NewHolder(7)
		h.SetVoters(1, []NodeID{one, two, three})
		h.Claim(begin, 1, []Address{5}, 9, 100, false)
		h.YieldToVoter(begin, NodeID{4}, two, []Refusal{c.refusal})
		if got := !h.Has(1); got != c.yields {
			t.Errorf("refused for %s: got yielded %t, want %t", name, got, c.yields)
		}
	}
}

// At 30 % loss each way, half of the pings get no answer.
func TestLossDoesNotMakeAVoterUnreachable(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	p := &pingLab{holder: NewHolder(7), voters: map[NodeID]*Voter{two: voting()}, now: begin}
	p.drops = func() bool { return random.IntN(2) == 0 }
	p.holder.SetVoters(1, []NodeID{two})
	for second := range 1000 {
		p.pingFor(time.Second)
		if got := p.holder.Contacts(p.now)[0].State; got != Voting {
			t.Fatalf("second %d: got %s, want %s", second, got, Voting)
		}
	}
}

// The observer may have the vote of a voter without a queue, which the better heir needs.
func TestObserverYieldsWhenOvertakenInAQueue(t *testing.T) {
	queued := Refusal{Address: 5, Epoch: 8, Owner: one, Left: 20 * time.Millisecond}
	overtaken := Refusal{Address: 5, Epoch: 9, Owner: three, Left: time.Second}
	for queuedAt, want := range map[NodeID]bool{two: true, three: false} {
		h := NewHolder(7)
		h.SetVoters(1, []NodeID{one, two, three})
		h.Claim(begin, 1, []Address{5}, 9, 100, false)
		h.YieldToVoter(begin, NodeID{4}, queuedAt, []Refusal{queued})
		h.YieldToVoter(begin, NodeID{4}, two, []Refusal{overtaken})
		if got := !h.Has(1); got != want {
			t.Errorf("queued at voter %d: got yielded %t, want %t", queuedAt[0], got, want)
		}
	}
}

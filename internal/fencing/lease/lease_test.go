package lease

import (
	"net/netip"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/keepmesh/keepmesh/internal/fencing/lease/internal/grants"
	"github.com/keepmesh/keepmesh/vrrp"
)

const (
	begin = vrrp.Instant(time.Hour)
	term  = 2500 * time.Millisecond
)

var one, two, three = NodeID{1}, NodeID{2}, NodeID{3}

// voting returns a voter that was started long ago.
func voting() *Voter {
	memory := make(Memory, MemoryWords)
	NewVoter(memory, 7, 1)
	v := NewVoter(memory, 7, begin)
	v.Heard(1)
	return v
}

// asks returns a request for the given round.
func asks(round uint64, claims ...Claim) *Request {
	return &Request{Boot: 1, Round: round, Duration: term, Set: 1, Claims: claims}
}

func TestVoterPromisesAnAddressToOneNode(t *testing.T) {
	v := voting()
	a, _ := v.Answer(begin, one, asks(1, Claim{Address: 5, Epoch: 1}))
	if a.Session == 0 || len(a.Refused) > 0 {
		t.Fatalf("the first claim: %+v", a)
	}
	late := begin.Add(Promise(term) - time.Millisecond)
	b, _ := v.Answer(late, two, asks(1, Claim{Address: 5, Epoch: 2}, Claim{Address: 6, Epoch: 1}))
	if want := []Refusal{{Address: 5, Epoch: 1, Owner: one, Left: time.Millisecond}}; !cmp.Equal(b.Refused, want) {
		t.Errorf("refused %+v", b.Refused)
	}
	// A renewal in time keeps all promises. One that is too late keeps none.
	if c, _ := v.Answer(late, one, asks(2)); c.Session != a.Session {
		t.Errorf("another session after a renewal: %+v", c)
	}
	after := late.Add(Promise(term))
	if c, _ := v.Answer(after, two, asks(2, Claim{Address: 5, Epoch: 1})); len(c.Refused) != 1 || c.Refused[0].Owner != (NodeID{}) {
		t.Errorf("an epoch that was used: %+v", c)
	}
	if c, _ := v.Answer(after, two, asks(3, Claim{Address: 5, Epoch: 2})); len(c.Refused) != 0 {
		t.Errorf("when the lease has ended: %+v", c)
	}
	if c, _ := v.Answer(after, one, asks(3)); c.Session == a.Session {
		t.Error("a late holder keeps its session although an address was granted to another node")
	}
	if _, ok := v.Answer(after, one, asks(2)); ok {
		t.Error("a request that was overtaken is answered")
	}
}

func TestFullVoterKeepsUnexpiredRecords(t *testing.T) {
	v := voting()
	v.Answer(begin, one, asks(1, Claim{Address: 5, Epoch: 1}))
	for boot := range uint64(2 * maxRecords) {
		r := asks(1, Claim{Address: 5, Epoch: 2})
		r.Boot += boot
		if a, _ := v.Answer(begin.Add(time.Millisecond), two, r); a.Session != 0 && len(a.Refused) == 0 {
			t.Fatalf("process %d got an address that is promised to another", boot)
		}
	}
}

func TestVoterRestartsOnlyWithItsMemory(t *testing.T) {
	v := voting()
	v.Answer(begin, one, asks(1, Claim{Address: 5, Epoch: 1}))
	next := NewVoter(v.memory, 7, begin)
	if a, _ := next.Answer(begin, two, asks(1, Claim{Address: 5, Epoch: 2})); len(a.Refused) != 1 || a.Refused[0].Owner != one {
		t.Errorf("after a restart: %+v", a)
	}
	// After a reboot the machine has another clock.
	again := NewVoter(v.memory, 8, begin)
	again.Heard(1)
	a, _ := again.Answer(begin, two, asks(2, Claim{Address: 5, Epoch: 2}))
	if a.Session != 0 || a.Wait != Promise(MaxDuration) {
		t.Errorf("without a memory: %+v", a)
	}
	// That also applies to the next process.
	if a, _ := NewVoter(v.memory, 8, begin).Answer(begin, two, asks(3)); a.Session != 0 {
		t.Errorf("and after another restart: %+v", a)
	}
	if a, _ := again.Answer(begin.Add(a.Wait), two, asks(3, Claim{Address: 5, Epoch: 2})); a.Session == 0 || len(a.Refused) > 0 {
		t.Errorf("later: %+v", a)
	}
}

func TestVoterGrantsNothingToAnOlderVoterSet(t *testing.T) {
	v := voting()
	v.Heard(2)
	if a, _ := v.Answer(begin, one, asks(1)); a.Session != 0 || a.Set != 2 {
		t.Errorf("%+v", a)
	}
	fresh := NewVoter(make(Memory, MemoryWords), 7, begin)
	if a, _ := fresh.Answer(begin.Add(time.Hour), one, asks(1)); a.Session != 0 {
		t.Errorf("before it knows any voter set: %+v", a)
	}
}

func TestVoterFindsRoomForEveryNewProcess(t *testing.T) {
	v := voting()
	now := begin
	for n := range uint64(3 * maxRecords) {
		now = now.Add(Promise(term) / 50)
		r := asks(1)
		r.Boot = n
		for i := range uint64(MaxClaims) {
			r.Claims = append(r.Claims, Claim{Address: Address(n*MaxClaims + i + 1), Epoch: 1})
		}
		if a, ok := v.Answer(now, one, r); !ok || a.Session == 0 || len(a.Refused) > 0 {
			t.Fatalf("process %d: %+v, %t", n, a, ok)
		}
	}
	if restored := NewVoter(v.memory, 7, now); len(restored.grants) != len(v.grants) || len(restored.records) != len(v.records) {
		t.Errorf("%d grants and %d records are restored, of %d and %d", len(restored.grants), len(restored.records), len(v.grants), len(v.records))
	}
}

func TestConsecutiveVoterSetsDifferByOne(t *testing.T) {
	s := Set{Version: 4, Voters: []NodeID{one, two}}
	var got [][]NodeID
	for ok := true; ok; {
		if s, ok = s.Next([]NodeID{two, three, {4}}); ok {
			got = append(got, s.Voters)
		}
	}
	want := [][]NodeID{{one, two, three}, {one, two, three, {4}}, {two, three, {4}}}
	if !cmp.Equal(got, want) || s.Version != 7 {
		t.Errorf("version %d by %v", s.Version, got)
	}
}

func TestAddressNumbering(t *testing.T) {
	number := func(text string, vrid uint8) Address { return Number(netip.MustParseAddr(text), vrid, "") }
	if number("10.0.0.1", 1) != number("::ffff:10.0.0.1", 2) {
		t.Error("one address has two numbers")
	}
	if number("10.0.0.1", 1) == number("10.0.0.2", 1) {
		t.Error("two addresses have one number")
	}
	if number("fe80::1", 1) == number("fe80::1", 2) || number("fe80::1%eth0", 1) != number("fe80::1%eth1", 1) {
		t.Error("a link-local address must be numbered by its virtual router")
	}
}

// jury connects one holder to voters that reply at once.
type jury struct {
	*Holder
	self    NodeID
	voters  map[NodeID]*Voter
	sent    int
	actions []Action
}

func (j *jury) flush(now vrrp.Instant) {
	j.actions = nil
	for again := true; again; {
		again = false
		var asked []*Ask
		for _, a := range j.Flush(now) {
			if ask, ok := a.(*Ask); ok {
				asked = append(asked, ask)
			} else {
				j.actions = append(j.actions, a)
			}
		}
		for _, ask := range asked {
			j.sent++
			if v := j.voters[ask.To]; v != nil {
				if a, ok := v.Answer(now, j.self, &ask.Request); ok {
					j.Answered(now, ask.To, &a)
					again = true
				}
			}
		}
	}
}

func newJury(self NodeID, voters map[NodeID]*Voter) *jury {
	j := &jury{Holder: NewHolder(1), self: self, voters: voters}
	j.SetDuration(term)
	j.SetVoters(1, []NodeID{one, two, three})
	return j
}

func TestHolderNeedsAMajorityAndNoMore(t *testing.T) {
	voters := map[NodeID]*Voter{one: voting(), two: voting()}
	j := newJury(one, voters)
	j.Claim(begin, 1, []Address{5, 6}, 9, 0, false)
	j.flush(begin)
	if want := []Action{&Won{ID: 1, Epoch: 9, Until: begin.Add(term), Stay: begin.Add(term), New: true}}; !cmp.Equal(j.actions, want) {
		t.Fatalf("with two of three: %+v", j.actions)
	}
	// An idle holder renews eight times per lease duration.
	j.sent = 0
	now := begin
	for now < begin.Add(10*term) {
		now = j.Deadline()
		j.flush(now)
	}
	if perTerm := j.sent / 10 / 3; perTerm < Renewals-1 || perTerm > Renewals+1 {
		t.Errorf("%d requests to each voter in a term", perTerm)
	}

	other := newJury(two, voters)
	other.Claim(now, 1, []Address{6}, 10, 0, false)
	other.flush(now)
	if d, ok := other.actions[0].(*Denied); !ok || d.Owner != one || d.Retry <= 0 || other.Has(1) {
		t.Fatalf("the other node: %+v", other.actions)
	}
	j.Release(now, 1)
	j.flush(now)
	other.Claim(now, 1, []Address{6}, 10, 0, false)
	if other.flush(now); len(other.actions) != 1 || !other.actions[0].(*Won).New {
		t.Errorf("after the release: %+v", other.actions)
	}

	delete(voters, one)
	alone := newJury(three, voters)
	alone.Claim(now, 1, []Address{7}, 1, 0, false)
	alone.flush(now)
	alone.flush(alone.Deadline())
	for n := 0; len(alone.actions) == 0 && n < 100; n++ {
		alone.flush(alone.Deadline())
	}
	if d, ok := alone.actions[0].(*Denied); !ok || d.Answered != 1 || d.Voters != 3 || d.Owner != (NodeID{}) {
		t.Errorf("with one of three: %+v", alone.actions)
	}
}

func TestHolderRaisesAnEpochThatIsTooLow(t *testing.T) {
	voters := map[NodeID]*Voter{one: voting(), two: voting(), three: voting()}
	old := newJury(one, voters)
	old.Claim(begin, 1, []Address{5}, 40, 0, false)
	old.flush(begin)
	old.Release(begin, 1)
	old.flush(begin)
	j := newJury(two, voters)
	j.Claim(begin, 1, []Address{5}, 3, 0, false)
	if j.flush(begin); len(j.actions) != 1 || j.actions[0].(*Won).Epoch != 41 {
		t.Errorf("%+v", j.actions)
	}
}

// A repeated Claim reports Won again, because the addresses may have been removed and have to be
// added again in another form.
func TestRepeatedClaimIsWonAgain(t *testing.T) {
	j := newJury(one, map[NodeID]*Voter{one: voting(), two: voting(), three: voting()})
	for range 2 {
		j.Claim(begin, 1, []Address{5}, 9, 0, false)
		if j.flush(begin); len(j.actions) != 1 || !j.actions[0].(*Won).New {
			t.Errorf("%+v", j.actions)
		}
	}
	if j.flush(begin); len(j.actions) != 0 {
		t.Errorf("without a new claim: %+v", j.actions)
	}
}

// If only one other voter still hears the holder, a denied claim names that holder as the obstacle:
// the votes would suffice without its lease.
func TestOwnerIsNamedByTheOneVoterThatHearsIt(t *testing.T) {
	between := voting()
	newJury(one, map[NodeID]*Voter{one: voting(), three: between}).hold(begin)
	j := newJury(two, map[NodeID]*Voter{two: voting(), three: between})
	j.Claim(begin, 1, []Address{5}, 10, 0, false)
	for now := begin; len(j.actions) == 0 && now < begin.Add(time.Second); now = j.Deadline() {
		j.flush(now)
	}
	if d, ok := j.actions[0].(*Denied); !ok || d.Owner != one || d.Answered != 2 {
		t.Errorf("%+v", j.actions[0])
	}
}

func (j *jury) hold(now vrrp.Instant) {
	j.Claim(now, 1, []Address{5}, 9, 0, false)
	j.flush(now)
}

// A claim is retried as soon as a majority can vote, without waiting for all voters.
func TestClaimWaitsForAMajorityToVote(t *testing.T) {
	started := func(ago time.Duration) *Voter {
		v := NewVoter(make(Memory, MemoryWords), 1, begin.Add(-ago))
		v.Heard(1)
		return v
	}
	soon := started(Promise(MaxDuration) - time.Second)
	for _, c := range []struct {
		voters      map[NodeID]*Voter
		least, most time.Duration
	}{
		{map[NodeID]*Voter{one: voting(), two: soon, three: started(0)}, 800 * time.Millisecond, time.Second},
		// The third voter can vote, and may become reachable at any time.
		{map[NodeID]*Voter{one: voting(), two: soon}, 0, 600 * time.Millisecond},
	} {
		j := newJury(one, c.voters)
		j.Claim(begin, 1, []Address{5}, 9, 0, false)
		for now := begin; len(j.actions) == 0 && now < begin.Add(time.Second); now = j.Deadline() {
			j.flush(now)
		}
		if d, ok := j.actions[0].(*Denied); !ok || d.Retry > c.most || d.Retry < c.least {
			t.Errorf("%+v", j.actions[0])
		}
	}
}

// If two nodes claim an address at once, the one with the lower priority yields. A holder never
// yields.
func TestLowerOfTwoClaimsYields(t *testing.T) {
	claims := func(rank uint8) []Claim { return []Claim{{Address: 5, Rank: rank}} }
	j := newJury(two, map[NodeID]*Voter{two: voting()})
	j.Claim(begin, 1, []Address{5, 6}, 9, 100, false)
	j.flush(begin)
	for _, c := range []struct {
		from NodeID
		rank uint8
	}{{one, 100}, {three, 99}} {
		if y := j.Yield(begin, two, c.from, claims(c.rank)); len(y) > 0 || !j.Has(1) {
			t.Errorf("it yields to %d with priority %d", c.from[0], c.rank)
		}
	}
	if y := j.Yield(begin, two, three, claims(100)); len(y) != 1 || y[0].Owner != three || j.Has(1) {
		t.Errorf("it does not yield: %+v", y)
	}
	j.voters[three] = voting()
	j.Claim(begin, 1, []Address{5}, 9, 100, false)
	j.flush(begin)
	if y := j.Yield(begin, two, one, claims(200)); len(y) > 0 || !j.Has(1) {
		t.Error("a holder yields")
	}
}

// A reload merges held addresses into one group and splits it again. The voters promised the
// addresses to the process, so nothing is released or waited for.
func TestHeldAddressesSurviveRegrouping(t *testing.T) {
	voters := map[NodeID]*Voter{one: voting(), two: voting(), three: voting()}
	j := newJury(one, voters)
	j.Claim(begin, 1, []Address{5}, 9, 0, false)
	j.Claim(begin, 2, []Address{6}, 12, 0, false)
	j.flush(begin)
	clear(voters) // no voter is left to grant anything
	now, held := begin.Add(time.Second), map[ID]vrrp.Instant{}
	for _, to := range []map[Address]ID{{5: 1, 6: 1}, {5: 2, 6: 1}, {5: 3, 6: 3}} {
		j.Regroup(to)
		j.flush(now)
		for _, a := range j.actions {
			if w, ok := a.(*Won); ok {
				held[w.ID] = w.Until
			}
		}
		for address, id := range to {
			if held[id] != begin.Add(term) || !j.Has(id) {
				t.Errorf("%v: address %d is not held by group %d: %+v", to, address, id, j.actions)
			}
		}
	}
	if j.Has(1) || j.Has(2) {
		t.Error("groups without addresses are left")
	}
}

// A reload adds an address that another node still has. The held addresses stay, and the new one is
// granted as soon as the other node releases it.
func TestAddedAddressIsWaitedFor(t *testing.T) {
	voters := map[NodeID]*Voter{one: voting(), two: voting(), three: voting()}
	other := newJury(two, voters)
	other.Claim(begin, 1, []Address{6}, 1, 0, false)
	other.flush(begin)
	j := newJury(one, voters)
	j.Claim(begin, 1, []Address{5}, 1, 0, false)
	j.flush(begin)
	j.Claim(begin, 1, []Address{5, 6}, 1, 0, false)
	j.flush(begin)
	if d, ok := j.actions[0].(*Denied); !ok || !d.Kept || d.Owner != two || len(j.actions) != 1 {
		t.Fatalf("reported %+v", j.actions)
	}
	now := begin
	for now < begin.Add(3*term) {
		now = min(j.Deadline(), other.Deadline())
		other.flush(now)
		j.flush(now)
		for _, a := range j.actions {
			if w, ok := a.(*Won); !ok || w.New || w.Until.Sub(now) < term/2 {
				t.Fatalf("reported %+v", a)
			}
		}
	}
	other.Release(now, 1)
	other.flush(now)
	if !j.Freed(now, []Address{6}) || j.Freed(now, []Address{5, 7}) {
		t.Error("Freed does not recognise the awaited address")
	}
	if j.flush(now); len(j.actions) != 1 || !j.actions[0].(*Won).New {
		t.Errorf("after the other node's release: %+v", j.actions)
	}
}

// A voter that stops for a while extends its promises, but no claim that it has refused.
func TestAVoterThatLeavesKeepsItsPromises(t *testing.T) {
	voters := map[NodeID]*Voter{one: voting(), two: voting(), three: voting()}
	j := newJury(one, voters)
	j.SetGroupDurations(one, map[ID]time.Duration{1: 300 * time.Millisecond})
	j.hold(begin)
	now := begin
	for range 10 {
		now = j.Deadline()
		j.flush(now)
	}
	leave := func(id NodeID) {
		a, ok := voters[id].Leave(now, one, j.Boot())
		if !ok || a.Consent != Leaving {
			t.Fatalf("%+v", a)
		}
		delete(voters, id)
		j.Answered(now, id, &a)
	}
	leave(two)
	leave(three)
	j.flush(now)
	if w, whole := j.FullyHeld(now.Add(MaxDuration-time.Second), 1); !whole || w.Until > now.Add(MaxDuration) {
		t.Errorf("%+v %v", w, whole)
	}

	// The request that the voter answers again had a claim, and the refusal was lost.
	other := newJury(two, map[NodeID]*Voter{})
	other.hold(now)
	state := other.grants.Save()
	for n := range state.Voters {
		state.Voters[n].Session = 7
	}
	other.grants = grants.Restore(state)
	other.parts[5].claim = other.grants.Claim(5)
	for _, v := range other.Holder.voters {
		other.Answered(now, v.id, &Answer{Boot: other.Boot(), Round: v.open[0].round, Session: 7, Consent: Leaving})
	}
	if other.flush(now); len(other.actions) > 0 {
		t.Errorf("it won with replies that grant nothing: %+v", other.actions[0])
	}
}

func TestReleaseAllEndsOnlyThePromisesToThatProcess(t *testing.T) {
	v := voting()
	v.Answer(begin, one, asks(1, Claim{Address: 5, Epoch: 1}))
	v.Answer(begin, one, &Request{Boot: 2, Round: 1, Duration: term, Set: 1, Claims: []Claim{{Address: 6, Epoch: 1}}})
	v.Answer(begin, two, asks(1, Claim{Address: 7, Epoch: 1}))
	v.ReleaseAll(one, 1)
	for address, want := range map[Address]bool{5: false, 6: true, 7: true} {
		if _, _, promised := v.Owner(begin, address); promised != want {
			t.Errorf("address %d is promised: %t, want %t", address, promised, want)
		}
	}
}

func TestVoterKeepsItsPromisesInAnotherScope(t *testing.T) {
	v := voting()
	v.Answer(begin, one, asks(1, Claim{Address: 5, Epoch: 1}))
	v.SetScope(2)
	v.Heard(1)
	if a, _ := v.Answer(begin, two, asks(1, Claim{Address: 5, Epoch: 2})); len(a.Refused) != 1 {
		t.Errorf("got %+v, want a refusal", a)
	}
}

// A holder that stops hands on its vote, so the voters may learn of the next set just before its release.
func TestVoterAcceptsAReleaseFromAnOlderVoterSet(t *testing.T) {
	v := voting()
	v.Answer(begin, one, asks(1, Claim{Address: 5, Epoch: 1}, Claim{Address: 6, Epoch: 1}))
	v.Heard(2)
	release := asks(2)
	release.Releases = []Address{5}
	v.Answer(begin, one, release)
	if _, _, isPromised := v.Owner(begin, 5); isPromised {
		t.Error("the released address is still promised")
	}
	if _, _, isPromised := v.Owner(begin, 6); !isPromised {
		t.Error("the holder has lost its other address")
	}

	claim := asks(3, Claim{Address: 5, Epoch: 2})
	claim.Set = 2
	v.Answer(begin, one, claim)
	v.Answer(begin, one, release)
	if _, _, isPromised := v.Owner(begin, 5); !isPromised {
		t.Error("a late copy of the release has ended a newer promise")
	}
}

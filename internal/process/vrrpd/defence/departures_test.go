package defence

import (
	"slices"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
)

// port has instances with one address each. They take turns to probe, one a second.
type port struct {
	now      vrrp.Instant
	machines []*Machine
	turn     int
}

// newPort returns 20 instances whose addresses one host has claimed.
func newPort() *port {
	p := &port{now: epoch}
	for _, a := range addresses(20) {
		m := &Machine{}
		m.Claimed(p.now, &Claim{Address: a})
		p.machines = append(p.machines, m)
	}
	return p
}

// probe gives the next instances a result, and returns the instances that have announced.
func (p *port) probe(count int, result ProbeResult) (announced []int) {
	for range count {
		p.now = p.now.Add(time.Second)
		for _, m := range p.machines {
			m.Due(p.now, Adverts{})
		}
		if p.machines[p.turn].Probed(p.now, MAC{}, result) {
			announced = append(announced, p.turn)
		}
		if result == Silent {
			announced = append(announced, ShareDepartures(p.now, p.machines)...)
		}
		p.turn = (p.turn + 1) % len(p.machines)
	}
	return announced
}

func TestAllInstancesAnnounceOnceWhenTheClaimantHasGone(t *testing.T) {
	p := newPort()
	for conflict := range 2 { // the second time, the claimant has replied again after a silence
		p.probe(20, Replied)
		if got := p.probe(3, Silent); len(got) != 20 {
			t.Fatalf("conflict %d: only the instances %v have announced", conflict, got)
		}
	}
	if got := p.probe(100, Silent); len(got) > 0 {
		t.Errorf("the instances %v have announced again", got)
	}
}

func TestInstancesThatHaveYieldedAnnounceBeforeTheirFirstProbe(t *testing.T) {
	p := newPort()
	for range defenderEchoes {
		p.now = p.now.Add(answerGap)
		for n, a := range addresses(20) {
			p.machines[n].Due(p.now, Adverts{})
			p.machines[n].Claimed(p.now.Add(answerDelay), &Claim{Address: a})
		}
	}
	if got := p.probe(3, Silent); len(got) != 20 {
		t.Errorf("only the instances %v have announced", got)
	}
}

func TestClaimantThatLeavesFewInstancesKeepsTheOthers(t *testing.T) {
	p := newPort()
	p.probe(20, Replied)
	got := slices.Concat(p.probe(2, Silent), p.probe(1, Replied), p.probe(2, Silent))
	if want := []int{0, 1, 3, 4}; !slices.Equal(got, want) {
		t.Errorf("the instances %v have announced, want %v", got, want)
	}
}

func TestClaimantThatLeavesManyInstancesLosesTheOthersOnce(t *testing.T) {
	p := newPort()
	p.probe(20, Replied)
	p.probe(5, Silent)
	for range recheckRounds {
		if got := slices.Concat(p.probe(15, Replied), p.probe(5, Silent)); len(got) > 0 {
			t.Fatalf("the instances %v have announced again", got)
		}
	}
}

func TestDepartureIsNotAppliedToAnotherClaimant(t *testing.T) {
	p, other := newPort(), MAC{2}
	p.probe(20, Replied)
	last := p.machines[19]
	last.Inherit(p.now, Duplicate{Address: addresses(20)[19], MAC: other, Began: epoch, Replied: p.now})
	p.probe(3, Silent)
	if got := last.Duplicates(); len(got) != 1 || got[0].MAC != other {
		t.Errorf("got the duplicates %v", got)
	}
}

package defence

import (
	"slices"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
)

// kindsUntil runs a Machine, and returns the kinds of its actions without the probes.
func kindsUntil(m *Machine, end vrrp.Instant) (kinds []Kind) {
	for at := m.Deadline(); at != 0 && at <= end; at = m.Deadline() {
		for _, a := range m.Due(at, Adverts{}) {
			if a.Kind != StartProbe && a.Kind != PollProbe {
				kinds = append(kinds, a.Kind)
			}
		}
	}
	return kinds
}

func TestFirstClaim(t *testing.T) {
	const ms = time.Millisecond
	all := []Kind{Answer, HearOwner, Report}
	for name, c := range map[string]struct {
		claim     Claim
		gainedAgo time.Duration
		until     time.Duration
		want      []Kind
	}{
		"it may have overtaken an advert": {Claim{}, time.Minute, answerDelay - ms, nil},
		"a foreign host":                  {Claim{}, time.Minute, answerDelay, all},
		"a foreign host during a move":    {Claim{}, 0, answerDelay, all},
		"a member during a move":          {Claim{IsMember: true}, 0, answerDelay, []Kind{Answer}},
		"a member after a move":           {Claim{IsMember: true}, moveTime, answerDelay, all},
		"after a stall":                   {Claim{IsStalled: true}, time.Minute, time.Minute, nil},
		"during the restraint":            {Claim{NotBefore: epoch.Add(200 * ms)}, time.Minute, 199 * ms, nil},
		"after the restraint":             {Claim{NotBefore: epoch.Add(200 * ms)}, time.Minute, 200 * ms, []Kind{Answer}},
	} {
		var m Machine
		m.TookOver(epoch.Add(-c.gainedAgo))
		c.claim.Address = addresses(1)[0]
		m.Claimed(epoch, &c.claim)
		if got := kindsUntil(&m, epoch.Add(c.until)); !slices.Equal(got, c.want) {
			t.Errorf("%s: got the actions %v, want %v", name, got, c.want)
		}
	}
}

// A member claims two addresses, and a reload removes the first one before the answer.
func TestReportNamesAnAddressThatRemains(t *testing.T) {
	var m Machine
	list := addresses(2)
	for _, a := range list {
		m.Claimed(epoch, &Claim{Address: a})
	}
	m.Retain(func(a Address) bool { return a == list[1] })
	want := []Action{{Kind: Answer, Address: list[1]}, {Kind: HearOwner, Address: list[1]}, {Kind: Report, Address: list[1]}}
	if got := m.Due(epoch.Add(answerDelay), Adverts{}); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestManyClaimantsAreBounded(t *testing.T) {
	var m Machine
	counts := map[Kind]int{}
	for n := range 60_000 { // for ten minutes
		now := epoch.Add(time.Duration(n) * 10 * time.Millisecond)
		m.Claimed(now, &Claim{Address: addresses(1)[0], MAC: MAC{2, 4: byte(n >> 8), 5: byte(n)}})
		for _, a := range m.Due(now, Adverts{}) {
			counts[a.Kind]++
			if a.Kind == StartProbe {
				m.Probed(now, a.MAC, Silent)
			}
		}
		if len(m.rivals) > maxRivals {
			t.Fatalf("%d rivals", len(m.rivals))
		}
	}
	if counts[Answer] > 200 || counts[Report] > 500 {
		t.Errorf("%d answers and %d reports", counts[Answer], counts[Report])
	}
}

func TestRepeatedClaimAllocatesNothing(t *testing.T) {
	var m Machine
	now, claim := epoch, &Claim{Address: addresses(1)[0]}
	step := func() {
		now = now.Add(time.Second)
		m.Claimed(now, claim)
		m.Due(m.Deadline(), Adverts{})
		m.Probed(now, claim.MAC, Replied)
	}
	for range 3 {
		step()
	}
	if got := testing.AllocsPerRun(100, step); got > 0 {
		t.Errorf("%v allocations", got)
	}
}

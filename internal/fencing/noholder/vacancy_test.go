package noholder

import (
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/election"
	"github.com/keepmesh/keepmesh/internal/fencing/lease"
	"github.com/keepmesh/keepmesh/internal/fencing/pair"
	"github.com/keepmesh/keepmesh/internal/fencing/silentholder"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/senders"
)

const now = vrrp.Instant(time.Hour)

func ago(seconds float64) vrrp.Instant {
	return now.Add(-time.Duration(seconds * float64(time.Second)))
}

func heard(priority uint8, seconds float64) History {
	return History{Interval: time.Second, Last: senders.Advert{Priority: priority, At: ago(seconds)}}
}

// The histories of an instance with an advert interval of one second.
var (
	empty     = History{Interval: time.Second}
	heldHere  = History{Interval: time.Second, Last: senders.Advert{Priority: 100, At: ago(1)}, HeldUntil: ago(0.5)}
	freed     = History{Interval: time.Second, Last: senders.Advert{Priority: 100, At: ago(1)}, FreedAt: ago(0.5)}
	resigned  = heard(0, 1)
	held      = heard(100, 1.9)
	abandoned = heard(100, 2)
)

func TestWinnerWithoutALease(t *testing.T) {
	listened, reconnected := ago(60), ago(0.1)
	for name, x := range map[string]struct {
		Unleased
		silence Silence
		found   pair.Finding
		want    Step
	}{
		"it held last":                        {Unleased{heldHere, listened, false}, AllReplied, pair.Pending, TakeOver},
		"the holder resigned":                 {Unleased{resigned, listened, false}, AllReplied, pair.Pending, TakeOver},
		"the resignation was lost":            {Unleased{freed, listened, false}, AllReplied, pair.Pending, TakeOver},
		"the holder still advertises":         {Unleased{held, listened, false}, AllReplied, pair.Pending, Wait},
		"beside keepalived":                   {Unleased{resigned, listened, true}, AllReplied, pair.Pending, Wait},
		"it has just started":                 {Unleased{empty, reconnected, false}, AllReplied, pair.Gone, Wait},
		"it has never heard a holder":         {Unleased{empty, listened, false}, AllReplied, pair.Pending, TakeOver},
		"its link has just returned":          {Unleased{heldHere, reconnected, false}, AllReplied, pair.Pending, Probe},
		"its link is down":                    {Unleased{heldHere, 0, false}, AllReplied, pair.Unknown, Wait},
		"it may have missed the holder":       {Unleased{abandoned, reconnected, false}, Recent, pair.Gone, Wait},
		"a member is silent":                  {Unleased{abandoned, listened, false}, LongGone, pair.Pending, Probe},
		"and the address too":                 {Unleased{abandoned, listened, false}, Recent, pair.Gone, TakeOver},
		"but the address replies":             {Unleased{heldHere, listened, false}, LongGone, pair.Alive, Wait},
		"but the gateway is lost":             {Unleased{heldHere, listened, false}, LongGone, pair.GatewayLost, Wait},
		"no probes, and the member is gone":   {Unleased{heldHere, listened, false}, LongGone, pair.Unknown, TakeOver},
		"no probes, and it was heard lately":  {Unleased{heldHere, listened, false}, Recent, pair.Unknown, Wait},
		"no probes, and this link was absent": {Unleased{heldHere, reconnected, false}, LongGone, pair.Unknown, Wait},
	} {
		if got := x.Decide(now, x.silence, x.found); got != x.want {
			t.Errorf("%s: got step %d, want %d", name, got, x.want)
		}
	}
}

func TestWhichEarlierFindingCounts(t *testing.T) {
	longFault := History{Interval: time.Second, HeldUntil: ago(3)}
	for name, x := range map[string]struct {
		Unleased
		found pair.Finding
		at    vrrp.Instant
		want  pair.Finding
	}{
		"from this fault":        {Unleased{heldHere, ago(60), false}, pair.Gone, ago(0.4), pair.Gone},
		"a failed one":           {Unleased{heldHere, ago(60), false}, pair.GatewayLost, ago(0.4), pair.Pending},
		"from before it":         {Unleased{heldHere, ago(60), false}, pair.Gone, ago(0.6), pair.Pending},
		"an old one":             {Unleased{longFault, ago(60), false}, pair.Gone, ago(2), pair.Pending},
		"the link has been down": {Unleased{heldHere, ago(0.1), false}, pair.Gone, ago(0.4), pair.Pending},
		"another node has held":  {Unleased{resigned, ago(60), false}, pair.Gone, ago(0.4), pair.Pending},
	} {
		if got := x.EarlierFinding(now, x.found, x.at); got != x.want {
			t.Errorf("%s: got the finding %d, want %d", name, got, x.want)
		}
	}
	if ProbesAhead(now, ago(0.1)) {
		t.Error("the LAN is probed although the peer polls")
	}
}

func TestTheMemberThatWasHeardLastCounts(t *testing.T) {
	for want, lastHeard := range map[Silence][]vrrp.Instant{AllReplied: nil, LongGone: {ago(5), ago(60)}, Recent: {ago(60), ago(4)}} {
		if got := SilenceOf(now, lastHeard); got != want {
			t.Errorf("got silence %d, want %d", got, want)
		}
	}
}

func TestWhenALeaseLacksAHolder(t *testing.T) {
	for name, x := range map[string]struct {
		History
		resigned, want bool
	}{
		"it never had one":         {empty, false, false},
		"this node lost it":        {heldHere, false, true},
		"this node resigned":       {heldHere, true, false},
		"another node resigned":    {resigned, false, true},
		"another node released it": {freed, false, true},
		"the holder advertises":    {held, false, false},
		"the holder is silent":     {abandoned, false, true},
	} {
		if got := x.LacksHolder(now, x.resigned); got != x.want {
			t.Errorf("%s: got %t, want %t", name, got, x.want)
		}
	}
}

func TestRecoveredBackupWaitsOnlyForAnOlderVacancy(t *testing.T) {
	recovered, delay := ago(0.1), silentholder.VacancyDelay(lease.RetryInterval, 100)
	for lastAdvert, begin := range map[vrrp.Instant]vrrp.Instant{ago(1): recovered.Add(election.RecoveryGrace), ago(0.01): now} {
		var l Lease
		l.Recovered(recovered)
		turn, probes := l.Free(now, lastAdvert, lease.RetryInterval, 100)
		if turn != begin.Add(delay) || probes {
			t.Errorf("its turn is in %v, want %v and no probes yet", turn.Sub(now), begin.Add(delay).Sub(now))
		}
		if later, probes := l.Free(turn-1, lastAdvert, lease.RetryInterval, 100); later != turn || !probes {
			t.Errorf("just before its turn: the turn has moved by %v, probes: %t", later.Sub(turn), probes)
		}
	}
}

func TestWhenTheLANOfAClaimantWorks(t *testing.T) {
	for lan, want := range map[LAN]bool{
		{HasVoters: true}: true, {Replied: true}: true, {OutOfProbes: true, CarriesLeases: true}: true,
		{}: false, {OutOfProbes: true}: false, {CarriesLeases: true}: false,
	} {
		if got := lan.Works(); got != want {
			t.Errorf("%+v: got %t, want %t", lan, got, want)
		}
	}
}

func TestWhenASuccessorHesitates(t *testing.T) {
	for s, want := range map[Successor]bool{
		{ago(0.4), true, true, 1}:  true,
		{ago(0.5), true, true, 1}:  false,
		{ago(0.1), false, true, 1}: false,
		{ago(0.1), true, false, 1}: false,
		{ago(0.1), true, true, 2}:  false,
	} {
		if got := s.Hesitates(now); got != want {
			t.Errorf("%+v: got %t, want %t", s, got, want)
		}
	}
}

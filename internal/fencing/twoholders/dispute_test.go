package twoholders

import (
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/pair"
	"github.com/keepmesh/keepmesh/internal/fencing/veto"
	"github.com/keepmesh/keepmesh/vrrp"
)

const (
	ms = time.Millisecond
	// The previous holder sends its last advert at lastAdvert, and both nodes meet at meeting.
	lastAdvert = vrrp.Instant(time.Hour)
	meeting    = lastAdvert + vrrp.Instant(10*time.Second)
)

var (
	holder             = veto.NodeID{1}
	holderIP, ownIP    = netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("10.0.0.2")
	term               = Term{Since: lastAdvert.Add(-time.Minute), Interval: time.Second}
	pausedAfterItsLast = Stall{From: lastAdvert.Add(time.Second), To: meeting}
)

// successor returns a node that has taken over from holder, which has priority 150, and has probed its LAN.
func successor(found ...pair.Finding) *Successor {
	s := &Successor{}
	s.Followed(Advert{Node: holder, Source: holderIP, Priority: 150, Sent: lastAdvert})
	s.TookOver(lastAdvert.Add(time.Second), false)
	for _, f := range found {
		s.Probed(lastAdvert.Add(time.Second), f)
	}
	return s
}

func TestVerdictOfThePreviousHolder(t *testing.T) {
	for name, x := range map[string]struct {
		found pair.Finding
		edit  func(*Term)
		want  Verdict
	}{
		"the gateway replied":         {pair.Gone, func(*Term) {}, Stay},
		"and the holder has lost it":  {pair.Gone, func(t *Term) { t.LANFailedAt = meeting }, Concede},
		"the successor was cut off":   {pair.GatewayLost, func(t *Term) { t.Stall = pausedAfterItsLast }, Stay},
		"the address replied":         {pair.Alive, func(t *Term) { t.Stall = pausedAfterItsLast }, Stay},
		"it is the address owner":     {pair.Gone, func(t *Term) { t.IsOwner, t.Stall = true, pausedAfterItsLast }, Stay},
		"it has taken over anew":      {pair.Gone, func(t *Term) { t.Since, t.Stall = lastAdvert.Add(ms), pausedAfterItsLast }, Stay},
		"only a neighbour replied":    {pair.GoneLocally, func(*Term) {}, Stay},
		"and it has paused":           {pair.GoneLocally, func(t *Term) { t.Stall = pausedAfterItsLast }, Concede},
		"and it has lost its LAN":     {pair.GoneLocally, func(t *Term) { t.LANFailedAt = meeting }, Concede},
		"and it had lost it before":   {pair.GoneLocally, func(t *Term) { t.LANFailedAt = term.Since }, Stay},
		"no probes, and a pause":      {pair.Unknown, func(t *Term) { t.Stall = pausedAfterItsLast }, Concede},
		"no probes, and a late stall": {pair.Unknown, func(t *Term) { t.Stall = Stall{meeting.Add(-time.Second), meeting} }, Stay},
		"no probes, and an old stall": {pair.Unknown, func(t *Term) { t.Stall = Stall{term.Since, lastAdvert.Add(-ms)} }, Stay},
		"no probes, and a lost LAN":   {pair.Unknown, func(t *Term) { t.LANFailedAt = meeting }, Stay},
	} {
		own := term
		x.edit(&own)
		notice, _ := successor(x.found).Notice(meeting, holder, meeting, true)
		if got := new(Incumbent).Judge(meeting.Add(ms), notice, own); got != x.want || !notice.IsValid() {
			t.Errorf("%s: got verdict %d on %x, want %d", name, got, notice, x.want)
		}
	}
}

// assigned returns a successor to which a cloud provider sends the clients.
func assigned() *Successor {
	s := successor()
	s.Assigned()
	return s
}

func TestHolderConcedesToTheProvidersChoice(t *testing.T) {
	notice, _ := assigned().Notice(meeting, holder, meeting, true)
	if got := new(Incumbent).Judge(meeting, notice, term); got != Concede {
		t.Errorf("got verdict %d, want %d", got, Concede)
	}
}

func TestRebootedHolderStays(t *testing.T) {
	booted := vrrp.Instant(20 * time.Second)
	notice, _ := assigned().Notice(meeting, holder, booted, true)
	if got := new(Incumbent).Judge(booted, notice, Term{Since: booted}); got != Stay {
		t.Errorf("got verdict %d on an advert from before the boot", got)
	}
}

func TestRefusalIsFinal(t *testing.T) {
	var i Incumbent
	notice, _ := successor(pair.GoneLocally).Notice(meeting, holder, meeting, true)
	i.Judge(meeting, notice, term)
	own := term
	own.LANFailedAt = meeting
	if got := i.Judge(meeting, notice, own); got != Stay {
		t.Errorf("got verdict %d after a refusal", got)
	}
}

func TestOnlyAdvertsBeforeTheTakeoverMakeARival(t *testing.T) {
	var s Successor
	s.TookOver(meeting, false)
	s.Followed(Advert{Node: holder, Source: holderIP, Priority: 150, Sent: meeting})
	if s.IsOpen() || s.ProbeAt() != 0 {
		t.Error("a holder disputes the takeover of a later one")
	}
}

func TestWhichAdvertsAreIgnored(t *testing.T) {
	refused := successor(pair.Gone)
	notice, _ := refused.Notice(meeting, holder, meeting, true)
	refused.Refused(holder, notice)
	asked := successor()
	notice, _ = asked.Notice(meeting, holder, meeting, true)
	asked.Refused(holder, notice)
	asked.Probed(meeting, pair.Gone)
	sickened := successor(pair.Gone)
	sickened.Notice(meeting, holder, meeting, true)
	for name, x := range map[string]struct {
		*Successor
		source        netip.Addr
		healthy, want bool
	}{
		"with proof":                         {successor(pair.Gone), holderIP, true, true},
		"without proof":                      {successor(pair.GatewayLost), holderIP, true, false},
		"of a third router":                  {successor(pair.Gone), ownIP.Next(), true, false},
		"with a failed check":                {successor(pair.Gone), holderIP, false, false},
		"a check fails after a notice":       {sickened, holderIP, false, true},
		"after a refusal":                    {refused, holderIP, true, false},
		"after an answer to a mere question": {asked, holderIP, true, true},
	} {
		if got := x.Ignores(meeting, x.source, time.Second, x.healthy); got != x.want {
			t.Errorf("%s: got %t, want %t", name, got, x.want)
		}
	}
	if notice, _ := successor(pair.Gone).Notice(meeting, holder, meeting, false); notice.proof() != NoProof {
		t.Error("a successor with a failed check claims to serve")
	}
}

func TestOvertakenAdvertOfAConcededRivalIsIgnored(t *testing.T) {
	s := successor(pair.Gone)
	s.Notice(meeting, holder, meeting, true)
	if !s.Released(meeting, holder, meeting) || s.IsOpen() {
		t.Fatal("the concession has not ended the dispute")
	}
	if !s.Ignores(meeting.Add(5*ms), holderIP, time.Second, true) {
		t.Error("the successor yields to a node that has conceded")
	}
	if s.Ignores(meeting.Add(30*ms), holderIP, 10*ms, true) || s.Ignores(meeting.Add(time.Second), holderIP, time.Second, true) {
		t.Error("a later preemption is ignored")
	}
}

// The successor hears its rival, whose answers are lost. Its notices arrive with any delay.
func TestNoNoticeCountsOnceTheSuccessorMayYield(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 1))
	s, now := successor(pair.Gone), meeting
	var notices []Notice
	for s.Ignores(now, holderIP, time.Second, true) && now < meeting.Add(time.Minute) {
		now = s.Deadline()
		rivals, _ := s.Due(now)
		if notice, due := s.Notice(now, holder, now.Add(-time.Duration(rnd.IntN(3))*ms), true); due && len(rivals) > 0 {
			notices = append(notices, notice)
		}
	}
	if got := now.Sub(meeting); got != contestTime || len(notices) < 5 {
		t.Fatalf("got %d notices in %v, want several in %v", len(notices), got, contestTime)
	}
	paused := term
	paused.Stall = pausedAfterItsLast
	for _, notice := range notices {
		if got := new(Incumbent).Judge(now, notice, paused); got != Expired {
			t.Errorf("got verdict %d on a notice that arrives when its sender may yield", got)
		}
	}
}

func TestCutOffSuccessorLosesUntilItHasProof(t *testing.T) {
	s := successor(pair.GatewayLost, pair.Alive)
	if !s.MustLose(200, ownIP) || s.MustLose(100, ownIP) {
		t.Error("want the lowest priority only in place of one that would win")
	}
	if s.ProbeAt() == 0 {
		t.Error("the LAN is not probed again")
	}
	if announce := s.Probed(meeting, pair.Gone); !announce || s.MustLose(200, ownIP) || s.ProbeAt() != 0 {
		t.Error("want an announcement, the usual priority and no more probes once the gateway replies")
	}
	if successor().Probed(meeting, pair.Gone) || successor(pair.Alive).MustLose(200, ownIP) {
		t.Error("a successor that was never cut off announces again, or lowers its priority")
	}
}

func TestProofEndsWithTheTerm(t *testing.T) {
	s := successor(pair.Gone)
	s.Left()
	s.TookOver(meeting, false)
	if notice, due := s.Notice(meeting, holder, meeting, true); !due || notice.proof() != NoProof {
		t.Errorf("got %x and %t, want a notice without proof for the same rival", notice, due)
	}
}

func TestIncumbentDefersOnlyTheStartOfAMeeting(t *testing.T) {
	var i Incumbent
	if waits, first := i.Defers(meeting, time.Second); !waits || !first || i.Deadline() != meeting.Add(Restraint) {
		t.Error("the first advert is not deferred")
	}
	i.EndWait()
	if waits, _ := i.Defers(meeting.Add(time.Second), time.Second); waits {
		t.Error("the next advert is deferred too")
	}
	if waits, _ := i.Defers(meeting.Add(time.Minute), time.Second); !waits {
		t.Error("the first advert of the next meeting is not deferred")
	}
}

func TestScriptsRunAgainOnceAfterALaterHolder(t *testing.T) {
	var i Incumbent
	i.TookOver(lastAdvert)
	got := []bool{i.Outlasted(meeting, 0), i.Outlasted(meeting, time.Minute), i.Outlasted(meeting, 5*time.Second), i.Outlasted(meeting.Add(time.Second), 6*time.Second)}
	if want := []bool{false, false, true, false}; !slices.Equal(got, want) {
		t.Errorf("for an earlier release, a predecessor, a later holder and its repeat: got %v, want %v", got, want)
	}
}

func TestBeaconIsBounded(t *testing.T) {
	for instances, gap := range map[int]time.Duration{1: minBeaconGap, 1000: time.Second} {
		var b Beacon
		b.Set(meeting, true, instances)
		first, last := b.Deadline(), meeting
		for b.Deadline() != 0 && last < meeting.Add(time.Hour) {
			last = b.Deadline()
			b.Sent(last)
			b.Set(last, true, instances)
		}
		if first.Sub(meeting) != gap || last.Sub(meeting) != beaconTime {
			t.Errorf("%d instances: adverts every %v for %v", instances, first.Sub(meeting), last.Sub(meeting))
		}
	}
}

func TestReleaseIsRepeatedAFewTimes(t *testing.T) {
	var r Release
	r.Promoted(lastAdvert)
	r.Left(meeting, true, true)
	last, owed := meeting, 0
	for r.Deadline() != 0 && last < meeting.Add(time.Minute) {
		last = r.Deadline()
		r.Repeat(last)
	}
	for owed < 100 && r.Settle() {
		owed++
	}
	if got := last.Sub(meeting); got < 3*time.Second || got > 4*time.Second || owed != rivalRepeats {
		t.Errorf("repeated for %v and for %d signs of life, want VRRP's timer and %d", got, owed, rivalRepeats)
	}
	r.Left(meeting, true, false)
	if r.Succeeded(); r.Deadline() != 0 || r.IsOwed() {
		t.Error("it is repeated although a successor is known")
	}
}

func TestOnlyAStallThatCanCauseATakeoverConcedes(t *testing.T) {
	quick := Term{Interval: time.Second, Tolerance: 200 * ms}
	timeout := pair.Timeout(400 * ms)
	plain := Term{Interval: time.Second, Tolerance: time.Second}
	for name, c := range map[string]struct {
		term     Term
		from, to time.Duration // after the last message that has arrived
		want     bool
	}{
		"a short pause after a split":    {quick, 200 * ms, 380 * ms, false},
		"a pause that ends in time":      {quick, pair.HeartbeatAfter(timeout), timeout - 10*ms, false},
		"a pause just beyond the polls":  {quick, pair.HeartbeatAfter(timeout), timeout, true},
		"a long pause":                   {quick, 200 * ms, 450 * ms, true},
		"less than an interval":          {plain, time.Second, 1900 * ms, false},
		"a pause beyond VRRP's own time": {plain, time.Second, 3600 * ms, true},
	} {
		c.term.Stall = Stall{From: lastAdvert.Add(c.from), To: lastAdvert.Add(c.to)}
		if got := c.term.confirms(ByProbes, lastAdvert); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}

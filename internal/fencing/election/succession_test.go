package election

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/veto"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/senders"
)

const now = vrrp.Instant(time.Hour)

func addr(n byte) netip.Addr { return netip.AddrFrom4([4]byte{10, 0, 0, n}) }

func isMember(a netip.Addr) bool { return a != addr(9) }

var holder = Member{Node: veto.NodeID{1}, Sources: []netip.Addr{addr(1)}}

// backup has received the holder's resignation on the peer link.
func backup() Self {
	return Self{
		State: vrrp.Backup, Priority: 100, Source: addr(5), Interval: time.Second,
		Senders: senders.Table{{Wire: vrrp.Mesh, Node: holder.Node, Source: addr(1), At: now}},
	}
}

func TestCanStart(t *testing.T) {
	heard := func(source byte, ago time.Duration) func(*Self, *Election) {
		return func(s *Self, _ *Election) {
			s.Senders.Record(senders.Advert{Wire: vrrp.LAN, Source: addr(source), Priority: 150, At: now.Add(-ago)})
		}
	}
	// The resignation arrives on the LAN only, and the last advert on the peer link at the given time.
	resignedOnLAN := func(lastAdvert vrrp.Instant) func(*Self, *Election) {
		return func(s *Self, e *Election) {
			e.Released(now.Add(-time.Millisecond), holder)
			s.Senders[0].Priority, s.Senders[0].At = 150, lastAdvert
			s.Senders.Record(senders.Advert{Wire: vrrp.LAN, Source: addr(1), At: now})
		}
	}
	for name, c := range map[string]struct {
		edit func(*Self, *Election)
		want bool
	}{
		"resigned and released":       {func(*Self, *Election) {}, true},
		"not released":                {func(_ *Self, e *Election) { *e = Election{} }, false},
		"released long ago":           {func(_ *Self, e *Election) { e.Released(now.Add(-2*time.Second), holder) }, false},
		"not resigned":                {func(s *Self, _ *Election) { s.Senders[0].Priority = 150 }, false},
		"in FAULT":                    {func(s *Self, _ *Election) { s.State = vrrp.Fault }, false},
		"resignation not on the LAN":  {heard(1, 0), true},
		"resignation only on the LAN": {resignedOnLAN(now.Add(-time.Second)), true},
		"advert after the release":    {resignedOnLAN(now), false},
		"another member holds":        {heard(2, 0), false},
		"another member held before":  {heard(2, time.Minute), true},
		"a lease has moved since": {func(s *Self, e *Election) {
			heard(2, time.Second)(s, e)
			s.Leased = true
		}, true},
		"a later holder resigns": {func(s *Self, e *Election) {
			e.Released(now.Add(-time.Millisecond), holder)
			s.Senders.Record(senders.Advert{Wire: vrrp.LAN, Source: addr(2), At: now})
		}, false},
		"a better router outside": {heard(9, time.Minute), false},
	} {
		var e Election
		self := backup()
		e.Released(now, holder)
		c.edit(&self, &e)
		if got := e.CanStart(now, self, isMember); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

func TestOnlyBackupWinsAtOnce(t *testing.T) {
	var e Election
	e.Released(now, holder)
	if _, won := e.Start(now, backup(), []veto.NodeID{holder.Node}, 1); !won {
		t.Error("it waits although there is nobody to ask")
	}
	if e.CanStart(now, backup(), isMember) {
		t.Error("one release starts two elections")
	}
}

func TestReplies(t *testing.T) {
	candidate := func(priority uint8, source byte) veto.Answer {
		return veto.Answer{Kind: veto.NotHolding, Candidate: true, Priority: priority, Source: addr(source)}
	}
	for name, c := range map[string]struct {
		answer veto.Answer
		late   time.Duration
		want   bool
	}{
		"lower priority":       {candidate(99, 6), 0, true},
		"higher priority":      {candidate(101, 4), 0, false},
		"tie, lower address":   {candidate(100, 4), 0, true},
		"tie, higher address":  {candidate(100, 6), 0, false},
		"higher, no candidate": {veto.Answer{Kind: veto.NotHolding, Priority: 200}, 0, true},
		"already holds":        {veto.Answer{Kind: veto.Holding, Priority: 1}, 0, false},
		"too late":             {candidate(99, 4), 2 * time.Second, false},
	} {
		var e Election
		e.Released(now, holder)
		query, won := e.Start(now, backup(), []veto.NodeID{{1}, {2}, {3}}, 7)
		if won || !slices.Equal(query.To, []veto.NodeID{{2}, {3}}) || query.About != holder.Node {
			t.Fatalf("won %t, query %+v", won, query)
		}
		first, last := c.answer, candidate(1, 1)
		first.From, first.Nonce = veto.NodeID{2}, query.Nonce
		last.From, last.Nonce = veto.NodeID{3}, query.Nonce
		if !IsReply(&first) || e.Reply(now.Add(c.late), backup(), &first) {
			t.Errorf("%s: the first of two replies is not recognised, or wins", name)
		}
		if got := e.Reply(now, backup(), &last); got != c.want {
			t.Errorf("%s: won %t", name, got)
		}
		if e.Reply(now, backup(), &last) {
			t.Errorf("%s: a duplicate reply wins", name)
		}
	}
}

func TestOvertakenAdvert(t *testing.T) {
	for name, c := range map[string]struct {
		resigned, source byte
		after            time.Duration
		leased, want     bool
	}{
		"of the predecessor":     {1, 1, 0, true, true},
		"later, with a lease":    {1, 1, time.Second, true, true},
		"without a lease":        {1, 1, 0, false, true},
		"later, without a lease": {1, 1, reorderTime, false, false},
		"much later":             {1, 1, 3 * time.Second, true, false},
		"of another member":      {1, 2, 0, true, false},
		"of an outsider":         {9, 9, 0, true, false},
	} {
		r := Resignation{Source: addr(c.resigned), At: now}
		if got := r.Overtook(now.Add(c.after), backup(), c.leased, addr(c.source), isMember); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

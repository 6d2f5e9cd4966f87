package silentholder

import (
	"net/netip"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/lease"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/senders"
)

const (
	lastRenewal = vrrp.Instant(time.Hour)
	short, long = 400 * time.Millisecond, 2500 * time.Millisecond
)

func TestHolderIsSuspectedAfterTwoMissedRenewals(t *testing.T) {
	var h Holder
	if at := h.SuspectAt(long); at != 0 {
		t.Errorf("a peer that never held is suspected at %d", at)
	}
	h.Requested(lastRenewal, &lease.Request{Duration: short})
	if got := h.SuspectAt(long).Sub(lastRenewal); got != short/4 {
		t.Errorf("suspected after %s", got)
	}
	h.Suspected = true
	if h.SuspectAt(long) != 0 {
		t.Error("suspected twice")
	}
	if !h.Requested(lastRenewal, &lease.Request{Duration: long}) || h.Suspected {
		t.Error("a request does not end the suspicion")
	}
	if h.SuspectAt(long) != 0 {
		t.Error("a holder with VRRP's timing is monitored")
	}
}

func TestDecide(t *testing.T) {
	silent := lastRenewal.Add(short / 2)
	for name, c := range map[string]struct {
		now  vrrp.Instant
		edit func(*Situation)
		want Action
	}{
		"the promises still run":   {silent, func(*Situation) {}, Claim},
		"another heir has won":     {silent, func(s *Situation) { s.Replaced = true }, GiveUp},
		"own claim is open":        {silent, func(s *Situation) { s.Claiming = true }, Wait},
		"no majority":              {silent, func(s *Situation) { s.HearsMajority = false }, Wait},
		"dead LAN":                 {silent, func(s *Situation) { s.LANWorks = false }, Wait},
		"better router outside":    {silent, func(s *Situation) { s.Outranked = true }, Wait},
		"no longer a backup":       {silent, func(s *Situation) { s.Eligible = false }, GiveUp},
		"an older promise may end": {lastRenewal.Add(lease.Promise(long)), func(*Situation) {}, Claim},
		"VRRP's timer is near":     {lastRenewal.Add(lease.Promise(long) + lease.ClaimTimeout + 1), func(*Situation) {}, GiveUp},
	} {
		s := Situation{Eligible: true, Long: long, HearsMajority: true, LANWorks: true}
		c.edit(&s)
		if got := Decide(c.now, &Holder{LastRequest: lastRenewal, Duration: short}, &s); got != c.want {
			t.Errorf("%s: action %d, want %d", name, got, c.want)
		}
	}
}

func TestRetry(t *testing.T) {
	const ms, skew = time.Millisecond, 400 * time.Millisecond
	for name, c := range map[string]struct {
		denied lease.Denied
		want   time.Duration
	}{
		"queued by the voters":  {lease.Denied{Owner: lease.NodeID{1}, Retry: 130 * ms}, 130 * ms},
		"the promise has ended": {lease.Denied{Owner: lease.NodeID{1}}, ms},
		"no majority":           {lease.Denied{Retry: 100 * ms}, 500 * ms},
		"the voters vote soon":  {lease.Denied{Retry: 300 * ms, Ready: 300 * ms}, 300 * ms},
		"the voters vote later": {lease.Denied{Retry: 500 * ms, Ready: 5000 * ms}, 900 * ms},
	} {
		if got := Retry(&c.denied, skew); got != c.want {
			t.Errorf("%s: retry after %v, want %v", name, got, c.want)
		}
	}
}

func TestOnlyTheLastAdvertNamesTheHolder(t *testing.T) {
	a, b := netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("10.0.0.2")
	heard := senders.Table{{Source: a, Priority: 150, At: 1}, {Source: b, Priority: 100, At: 2}}
	held := func(source netip.Addr) bool { return AdvertisedLast(heard, lease.NodeID{1}, []netip.Addr{source}) }
	if held(a) || !held(b) {
		t.Errorf("first sender %t, last sender %t", held(a), held(b))
	}
	heard[1].Priority = 0
	if held(b) {
		t.Error("a node that resigned counts as the holder")
	}
}

func TestHolds(t *testing.T) {
	peer, source, other := lease.NodeID{1}, netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("10.0.0.2")
	renewal, claim := &lease.Request{}, &lease.Request{Claims: []lease.Claim{{Address: 1}}}
	for name, c := range map[string]struct {
		previous, next *lease.Request
		heard          senders.Table
		blocker        lease.NodeID
		want           bool
	}{
		"its advert":                 {claim, claim, senders.Table{{Source: source, Priority: 100}}, lease.NodeID{}, true},
		"no evidence":                {renewal, renewal, nil, lease.NodeID{}, false},
		"the voters name it":         {renewal, renewal, nil, peer, true},
		"another node has resigned":  {renewal, renewal, senders.Table{{Source: other}}, peer, true},
		"it has resigned":            {renewal, renewal, senders.Table{{Source: source}}, peer, false},
		"a rival claims":             {renewal, claim, nil, peer, false},
		"a rival gives up its claim": {claim, renewal, nil, peer, false},
	} {
		var h Holder
		h.Requested(lastRenewal, c.previous)
		if got := h.Holds(c.next, c.heard, peer, []netip.Addr{source}, c.blocker); got != c.want {
			t.Errorf("%s: %t, want %t", name, got, c.want)
		}
	}
}

package outdated

import (
	"net/netip"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/senders"
)

const now = vrrp.Instant(time.Hour)

// nodeIn returns a node that was current before it got this standing.
func nodeIn(s Standing) *Node {
	n := &Node{}
	n.SetStanding(Standing{})
	n.SetStanding(s)
	return n
}

func TestRivals(t *testing.T) {
	justStarted := &Node{}
	justStarted.SetStanding(Standing{Apart: true})
	for name, c := range map[string]struct {
		node            *Node
		outage          time.Duration
		member, anybody bool
	}{
		"current":                {nodeIn(Standing{}), time.Minute, false, false},
		"may be old":             {&Node{MayBeOld: true}, 0, true, true},
		"removed":                {nodeIn(Standing{Outside: true}), 0, true, true},
		"behind":                 {nodeIn(Standing{Behind: true}), 0, true, false},
		"apart, short outage":    {nodeIn(Standing{Apart: true}), time.Second, false, false},
		"apart, long outage":     {nodeIn(Standing{Apart: true}), OutageTime, true, false},
		"apart since it started": {justStarted, 0, true, false},
	} {
		var i Instance
		i.SetLink(now, c.node, false)
		i.SetLink(now.Add(c.outage), c.node, true)
		for r, want := range map[Responder]bool{
			{}:                               c.anybody,
			{Member: true}:                   c.member,
			{Unidentifiable: true}:           c.member,
			{Member: true, Proxy: true}:      false,
			{Member: true, Advertises: true}: false,
		} {
			if got := i.IsRival(c.node, r); got != want {
				t.Errorf("%s: %+v is a rival: %t", name, r, got)
			}
		}
	}
}

func TestSuspicionEndsWithThePartition(t *testing.T) {
	var i Instance
	n := nodeIn(Standing{Apart: true})
	i.Checked(now, n, Check{CutOff: true})
	if !i.Yields(n) {
		t.Fatal("it does not yield after it was cut off")
	}
	n.SetStanding(Standing{})
	i.NodeChanged(n)
	if i.Yields(n) {
		t.Error("it still yields although it is current")
	}
}

func TestHealedPartitionWaitsForOneAdvert(t *testing.T) {
	n := &Node{MayBeOld: true}
	rival := Check{Replied: true, RepliedAt: now, Rival: true, Active: true, AdvertInterval: time.Second}
	cutOff := Check{CutOff: true, Active: true, AdvertInterval: time.Second}
	if !new(Instance).Checked(now, n, rival) {
		t.Error("a master that was not cut off waits")
	}
	var i Instance
	i.Checked(now, n, cutOff)
	if i.Checked(now, n, rival) || i.Checked(now.Add(time.Second/2), n, rival) {
		t.Fatal("it yields before an advert could arrive")
	}
	if at := i.NextCheck(now.Add(time.Second/2), time.Second, 100); at != now.Add(time.Second) {
		t.Errorf("next check after %s", at.Sub(now))
	}
	i.Checked(now.Add(time.Second), n, cutOff)
	rival.RepliedAt = now.Add(time.Second)
	if !i.Checked(rival.RepliedAt, n, rival) {
		t.Error("a short interruption restarts the wait")
	}
}

func TestHearsAdverts(t *testing.T) {
	vip, host, other := netip.MustParseAddr("10.0.0.100"), netip.MustParseAddr("10.0.0.2"), netip.MustParseAddr("10.0.0.3")
	for name, c := range map[string]struct {
		edit func(*senders.Advert, *Instance)
		want bool
	}{
		"same addresses":  {func(*senders.Advert, *Instance) {}, true},
		"among others":    {func(a *senders.Advert, _ *Instance) { a.SameAddresses, a.Addresses = false, []netip.Addr{other, vip} }, true},
		"other addresses": {func(a *senders.Advert, _ *Instance) { a.SameAddresses = false }, false},
		"another sender":  {func(a *senders.Advert, _ *Instance) { a.Source = other }, false},
		"resignation":     {func(a *senders.Advert, _ *Instance) { a.Priority = 0 }, false},
		"old advert":      {func(a *senders.Advert, _ *Instance) { a.At = now.Add(-2 * time.Second) }, false},
		"peer link only":  {func(a *senders.Advert, _ *Instance) { a.Wire = vrrp.Mesh }, false},
		"after yielding": {func(_ *senders.Advert, i *Instance) {
			i.Checked(now, &Node{MayBeOld: true}, Check{Replied: true, Rival: true, Active: true})
		}, false},
	} {
		var i Instance
		a := senders.Advert{Wire: vrrp.LAN, Source: host, Priority: 100, At: now, SameAddresses: true}
		c.edit(&a, &i)
		if got := i.HearsAdverts(now, Adverts{Senders: senders.Table{a}, Interval: time.Second}, vip, []netip.Addr{host}); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

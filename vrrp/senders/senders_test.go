package senders

import (
	"net/netip"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
)

var member, outsider = netip.MustParseAddr("10.0.0.2"), netip.MustParseAddr("10.0.0.9")

func isMember(a netip.Addr) bool { return a == member }

func TestFloodKeepsTheLatestSenders(t *testing.T) {
	var table Table
	for n := range 1000 {
		table.Record(Advert{Source: netip.AddrFrom4([4]byte{10, 0, byte(n >> 8), byte(n)}), At: vrrp.Instant(n + 1)})
	}
	if len(table) != Max || cap(table) != Max {
		t.Fatalf("%d senders kept, capacity %d", len(table), cap(table))
	}
	for _, a := range table {
		if a.At <= 1000-Max {
			t.Errorf("an old sender was kept: %v", a.At)
		}
	}
}

func TestResignationKeepsWhatIsKnownOfTheSender(t *testing.T) {
	var table Table
	if previous := table.Record(Advert{Source: member, Priority: 150, At: 5, SharedAt: 5}); previous != 0 {
		t.Errorf("a new sender was heard before, at %d", previous)
	}
	previous := table.Record(Advert{Source: member, At: 9})
	last, _ := table.Latest()
	if previous != 5 || len(table) != 1 || last.UsualPriority != 150 || last.SharedAt != 5 {
		t.Errorf("previous advert at %d, table %+v", previous, table)
	}
}

func TestReleaseLastsUntilTheMembersNextAdvert(t *testing.T) {
	var table Table
	table.Record(Advert{Source: member, Priority: 150, At: 5})
	table.Record(Advert{Source: outsider, Priority: 100, At: 6})
	table.RecordRelease([16]byte{1}, []netip.Addr{member})
	if !table[0].Released || table[1].Released {
		t.Errorf("got %+v, want only the member released", table)
	}
	table.Record(Advert{Source: member, Priority: 150, At: 9})
	if table[0].Released {
		t.Error("the member counts as released after a new advert")
	}
}

func TestOutsiders(t *testing.T) {
	now := vrrp.Instant(48 * time.Hour)
	lan := Advert{Wire: vrrp.LAN, Source: outsider, UsualPriority: 150, At: now}
	with := func(edit func(*Advert)) Advert {
		a := lan
		edit(&a)
		return a
	}
	for name, c := range map[string]struct {
		table             Table
		present, outranks bool
	}{
		"higher priority":  {Table{lan}, true, true},
		"equal priority":   {Table{with(func(a *Advert) { a.UsualPriority = 100 })}, true, false},
		"silent for a day": {Table{with(func(a *Advert) { a.At = now.Add(-outsiderMemory) })}, false, true},
		"a member":         {Table{with(func(a *Advert) { a.Source = member })}, false, false},
		"another cluster":  {Table{with(func(a *Advert) { a.Foreign = true })}, false, false},
		"a past member":    {Table{lan, with(func(a *Advert) { a.Wire = vrrp.Mesh })}, false, false},
	} {
		if got := c.table.HasOutsider(now, isMember); got != c.present {
			t.Errorf("%s: HasOutsider is %t", name, got)
		}
		if got := c.table.OutsiderOutranks(100, isMember); got != c.outranks {
			t.Errorf("%s: OutsiderOutranks is %t", name, got)
		}
	}
}

// Adverts that were queued during a stall are read at the same instant.
func TestLatestOfSimultaneousAdvertsIsTheLastRecorded(t *testing.T) {
	var table Table
	for _, source := range []netip.Addr{member, outsider, member, outsider} {
		table.Record(Advert{Source: source, Priority: 100, At: 1})
		if last, _ := table.Latest(); last.Source != source {
			t.Errorf("the latest sender is %v, want %v", last.Source, source)
		}
	}
}

func TestHasSuccessor(t *testing.T) {
	resigns, repeats := Advert{Wire: vrrp.Mesh, Source: member}, Advert{Source: member}
	holds, otherHolds := Advert{Source: member, Priority: 200}, Advert{Source: outsider, Priority: 100}
	for name, c := range map[string]struct {
		adverts []Advert
		want    bool
	}{
		"a repeated resignation":       {[]Advert{holds, resigns, otherHolds, repeats}, true},
		"nobody has taken over":        {[]Advert{otherHolds, holds, resigns, repeats}, false},
		"it has held again since":      {[]Advert{resigns, otherHolds, holds, repeats}, false},
		"the successor has resigned":   {[]Advert{resigns, otherHolds, {Source: outsider}, repeats}, false},
		"it only resigns on the LAN":   {[]Advert{holds, otherHolds, repeats}, false},
		"the other advert was earlier": {[]Advert{otherHolds, resigns, repeats}, false},
	} {
		var table Table
		for n, a := range c.adverts {
			a.At = vrrp.Instant(n + 1)
			table.Record(a)
		}
		if got := table.HasSuccessor(member); got != c.want {
			t.Errorf("%s: %t, want %t", name, got, c.want)
		}
	}
}

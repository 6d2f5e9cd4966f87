package lanprobe

import (
	"maps"
	"net/netip"
	"slices"
	"testing"
	"time"
)

var (
	foreignHost = host{netip.MustParseAddr("10.0.0.9"), otherMAC}
	memberHost  = host{memberIP, memberMAC}
)

// besideForeignRouter returns a rig whose instance has three addresses, and shares its VRID with a
// foreign router.
func besideForeignRouter() *rig {
	r := newRig()
	r.SetInstances(nil)
	r.in = r.add(vip, vip.Next(), vip.Next().Next())
	r.foreign = []netip.Addr{foreignHost.address}
	r.hosts = hosts{foreignHost.address: foreignHost.mac, memberIP: memberMAC}
	return r
}

func TestDupCheck(t *testing.T) {
	virtualMAC := [6]byte{0, 0, 0x5e, 0, 1, 51}
	for name, c := range map[string]struct {
		replies hosts
		taken   bool
	}{
		"nobody has an address":                     {},
		"the foreign router has the last address":   {hosts{vip.Next().Next(): otherMAC}, true},
		"a member has an address":                   {hosts{vip: memberMAC}, false},
		"a proxy replies for all":                   {hosts{vip: {2, 5: 7}, canary: {2, 5: 7}}, false},
		"another interface of this node replies":    {hosts{vip: ownMAC}, false},
		"a virtual MAC that this node has too does": {hosts{vip: virtualMAC}, true},
	} {
		r := besideForeignRouter()
		maps.Copy(r.hosts, c.replies)
		waiter := r.add(netip.MustParseAddr("10.0.0.200"))
		r.in.AddWaiter(waiter)
		r.CheckDuplicates(r.now, r.in)
		for end := r.now.Add(5 * time.Second); r.Deadline(r.in) != 0 && r.now < end; {
			r.run(time.Millisecond)
		}
		got := last[*DupChecked](t, r)
		if got.Taken != c.taken || got.Outdated || !slices.Equal(got.Waiters, []*Instance{waiter}) || r.in.AllowsTakeover(r.now) == c.taken {
			t.Errorf("%s: taken %t with %d waiters, after probes of %v", name, got.Taken, len(got.Waiters), r.targets())
		}
		if r.run(dupResultLifetime); r.in.AllowsTakeover(r.now) {
			t.Errorf("%s: an old result allows a takeover", name)
		}
	}
}

// endCheckAfterReply ends a check that has sent one probe, to which a host has replied.
func (r *rig) endCheckAfterReply(address netip.Addr, by host) {
	c := &r.in.dup
	c.next, c.left, c.probes = r.now, 0, 1
	c.hosts, c.found = []host{by}, []Packet{{Dev: "eth0", Address: address, MAC: by.mac}}
	r.endDupCheck(r.now, r.in)
}

// A member's reply ends a check after one probe, which says nothing about the other addresses.
func TestMembersRepliesDoNotUseUpTheFastDupChecks(t *testing.T) {
	r := besideForeignRouter()
	for range dupFastChecks {
		r.endCheckAfterReply(vip, memberHost)
	}
	if !r.in.IsDupCheckDue(r.now.Add(dupFastInterval)) {
		t.Error("the next check is not a fast one")
	}
}

// Two clusters may take their shared address at the same moment, after both have found it free.
func TestTakeoverRestartsTheFastDupChecks(t *testing.T) {
	r := besideForeignRouter()
	r.in.dup.ended, r.in.dup.probed = r.now, 100
	r.in.TookOver()
	if !r.in.IsDupCheckDue(r.now.Add(dupFastInterval)) {
		t.Error("the next check is not a fast one")
	}
}

func TestDupCheckFocusesOnTheForeignRoutersAddress(t *testing.T) {
	r := besideForeignRouter()
	announced, shared := r.in.Own[0], r.in.Own[2]
	r.in.Focus(announced.Addr)
	r.endCheckAfterReply(announced.Addr, memberHost)
	if got := r.in.dup.focus; got != (OwnAddress{}) {
		t.Errorf("the next check starts with %v again, which a member has", got)
	}
	r.in.Focus(announced.Addr)
	r.endCheckAfterReply(shared.Addr, foreignHost)
	if got := r.in.dup.focus; got != shared {
		t.Errorf("the next check starts with %v, not with the shared address", got)
	}
}

// The foreign router may have any one of the addresses.
func TestShortDupCheckAllowsNoTakeover(t *testing.T) {
	r := besideForeignRouter()
	r.endCheckAfterReply(vip, memberHost)
	if r.in.AllowsTakeover(r.now) {
		t.Error("one probe of three addresses allows a takeover")
	}
}

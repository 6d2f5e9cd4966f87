package fencing

import (
	"net/netip"
	"testing"

	"github.com/keepmesh/keepmesh/internal/fencing/wire"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

// A reload that adds an instance with the VRID and address of another changes the tags of both, and
// one that removes it restores the tag.
func TestReloadThatAddsATwin(t *testing.T) {
	router := func(name, dev string, address string) *instance {
		in := &instance{Instance: &speaker.Instance{}, settings: &Settings{}}
		in.settings.VIPs = []netip.Addr{netip.MustParseAddr(address)}
		in.Config.Name, in.Config.Key = name, vrrp.Key{Interface: dev, Family: 6, VRID: 51}
		in.tag = makeTag(in)
		return in
	}
	one, two, other := router("VI_1", "eth1", "fe80::1"), router("VI_2", "eth2", "fe80::1"), router("VI_3", "eth3", "fe80::3")
	alone, single := one.tag, other.tag
	markTwins([]*instance{one, two, other})
	if r, _ := one.tag.Compare(&two.tag); r != wire.Overlaps {
		t.Errorf("the two have the relation %v", r)
	}
	if r, _ := one.tag.Compare(&alone); r == wire.Same || one.mark == "" {
		t.Error("the first instance has kept its tag")
	}
	if r, _ := other.tag.Compare(&single); r != wire.Same {
		t.Error("an instance without a twin has another tag")
	}
	markTwins([]*instance{one, other})
	if r, _ := one.tag.Compare(&alone); r != wire.Same || one.mark != "" {
		t.Error("the first instance has not got its tag back")
	}
}

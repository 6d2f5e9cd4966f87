package launch

import (
	"encoding/json"
	"net/netip"
	"testing"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/settings/facts"
	"github.com/keepmesh/keepmesh/netif"
)

// The recorded facts stand for a start before the DHCP lease. This machine does not have the address.
func TestAnAddressThatIsNoLongerOwnMakesTheVersionStale(t *testing.T) {
	const text = "global_defs {\n dynamic_interfaces\n}\n" +
		"vrrp_instance VI_1 {\n interface lo9\n virtual_router_id 51\n cloud_address aws\n virtual_ipaddress {\n  203.0.113.77/32\n }\n}\n"
	floating := netip.MustParseAddr("203.0.113.77")
	l := loaderFor(t, text, "")
	running, err := l.load(nil)
	if err != nil {
		t.Fatal(err)
	}
	own, err := json.Marshal([]config.HostAddress{{Interface: "lo9", Addr: floating}})
	if err != nil {
		t.Fatal(err)
	}
	state := l.opt.describe(running)
	state.Loaded.Facts["own_addresses "] = facts.Fact{Value: own}
	early, _, err := l.rebuild(state)
	if err != nil || early.Control.Clouds[0].Own != floating {
		t.Fatalf("the address is not the node's own, or the error is %v", err)
	}
	if early.CheckSubnets == nil || !early.CheckSubnets().IsStale {
		t.Fatal("the version is not stale")
	}
	next, err := l.refresh(early)
	if err != nil || next.Control.Clouds[0].Own.IsValid() || next.CheckSubnets != nil {
		t.Errorf("the address is still the node's own or watched, or the error is %v", err)
	}
}

func TestAVirtualAddressDoesNotHideTheHostsOwn(t *testing.T) {
	added := netif.VIP(netip.MustParsePrefix("10.0.0.1/32"), "eth0")
	h := holdings{Addresses: []netif.Address{added}}
	for _, isSingle := range []bool{true, false} {
		if got := h.hasAdded(config.HostAddress{Interface: "eth0", Addr: added.Prefix.Addr(), IsSingle: isSingle}); got != isSingle {
			t.Errorf("single %t: got %t", isSingle, got)
		}
	}
}

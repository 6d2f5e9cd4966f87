package vrrpd

import (
	"net/netip"
	"testing"

	"github.com/keepmesh/keepmesh/internal/process/vrrpd/defence"
	"github.com/keepmesh/keepmesh/internal/settings"
	"github.com/keepmesh/keepmesh/netif/plan"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

// The node that loses an address in a push may reload later than the node that gains it.
func TestReloadThatAddsAnAddressExpectsItsPreviousHolder(t *testing.T) {
	p := newLeaseCluster(t).holder
	i := &instance{holding: true, settings: &settings.Instance{}}
	i.silenced, i.leases, i.leased = true, true, 1 // an expired lease, so that nothing is sent
	p.instances, p.planner = []*instance{i}, plan.New()
	began, address := speaker.Now(), defence.Address{Dev: "eth0", IP: netip.MustParseAddr("10.0.0.100")}
	p.gain([]gain{{of: i, announce: addressesByDev{{address.Dev, []netip.Addr{address.IP}}}}})
	i.defence.Claimed(began, &defence.Claim{Address: address, MAC: defence.MAC{2, 5: 2}, IsMember: true})
	actions := i.defence.Due(i.defence.Deadline(), defence.Adverts{})
	if len(actions) != 1 || actions[0].Kind != defence.Answer {
		t.Errorf("a member's claim causes %v, want only an answer", actions)
	}
}

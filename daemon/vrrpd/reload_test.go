package vrrpd

import (
	"net/netip"
	"testing"

	"github.com/keepmesh/keepmesh/daemon/settings"
	"github.com/keepmesh/keepmesh/netif"
	"github.com/keepmesh/keepmesh/netif/plan"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

// The node that loses an address in a push may reload later than the node that gains it.
func TestReloadThatAddsAnAddressExpectsItsPreviousHolder(t *testing.T) {
	p := newLeaseCluster(t).holder
	i := &instance{holding: true, settings: &settings.Instance{}}
	i.silenced, i.leases, i.leased = true, true, 1 // an expired lease, so that nothing is sent
	p.instances, p.planner = []*instance{i}, plan.New()
	began := speaker.Now()
	p.gain([]gain{{of: i, announce: addressesByDev{{"eth0", []netip.Addr{netip.MustParseAddr("10.0.0.100")}}}}})
	if !p.isPreviousHolder(began, i, netif.Claim{MAC: netif.MAC{2, 5: 2}}) {
		t.Error("a member's claim counts as a conflict")
	}
}

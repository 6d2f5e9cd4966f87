package vrrpd

import (
	"net/netip"
	"testing"

	"github.com/keepmesh/keepmesh/internal/settings"
	"github.com/keepmesh/keepmesh/netif"
	"github.com/keepmesh/keepmesh/netif/plan"
	"github.com/keepmesh/keepmesh/vrrp"
)

// newDefender returns a process with a master of two addresses. It has no sockets, so it cannot announce.
func newDefender(t *testing.T) (*process, *instance) {
	t.Helper()
	p, i := newLeaseCluster(t).holder, &instance{holding: true}
	i.configure(vrrp.InstanceConfig{}, withAddresses("10.0.0.100/24", "10.0.0.101/24"))
	p.instances, p.planner = []*instance{i}, plan.New()
	p.planner.Configure(i.owner())
	p.backlog.messages = nil
	return p, i
}

func withAddresses(prefixes ...string) *settings.Instance {
	set := &settings.Instance{}
	for _, text := range prefixes {
		set.VIPs = append(set.VIPs, netif.Address{Dev: "eth0", Prefix: netip.MustParsePrefix(text)})
	}
	return set
}

// The successor's announcement can overtake its advert or a push. A node that releases the address
// meanwhile must neither answer nor report anything.
func TestClaimOfASuccessorIsNotAnswered(t *testing.T) {
	for name, release := range map[string]func(*process, *instance){
		"a preemption": func(p *process, i *instance) { p.release([]vrrp.InstanceID{i.id}) },
		"a push":       func(_ *process, i *instance) { i.configure(i.cfg, withAddresses("10.0.0.101/24")) },
	} {
		p, i := newDefender(t)
		p.handleConflict("eth0", netif.Claim{VIP: i.vips[0], MAC: netif.MAC{2, 5: 2}})
		if p.defenceAt == 0 {
			t.Fatalf("%s: no answer is due", name)
		}
		release(p, i)
		p.defendAddresses(p.defenceAt)
		if p.defenceAt != 0 || len(i.acceptsLocalOn) > 0 || len(p.backlog.messages) > 0 {
			t.Errorf("%s counts as a conflict: %+v", name, i)
		}
	}
}

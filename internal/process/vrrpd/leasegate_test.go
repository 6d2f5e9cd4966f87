package vrrpd

import (
	"net/netip"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/settings"
	"github.com/keepmesh/keepmesh/lab/testnet"
	"github.com/keepmesh/keepmesh/netif"
	"github.com/keepmesh/keepmesh/vrrp"
)

func TestGateShutsAtTheEndOfEachLease(t *testing.T) {
	gate, err := netif.OpenGate(7, 1, map[netip.Addr]int{netip.MustParseAddr("10.0.0.100"): 1}, nil)
	if err != nil {
		testnet.Missing(t, "BPF programs cannot be loaded", err)
	}
	defer gate.Close()
	c := newLeaseCluster(t)
	p, now := c.holder, c.network.now
	p.gates.gate, p.gates.shared = gate, gateDeadlines{gate, 1, &ports{}}
	p.instances = []*instance{{holding: true, leases: true, settings: &settings.Instance{Policy: config.PolicyQuorum}}}
	grant := func(end vrrp.Instant) { p.Leased(0, end, false) }
	renew := func(end vrrp.Instant) { p.Renewed(func(vrrp.InstanceID) vrrp.Instant { return end }) }
	for _, step := range []struct {
		name   string
		report func(vrrp.Instant)
		left   time.Duration
	}{{"granted", grant, 3 * time.Second}, {"shortened", grant, time.Second}, {"renewed", renew, 2 * time.Second}} {
		step.report(now.Add(step.left))
		for guard := range 2 { // the first is the minimum of all
			if got := vrrp.Instant(gate.Until(guard)).Sub(now); got != step.left {
				t.Errorf("%s: guard %d shuts in %v, want %v", step.name, guard, got, step.left)
			}
		}
	}
}

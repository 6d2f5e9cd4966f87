package plan_test

import (
	"net/netip"
	"testing"

	"github.com/keepmesh/keepmesh/netif"
	"github.com/keepmesh/keepmesh/netif/plan"
)

// BenchmarkThousandTakeovers holds and releases a thousand instances at once, in the batches that
// the speaker uses.
func BenchmarkThousandTakeovers(b *testing.B) {
	const instances, piece = 1000, 32
	p := on("10.0.0.1/16")
	var owners []plan.Owner
	var ids []plan.ID
	for n := range instances {
		a := netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 0, byte(1 + n>>8), byte(n)}), 16)
		owners = append(owners, plan.Owner{ID: plan.ID(n), Addresses: []netif.Address{netif.VIP(a, "eth0")}, Home: "eth0", SparesOwn: true})
		ids = append(ids, plan.ID(n))
	}
	p.Configure(owners...)
	b.ReportAllocs()
	for b.Loop() {
		for n := 0; n < instances; n += piece {
			p.Hold(ids[n:min(n+piece, instances)]...)
		}
		p.Release(ids...)
	}
}

// BenchmarkReloadOfOneOfThousand gives one holder of a thousand another address.
func BenchmarkReloadOfOneOfThousand(b *testing.B) {
	p := on("10.0.0.1/16")
	owner := func(n, at int) plan.Owner {
		a := netip.PrefixFrom(netip.AddrFrom4([4]byte{10, byte(at), byte(1 + n>>8), byte(n)}), 16)
		return plan.Owner{ID: plan.ID(n), Addresses: []netif.Address{netif.VIP(a, "eth0")}, Home: "eth0", SparesOwn: true}
	}
	for n := range 1000 {
		p.Configure(owner(n, 0))
		p.Hold(plan.ID(n))
	}
	b.ReportAllocs()
	for n := 0; b.Loop(); n++ {
		p.Configure(owner(7, n%2))
		p.Restore(plan.Lost, 7)
	}
}

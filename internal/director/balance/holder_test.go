package balance

import (
	"net"
	"net/netip"
	"runtime"
	"testing"

	"github.com/vishvananda/netlink"

	"github.com/keepmesh/keepmesh/lab/testnet"
)

func TestLocalRoutesAreReadWithoutTheOtherRoutes(t *testing.T) {
	if !testnet.Alone(t) {
		return
	}
	allocated := func() uint64 {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		got, err := readLocalRoutes()
		runtime.ReadMemStats(&after)
		if err != nil || !got.has(netip.MustParseAddr("127.0.0.9")) || !got.has(netip.IPv6Loopback()) {
			t.Fatalf("got %v (%v), want the loopback addresses", got, err)
		}
		return after.Mallocs - before.Mallocs
	}
	const routes = 2000
	empty := allocated()
	for n := range routes {
		to := &net.IPNet{IP: net.IPv4(10, byte(n>>8), byte(n), 0), Mask: net.CIDRMask(24, 32)}
		if err := netlink.RouteAdd(&netlink.Route{LinkIndex: 1, Dst: to}); err != nil {
			t.Fatal(err)
		}
	}
	if got := allocated(); got > empty+routes/2 {
		t.Errorf("with %d other routes, reading took %d allocations, want about %d", routes, got, empty)
	}
}

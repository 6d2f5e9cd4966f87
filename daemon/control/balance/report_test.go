package balance

import (
	"net/netip"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/lvs"
	"github.com/keepmesh/keepmesh/lvs/ipvs"
)

// A real server of a group may have no port. The kernel then uses each service's port.
func TestConnectionsOfAllServicesAreAddedUp(t *testing.T) {
	http, https := lvs.AddrKey(lvs.TCP, netip.MustParseAddr("10.0.0.1"), 80), lvs.AddrKey(lvs.TCP, netip.MustParseAddr("10.0.0.1"), 443)
	counted := func(k lvs.Key, real string, active uint32) ipvs.Counters {
		return ipvs.Counters{Key: k, Dests: []ipvs.DestCounters{{Real: netip.MustParseAddrPort(real), Active: active, Inactive: 1}}}
	}
	l := status.LVS{VirtualServers: []status.VirtualServer{{RealServers: make([]status.RealServer, 3)}}}
	list := []lvs.VirtualStatus{{Services: []lvs.Key{http, https}, Reals: []lvs.RealStatus{
		{Config: &lvs.Real{Addr: netip.MustParseAddr("10.9.0.2"), Port: 0}}, {Config: &lvs.Real{Addr: netip.MustParseAddr("10.9.0.3"), Port: 8080}}, {Config: &lvs.Real{Addr: netip.MustParseAddr("10.9.0.4"), Port: 80}},
	}}}
	addCounters(&l, list, []ipvs.Counters{counted(http, "10.9.0.2:80", 2), counted(https, "10.9.0.2:443", 3), counted(https, "10.9.0.3:8080", 4)})
	want := []*status.Connections{{Active: 5, Inactive: 2}, {Active: 4, Inactive: 1}, nil}
	for n, r := range l.VirtualServers[0].RealServers {
		if diff := cmp.Diff(want[n], r.Connections); diff != "" {
			t.Errorf("real server %d (-want +got):\n%s", n, diff)
		}
	}
}

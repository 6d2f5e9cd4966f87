package balance

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/lvs"
	"github.com/keepmesh/keepmesh/lvs/ipvs"
)

// instance returns a vrrp_instance with one address.
func instance(name, id, address string) string {
	return "vrrp_instance " + name + " {\n interface eth0\n virtual_router_id " + id + "\n virtual_ipaddress {\n " + address + "\n }\n}\n"
}

// farm returns a virtual_server with the real servers 192.0.2.1 and 192.0.2.2, which have no checks.
func farm(name string, lines ...string) string {
	return "virtual_server " + name + " {\n" + strings.Join(lines, "\n") + "\n real_server 192.0.2.1 8080 {\n }\n real_server 192.0.2.2 8080 {\n }\n}\n"
}

func TestConnectionsAreSummedOverServicesAndServedByTheirHolder(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.kernel.count(2, 5, nil)
	r.load(instance("A", "1", "10.0.0.1") + instance("B", "2", "10.0.0.2") + "virtual_server_group web {\n 10.0.0.1 80\n 10.0.0.2 81\n}\n" +
		farm("group web", "lvs_method DR", "protocol TCP"))
	<-r.Settle()
	for _, c := range []struct {
		a, b   bool
		served uint32
	}{{false, false, 0}, {true, false, 2}, {true, true, 4}} {
		r.VRRP("A", c.a)
		r.VRRP("B", c.b)
		v := r.status()
		all, served := v.RealServers[0].Connections, v.RealServers[0].Served
		if all == nil || *all != (status.Connections{Active: 4, Inactive: 10, Open: 4}) || served.Active != c.served || v.Held != c.a {
			t.Errorf("%+v: held %v, with %+v of %+v", c, v.Held, served, all)
		}
	}
}

func TestADrainWaitsForUDPFlowsButNotForClosedConnections(t *testing.T) {
	t.Parallel()
	at := netip.MustParseAddrPort
	flows := map[ipvs.Flow]uint32{
		{Protocol: lvs.UDP, Virtual: at("10.0.0.1:53"), Real: at("192.0.2.1:53")}: 3,
		{Protocol: lvs.UDP, Virtual: at("10.0.0.1:53"), Real: at("192.0.2.2:53")}: 1,
	}
	for conf, want := range map[string]uint32{
		farm("10.0.0.1 80", "lvs_method DR", "protocol TCP"): 0,
		farm("10.0.0.1 53", "lvs_method DR", "protocol UDP"): 5,
		farm("fwmark 7", "lvs_method DR"):                    3,
	} {
		r := newRig(t)
		r.kernel.count(0, 5, flows)
		r.load(conf)
		r.drain("192.0.2.1")
		if got := r.status().RealServers[0].Connections; got == nil || got.Open != want {
			t.Errorf("%s: %+v, want %d open", conf, got, want)
		}
	}
}

package e2e

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/lab"
)

// A non-member that answers for a virtual address is reported, whether the address is advertised,
// excluded from adverts, or on another LAN. A member is reported too, but only until it releases
// the address.
func TestDuplicateIPIsReported(t *testing.T) {
	t.Parallel()
	const excluded, beside, shared = "2001:db8::100", "10.8.0.100", "10.7.0.101"
	conf := func(text, more string) string {
		more = fmt.Sprintf("virtual_ipaddress_excluded {\n%s/64\n%s\n}\nvirtual_ipaddress {", excluded, more)
		return strings.NewReplacer("virtual_ipaddress {", more, fleetVIP+"/24", fleetVIP+"/24\n"+beside+"/24 dev eth1").Replace(text)
	}
	f := newFleet(t, fleetOptions{unfenced: true, apart: true, conf: func(n int, text string) string {
		if n == 3 {
			return conf(text, "") + "vrrp_instance VI_own {\ninterface eth0\nvirtual_router_id 99\nvirtual_ipaddress {\n" + shared + "/24\n}\n}\n"
		}
		return conf(text, shared+"/24")
	}})
	client := f.hostNamed("client")
	other := f.hostWith("other", lab.HostOptions{Interfaces: []lab.Iface{{Name: "eth0", Switch: meshLAN, Addr: netip.MustParsePrefix("10.8.0.9/24")}}})
	f.run(client, "ip", "addr", "add", excluded+"/64", "dev", "eth0", "nodad")
	f.run(other, "ip", "addr", "add", beside+"/32", "dev", "eth0")
	f.startAll() // those two are found after the takeover, the next by a periodic probe
	f.run(client, "ip", "addr", "add", fleetVIP+"/32", "dev", "eth0")
	code, text := 0, ""
	names := func(addresses ...string) bool {
		return !slices.ContainsFunc(addresses, func(a string) bool { return !strings.Contains(flat(text), "answers for "+a+" (VI_1, held by n1)") })
	}
	says := func(what string, ok func() bool) {
		t.Helper()
		f.eventually("status --check to "+what, func() bool {
			code, text = f.cli(f.node(3), "status", "--check")
			return code == 2 && ok()
		}, func() string { return fmt.Sprintf("%d:\n%s", code, text) })
	}
	strangers := func(want ...string) {
		t.Helper()
		f.cluster(f.node(2), fmt.Sprint("report duplicate IPs at ", want), func(s *statusOf) bool {
			var got []string
			for _, x := range found(s).Strangers {
				got = append(got, x.Address)
			}
			slices.Sort(got)
			return slices.Equal(got, want)
		})
	}
	strangers(fleetVIP, beside, excluded)
	says("count the holders of an excluded address", func() bool { return strings.Contains(flat(text), "n1 and n3") })

	f.run(client, "ip", "addr", "del", fleetVIP+"/32", "dev", "eth0") // it is still reported for two more rounds
	f.reload(f.node(3).Host, f.node(3).proc, conf(f.vrrpConf(3), ""))
	strangers(fleetVIP, beside, excluded)
	says("name the others", func() bool { return names(fleetVIP, beside, excluded) })
}

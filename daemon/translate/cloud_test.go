package translate

import (
	"fmt"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/config"
)

func TestWhichAddressesAreCloudAddresses(t *testing.T) {
	const addresses = "virtual_ipaddress {\n10.0.1.100\n169.254.7.7\n10.0.2.100 dev eth1\n10.0.1.101 dev lo\n}\n" +
		"virtual_ipaddress_excluded {\nfe80::100/64\n2001:db8::100\n10.7.7.7 scope host\n}\n"
	for lines, want := range map[string]string{
		"cloud_address hetzner":                                                " [10.0.1.100 10.0.2.100 10.0.1.101 2001:db8::100] [] true",
		"cloud_address hetzner\nnotify_master /bin/true":                       " [10.0.1.100 10.0.2.100 10.0.1.101 2001:db8::100] [] false",
		"cloud_address hetzner\nfencing_policy quorum":                         " [10.0.1.100 10.0.2.100 10.0.1.101 2001:db8::100] [] false",
		"cloud_address aws":                                                    " [10.0.1.100 10.0.1.101 2001:db8::100] [] true; eth1 [10.0.2.100] [] true",
		"cloud_address aws route rtb-1 destination 0.0.0.0/0 eip 198.51.100.7": " [198.51.100.7 0.0.0.0 2001:db8::100] [0.0.0.0/0] true",
	} {
		c := load(t, "vrrp_instance VI_1 {\ninterface eth0\nvirtual_router_id 51\n"+lines+"\n"+addresses+"}\n")
		var got []string
		for _, x := range (&translator{c: c, mesh: &config.Mesh{}}).clouds() {
			got = append(got, fmt.Sprintf("%s %v %v %t", x.Dev, x.Addresses, x.Prefixes, x.Overlap))
		}
		if strings.Join(got, "; ") != want {
			t.Errorf("%s: %q, want %q", lines, got, want)
		}
	}
}

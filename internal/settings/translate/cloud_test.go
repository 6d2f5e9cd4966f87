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

func TestOwnAddressIsNotSilenced(t *testing.T) {
	for source, isOwn := range map[string]bool{"10.0.1.11": false, "10.0.1.100": true} {
		text := "vrrp_instance VI_1 {\ninterface eth0\nvirtual_router_id 51\nmcast_src_ip " + source + "\ncloud_address aws\nvirtual_ipaddress {\n10.0.1.100\n}\n}\n"
		c, _ := config.Load(&config.Bundle{Name: "f", Files: []config.BundleFile{{Path: "f", Text: text}}}, config.Options{})
		tr := &translator{c: c, mesh: &config.Mesh{}}
		if got := tr.clouds()[0].Own.IsValid(); got != isOwn || tr.delivered(c.Instances[0]) == isOwn {
			t.Errorf("source %s: own is %t, and delivered %t", source, got, tr.delivered(c.Instances[0]))
		}
	}
}

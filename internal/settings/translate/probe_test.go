package translate

import (
	"net/netip"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/settings"
)

const probed = `vrrp_instance VI_a {
    interface eth0
    virtual_router_id 1
    virtual_ipaddress { 10.0.0.100/24 }
    virtual_ipaddress_excluded { 2001:db8::100/64 }
}
vrrp_instance VI_b {
    interface eth0
    virtual_router_id 2
    virtual_ipaddress {
        10.0.0.101/24
        10.0.0.99/24
    }
}
vrrp_instance VI_c {
    interface eth1
    virtual_router_id 3
    virtual_ipaddress { 10.0.0.99/24 }
}
vrrp_instance VI_own {
    interface eth0
    virtual_router_id 4
    priority 255
    virtual_ipaddress { 10.0.0.1/24 }
}
vrrp_instance VI_quick {
    interface eth0
    virtual_router_id 5
    down_timer_adverts 1
    virtual_ipaddress { 10.0.0.102/24 }
}
`

func TestProbePortsFindTheirInstances(t *testing.T) {
	file := filepath.Join(t.TempDir(), "keepalived.conf")
	if err := os.WriteFile(file, []byte(probed), 0o600); err != nil {
		t.Fatal(err)
	}
	c, problems := config.Load(config.File(file), config.Options{})
	if c == nil {
		t.Fatal(problems)
	}
	at := netip.MustParseAddrPort("0.0.0.0:61000")
	for _, x := range []struct {
		of        string
		places    []int
		fault     string
		delivered string
	}{
		{"10.0.0.100", []int{0}, "", "VI_a"},
		{"2001:db8::100 VI_b 10.0.0.100", []int{0, 1}, "", "VI_a VI_b"},
		{"10.0.0.100 10.0.0.7", []int{0}, "no vrrp_instance of this node has 10.0.0.7", "VI_a"},
		{"10.0.0.99", nil, "10.0.0.99 belongs to both vrrp_instance VI_b and VI_c", ""},
		{"VI_own", []int{3}, "host (priority 255)", ""},
		{"VI_quick", []int{4}, "down_timer_adverts 2 or more", "VI_quick"},
		{"", []int{0, 1, 2, 3, 4}, "priority 255", "VI_a VI_b VI_c VI_quick"},
	} {
		out, _ := VRRP(c, &config.Mesh{Probes: []config.ProbePort{{Listen: at, Of: strings.Fields(x.of)}}})
		got := out.Probes[0]
		if !strings.Contains(got.Fault, x.fault) || (got.Fault == "") != (x.fault == "") {
			t.Errorf("%q: the fault is %q, want %q", x.of, got.Fault, x.fault)
		}
		if got.Fault = ""; !reflect.DeepEqual(got, settings.ProbePort{Listen: at, Of: x.places}) {
			t.Errorf("%q: %+v, want %v", x.of, got, x.places)
		}
		var delivered []string
		for n, i := range out.Instances {
			if i.Delivered {
				delivered = append(delivered, out.Router.Instances[n].Name)
			}
			if i.Delivered != (i.LANProbe == config.Off) {
				t.Errorf("%q: %s has lan_probe %v", x.of, out.Router.Instances[n].Name, i.LANProbe)
			}
		}
		if got := strings.Join(delivered, " "); got != x.delivered {
			t.Errorf("%q: delivered are %q, want %q", x.of, got, x.delivered)
		}
	}
}

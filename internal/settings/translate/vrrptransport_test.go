package translate

import (
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/config"
)

func TestAdvertTransportChoosesThePaths(t *testing.T) {
	mesh := &config.Mesh{Port: 7946}
	for _, c := range []struct {
		line      string
		mesh      *config.Mesh
		asks, udp bool
		port      uint16
		fault     string
		notes     int
	}{
		{"", mesh, true, false, 0, "", 0},
		{"advert_transport both", mesh, true, false, 0, "", 0},
		{"advert_transport lan", mesh, false, false, 0, "", 0},
		{"advert_transport lan", nil, false, false, 0, "", 0},
		{"advert_transport both", nil, false, false, 0, "", 0},
		{"advert_transport udp", mesh, true, true, 0, "", 1},
		{"#keepmesh: advert_transport udp 8112", mesh, true, true, 8112, "", 1},
		{"advert_transport udp 7947", mesh, true, true, 0, "", 1},
		{"advert_transport udp 7946", mesh, true, true, 0, "", 2},
		{"advert_transport udp\n unicast_peer {\n 10.0.0.2\n }", mesh, true, true, 0, "", 2},
		{"advert_transport udp", nil, false, true, 0, "advert_transport udp needs a cluster; give the daemon a mesh.conf", 2},
	} {
		v, notes := VRRP(load(t, strings.Replace(basic, "%s", c.line, 1)), c.mesh)
		r, s := v.Router.Instances[0], v.Instances[0]
		if r.AskPermit != c.asks || s.UDP != c.udp || s.UDPPort != c.port || s.Fault != c.fault || len(notes) != c.notes {
			t.Errorf("%q: asks %v, udp %v, port %d, fault %q, notes %q", c.line, r.AskPermit, s.UDP, s.UDPPort, s.Fault, notes)
		}
		if c.udp && (s.AuthPass != nil || len(s.Peers) > 0 || r.Key.Unicast || s.Group.String() != "224.0.0.18") {
			t.Errorf("%q: %+v", c.line, s)
		}
		if got := hasTracker(&r, "mesh:VI_1"); got != (c.udp && c.asks) {
			t.Errorf("%q: waits for the members: %v", c.line, got)
		}
		if got := hasTracker(&r, "mute:VI_1"); got != c.asks {
			t.Errorf("%q: may be shut: %v", c.line, got)
		}
	}
}

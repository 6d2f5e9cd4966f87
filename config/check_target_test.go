package config

import (
	"fmt"
	"slices"
	"testing"
)

func TestURLThatNamesAVirtualAddress(t *testing.T) {
	const track, group = "track_script {\nchk\n}\n", "vrrp_sync_group G {\ngroup {\nA\nB\n}\n%s}\n"
	const text = "vrrp_script chk {\nurl %s\n}\n" +
		"vrrp_instance A {\ninterface eth0\nvirtual_router_id 1\n%svirtual_ipaddress {\n10.0.0.1\n}\nvirtual_ipaddress_excluded {\nfd00::1\n}\n}\n" +
		"vrrp_instance B {\ninterface eth0\nvirtual_router_id 2\nvirtual_ipaddress {\n10.0.0.2\n}\n}\n%s"
	for name, c := range map[string]struct {
		url, inA, blocks string
		warns            bool
	}{
		"its own address":         {"tcp://10.0.0.1:80", track, "", true},
		"an excluded address":     {"http://[FD00:0::1]/health", track, "", true},
		"an address of its group": {"https://10.0.0.2/", track, fmt.Sprintf(group, ""), true},
		"tracked by the group":    {"tcp://10.0.0.2:80", "", fmt.Sprintf(group, track), true},
		"another instance":        {"tcp://10.0.0.2:80", track, "", false},
		"not tracked":             {"tcp://10.0.0.1:80", "", "", false},
		"only in the path":        {"http://localhost/10.0.0.1", track, "", false},
	} {
		_, problems := Load(Bundle{Name: "k", Files: []BundleFile{{Path: "k", Text: fmt.Sprintf(text, c.url, c.inA, c.blocks)}}}, Options{})
		warns := slices.ContainsFunc(problems, func(p Problem) bool {
			return p.Kind == KindChecksVirtualAddress && p.Severity == Warning && p.Code == OursOnly && p.Pos.Line == 2
		})
		if warns != c.warns {
			t.Errorf("%s: got %v", name, problems)
		}
	}
}

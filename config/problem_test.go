package config

import "testing"

// Log monitoring rules written for keepalived match this wording.
func TestProblemsInKeepalivedsWording(t *testing.T) {
	_, problems := Load(Bundle{Name: "k.conf", Files: []BundleFile{{Path: "k.conf", Text: "vrrp_instance VI {\n    prioritty 100\n    interface eth0\n    virtual_router_id 300\n    virtual_ipaddress { 10.0.0.1 }\n}\n"}}}, Options{})
	want := []string{
		"(k.conf: Line 2) Unknown keyword 'prioritty' in vrrp_instance VI, ignored (did you mean priority?)",
		`(k.conf: Line 4) vrrp_instance VI: virtual_router_id: "300" is not a valid VRID, the instance is ignored (must be 1 to 255, the same on all peers)`,
	}
	for n, p := range problems {
		if n >= len(want) || p.AsKeepalived() != want[n] {
			t.Errorf("%d: %s", n, p.AsKeepalived())
		}
	}
	if len(problems) != len(want) {
		t.Errorf("%d problems, want %d", len(problems), len(want))
	}
}

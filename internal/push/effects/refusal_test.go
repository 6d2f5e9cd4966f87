package effects

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/config"
)

// A host's own address is rejected as a virtual address of other nodes. It is allowed if it already
// was one, or only on that host.
func TestHostAddressIsRejectedAsVirtualAddress(t *testing.T) {
	own := map[netip.Addr]string{netip.MustParseAddr("10.0.0.2"): "lb2", netip.MustParseAddr("10.0.0.9"): "lb1", netip.MustParseAddr("fe80::1"): "lb1"}
	with := func(lines, also string) string {
		return strings.Replace(two, "virtual_router_id 52\n", "virtual_router_id 52\n"+also+"\n    virtual_ipaddress_excluded {\n"+lines+"\n}\n", 1)
	}
	for name, c := range map[string]struct{ lines, also, want string }{
		"a typo":                  {"10.0.0.9/32", "", "virtual address 10.0.0.9 of VI_2 is the host address of lb1"},
		"another address":         {"10.0.0.4/24", "", ""},
		"on that host alone":      {"@lb1 10.0.0.9/24", "", ""},
		"on the other host alone": {"@lb2 10.0.0.9/24", "", "10.0.0.9"},
		"a link-local address":    {"fe80::1/64", "", ""},
		"its owner shares it":     {"10.0.0.9/24", "@lb1 priority 255", ""},
	} {
		var members []Member
		for _, n := range []string{"lb1", "lb2"} {
			members = append(members, Member{Name: n, Runs: readAs(t, n, two), Answers: true}) // with 10.0.0.2
		}
		routers := ByPush(members, func(string) bool { return true }, func(n string) *config.Config { return readAs(t, n, with(c.lines, c.also)) })
		if got := TakesOwn(routers, own); (c.want == "") != (got == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s: %q", name, got)
		}
	}
}

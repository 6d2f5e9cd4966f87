package translate

import (
	"fmt"
	"strings"
	"testing"
)

func TestFloatingAddressesAsSources(t *testing.T) {
	const group = "vrrp_sync_group G {\n group {\n A\n B\n }\n spread\n}\n" +
		"vrrp_instance B {\n interface eth0\n virtual_router_id 2\n virtual_ipaddress {\n 10.0.0.2/24\n }\n}\n"
	for _, c := range []struct {
		keyword, address, more string
		deprecated, noted      bool
	}{
		{"spread", "fd00::1/64", "", true, false},
		{"", "fd00::1/64", group, true, false},
		{"spread", "fd00::1/64 preferred_lft forever", "", false, false},
		{"spread", "fe80::1/64", "", false, false},
		{"", "fd00::1/64", "", false, true},
		{"", "fd00::1/64 preferred_lft 0", "", true, false},
		{"", "fd00::1/128", "", true, false},
		{"", "10.0.0.1/24", "", false, false},
	} {
		model := load(t, fmt.Sprintf("vrrp_instance A {\n interface eth0\n virtual_router_id 1\n %s\n virtual_ipaddress {\n %s\n }\n}\n%s", c.keyword, c.address, c.more))
		v, _ := VRRP(model, nil)
		notes := fmt.Sprint(SourceAdvice(model))
		if got := v.Instances[0].VIPs[0].Deprecated; got != c.deprecated || strings.Contains(notes, "preferred_lft 0") != c.noted {
			t.Errorf("%+v: deprecated %v, notes %s", c, got, notes)
		}
	}
}

package effects

import (
	"fmt"
	"strings"
	"testing"
)

func TestAddressLosesItsLastCheck(t *testing.T) {
	const scripts = "vrrp_script a {\n script /bin/true\n}\nvrrp_script b {\n script /bin/true\n}\n"
	track := func(names ...string) string { return "track_script {\n" + strings.Join(names, "\n") + "\n}\n" }
	instance := func(name string, host int, lines string) string {
		return fmt.Sprintf("vrrp_instance %s {\ninterface eth0\nvirtual_router_id %d\nvirtual_ipaddress {\n10.0.0.%[2]d/24\n}\n%s}\n", name, host, lines)
	}
	group := func(lines string) string { return "vrrp_sync_group G {\ngroup {\nVI\nVI_2\n}\n" + lines + "}\n" }
	before := instance("VI", 1, track("a", "b"))
	for name, c := range map[string]struct{ before, after, want string }{
		"no check is left":       {before, instance("VI", 1, ""), "10.0.0.1/24 (VI)"},
		"a renamed instance":     {before, instance("VI_new", 1, ""), "10.0.0.1/24 (VI_new)"},
		"only an interface":      {before, instance("VI", 1, "track_interface {\neth1\n}\n"), "10.0.0.1/24 (VI)"},
		"one check is left":      {before, instance("VI_new", 1, track("b")), ""},
		"the address goes away":  {before, instance("VI", 2, ""), ""},
		"it never had one":       {instance("VI", 1, ""), instance("VI_new", 1, ""), ""},
		"the group has one":      {before, group(track("a")) + instance("VI", 1, "") + instance("VI_2", 2, ""), ""},
		"another member has one": {before, group("") + instance("VI", 1, "") + instance("VI_2", 2, track("a")), ""},
		"it leaves such a group": {group("") + instance("VI", 1, "") + instance("VI_2", 2, track("a")), instance("VI", 1, "") + instance("VI_2", 2, track("a")), "10.0.0.1/24 (VI)"},
		"it tracks real servers": {before, instance("VI", 1, "track_checks\n"), ""},
	} {
		got := Between(read(t, scripts+c.before), read(t, scripts+c.after), false).Unchecked
		if strings.Join(got, ", ") != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestSharedAddressKeepsItsCheckInAnyOrder(t *testing.T) {
	const script = "vrrp_script a {\n script /bin/true\n}\n"
	gateway := func(dev, lines string) string {
		return fmt.Sprintf("vrrp_instance %s {\ninterface %[1]s\nvirtual_router_id 1\nvirtual_ipaddress {\nfe80::1/64\n}\n%s}\n", dev, lines)
	}
	withCheck, without := gateway("eth0", "track_script {\na\n}\n"), gateway("eth1", "")
	for _, after := range []string{withCheck + without, without + withCheck} {
		if got := Between(read(t, script+withCheck), read(t, script+after), false).Unchecked; len(got) > 0 {
			t.Errorf("got %q for\n%s", got, after)
		}
	}
}

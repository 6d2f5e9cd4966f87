package config

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
)

// manyAddresses returns an instance with count addresses and one excluded address.
func manyAddresses(count int, six bool, more string) string {
	a, excluded := netip.MustParseAddr("10.9.0.1"), "10.8.0.1"
	if six {
		a, excluded = netip.MustParseAddr("fe80::1"), "2001:db8::1"
	}
	var b strings.Builder
	fmt.Fprintf(&b, "vrrp_instance VI_1 {\ninterface eth0\nvirtual_router_id 51\n%s\nvirtual_ipaddress_excluded {\n%s\n}\nvirtual_ipaddress {\n", more, excluded)
	for range count {
		fmt.Fprintln(&b, a)
		a = a.Next()
	}
	return b.String() + "}\n}\n"
}

// The numbers come from `keepalived -t` on interfaces with these MTUs. All but the auth_hmac cases
// are from 2.2.7.
func TestAddressesWithoutRoomInAnAdvertAreExcluded(t *testing.T) {
	const (
		ah   = "authentication {\nauth_type AH\nauth_pass secret12\n}"
		hmac = "version 3\nauth_hmac {\nkey 1 0123456789abcdef0123456789abcdef\nactive_key 1\nmode %s\n}"
	)
	for _, c := range []struct {
		mtu  int
		six  bool
		more string
		room int
	}{
		{1500, false, "", 255},
		{600, false, "", 137},
		{600, false, ah, 131},
		{600, false, "version 3", 139},
		{600, false, fmt.Sprintf(hmac, "enforce"), 132},
		{600, false, fmt.Sprintf(hmac, "receive-only"), 139},
		{1500, true, "", 89},
		{1300, true, "", 77},
		{9000, true, "", 255},
		{0, true, "", 89}, // no such interface yet
		{68, true, "", 0},
	} {
		opt := bench()
		opt.MTU = func(string) int { return c.mtu }
		for _, count := range []int{c.room, 300} {
			cfg, problems := Load(bundleOf(manyAddresses(count, c.six, c.more)), opt)
			i := cfg.Instances[0]
			told := slices.ContainsFunc(problems, func(p Problem) bool { return strings.Contains(p.Message, fmt.Sprintf("room for %d;", c.room)) })
			if len(i.VIPs) != c.room || len(i.VIPsExcluded) != 1+count-c.room || told != (count > c.room) {
				t.Errorf("MTU %d, IPv6 %t, %q: of %d addresses %d are advertised and %d excluded, reported %t; want %d advertised",
					c.mtu, c.six, c.more, count, len(i.VIPs), len(i.VIPsExcluded), told, c.room)
			}
			if c.room > 0 && count > c.room && i.VIPsExcluded[1].Prefix.Addr() != i.VIPs[c.room-1].Prefix.Addr().Next() {
				t.Errorf("MTU %d: %s follows the configured excluded address", c.mtu, i.VIPsExcluded[1].Prefix)
			}
		}
	}
}

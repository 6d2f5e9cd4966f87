package probe

import (
	"net"
	"net/netip"
	"os"
	"testing"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/lab/testnet"
)

// A target that this host cannot route to is down, whichever route type rejects it.
func TestRoutesThatRefuseTakeTheTargetDown(t *testing.T) {
	d := newHarness(t)
	for _, c := range []struct {
		kind   int
		to     [2]string
		reason string
	}{
		{unix.RTN_UNREACHABLE, [2]string{"10.7.0.1", "2001:db8:7::1"}, "down: host unreachable"},
		{unix.RTN_PROHIBIT, [2]string{"10.7.0.2", "2001:db8:7::2"}, "down: not permitted"},
		{unix.RTN_BLACKHOLE, [2]string{"10.7.0.3", "2001:db8:7::3"}, "down: no route (blackhole)"},
	} {
		for _, addr := range c.to {
			ip := net.ParseIP(addr)
			bits := 8 * len(ip)
			if ip.To4() != nil {
				bits = 32
			}
			route := &netlink.Route{Dst: &net.IPNet{IP: ip, Mask: net.CIDRMask(bits, bits)}, Type: c.kind, Family: family(netip.MustParseAddr(addr))}
			if err := netlink.RouteAdd(route); err != nil {
				t.Fatalf("%s: %v", addr, err)
			}
			conn := to(netip.AddrPortFrom(netip.MustParseAddr(addr), 80).String(), longTimeout)
			for _, target := range []Target{&TCP{conn}, get(conn, URL{}), &SMTP{Conn: conn}, &DNS{Conn: conn}, &UDP{Conn: conn}, &Ping{conn}} {
				d.want(target, c.reason)
			}
		}
	}
}

// The same errors occur when the problem is on this host. The check is then skipped.
func TestMissingSourceAddressSkipsTheCheck(t *testing.T) {
	d := newHarness(t)
	testnet.RequireSysctls(t)
	const knob = "/proc/sys/net/ipv4/ip_nonlocal_bind"
	if err := os.WriteFile(knob, []byte("1"), 0o600); err != nil {
		t.Fatal(err)
	}
	defer os.WriteFile(knob, []byte("0"), 0o600)
	conn := at(listen(t, "127.0.0.1:0"), longTimeout)
	conn.Via = &Via{Source: netip.MustParseAddrPort("10.9.0.77:0")}
	for _, target := range []Target{&TCP{conn}, get(conn, URL{}), &DNS{Conn: conn}, &Ping{conn}} {
		d.want(target, "skipped: connecting: network is unreachable: 10.9.0.77 is not an address of this host")
	}
	conn.Via = &Via{Source: netip.MustParseAddrPort("127.0.0.9:0")}
	d.want(&TCP{conn}, "up: ")
	aimless := to("[fe80::1]:80", longTimeout)
	d.want(&TCP{aimless}, "skipped: connecting: invalid argument: a link-local address needs an interface")
}

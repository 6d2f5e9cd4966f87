package lan

import (
	"testing"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

func TestWhichAddressesMayBeLeftovers(t *testing.T) {
	const static = unix.IFA_F_PERMANENT
	cases := []struct {
		prefix string
		flags  int
		want   bool
	}{
		{"10.0.0.2/24", static, false},
		{"10.0.1.2/24", static, false},
		{"10.0.0.100/24", static | unix.IFA_F_SECONDARY, true},
		{"10.0.0.101/32", static, true},
		{"10.0.0.102/24", unix.IFA_F_SECONDARY, false},
		{"fd00::2/64", static, false},
		{"fd00::100/64", static | unix.IFA_F_NODAD, true},
		{"fe80::2/64", static | unix.IFA_F_NODAD, false},
	}
	var list []netlink.Addr
	for _, c := range cases {
		prefix, _ := netlink.ParseIPNet(c.prefix)
		list = append(list, netlink.Addr{IPNet: prefix, Flags: c.flags})
	}
	got := ownAddressesOf(&netlink.LinkAttrs{}, list)
	for n, c := range cases {
		if got[n].MayBeLeftover != c.want {
			t.Errorf("%s: got %+v", c.prefix, got[n])
		}
	}
	for _, flags := range []uint32{unix.IFF_LOOPBACK, unix.IFF_NOARP} {
		if got := ownAddressesOf(&netlink.LinkAttrs{RawFlags: flags}, list); len(got) > 0 {
			t.Errorf("an interface with the flags %#x has %v", flags, got)
		}
	}
}

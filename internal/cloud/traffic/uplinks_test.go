package traffic

import (
	"maps"
	"net"
	"slices"
	"testing"

	"github.com/vishvananda/netlink"
)

func TestOnlyTheProvidersInterfacesCount(t *testing.T) {
	const lo, public, private, dummy, docker, bridge, port, guest = 1, 2, 3, 4, 5, 6, 7, 8
	all := []netlink.Link{
		&netlink.Device{Index: lo, Name: "lo", Flags: net.FlagLoopback},
		&netlink.Device{Index: public, Name: "public"},
		&netlink.Device{Index: private, Name: "private"},
		&netlink.Dummy{Index: dummy, Name: "dummy0"},
		&netlink.Bridge{Index: docker, Name: "docker0"},
		&netlink.Bridge{Index: bridge, Name: "br0"},
		&netlink.Device{Index: port, Name: "port", MasterIndex: bridge},
		&netlink.Veth{Index: guest, Name: "guest", MasterIndex: bridge},
	}
	for link, want := range map[Link][]int{
		{Interface: "public"}:                 {public},
		{Interface: "private"}:                {public, private},
		{Interface: "private", Dev: "public"}: {public},
		{Interface: "public", Dev: "private"}: {private},
		{Interface: "private", Dev: "dummy0"}: {public, private},
		{Interface: "public", Dev: "lo"}:      {public},
		{Interface: "public", Dev: "br0"}:     {port},
	} {
		if got := slices.Sorted(maps.Keys(chooseUplinks([]Link{link}, []int{public}, all))); !slices.Equal(got, want) {
			t.Errorf("%+v has the uplinks %v, want %v", link, got, want)
		}
	}
}

package config

import (
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

// kernelEntry builds an entry of the kernel's list from "INDEX ADDRESS [leased|marked|nodad|host]".
func kernelEntry(text string) syscall.NetlinkMessage {
	words := append(strings.Fields(text), "")
	addr, kind := netip.MustParseAddr(words[1]), words[2]
	header := []byte{0, 0, unix.IFA_F_PERMANENT, unix.RT_SCOPE_UNIVERSE}
	switch kind {
	case "leased":
		header[2] = 0
	case "nodad":
		header[2] |= unix.IFA_F_NODAD
	case "host":
		header[3] = unix.RT_SCOPE_HOST
	}
	b := binary.NativeEndian.AppendUint32(header, uint32(words[0][0]-'0'))
	b = binary.NativeEndian.AppendUint16(b, uint16(4+addr.BitLen()/8))
	b = binary.NativeEndian.AppendUint16(b, syscall.IFA_ADDRESS)
	b = append(b, addr.AsSlice()...)
	if kind == "marked" {
		b = binary.NativeEndian.AppendUint16(b, 5)
		b = binary.NativeEndian.AppendUint16(b, 11) // IFA_PROTO
		b = append(b, 18, 0, 0, 0)
	}
	return syscall.NetlinkMessage{Header: syscall.NlMsghdr{Type: syscall.RTM_NEWADDR}, Data: b}
}

func TestOwnAddressesDoNotDependOnTheirOrder(t *testing.T) {
	links := []net.Interface{{Index: 1, Name: "lo", Flags: net.FlagLoopback}, {Index: 2, Name: "eth0"}, {Index: 3, Name: "eth1"}, {Index: 4, Name: "dummy0"}}
	for entries, want := range map[string]string{
		"2 10.0.0.100, 2 10.0.0.1 leased":                   "10.0.0.1",
		"2 10.0.0.100, 2 10.0.0.1":                          "",
		"2 10.0.0.100 marked, 2 10.0.0.1":                   "10.0.0.1",
		"2 10.0.0.100 marked":                               "",
		"2 10.0.0.1, 2 169.254.0.1, 2 10.7.7.7 host":        "10.0.0.1",
		"2 10.0.0.1, 3 10.0.1.1, 2 2001:db8::1, 2 fe80::1":  "10.0.0.1 10.0.1.1 2001:db8::1",
		"2 2001:db8::100, 2 2001:db8::1 leased":             "",
		"2 2001:db8::100, 2 2001:db8::1 nodad":              "",
		"2 2001:db8::100 nodad":                             "",
		"1 127.0.0.1 host, 1 203.0.113.7, 4 203.0.113.8":    "",
		"2 10.0.0.1 leased, 2 10.0.0.2 leased, 2 10.0.0.99": "10.0.0.1 10.0.0.2",
	} {
		list := each(strings.Split(entries, ", "), kernelEntry)
		for range 2 {
			slices.Reverse(list)
			own := ownOf(list, links, func(name string) bool { return name == "dummy0" })
			got := each(own, func(a HostAddress) string { return a.Addr.String() })
			slices.Sort(got)
			if strings.Join(got, " ") != want {
				t.Errorf("%s: got %q, want %q", entries, got, want)
			}
		}
	}
}

// Without its cloud_address, the node would look like a spare.
func TestOwnAddressIsAnErrorThatKeepsTheProvider(t *testing.T) {
	const text = "vrrp_instance VI_1 {\ninterface eth0\nvirtual_router_id 51\n%s\ncloud_address aws\nvirtual_ipaddress {\n10.0.0.100/32\n}\n}\n"
	floating := netip.MustParseAddr("10.0.0.100")
	first := func(string) []netip.Addr { return []netip.Addr{floating} }
	for name, c := range map[string]struct {
		line  string
		opt   Options
		isOwn bool
	}{
		"a source address":   {line: "mcast_src_ip 10.0.0.100", isOwn: true},
		"the mesh's address": {opt: Options{Mesh: &Mesh{Bind: []netip.Addr{floating}}}, isOwn: true},
		"the host's":         {opt: Options{Own: func() []HostAddress { return []HostAddress{{Interface: "eth1", Addr: floating}} }}, isOwn: true},
		"only First is set":  {opt: Options{First: first}, isOwn: true},
		"merely the first":   {opt: Options{First: first, Own: func() []HostAddress { return nil }}},
	} {
		model, problems := Load(bundleOf(fmt.Sprintf(text, c.line)), c.opt)
		hasError := slices.ContainsFunc(problems, func(p Problem) bool { return p.Severity == Error && p.Keyword == "cloud_address" })
		if cloud := model.Instances[0].Cloud; cloud == nil || cloud.Own.IsValid() != c.isOwn || hasError != c.isOwn {
			t.Errorf("%s: got %+v with the problems %v", name, cloud, problems)
		}
	}
}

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
)

func subnetText(subnet, lines, blocks string) Bundle {
	return bundleOf(fmt.Sprintf("vrrp_instance VI {\n interface %s\n virtual_router_id 1\n%s\n virtual_ipaddress {\n 10.0.0.100/24\n }\n}\n%s\n", subnet, lines, blocks))
}

// hostWith describes a machine by words such as eth0=10.0.0.1.
func hostWith(addresses string) Options {
	var all []HostAddress
	for word := range strings.FieldsSeq(addresses) {
		name, address, _ := strings.Cut(word, "=")
		address, isSingle := strings.CutSuffix(address, "/32")
		all = append(all, HostAddress{Interface: name, Addr: netip.MustParseAddr(address), IsSingle: isSingle})
	}
	return Options{
		NodeID:     "lb1",
		Interfaces: func() ([]string, error) { return []string{"lo", "eth0", "eth1"}, nil },
		Addresses:  func(netip.Prefix) []HostAddress { return all },
	}
}

func TestSubnetSelectsTheInterface(t *testing.T) {
	const none = "no interface has an address of this host in 10.0.0.0/24"
	const second = "vrrp_instance B {\n interface eth0\n virtual_router_id 2\n virtual_ipaddress {\n 10.0.0.7\n }\n}"
	for name, c := range map[string]struct{ host, lines, blocks, chosen, want, fault string }{
		"one":                   {host: "eth0=10.1.0.1 eth1=10.0.0.1 eth1=10.0.0.2", want: "eth1"},
		"none":                  {host: "eth0=10.1.0.1", fault: none},
		"two":                   {host: "eth1=10.0.0.1 eth0=10.0.0.2", fault: "10.0.0.0/24 matches the interfaces eth0 and eth1"},
		"a /32 beside another":  {host: "eth0=10.0.0.2/32 eth1=10.0.0.1", want: "eth1"},
		"only a /32":            {host: "eth1=10.0.0.1/32", want: "eth1"},
		"a /32 beside an owner": {host: "eth0=10.0.0.100 eth1=10.0.0.1/32", lines: "priority 255", want: "eth0"},
		"a virtual address":     {host: "eth0=10.0.0.100", fault: none},
		"another instance's":    {host: "eth0=10.0.0.7 eth1=10.0.0.1", blocks: second, want: "eth1"},
		"the loopback":          {host: "lo=10.0.0.9 eth1=10.0.0.1", want: "eth1"},
		"a VMAC":                {host: "v1=10.0.0.9 eth1=10.0.0.1", lines: "use_vmac v1", want: "eth1"},
		"an ipvlan":             {host: "vrrp.1=10.0.0.9 eth1=10.0.0.1", lines: "use_ipvlan 10.0.0.9/24", want: "eth1"},
		"an owner":              {host: "eth0=10.0.0.100", lines: "priority 255", want: "eth0"},
		"an owner's leftover":   {host: "eth0=10.0.0.100 eth1=10.0.0.1", lines: "priority 255", want: "eth1"},
		"a static address":      {blocks: "static_ipaddress {\n 10.0.0.1/24 dev eth1\n}", want: "eth1"},
		"the address has moved": {host: "eth1=10.0.0.1", chosen: "eth0", want: "eth0"},
		"the interface is gone": {host: "eth1=10.0.0.1", chosen: "eth7", want: "eth1"},
	} {
		opt := hostWith(c.host)
		if c.chosen != "" {
			opt.Chosen = map[string]string{"10.0.0.0/24": c.chosen}
		}
		model, problems := Load(subnetText("10.0.0.0/24", c.lines, c.blocks), opt)
		got, fault := model.ChosenInterfaces()["10.0.0.0/24"], model.Instances[0].Fault
		if got != c.want || fault != c.fault || (Worst(problems) == Error) != (c.fault != "") {
			t.Errorf("%s: got %q and the fault %q, want %q and %q; problems: %v", name, got, fault, c.want, c.fault, problems)
		}
	}
}

func TestDynamicInterfacesAcceptsASubnetWithoutAnInterface(t *testing.T) {
	c, problems := Load(subnetText("10.0.0.0/24", "", "global_defs {\n dynamic_interfaces\n}"), hostWith(""))
	if Worst(problems) != Note || c.Instances[0].Fault == "" {
		t.Errorf("got the fault %q and %v, want a fault and no error", c.Instances[0].Fault, problems)
	}
}

func TestInvalidSubnetIsAnError(t *testing.T) {
	for subnet, want := range map[string]string{
		"10.0.0.11/24": "write 10.0.0.0/24", "10.0.0.0/33": "or a subnet", "::ffff:10.0.0.0/120": "or a subnet", "eth/0": "without /",
	} {
		if _, problems := Load(subnetText(subnet, "", ""), hostWith("")); !strings.Contains(problemLines(problems), want) {
			t.Errorf("%s: got %v, want %q", subnet, problems, want)
		}
	}
}

func TestOnlyTheExportReplacesTheSubnet(t *testing.T) {
	c, _ := Load(subnetText("2001:DB8:aaaa:bbbb::/64", "", ""), hostWith("eth1=2001:db8:aaaa:bbbb::1"))
	exported, _ := c.ForKeepalived()
	for model, want := range map[*Config]string{c: "interface 2001:db8:aaaa:bbbb::/64\n", exported: "interface eth1\n"} {
		var text strings.Builder
		if err := model.WriteEffective(&text); err != nil || !strings.Contains(text.String(), want) {
			t.Errorf("got %v, want %q in\n%s", err, want, &text)
		}
	}
}

func TestMarkedAddressesAndVMACsAreNotTheHosts(t *testing.T) {
	entry := func(index uint32, proto byte) syscall.NetlinkMessage {
		data := binary.NativeEndian.AppendUint32(make([]byte, 4), index)
		data, _ = binary.Append(data, binary.NativeEndian, syscall.RtAttr{Len: 8, Type: syscall.IFA_LOCAL})
		data = append(data, 10, 0, 0, 1)
		data, _ = binary.Append(data, binary.NativeEndian, syscall.RtAttr{Len: 5, Type: 11}) // IFA_PROTO
		return syscall.NetlinkMessage{Header: syscall.NlMsghdr{Type: syscall.RTM_NEWADDR}, Data: append(data, proto, 0, 0, 0)}
	}
	links := []net.Interface{{Index: 1, Name: "eth0"}, {Index: 2, Name: "eth1"}, {Index: 3, Name: "vrrp.1", HardwareAddr: net.HardwareAddr{0, 0, 0x5e, 0, 1, 1}}}
	got := addressesIn(netip.MustParsePrefix("10.0.0.0/24"), []syscall.NetlinkMessage{entry(1, 0), entry(2, 18), entry(3, 0)}, links)
	if want := []HostAddress{{Interface: "eth0", Addr: netip.MustParseAddr("10.0.0.1")}}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

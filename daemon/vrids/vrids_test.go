package vrids

import (
	"net/netip"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/net/bpf"

	"github.com/keepmesh/keepmesh/vrrp/packet"
)

func addr(s string) netip.Addr { return netip.MustParseAddr(s) }

var same = cmp.Comparer(func(a, b netip.Addr) bool { return a == b })

// datagram is an advert with its IP header.
func datagram(t *testing.T, spec packet.Spec) []byte {
	t.Helper()
	e, err := packet.NewEncoder(spec)
	if err != nil {
		t.Fatal(err)
	}
	b := e.Encode(120)
	if spec.Family == packet.FamilyIPv4 {
		return b
	}
	src, dst := spec.Source.As16(), spec.Destination.As16()
	head := []byte{0x60, 0, 0, 0, 0, byte(len(b)), packet.ProtocolVRRP, 255}
	return append(append(append(head, src[:]...), dst[:]...), b...)
}

func v4(t *testing.T) []byte {
	return datagram(t, packet.Spec{
		Family: 4, Version: 2, VRID: 51, Interval: time.Second, Addresses: []netip.Addr{addr("10.0.0.100"), addr("10.0.0.101")},
		Source: addr("10.0.0.1"), Destination: addr("224.0.0.18"),
	})
}

func v6(t *testing.T) []byte {
	return datagram(t, packet.Spec{
		Family: 6, Version: 3, VRID: 52, Interval: 300 * time.Millisecond, Addresses: []netip.Addr{addr("fe80::100")},
		Source: addr("fe80::1"), Destination: addr("ff02::12"),
	})
}

func TestAdvertsAreDecodedWithTheirIPHeader(t *testing.T) {
	want4 := Row{Family: 4, VRID: 51, Sender: addr("10.0.0.1"), Priority: 120, Version: 2, IntervalMS: 1000, Adverts: 1,
		Addresses: []netip.Addr{addr("10.0.0.100"), addr("10.0.0.101")}}
	want6 := Row{Family: 6, VRID: 52, Sender: addr("fe80::1"), Priority: 120, Version: 3, IntervalMS: 300, Adverts: 1,
		Addresses: []netip.Addr{addr("fe80::100")}}
	for name, c := range map[string]struct {
		in   []byte
		want Row
	}{"IPv4": {v4(t), want4}, "IPv6": {v6(t), want6}} {
		got, ok := decode(c.in)
		if diff := cmp.Diff(c.want, got, same); !ok || diff != "" {
			t.Errorf("%s: %v (-want +got):\n%s", name, ok, diff)
		}
		for n := range c.in {
			decode(c.in[:n]) // must not panic, wherever it is truncated
		}
	}
}

func TestFilterPassesOnlyAdverts(t *testing.T) {
	vm, err := bpf.NewVM(adverts)
	if err != nil {
		t.Fatal(err)
	}
	change := func(b []byte, at int, to byte) []byte { b[at] = to; return b }
	for name, c := range map[string]struct {
		in   []byte
		want bool
	}{
		"IPv4":     {v4(t), true},
		"IPv4, AH": {change(v4(t), 9, 51), true},
		"IPv6":     {v6(t), true},
		"UDP":      {change(v4(t), 9, 17), false},
		"UDP, v6":  {change(v6(t), 6, 17), false},
		"ARP":      {change(v4(t), 0, 0), false},
	} {
		n, err := vm.Run(c.in)
		if err != nil || n > 0 != c.want {
			t.Errorf("%s: %d, %v", name, n, err)
		}
	}
}

func TestSendersAreJudgedByMeshAndConfiguration(t *testing.T) {
	known := []Known{
		{Node: "lb1", Instance: "VI_1", Interface: "eth0", Family: 4, VRID: 51, Source: addr("10.0.0.1")},
		{Node: "lb2", Instance: "VI_1", Interface: "eth0", Family: 4, VRID: 51, Source: addr("10.0.0.2")},
	}
	var table Table
	heard := func(iface string, vrid int, sender string, own bool) {
		table.Add(Row{Interface: iface, Family: 4, VRID: vrid, Sender: addr(sender), Priority: 100, Adverts: 1, Own: own})
	}
	heard("eth0", 77, "10.0.0.9", false)
	heard("eth0", 51, "10.0.0.2", false)
	heard("eth0", 51, "10.0.0.2", false)
	heard("eth0", 51, "10.0.0.8", false)
	heard("eth1", 51, "10.1.0.8", false)
	heard("eth0", 51, "10.0.0.1", true)
	type judged struct {
		Interface, Sender, Node, Instance string
		Stranger                          bool
		Adverts                           int
	}
	var got []judged
	for _, r := range table.Rows(known) {
		got = append(got, judged{r.Interface, r.Sender.String(), r.Node, r.Instance, r.Unknown, r.Adverts})
	}
	want := []judged{
		{"eth0", "10.0.0.1", "lb1", "VI_1", false, 1},
		{"eth0", "10.0.0.2", "lb2", "VI_1", false, 2},
		{"eth0", "10.0.0.8", "", "VI_1", false, 1},
		{"eth0", "10.0.0.9", "", "", true, 1},
		{"eth1", "10.1.0.8", "", "", true, 1},
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestFloodOfSendersIsBounded(t *testing.T) {
	var table Table
	for n := range maxRows + 100 {
		table.Add(Row{Interface: "eth0", Family: 4, VRID: 1, Sender: netip.AddrFrom4([4]byte{10, 0, byte(n >> 8), byte(n)})})
	}
	if got := len(table.Rows(nil)); got != maxRows {
		t.Errorf("%d rows", got)
	}
}

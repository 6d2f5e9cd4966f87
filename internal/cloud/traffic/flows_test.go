package traffic

import (
	"encoding/binary"
	"net/netip"
	"slices"
	"testing"

	"golang.org/x/sys/unix"
)

const (
	client   = "10.0.9.2"
	floating = "203.0.113.7"
	primary  = "10.0.1.11"
	internet = "198.51.100.1"
)

// observed is a packet and its direction.
type observed struct {
	isOutgoing bool
	bytes      []byte
}

func in(from, to string, protocol uint8, payload ...byte) observed {
	source := netip.MustParseAddr(from)
	header := []byte{0x45, 9: protocol, 11: 0}
	if source.Is6() {
		header = []byte{0x60, 6: protocol, 7: 0}
	}
	return observed{bytes: slices.Concat(header, source.AsSlice(), netip.MustParseAddr(to).AsSlice(), payload)}
}

func out(from, to string, protocol uint8, payload ...byte) observed {
	return observed{isOutgoing: true, bytes: in(from, to, protocol, payload...).bytes}
}

func segment(to string, flags uint8, ack uint32) observed {
	header := []byte{0x80, 0, 0, 80, tcpFlagsOffset: flags}
	binary.BigEndian.PutUint32(header[tcpAckOffset:], ack)
	return in(client, to, unix.IPPROTO_TCP, header...)
}

func TestEvidenceOfClients(t *testing.T) {
	const icmp4, icmp6, udp = unix.IPPROTO_ICMP, unix.IPPROTO_ICMPV6, unix.IPPROTO_UDP
	plain := Clients{Addresses: []netip.Addr{netip.MustParseAddr(floating), netip.MustParseAddr("2001:db8::7")}}
	twoWay := Clients{Addresses: plain.Addresses, TwoWay: true}
	member := Clients{Addresses: plain.Addresses, Except: []netip.Addr{netip.MustParseAddr(client)}}
	elastic := Clients{Translated: true}
	nat := Clients{Routes: []netip.Prefix{netip.MustParsePrefix("0.0.0.0/0")}}
	handshake := func(to string) []observed { return []observed{segment(to, tcpSYN, 0), segment(to, tcpACK, 7)} }
	download := func(to string) []observed { return []observed{segment(to, tcpACK, 7), segment(to, tcpACK, 8)} }
	ping := func(to string) []observed { return []observed{in(client, to, icmp4, 8), out(to, client, icmp4, 0)} }
	query := func(to string) []observed { return []observed{in(client, to, udp), out(to, client, udp)} }
	for name, c := range map[string]struct {
		clients Clients
		packets []observed
		want    bool
	}{
		"a handshake":                     {plain, handshake(floating), true},
		"an established connection":       {plain, download(floating), true},
		"repeated SYNs":                   {plain, []observed{segment(floating, tcpSYN, 0), segment(floating, tcpSYN, 0)}, false},
		"retransmissions":                 {plain, []observed{segment(floating, tcpACK, 7), segment(floating, tcpACK, 7)}, false},
		"a login to the machine":          {plain, handshake(primary), false},
		"a ping":                          {plain, ping(floating), true},
		"a ping from a member":            {member, ping(floating), false},
		"a ping over IPv6":                {plain, []observed{in("2001:db8::1", "2001:db8::7", icmp6, 128), out("2001:db8::7", "2001:db8::1", icmp6, 129)}, true},
		"a ping that the firewall drops":  {plain, ping(floating)[:1], false},
		"a ping that it rejects":          {plain, []observed{in(client, floating, icmp4, 8), out(floating, client, icmp4, 3)}, false},
		"a query":                         {plain, query(floating), true},
		"a datagram to nobody's request":  {plain, query(floating)[1:], false},
		"a ping whose reply may be lost":  {twoWay, ping(floating), false},
		"a handshake on a one-way path":   {twoWay, handshake(floating), true},
		"a handshake to an Elastic IP":    {elastic, handshake(primary), true},
		"a ping to an Elastic IP":         {elastic, ping(primary), true},
		"a call to the API":               {elastic, append([]observed{segment(primary, tcpSYN|tcpACK, 6)}, download(primary)...), false},
		"the machine's own DNS queries":   {elastic, query(primary), false},
		"a forwarded connection":          {nat, download(internet), true},
		"a call to the API of a NAT host": {nat, download(primary), false},
	} {
		d := newDetector(c.clients, []netip.Addr{netip.MustParseAddr(primary), netip.MustParseAddr(floating)})
		got := slices.ContainsFunc(c.packets, func(p observed) bool {
			if p.isOutgoing {
				return d.outgoing(p.bytes)
			}
			return d.incoming(p.bytes)
		})
		if got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}

// No single packet is evidence, whatever its bytes.
func FuzzDetector(f *testing.F) {
	f.Add(segment(floating, tcpACK, 7).bytes)
	f.Add(in("2001:db8::1", "2001:db8::7", unix.IPPROTO_ICMPV6, 128).bytes)
	f.Fuzz(func(t *testing.T, b []byte) {
		d := newDetector(Clients{Routes: []netip.Prefix{netip.MustParsePrefix("0.0.0.0/0"), netip.MustParsePrefix("::/0")}}, nil)
		if d.outgoing(b) || d.incoming(b) {
			t.Errorf("%x counts", b)
		}
	})
}

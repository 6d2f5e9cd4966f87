// Package traffic observes what a cloud's network delivers: whether clients reach this machine, and
// whether another machine answers for an address. The provider's API shows neither.
package traffic

import (
	"encoding/binary"
	"net/netip"
	"slices"

	"golang.org/x/net/ipv4"
	"golang.org/x/net/ipv6"
	"golang.org/x/sys/unix"
)

// Clients describes the packets that count as client traffic.
type Clients struct {
	Addresses []netip.Addr   // the floating addresses
	Routes    []netip.Prefix // destinations that this machine forwards to
	Links     []Link         // where the addresses are configured
	// Translated means that the provider rewrites the destination to an address of the machine, as with
	// an Elastic IP. Only connections and pings that another host begins count there.
	Translated bool
	// TwoWay counts only TCP, which shows that this machine's replies arrive.
	TwoWay bool
	Except []netip.Addr // senders that are no clients
}

// The layout of a TCP header.
const (
	tcpAckOffset, tcpFlagsOffset = 8, 13
	tcpSYN, tcpACK               = 0x02, 0x10
)

// packet is the part of a packet that matters.
type packet struct {
	from, to netip.Addr
	protocol uint8
	payload  []byte // empty in a later fragment
}

func parse(b []byte) (p packet, ok bool) {
	switch {
	case len(b) >= ipv4.HeaderLen && b[0]>>4 == ipv4.Version:
		p = packet{from: netip.AddrFrom4([4]byte(b[12:])), to: netip.AddrFrom4([4]byte(b[16:])), protocol: b[9]}
		if isFirst := binary.BigEndian.Uint16(b[6:])&0x1fff == 0; isFirst {
			p.payload = b[min(4*int(b[0]&0xf), len(b)):]
		}
		return p, true
	case len(b) >= ipv6.HeaderLen && b[0]>>4 == ipv6.Version:
		return packet{from: netip.AddrFrom16([16]byte(b[8:])), to: netip.AddrFrom16([16]byte(b[24:])), protocol: b[6], payload: b[ipv6.HeaderLen:]}, true
	}
	return p, false
}

func (p *packet) isICMP() bool {
	return p.protocol == unix.IPPROTO_ICMP || p.protocol == unix.IPPROTO_ICMPV6
}

func (p *packet) isEchoReply() bool {
	reply := byte(ipv4.ICMPTypeEchoReply)
	if p.from.Is6() {
		reply = byte(ipv6.ICMPTypeEchoReply)
	}
	return len(p.payload) > 0 && p.payload[0] == reply
}

// exchange is the traffic of one protocol between a client and an address.
type exchange struct {
	client, server netip.Addr
	protocol       uint8
}

type flow struct {
	from, to netip.Addr
	ports    [4]byte
}

// detector finds client traffic among the packets of a machine. It is pure. An incoming packet alone proves
// nothing, because it is seen before the machine's firewall.
type detector struct {
	Clients
	own []netip.Addr // all addresses of this machine
	// acks has the first acknowledgement number of each TCP flow, or 0 for a flow that began with a SYN.
	acks     map[flow]uint32
	requests map[exchange]bool // of other protocols
}

func newDetector(clients Clients, own []netip.Addr) *detector {
	return &detector{Clients: clients, own: own, acks: map[flow]uint32{}, requests: map[exchange]bool{}}
}

// incoming reports whether a packet from another host shows that this machine serves a client.
func (d *detector) incoming(b []byte) bool {
	p, ok := parse(b)
	if !ok {
		return false
	}
	if slices.Contains(d.Except, p.from) {
		return false
	}
	isOwn := slices.Contains(d.own, p.to)
	isRouted := !isOwn && slices.ContainsFunc(d.Routes, func(r netip.Prefix) bool { return r.Contains(p.to) })
	isFloating := isRouted || slices.Contains(d.Addresses, p.to)
	isTranslated := isOwn && d.Translated
	if p.protocol == unix.IPPROTO_TCP {
		return (isFloating || isTranslated) && d.advances(&p, isFloating)
	}
	if !d.TwoWay && (isFloating || isTranslated && p.isICMP()) {
		d.requests[exchange{client: p.from, server: p.to, protocol: p.protocol}] = true
	}
	return false
}

// outgoing reports whether a packet replies to a client's ping or datagram.
func (d *detector) outgoing(b []byte) bool {
	p, ok := parse(b)
	if !ok || p.isICMP() && !p.isEchoReply() {
		return false
	}
	return d.requests[exchange{client: p.to, server: p.from, protocol: p.protocol}]
}

// advances reports whether a TCP segment acknowledges something new. Retransmissions do not, so a
// machine whose replies are lost has no evidence. Unless anyFlow is set, a flow must begin with a SYN.
func (d *detector) advances(p *packet, anyFlow bool) bool {
	if len(p.payload) <= tcpFlagsOffset {
		return false
	}
	key := flow{from: p.from, to: p.to, ports: [4]byte(p.payload)}
	ack := binary.BigEndian.Uint32(p.payload[tcpAckOffset:])
	first, isKnown := d.acks[key]
	switch flags := p.payload[tcpFlagsOffset] & (tcpSYN | tcpACK); {
	case flags == tcpSYN:
		d.acks[key] = 0
	case flags != tcpACK:
	case isKnown:
		return ack != first
	case anyFlow:
		d.acks[key] = ack
	}
	return false
}

package lab

import (
	"encoding/binary"
	"net"
	"net/netip"
	"time"

	"github.com/mdlayher/arp"
	"golang.org/x/net/ipv4"
	"golang.org/x/net/ipv6"
)

// IP protocol numbers that the lab decodes.
const (
	protoICMP = 1
	protoAH   = 51
	ProtoVRRP = 112 // VRRP, both versions and families
)

// Advert holds the fields of a VRRP advertisement as the lab observes them, without validation.
type Advert struct {
	Src, Dst netip.Addr
	TTL      uint8
	Version  uint8
	VRID     uint8
	Priority uint8
	Interval time.Duration // version 2: whole seconds; version 3: 10 ms
	VIPs     []netip.Addr  // of the family of Src
}

// ARP is an ARP message for IPv4 over Ethernet.
type ARP struct {
	Reply     bool
	SenderMAC net.HardwareAddr
	Sender    netip.Addr
	TargetMAC net.HardwareAddr
	Target    netip.Addr
}

// Gratuitous reports whether the message announces its sender's own address.
func (a ARP) Gratuitous() bool { return a.Sender == a.Target }

const (
	etherHeader = 14
	typeIPv4    = 0x0800
	typeARP     = 0x0806
	typeIPv6    = 0x86dd
)

func etherType(frame []byte) uint16 {
	if len(frame) < etherHeader {
		return 0
	}
	return binary.BigEndian.Uint16(frame[12:14])
}

// DecodeARP decodes an Ethernet frame. It returns false unless that has an ARP packet for IPv4.
func DecodeARP(frame []byte) (ARP, bool) {
	var p arp.Packet
	if etherType(frame) != typeARP || p.UnmarshalBinary(frame[etherHeader:]) != nil {
		return ARP{}, false
	}
	if p.ProtocolType != typeIPv4 || p.HardwareAddrLength != 6 || p.IPLength != 4 {
		return ARP{}, false
	}
	return ARP{
		Reply:     p.Operation == arp.OperationReply,
		SenderMAC: p.SenderHardwareAddr,
		Sender:    p.SenderIP,
		TargetMAC: p.TargetHardwareAddr,
		Target:    p.TargetIP,
	}, true
}

// ip is the part of an IP packet that matters here.
type ip struct {
	src, dst netip.Addr
	ttl      uint8
	protocol uint8
	payload  []byte
}

func decodeIP(frame []byte) (ip, bool) {
	switch etherType(frame) {
	case typeIPv4:
		b := frame[etherHeader:]
		if h, err := ipv4.ParseHeader(b); err == nil && h.Len <= h.TotalLen && h.TotalLen <= len(b) {
			return ip{addrOf(h.Src), addrOf(h.Dst), uint8(h.TTL), uint8(h.Protocol), b[h.Len:h.TotalLen]}, true
		}
	case typeIPv6:
		b := frame[etherHeader:]
		if h, err := ipv6.ParseHeader(b); err == nil && ipv6.HeaderLen+h.PayloadLen <= len(b) {
			return ip{addrOf(h.Src), addrOf(h.Dst), uint8(h.HopLimit), uint8(h.NextHeader), b[ipv6.HeaderLen:][:h.PayloadLen]}, true
		}
	}
	return ip{}, false
}

// DecodeAdvert reads an Ethernet frame that holds a VRRP advertisement, bare
// or behind an IPsec authentication header (RFC 2338 section 5.3.6.3).
func DecodeAdvert(frame []byte) (Advert, bool) {
	p, ok := decodeIP(frame)
	if !ok {
		return Advert{}, false
	}
	if p.protocol == protoAH && len(p.payload) >= 2 {
		header := (int(p.payload[1]) + 2) * 4 // RFC 4302 section 2.2
		if header > len(p.payload) {
			return Advert{}, false
		}
		p.protocol, p.payload = p.payload[0], p.payload[header:]
	}
	b := p.payload
	if p.protocol != ProtoVRRP || len(b) < 8 || b[0]&15 != 1 {
		return Advert{}, false
	}
	a := Advert{Src: p.src, Dst: p.dst, TTL: p.ttl, Version: b[0] >> 4, VRID: b[1], Priority: b[2]}
	if a.Version == 3 {
		a.Interval = time.Duration(binary.BigEndian.Uint16(b[4:6])&0x0fff) * 10 * time.Millisecond
	} else {
		a.Interval = time.Duration(b[5]) * time.Second
	}
	size := 4
	if p.src.Is6() {
		size = 16
	}
	for i := 0; i < int(b[3]) && 8+(i+1)*size <= len(b); i++ {
		addr, _ := netip.AddrFromSlice(b[8+i*size : 8+(i+1)*size])
		a.VIPs = append(a.VIPs, addr)
	}
	return a, true
}

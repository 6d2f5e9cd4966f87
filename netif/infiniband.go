package netif

import (
	"encoding/binary"
	"fmt"
	"net/netip"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/internal/util/nlattr"
)

// infinibandAddr is the link-layer address of IP over InfiniBand: flags, queue
// pair number and GID (RFC 4391, 9.1.1).
type infinibandAddr [20]byte

// infiniband is an interface with such addresses. A frame for it begins with the
// destination, the protocol and two reserved bytes: the driver adds the rest.
type infiniband struct{ own, broadcast infinibandAddr }

// infinibandAt reads an InfiniBand interface's addresses. For another kind of interface, the error
// wraps EAFNOSUPPORT.
func infinibandAt(index int) (*infiniband, error) {
	req, _ := linkRequest(unix.RTM_GETLINK, index)
	answers, err := req.Execute(unix.NETLINK_ROUTE, unix.RTM_NEWLINK)
	if err != nil {
		return nil, fmt.Errorf("querying the link-layer address: %w", err)
	}
	for _, b := range answers {
		if ib := readInfiniband(b); ib != nil {
			return ib, nil
		}
	}
	return nil, fmt.Errorf("neither Ethernet nor InfiniBand: %w", unix.EAFNOSUPPORT)
}

// readInfiniband decodes the body of an RTM_NEWLINK. It returns nil for another kind of interface.
func readInfiniband(b []byte) *infiniband {
	if len(b) < unix.SizeofIfInfomsg || nl.DeserializeIfInfomsg(b).Type != unix.ARPHRD_INFINIBAND {
		return nil
	}
	ib, found := &infiniband{}, 0
	for typ, v := range nlattr.All(b[unix.SizeofIfInfomsg:]) {
		switch typ {
		case unix.IFLA_ADDRESS:
			found += copy(ib.own[:], v)
		case unix.IFLA_BROADCAST:
			found += copy(ib.broadcast[:], v)
		}
	}
	if found != len(ib.own)+len(ib.broadcast) {
		return nil
	}
	return ib
}

// appendHeader begins a frame.
func (ib *infiniband) appendHeader(b []byte, to infinibandAddr, protocol uint16) []byte {
	return append(binary.BigEndian.AppendUint16(append(b, to[:]...), protocol), 0, 0)
}

// appendARP appends the gratuitous ARP request for vip. As on Ethernet, the target hardware address
// is the broadcast address.
func (ib *infiniband) appendARP(b []byte, vip netip.Addr) []byte {
	return appendARP(ib.appendHeader(b, ib.broadcast, unix.ETH_P_ARP), unix.ARPHRD_INFINIBAND, ib.own[:], vip, ib.broadcast[:], vip)
}

// appendDiscovery appends a message to a group.
func (ib *infiniband) appendDiscovery(b []byte, d *discovery) []byte {
	return d.appendPacket(ib.appendHeader(b, ib.group(d.dst), unix.ETH_P_IPV6), ib.own[:])
}

// group maps an IPv6 multicast address (RFC 4391, 4). Scope and partition are those
// of the broadcast address.
func (ib *infiniband) group(g netip.Addr) infinibandAddr {
	to := ib.broadcast
	to[6], to[7] = 0x60, 0x1b
	ip := g.As16()
	copy(to[10:], ip[6:])
	return to
}

package connlist

import (
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"net/netip"
)

// Address identifies a virtual IP address in the same way on all nodes.
type Address struct {
	IP netip.Addr `json:"ip"`
	// Scope is the instance's name if the configuration has the IP on several interfaces, as with
	// link-local addresses and VRFs. Otherwise it is empty.
	Scope string `json:"scope,omitempty"`
}

// Conn is a TCP connection of an Address. It has no pointers, so long lists cost the garbage
// collector nothing.
type Conn struct {
	remote                [16]byte
	remotePort, localPort uint16
}

// NewConn returns the connection between a local port and a client.
func NewConn(localPort uint16, remote netip.AddrPort) Conn {
	return Conn{remote.Addr().As16(), remote.Port(), localPort}
}

// LocalPort returns the port at the virtual address.
func (c Conn) LocalPort() uint16 { return c.localPort }

// Remote returns the client's address and port.
func (c Conn) Remote() netip.AddrPort {
	return netip.AddrPortFrom(netip.AddrFrom16(c.remote).Unmap(), c.remotePort)
}

// validFor reports whether the client is a unicast host that the address can reach.
func (c Conn) validFor(a Address) bool {
	ip := c.Remote().Addr()
	unicast := ip.IsGlobalUnicast() || ip.IsLinkLocalUnicast()
	return unicast && ip.Is4() == a.IP.Is4() && c.remotePort != 0 && c.localPort != 0
}

// Conns is a list of connections. Its text form is base64 of 20 bytes each: the client's address as
// IPv6, its port and the local port, in network byte order.
type Conns []Conn

const connSize = 20

// MarshalText implements encoding.TextMarshaler.
func (cs Conns) MarshalText() ([]byte, error) {
	b := make([]byte, 0, len(cs)*connSize)
	for _, c := range cs {
		b = append(b, c.remote[:]...)
		b = binary.BigEndian.AppendUint16(b, c.remotePort)
		b = binary.BigEndian.AppendUint16(b, c.localPort)
	}
	return base64.StdEncoding.AppendEncode(nil, b), nil
}

// UnmarshalText implements encoding.TextUnmarshaler.
func (cs *Conns) UnmarshalText(text []byte) error {
	b, err := base64.StdEncoding.AppendDecode(nil, text)
	if err != nil {
		return fmt.Errorf("invalid connection list: %w", err)
	}
	if len(b)%connSize != 0 {
		return fmt.Errorf("invalid connection list: %d bytes are not a multiple of %d", len(b), connSize)
	}
	*cs = make(Conns, 0, len(b)/connSize)
	for ; len(b) > 0; b = b[connSize:] {
		*cs = append(*cs, Conn{[16]byte(b), binary.BigEndian.Uint16(b[16:]), binary.BigEndian.Uint16(b[18:])})
	}
	return nil
}

// Update changes a receiver's copies of a sender's lists. Without Lists it is a heartbeat.
type Update struct {
	Boot uint64 `json:"boot"` // identifies the sender's process
	Seq  uint64 `json:"seq"`  // increases within a Boot
	// Prev is the Seq of the Update that this one builds on. With 0 the receiver first discards
	// all lists of the sender.
	Prev  uint64 `json:"prev"`
	Lists []List `json:"lists,omitempty"`
}

// List is a change to the connections of one address.
type List struct {
	Address  Address `json:"address"`
	Replace  bool    `json:"replace,omitempty"`  // discard the copy first
	Released bool    `json:"released,omitempty"` // the sender no longer holds the address
	Add      Conns   `json:"add,omitempty"`
	Remove   Conns   `json:"remove,omitempty"`
}

// Reply is the response to an Update.
type Reply struct {
	// Resync means that the receiver has missed an Update and needs the whole lists.
	Resync bool `json:"resync,omitempty"`
	// Ignored are the Update's addresses that lack end_connections on the receiver.
	Ignored []Address `json:"ignored,omitempty"`
}

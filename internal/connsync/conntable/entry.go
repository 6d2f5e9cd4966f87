package conntable

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"github.com/keepmesh/keepmesh/lvs"
)

// Entry is one connection or persistence template in version 1 of the kernel's sync format
// (net/netfilter/ipvs/ip_vs_sync.c). It keeps the kernel's bytes, so options such as the data of a
// persistence engine pass through unchanged. Only [Decode] and [Fields.Entry] create valid ones.
type Entry string

// Offsets in an Entry. The addresses of the client, the service and the real server follow the
// fixed part, and the options follow them.
const (
	atFamily      = 0 // 0 is IPv4, 1 is IPv6
	atProtocol    = 1
	atSize        = 2 // the upper four bits are a version, which is 0
	atFlags       = 4
	atLowFlags    = 6
	atState       = 8
	atClientPort  = 10
	atServicePort = 12
	atRealPort    = 14
	atMark        = 16
	atTimeout     = 20
	atAddresses   = 24

	maxEntrySize = 1<<12 - 1
)

// Flags of linux/ip_vs.h. The lowest three bits are an lvs.Method.
const (
	flagNoOutput = 0x0080 // replies bypass the director
	flagInactive = 0x0100
	flagTemplate = 0x1000
)

// State is the kernel's number for the state of an entry. Its meaning depends on the protocol.
type State uint16

// The states that need special treatment.
const (
	TCPEstablished  State = 1
	TCPSynReceived  State = 3
	TCPFinWait      State = 4
	TCPTimeWait     State = 5
	TCPClose        State = 6
	sctpEstablished State = 8
	sctpClosed      State = 13
	templateAssured State = 1
)

// Fields are the contents of an Entry without options.
type Fields struct {
	Protocol              lvs.Protocol
	Client, Service, Real netip.AddrPort // of one family
	Method                lvs.Method
	Mark                  uint32 // of a service that is named by a firewall mark
	State                 State
	Timeout               time.Duration
	IsTemplate            bool
}

// Entry encodes the fields.
func (f *Fields) Entry() Entry {
	family, flags := byte(0), uint32(f.Method)
	if f.Client.Addr().Is6() {
		family = 1
	}
	if f.Method != lvs.NAT {
		flags |= flagNoOutput
	}
	if f.IsTemplate {
		flags |= flagTemplate
	}
	if f.IsTemplate || !isEstablished(f.Protocol, f.State) {
		flags |= flagInactive
	}
	order := binary.BigEndian
	b := []byte{family, byte(f.Protocol)}
	b = order.AppendUint16(b, uint16(atAddresses+3*f.Client.Addr().BitLen()/8))
	b = order.AppendUint32(b, flags)
	for _, v := range []uint16{uint16(f.State), f.Client.Port(), f.Service.Port(), f.Real.Port()} {
		b = order.AppendUint16(b, v)
	}
	b = order.AppendUint32(b, f.Mark)
	b = order.AppendUint32(b, seconds(f.Timeout))
	for _, a := range []netip.AddrPort{f.Client, f.Service, f.Real} {
		b = append(b, a.Addr().AsSlice()...)
	}
	return Entry(b)
}

// seconds rounds up, and never returns 0, which the kernel reads as its default timeout.
func seconds(d time.Duration) uint32 { return uint32(max(1, (d+time.Second-1)/time.Second)) }

func (e Entry) uint16(at int) uint16 { return uint16(e[at])<<8 | uint16(e[at+1]) }
func (e Entry) uint32(at int) uint32 { return uint32(e.uint16(at))<<16 | uint32(e.uint16(at+2)) }

func (e Entry) addressSize() int {
	if e[atFamily] == 0 {
		return 4
	}
	return 16
}

func (e Entry) endpoint(nth, atPort int) netip.AddrPort {
	size := e.addressSize()
	addr, _ := netip.AddrFromSlice([]byte(e[atAddresses+nth*size:][:size]))
	return netip.AddrPortFrom(addr, e.uint16(atPort))
}

// Client returns the address and port of the client.
func (e Entry) Client() netip.AddrPort { return e.endpoint(0, atClientPort) }

// Service returns the address and port that the client has connected to.
func (e Entry) Service() netip.AddrPort { return e.endpoint(1, atServicePort) }

// Real returns the real server.
func (e Entry) Real() netip.AddrPort { return e.endpoint(2, atRealPort) }

// State returns the state.
func (e Entry) State() State { return State(e.uint16(atState)) }

// Timeout returns how long the entry lives without a further packet.
func (e Entry) Timeout() time.Duration { return time.Duration(e.uint32(atTimeout)) * time.Second }

// Protocol returns the protocol, which is 0 for the template of a firewall mark.
func (e Entry) Protocol() lvs.Protocol { return lvs.Protocol(e[atProtocol]) }

func (e Entry) isTemplate() bool { return e.uint32(atFlags)&flagTemplate != 0 }

func isEstablished(p lvs.Protocol, s State) bool {
	return p == lvs.TCP && s == TCPEstablished || p == lvs.SCTP && s == sctpEstablished
}

// isOpen reports whether the entry is an established connection or a UDP flow.
func (e Entry) isOpen() bool {
	return !e.isTemplate() && (e.Protocol() == lvs.UDP || isEstablished(e.Protocol(), e.State()))
}

// isClosed reports whether both sides have finished. A half-closed connection may still carry data.
func (e Entry) isClosed() bool {
	if e.isTemplate() {
		return false
	}
	s := e.State()
	return e.Protocol() == lvs.TCP && (s == TCPTimeWait || s == TCPClose) || e.Protocol() == lvs.SCTP && s == sctpClosed
}

// isLive reports whether the entry is open or a template. Only these affect scheduling and drains.
func (e Entry) isLive() bool { return e.isTemplate() || e.isOpen() }

func (e Entry) isHandshake() bool {
	return !e.isTemplate() && e.Protocol() == lvs.TCP && e.State() == TCPSynReceived
}

// hasEngine reports whether the entry is a template of a persistence engine. A listing omits those.
func (e Entry) hasEngine() bool { return e.isTemplate() && len(e) > atAddresses+3*e.addressSize() }

// isExpiring reports whether the entry is in its last second, as a withdrawal is.
func (e Entry) isExpiring() bool { return e.Timeout() <= time.Second }

// key has the fields by which the kernel finds the entry.
func (e Entry) key() string {
	size := e.addressSize()
	ends := string(e[:atSize] + e[atClientPort:atRealPort] + e[atAddresses:atAddresses+2*size])
	if e.isTemplate() {
		return ends + "t" + string(e[atAddresses+3*size:]) // a persistence engine has its key in the options
	}
	return ends
}

// withTimeout returns the entry with another timeout.
func (e Entry) withTimeout(d time.Duration) Entry {
	b := []byte(e)
	binary.BigEndian.PutUint32(b[atTimeout:], seconds(d))
	return Entry(b)
}

func (e Entry) withUint16(at int, value uint16) Entry {
	b := []byte(e)
	binary.BigEndian.PutUint16(b[at:], value)
	return Entry(b)
}

// activated returns the entry without the inactive flag. Only such an entry replaces a connection
// that has another real server (ip_vs_proc_conn).
func (e Entry) activated() Entry {
	return e.withUint16(atLowFlags, e.uint16(atLowFlags)&^flagInactive)
}

// withdrawal returns an entry that makes a kernel forget e. The sync protocol cannot delete, so it
// is closed and has the shortest timeout.
func (e Entry) withdrawal() Entry {
	switch {
	case e.isTemplate():
	case e.Protocol() == lvs.TCP:
		e = e.withUint16(atState, uint16(TCPClose))
	case e.Protocol() == lvs.SCTP:
		e = e.withUint16(atState, uint16(sctpClosed))
	}
	return e.withUint16(atLowFlags, e.uint16(atLowFlags)|flagInactive).withTimeout(time.Second)
}

// Encode concatenates entries, each padded to four bytes.
func Encode(entries []Entry) []byte {
	var b []byte
	for _, e := range entries {
		b = appendPadded(b, e)
	}
	return b
}

func appendPadded(b []byte, e Entry) []byte {
	return append(append(b, e...), make([]byte, padded(len(e))-len(e))...)
}

func padded(size int) int { return (size + 3) &^ 3 }

// Decode reverses Encode. The padding of the last entry may be missing, as in the kernel's messages.
func Decode(b []byte) ([]Entry, error) {
	var out []Entry
	for len(b) > 0 {
		if len(b) < atAddresses || b[atFamily] > 1 {
			return nil, fmt.Errorf("entry %d is truncated or has an unknown address family", len(out)+1)
		}
		size := int(binary.BigEndian.Uint16(b[atSize:]))
		e := Entry(b[:min(size, len(b))])
		if len(e) < atAddresses || len(e) != size || size > maxEntrySize || size < atAddresses+3*e.addressSize() {
			return nil, fmt.Errorf("entry %d has the invalid size %d", len(out)+1, size)
		}
		out = append(out, e)
		b = b[min(padded(size), len(b)):]
	}
	return out, nil
}

// The header of a message: 0, the sync ID, the size, the number of entries, the version, 0, 0.
const (
	headerSize     = 8
	messageVersion = 1
)

// DecodeMessage returns the entries in a datagram of the kernel's master daemon.
func DecodeMessage(b []byte) ([]Entry, error) {
	if len(b) < headerSize || b[0] != 0 || b[5] != messageVersion || int(binary.BigEndian.Uint16(b[2:])) != len(b) {
		return nil, errors.New("not a complete sync message of version 1")
	}
	return Decode(b[headerSize:])
}

// maxMessageSize fits the largest entry. Such a message is little work for the kernel, and has fewer
// than the 255 entries that its header can count.
const maxMessageSize = headerSize + maxEntrySize + 1

// Messages packs entries into datagrams for the kernel's backup daemon.
func Messages(entries []Entry) (out [][]byte) {
	for len(entries) > 0 {
		b, count := make([]byte, headerSize), 0
		for ; count < len(entries) && len(b)+padded(len(entries[count])) <= maxMessageSize; count++ {
			b = appendPadded(b, entries[count])
		}
		binary.BigEndian.PutUint16(b[2:], uint16(len(b)))
		b[4], b[5] = byte(count), messageVersion
		out, entries = append(out, b), entries[count:]
	}
	return out
}

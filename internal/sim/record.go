package sim

import (
	"fmt"
	"net/netip"
	"time"
)

// RecordKind is the kind of a Record.
type RecordKind uint8

// The kinds of records, with the content of Record.Data.
const (
	Advert       RecordKind = iota // the packet
	Datagram                       // the sealed message
	Probe                          // the source address
	Announcement                   // the instance's name and the number of repeats
	Transition                     // the instance's name, its new state and the cause's code
)

// Record is something that a node has done, and that other hosts or its scripts can observe.
type Record struct {
	At   time.Duration
	Node string
	Kind RecordKind
	To   netip.AddrPort // of a Datagram, or the target of a Probe
	Data []byte         // valid only during the call of Options.Wire
}

// String returns the record as one line.
func (r Record) String() string {
	prefix := fmt.Sprintf("%.9f %s", r.At.Seconds(), r.Node)
	switch r.Kind {
	case Advert:
		return fmt.Sprintf("%s advert %x", prefix, r.Data)
	case Datagram:
		return fmt.Sprintf("%s datagram to %s %x", prefix, r.To, r.Data)
	case Probe:
		return fmt.Sprintf("%s probe of %s from %x", prefix, r.To.Addr(), r.Data)
	case Announcement:
		return fmt.Sprintf("%s announcement %s", prefix, r.Data)
	default:
		return fmt.Sprintf("%s transition %s", prefix, r.Data)
	}
}

// record passes a record of this node to Options.Wire.
func (n *node) record(kind RecordKind, to netip.AddrPort, data []byte) {
	if c := n.cluster; c.opt.Wire != nil {
		c.opt.Wire(Record{At: c.now, Node: n.Name, Kind: kind, To: to, Data: data})
	}
}

// recordText is record for the kinds whose data is text.
func (n *node) recordText(kind RecordKind, format string, args ...any) {
	if n.cluster.opt.Wire != nil {
		n.record(kind, netip.AddrPort{}, fmt.Appendf(nil, format, args...))
	}
}

package ipvs

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/internal/util/nlattr"
	"github.com/keepmesh/keepmesh/lvs"
)

// attrs either encodes or decodes netlink attributes. Its methods list the attributes of each
// object, so every layout is written once. Missing attributes leave their fields unchanged.
type attrs struct {
	to   *buffer    // nil: reads
	have [16][]byte // by type
}

func attrsOf(b []byte) (a attrs) {
	for typ, v := range nlattr.All(b) {
		if int(typ) < len(a.have) {
			a.have[typ] = v
		}
	}
	return a
}

// errCut is for what ends before its own length says.
var errCut = errors.New("a netlink message is truncated")

// within are the attributes that stand in one of a reply's.
func within(payload []byte, typ uint16) (attrs, error) {
	b := replied(payload).have[typ]
	if b == nil {
		return attrs{}, errCut
	}
	return attrsOf(b), nil
}

func replied(payload []byte) attrs { return attrsOf(payload[min(genlHeader, len(payload)):]) }

// byteOrder is that of a number: most have this host's.
type byteOrder interface {
	binary.ByteOrder
	binary.AppendByteOrder
}

type integer interface {
	~uint8 | ~uint16 | ~uint32 | ~uint64 | ~int32
}

// number has size bytes where it is written; the kernel uses any width.
func number[T integer](a *attrs, typ uint16, size int, v *T) { ordered(a, native, typ, size, v) }

// optional is a number that is left to the kernel where it is 0.
func optional[T integer](a *attrs, typ uint16, size int, v *T) {
	if a.to == nil || *v != 0 {
		number(a, typ, size, v)
	}
}

func ordered[T integer](a *attrs, in byteOrder, typ uint16, size int, v *T) {
	if a.to == nil {
		switch b := a.have[typ]; len(b) {
		case 1:
			*v = T(b[0])
		case 2:
			*v = T(in.Uint16(b))
		case 4:
			*v = T(in.Uint32(b))
		case 8:
			*v = T(in.Uint64(b))
		}
		return
	}
	m := a.to
	switch m.head(typ, size); size {
	case 1:
		m.b = append(m.b, byte(*v))
	case 2:
		m.b = in.AppendUint16(m.b, uint16(*v))
	default:
		m.b = in.AppendUint32(m.b, uint32(*v))
	}
	m.pad()
}

// text is left out where it is empty.
func (a *attrs) text(typ uint16, s *string) {
	switch {
	case a.to == nil && a.have[typ] != nil:
		*s = unix.ByteSliceToString(a.have[typ])
	case a.to != nil && *s != "":
		a.to.attr(typ, append([]byte(*s), 0))
	}
}

// addr is an address of a family; one of another is left out. The kernel always sends 16
// bytes, of which IPv4 uses the first four.
func (a *attrs) addr(typ uint16, f lvs.Family, v *netip.Addr) {
	switch b := a.have[typ]; {
	case a.to != nil && lvs.FamilyOf(*v) != f:
	case a.to != nil:
		a.to.attr(typ, v.AsSlice())
	case f == lvs.IPv4 && len(b) >= 4:
		*v = netip.AddrFrom4([4]byte(b[:4]))
	case f == lvs.IPv6 && len(b) >= 16:
		*v = netip.AddrFrom16([16]byte(b[:16]))
	}
}

// service is a service; full is for all that does not name it.
func (a *attrs) service(s *lvs.Service, full bool) {
	number(a, svcAF, 2, &s.Family)
	if optional(a, svcFWMark, 4, &s.FWMark); s.FWMark == 0 {
		number(a, svcProtocol, 2, &s.Protocol)
		a.addr(svcAddr, s.Family, &s.Addr)
		ordered(a, binary.BigEndian, svcPort, 2, &s.Port)
	}
	if !full {
		return
	}
	a.text(svcScheduler, &s.Scheduler)
	a.text(svcEngine, &s.Engine)
	if b := a.have[svcFlags]; a.to != nil {
		a.to.head(svcFlags, 8)
		a.to.b = native.AppendUint32(native.AppendUint32(a.to.b, uint32(s.Flags)), ^uint32(0)) // which of them count
	} else if len(b) >= 4 {
		s.Flags = lvs.Flags(native.Uint32(b))
	}
	number(a, svcTimeout, 4, &s.Timeout)
	if s.Family == lvs.IPv6 {
		number(a, svcNetmask, 4, &s.Netmask)
	} else {
		ordered(a, binary.BigEndian, svcNetmask, 4, &s.Netmask)
	}
}

// dest is a destination. Its family always goes with it: it may differ from the service's.
func (a *attrs) dest(d *lvs.Dest, family *lvs.Family, full bool) {
	number(a, dstAF, 2, family)
	a.addr(dstAddr, *family, &d.Addr)
	ordered(a, binary.BigEndian, dstPort, 2, &d.Port)
	if !full {
		return
	}
	number(a, dstMethod, 4, &d.Forward.Method)
	number(a, dstWeight, 4, &d.Weight)
	number(a, dstUpper, 4, &d.Upper)
	number(a, dstLower, 4, &d.Lower)
	if d.Forward.Method == lvs.TUN {
		number(a, dstTunType, 1, &d.Forward.Tunnel)
		if d.Forward.Tunnel == lvs.GUE {
			ordered(a, binary.BigEndian, dstTunPort, 2, &d.Forward.Port)
		}
		if d.Forward.Tunnel != lvs.IPIP {
			number(a, dstTunFlags, 2, &d.Forward.Checksum)
		}
	}
}

// daemon is a sync daemon. To stop one, role and ID are enough.
func (a *attrs) daemon(d *lvs.SyncDaemon) {
	number(a, syncState, 4, &d.Role)
	a.text(syncInterface, &d.Sync.Interface)
	number(a, syncID, 4, &d.Sync.ID)
	optional(a, syncMaxLen, 2, &d.Sync.MaxLen)
	optional(a, syncPort, 2, &d.Sync.Port)
	optional(a, syncTTL, 1, &d.Sync.TTL)
	a.addr(syncGroup, lvs.IPv4, &d.Sync.Group)
	a.addr(syncGroup6, lvs.IPv6, &d.Sync.Group)
}

// timeouts are left alone by the kernel where they are 0.
func (a *attrs) timeouts(t *lvs.Timeouts) {
	number(a, attrTimeoutTCP, 4, &t.TCP)
	number(a, attrTimeoutTCPFin, 4, &t.TCPFin)
	number(a, attrTimeoutUDP, 4, &t.UDP)
}

// stats prefers the wide counters; the old ones wrap at 32 bits.
func (a *attrs) stats(old, wide uint16) (s Stats) {
	b := a.have[wide]
	if b == nil {
		b = a.have[old]
	}
	in := attrsOf(b)
	for n, v := range s.fields() {
		number(&in, uint16(n+1), 8, v)
	}
	return s
}

// decodeService reads a service, and gives the rest of its attributes.
func decodeService(payload []byte) (s lvs.Service, a attrs, err error) {
	if a, err = within(payload, attrService); err != nil {
		return s, a, err
	}
	if a.service(&s, true); s.FWMark == 0 && !s.Addr.IsValid() {
		err = fmt.Errorf("a service of family %d has no address: %w", s.Family, errCut)
	}
	return s, a, err
}

// decodeDest does the same for a destination. Kernels before 3.18 send no family: then it is
// the service's.
func decodeDest(payload []byte, family lvs.Family) (d lvs.Dest, a attrs, err error) {
	if a, err = within(payload, attrDest); err != nil {
		return d, a, err
	}
	if a.dest(&d, &family, true); !d.Addr.IsValid() {
		err = fmt.Errorf("a destination of family %d has no address: %w", family, errCut)
	}
	return d, a, err
}

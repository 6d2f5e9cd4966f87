package conntable

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/lvs"
)

// Services completes the lines of /proc/net/ip_vs_conn, which lack the forwarding method, the
// firewall mark and the persistence timeout.
type Services struct {
	routes map[route]forwarding
	// marked has a service with a firewall mark for each real server of one. The listing does not
	// show which of several a connection uses.
	marked map[netip.Addr]forwarding
}

type route struct {
	service lvs.Key
	real    netip.Addr
}

type forwarding struct {
	method      lvs.Method
	mark        uint32
	persistence time.Duration
}

// NewServices indexes the kernel's table.
func NewServices(table *lvs.Table) *Services {
	s := &Services{routes: map[route]forwarding{}, marked: map[netip.Addr]forwarding{}}
	for n := range table.Entries {
		service := &table.Entries[n]
		for _, d := range service.Dests {
			f := forwarding{d.Forward.Method, service.FWMark, time.Duration(service.Timeout) * time.Second}
			s.routes[route{service.Key, d.Addr}] = f
			if service.FWMark != 0 {
				s.marked[d.Addr] = f
			}
		}
	}
	return s
}

// AddedSince returns the real servers that have joined a service since an earlier table.
func (s *Services) AddedSince(earlier *Services) map[netip.Addr]bool {
	added := map[netip.Addr]bool{}
	for r := range s.routes {
		if _, had := earlier.routes[r]; !had {
			added[r.real] = true
		}
	}
	return added
}

func (s *Services) find(f *Fields) (forwarding, bool) {
	addr, real := f.Service.Addr(), f.Real.Addr()
	keys := []lvs.Key{lvs.AddrKey(f.Protocol, addr, f.Service.Port()), lvs.AddrKey(f.Protocol, addr, 0)}
	if f.Protocol == 0 { // the template of a firewall mark has the mark in place of the address
		keys = []lvs.Key{lvs.MarkKey(binary.BigEndian.Uint32(addr.AsSlice()), lvs.FamilyOf(addr))}
	}
	for _, key := range keys {
		if found, ok := s.routes[route{key, real}]; ok {
			return found, true
		}
	}
	found, ok := s.marked[real]
	return found, ok
}

var (
	protocolNames = map[string]lvs.Protocol{"IP": 0, "TCP": lvs.TCP, "UDP": lvs.UDP, "SCTP": lvs.SCTP}
	// stateNames has the states that are worth a copy.
	stateNames = map[lvs.Protocol]map[string]State{
		lvs.TCP: {
			"ESTABLISHED": TCPEstablished, "SYN_RECV": TCPSynReceived, "FIN_WAIT": TCPFinWait,
			"TIME_WAIT": TCPTimeWait, "CLOSE": TCPClose, "CLOSE_WAIT": 7,
		},
		lvs.UDP:  {"UDP": 0},
		lvs.SCTP: {"ESTABLISHED": sctpEstablished, "CLOSED": sctpClosed},
	}
	templateStateNames = map[string]State{"NONE": 0, "UDP": 0, "ASSURED": templateAssured}
)

// ParseLine converts a line of /proc/net/ip_vs_conn, such as
//
//	TCP 0A010064 C350 0A01000A 0050 0A02000B 0050 ESTABLISHED     899
//
// It returns "" for the heading, and for an entry that cannot be copied: one whose real server has
// left the table, or whose key belongs to a persistence engine.
func (s *Services) ParseLine(line string) (Entry, error) {
	const columns = 9
	words := strings.Fields(line)
	if len(words) < columns {
		return "", fmt.Errorf("expected %d columns in %q", columns, line)
	}
	protocol, isKnown := protocolNames[words[0]]
	if !isKnown {
		return "", nil
	}
	f := Fields{Protocol: protocol}
	for n, to := range []*netip.AddrPort{&f.Client, &f.Service, &f.Real} {
		var err error
		if *to, err = parseEndpoint(words[1+2*n], words[2+2*n]); err != nil {
			return "", fmt.Errorf("invalid address in %q: %w", line, err)
		}
	}
	left, err := strconv.ParseUint(words[8], 10, 31)
	if err != nil {
		return "", fmt.Errorf("invalid timeout in %q: %w", line, err)
	}
	f.IsTemplate, f.Timeout = f.Client.Port() == 0, time.Duration(left)*time.Second
	states := stateNames[protocol]
	if f.IsTemplate {
		states = templateStateNames
	}
	f.State, isKnown = states[words[7]]
	forward, isServed := s.find(&f)
	isOneFamily := f.Client.Addr().Is4() == f.Service.Addr().Is4() && f.Client.Addr().Is4() == f.Real.Addr().Is4()
	hasEngine := f.IsTemplate && len(words) > columns
	if !isKnown || !isServed || !isOneFamily || hasEngine {
		return "", nil
	}
	f.Method, f.Mark = forward.method, forward.mark
	if f.IsTemplate {
		f.Timeout = forward.persistence
	}
	return f.Entry(), nil
}

// parseEndpoint reads a hexadecimal port, and an IPv6 address or a hexadecimal IPv4 address.
func parseEndpoint(address, port string) (netip.AddrPort, error) {
	p, err := strconv.ParseUint(port, 16, 16)
	if err != nil {
		return netip.AddrPort{}, err
	}
	if strings.Contains(address, ":") {
		a, err := netip.ParseAddr(address)
		return netip.AddrPortFrom(a, uint16(p)), err
	}
	n, err := strconv.ParseUint(address, 16, 32)
	a := netip.AddrFrom4([4]byte(binary.BigEndian.AppendUint32(nil, uint32(n))))
	return netip.AddrPortFrom(a, uint16(p)), err
}

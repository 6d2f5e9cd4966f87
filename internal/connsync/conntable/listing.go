package conntable

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/lvs"
)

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
// It returns "" for the heading, and for an entry that cannot be copied: one of another program, one
// whose real server has left the table, or one whose key belongs to a persistence engine.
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
	isOneFamily := f.Client.Addr().Is4() == f.Service.Addr().Is4() && f.Client.Addr().Is4() == f.Real.Addr().Is4()
	hasEngine := f.IsTemplate && len(words) > columns
	if !isKnown || !isOneFamily || hasEngine {
		return "", nil
	}
	return s.complete(&f), nil
}

// complete adds what a listing lacks: the forwarding method, the firewall mark and the persistence
// timeout. It returns "" if the entry has no real server of ours.
func (s *Services) complete(f *Fields) Entry {
	if f.Protocol == 0 { // the template of a firewall mark has the mark in place of the address
		f.Mark = binary.BigEndian.Uint32(f.Service.Addr().AsSlice())
	}
	e := f.Entry()
	server := s.find(e)
	if _, hasService := s.serviceOf(e); !hasService && f.Mark == 0 {
		server = s.findIn(anyMark, f.Real)
	}
	if server == nil || isInvalidated(e) {
		return ""
	}
	f.Method = server.method
	f.Mark = cmp.Or(f.Mark, server.service.FWMark)
	if f.IsTemplate && !e.isExpiring() {
		f.Timeout = time.Duration(server.service.Timeout) * time.Second
	}
	return s.bindable(f.Entry())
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

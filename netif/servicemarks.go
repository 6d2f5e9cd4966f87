package netif

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// ServiceMark gives packets to a port of a range of addresses a firewall mark,
// by which IPVS then finds their service.
type ServiceMark struct {
	First, Last netip.Addr // of one family
	Port        uint16
	Protocol    uint8 // unix.IPPROTO_TCP, _UDP or _SCTP
	Mark        uint32
}

// ServiceMarks manages the tables of nftables_ipvs, with the maps and the chain of keepalived
// 2.2.7. The chain runs in the input hook before IPVS, and looks up the mark by address and port.
// Like IPVS services, the tables outlive a crash, so connections continue. Close removes them, and
// the first Set of the next process replaces them.
type ServiceMarks struct {
	conn   *nftConn
	tables Tables
	marks  []ServiceMark
	exists [2]bool
	prints [2]markPrint
}

// markPrint is a fingerprint that shows whether another program has recreated or flushed a table.
type markPrint struct {
	table uint64 // the kernel's handle
	rules uint32
}

var markFamilies = [2]uint8{unix.NFPROTO_IPV4, unix.NFPROTO_IPV6}

const (
	markChain       = "in"
	nftaTableHandle = 4 // NFTA_TABLE_HANDLE
)

// NewServiceMarks opens the socket and changes nothing.
func NewServiceMarks(tables Tables) (*ServiceMarks, error) {
	c, err := dialNFTables()
	if err != nil {
		return nil, err
	}
	return &ServiceMarks{conn: c, tables: tables}, nil
}

// Set rebuilds the tables of both families in one transaction, unless the marks are unchanged. A
// family without marks has no table. The kernel rejects overlapping ranges, and then nothing
// changes.
func (s *ServiceMarks) Set(marks []ServiceMark) error {
	if slices.Equal(marks, s.marks) {
		return nil
	}
	exists := s.replace(marks)
	switch err := s.conn.commit(); {
	case errors.Is(err, unix.EEXIST) || errors.Is(err, unix.ENOTEMPTY):
		return fmt.Errorf("nftables table %s: %w; check for overlapping services in a virtual_server_group", s.tables.Name, err)
	case err != nil:
		return fmt.Errorf("nftables table %s: %w", s.tables.Name, err)
	}
	s.marks, s.exists = slices.Clone(marks), exists
	for i := range exists {
		if s.prints[i] = (markPrint{}); exists[i] {
			s.prints[i], _ = s.print(i) // without a fingerprint, the next Restore rebuilds the tables
		}
	}
	return nil
}

// Restore rebuilds the tables if another program has removed, replaced or flushed them, as `nft
// flush ruleset` and a firewall restart do. It does not check the elements of the maps.
func (s *ServiceMarks) Restore() (restored bool, err error) {
	whole := true
	for i, there := range s.exists {
		if !there {
			continue
		}
		p, err := s.print(i)
		if err != nil && !errors.Is(err, unix.ENOENT) {
			return false, fmt.Errorf("nftables table %s: %w", s.tables.Name, err)
		}
		whole = whole && err == nil && p == s.prints[i]
	}
	if whole {
		return false, nil
	}
	marks := s.marks
	s.marks, s.exists = nil, [2]bool{}
	return true, s.Set(marks)
}

func (s *ServiceMarks) print(family int) (p markPrint, err error) {
	t := &nfTable{family: markFamilies[family], name: s.tables.Name}
	err = s.conn.read(t.query(unix.NFT_MSG_GETTABLE), func(typ uint16, v []byte) {
		if typ == nftaTableHandle && len(v) == 8 {
			p.table = binary.BigEndian.Uint64(v)
		}
	})
	if err != nil {
		return p, err
	}
	return p, s.conn.read(t.query(unix.NFT_MSG_GETCHAIN, nfString(unix.NFTA_CHAIN_NAME, markChain)), func(typ uint16, v []byte) {
		if typ == unix.NFTA_CHAIN_USE && len(v) == 4 {
			p.rules = binary.BigEndian.Uint32(v)
		}
	})
}

// Close removes the tables.
func (s *ServiceMarks) Close() error {
	err := s.Set(nil)
	s.conn.close()
	return err
}

// Leave closes the socket and leaves the tables.
func (s *ServiceMarks) Leave() error { return s.conn.close() }

// RemoveServiceMarks removes what a dead process left.
func RemoveServiceMarks(name string) error { return RemoveTables(name) }

// replace adds the new tables to the transaction, and returns which families then have one.
func (s *ServiceMarks) replace(marks []ServiceMark) (exists [2]bool) {
	for i, family := range markFamilies {
		t := &nfTable{conn: s.conn, family: family, name: s.tables.Name}
		own := slices.DeleteFunc(slices.Clone(marks), func(m ServiceMark) bool { return m.First.Is4() != (family == unix.NFPROTO_IPV4) })
		if len(own) == 0 && !s.exists[i] && len(marks) == 0 {
			continue
		}
		t.remove()
		if len(own) > 0 {
			exists[i] = true
			s.build(t, own)
		}
	}
	return exists
}

var protocolNames = map[uint8]string{unix.IPPROTO_TCP: "tcp", unix.IPPROTO_UDP: "udp", unix.IPPROTO_SCTP: "sctp"}

func (s *ServiceMarks) build(t *nfTable, marks []ServiceMark) {
	t.add()
	t.baseChain(markChain, nftables.ChainHookInput, s.tables.Priority)
	for _, protocol := range []uint8{unix.IPPROTO_TCP, unix.IPPROTO_UDP, unix.IPPROTO_SCTP} {
		name := protocolNames[protocol] + "_map"
		var list []nftables.SetElement
		for _, m := range marks {
			if m.Protocol == protocol {
				list = append(list, nftables.SetElement{
					Key: markKey(m.First, m.Port), KeyEnd: markKey(m.Last, m.Port), Val: binary.NativeEndian.AppendUint32(nil, m.Mark),
				})
			}
		}
		if list == nil {
			continue
		}
		t.set(s.markMap(t.family, name), list)
		t.rule(markChain, markRule(t.family, protocol, name)...)
	}
}

// markKey is an address and a port, each filled up to four bytes.
func markKey(a netip.Addr, port uint16) []byte {
	return append(binary.BigEndian.AppendUint16(a.AsSlice(), port), 0, 0)
}

// markMap is `type ipv4_addr . inet_service : mark; flags interval`.
func (s *ServiceMarks) markMap(family uint8, name string) nftables.Set {
	address := nftables.TypeIPAddr
	if family == unix.NFPROTO_IPV6 {
		address = nftables.TypeIP6Addr
	}
	return nftables.Set{
		Name: name, KeyType: nftables.MustConcatSetType(address, nftables.TypeInetService), Concatenation: true, Interval: true,
		IsMap: true, DataType: nftables.TypeMark, Counter: s.tables.Counters,
	}
}

// markRule is `meta mark set ip daddr . tcp dport map @tcp_map counter return`.
func markRule(family, protocol uint8, name string) []expr.Any {
	offset, size, portRegister := uint32(16), uint32(4), uint32(unix.NFT_REG32_01)
	if family == unix.NFPROTO_IPV6 {
		offset, size, portRegister = 24, 16, reg2
	}
	return []expr.Any{
		nfMeta(expr.MetaKeyL4PROTO, reg1), nfEqual([]byte{protocol}),
		nfPayload(networkHeader, offset, size), nfPort(2, portRegister), nfMap(name, reg1),
		&expr.Meta{Key: expr.MetaKeyMARK, SourceRegister: true, Register: reg1},
		&expr.Counter{},
		&expr.Verdict{Kind: expr.VerdictReturn},
	}
}

package netif

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"strings"
	"time"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/internal/util/nlattr"
)

// From linux/netfilter/nfnetlink_conntrack.h, nf_conntrack_common.h and nf_conntrack_tcp.h.
const (
	ctaStatusMask = 26

	ctSeenReply    = 1 << 1
	ctConfirmed    = 1 << 3
	ctDstNAT       = 1 << 5
	ctFixedTimeout = 1 << 10

	ctTCPLiberal = 0x08 // IP_CT_TCP_FLAG_BE_LIBERAL
)

// Flow is one direction of a TCP connection.
type Flow struct{ From, To netip.AddrPort }

// Translation is a TCP connection whose destination this host rewrites, by DNAT or REDIRECT.
type Translation struct {
	Original Flow // as the client sends it
	Reply    Flow // as the server replies, before the translation is undone
}

// Conntrack reads and writes the connection tracking table. It needs CAP_NET_ADMIN, and is not safe
// for concurrent use.
type Conntrack struct{ conn *nfConn }

// TracksConnections reports whether connection tracking has any entries. Without them it is not in
// use, and opening it would only load its modules.
func TracksConnections() bool {
	count := conntrackSetting("count")
	return count != "" && count != "0"
}

// TracksStrictly reports whether connection tracking takes a segment for invalid unless it has seen
// the start of its connection.
func TracksStrictly() bool { return conntrackSetting("tcp_loose") == "0" }

func conntrackSetting(name string) string {
	text, _ := os.ReadFile("/proc/sys/net/netfilter/nf_conntrack_" + name) // absent without the module
	return strings.TrimSpace(string(text))
}

// OpenConntrack opens the table of the calling thread's namespace.
func OpenConntrack() (*Conntrack, error) {
	c, err := dialNetfilter()
	if err != nil {
		return nil, err
	}
	c.background = true
	return &Conntrack{c}, nil
}

// Close releases the netlink socket.
func (c *Conntrack) Close() error { return c.conn.close() }

// Translations calls visit for each translated connection in which one side may be waiting for the
// other. After an error a dump may be unfinished, so c must be closed.
func (c *Conntrack) Translations(visit func(Translation)) error {
	// Kernels before 5.15 ignore this filter.
	request := ctMessage(nl.IPCTNL_MSG_CT_GET, unix.AF_UNSPEC, 0, nfUint32(nl.CTA_STATUS, ctDstNAT), nfUint32(ctaStatusMask, ctDstNAT))
	var entry Translation
	var status uint32
	err := c.conn.dump(request, func(typ uint16, value []byte) {
		switch typ { // in the order of ctnetlink_fill_info
		case nl.CTA_TUPLE_ORIG:
			entry, status = Translation{Original: decodeTuple(value)}, 0
		case nl.CTA_TUPLE_REPLY:
			entry.Reply = decodeTuple(value)
		case nl.CTA_STATUS:
			status = bigEndian(value)
		case nl.CTA_PROTOINFO:
			state := bigEndian(attribute(attribute(value, nl.CTA_PROTOINFO_TCP), nl.CTA_PROTOINFO_TCP_STATE))
			if status&ctDstNAT != 0 && state >= nl.TCP_CONNTRACK_ESTABLISHED && state <= nl.TCP_CONNTRACK_CLOSE_WAIT {
				visit(entry)
			}
		}
	})
	if err != nil {
		return fmt.Errorf("listing tracked connections: %w", err)
	}
	return nil
}

// Admit makes a stateful firewall take the connections for established for a while, whatever their
// sequence numbers are. Connections that are already tracked do not change. It returns one result
// for each flow.
func (c *Conntrack) Admit(flows []Flow, duration time.Duration) []error {
	liberal := []byte{ctTCPLiberal, ctTCPLiberal} // struct nf_ct_tcp_flags
	return c.change(flows, unix.EEXIST, func(f Flow) *nl.NetlinkRequest {
		return ctMessage(nl.IPCTNL_MSG_CT_NEW, f.family(), unix.NLM_F_CREATE|unix.NLM_F_EXCL,
			f.tuple(nl.CTA_TUPLE_ORIG), Flow{f.To, f.From}.tuple(nl.CTA_TUPLE_REPLY),
			nfUint32(nl.CTA_TIMEOUT, uint32(duration/time.Second)),
			nfUint32(nl.CTA_STATUS, ctConfirmed|ctSeenReply|ctFixedTimeout),
			nfNest(nl.CTA_PROTOINFO, nfNest(nl.CTA_PROTOINFO_TCP,
				nl.NewRtAttr(nl.CTA_PROTOINFO_TCP_STATE, []byte{nl.TCP_CONNTRACK_ESTABLISHED}),
				nl.NewRtAttr(nl.CTA_PROTOINFO_TCP_FLAGS_ORIGINAL, liberal),
				nl.NewRtAttr(nl.CTA_PROTOINFO_TCP_FLAGS_REPLY, liberal))))
	})
}

// Forget deletes the entries with these original directions.
func (c *Conntrack) Forget(flows []Flow) error {
	for _, err := range c.change(flows, unix.ENOENT, func(f Flow) *nl.NetlinkRequest {
		return ctMessage(nl.IPCTNL_MSG_CT_DELETE, f.family(), 0, f.tuple(nl.CTA_TUPLE_ORIG))
	}) {
		if err != nil {
			return err
		}
	}
	return nil
}

// change sends one request for each flow. The error harmless counts as success.
func (c *Conntrack) change(flows []Flow, harmless unix.Errno, request func(Flow) *nl.NetlinkRequest) []error {
	requests := make([]*nl.NetlinkRequest, len(flows))
	for n, f := range flows {
		requests[n] = request(f)
	}
	results := c.conn.run(requests)
	for n, err := range results {
		if results[n] = nil; err != nil && !errors.Is(err, harmless) {
			results[n] = fmt.Errorf("changing a tracked connection: %w", err)
		}
	}
	return results
}

func ctMessage(kind int, family uint8, flags int, attrs ...*nl.RtAttr) *nl.NetlinkRequest {
	m := nl.NewNetlinkRequest(unix.NFNL_SUBSYS_CTNETLINK<<8|kind, flags)
	m.AddData(nfgenmsg{family})
	for _, a := range attrs {
		m.AddData(a)
	}
	return m
}

func (f Flow) family() uint8 {
	if f.From.Addr().Is4() {
		return unix.AF_INET
	}
	return unix.AF_INET6
}

func (f Flow) tuple(kind int) *nl.RtAttr {
	from, to := nl.CTA_IP_V6_SRC, nl.CTA_IP_V6_DST
	if f.From.Addr().Is4() {
		from, to = nl.CTA_IP_V4_SRC, nl.CTA_IP_V4_DST
	}
	return nfNest(kind,
		nfNest(nl.CTA_TUPLE_IP, nl.NewRtAttr(from, f.From.Addr().AsSlice()), nl.NewRtAttr(to, f.To.Addr().AsSlice())),
		nfNest(nl.CTA_TUPLE_PROTO,
			nl.NewRtAttr(nl.CTA_PROTO_NUM, []byte{unix.IPPROTO_TCP}),
			nl.NewRtAttr(nl.CTA_PROTO_SRC_PORT, binary.BigEndian.AppendUint16(nil, f.From.Port())),
			nl.NewRtAttr(nl.CTA_PROTO_DST_PORT, binary.BigEndian.AppendUint16(nil, f.To.Port()))))
}

func decodeTuple(b []byte) Flow {
	ips, ports := attribute(b, nl.CTA_TUPLE_IP), attribute(b, nl.CTA_TUPLE_PROTO)
	end := func(v4, v6, port uint16) netip.AddrPort {
		ip, ok := netip.AddrFromSlice(attribute(ips, v4))
		if !ok {
			ip, _ = netip.AddrFromSlice(attribute(ips, v6))
		}
		return netip.AddrPortFrom(ip, uint16(bigEndian(attribute(ports, port))))
	}
	return Flow{end(nl.CTA_IP_V4_SRC, nl.CTA_IP_V6_SRC, nl.CTA_PROTO_SRC_PORT), end(nl.CTA_IP_V4_DST, nl.CTA_IP_V6_DST, nl.CTA_PROTO_DST_PORT)}
}

// attribute returns the value of a nested attribute, or nil.
func attribute(b []byte, want uint16) []byte {
	for typ, value := range nlattr.All(b) {
		if typ == want {
			return value
		}
	}
	return nil
}

// bigEndian reads a number of up to four bytes.
func bigEndian(b []byte) (n uint32) {
	for _, digit := range b {
		n = n<<8 | uint32(digit)
	}
	return n
}

package relay

import (
	"context"
	"encoding/binary"
	"errors"
	"net/netip"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/internal/connsync/conntable"
	"github.com/keepmesh/keepmesh/lvs"
	"github.com/keepmesh/keepmesh/lvs/ipvs"
)

// Observation is what the kernel shows of its connections without listing them.
type Observation struct {
	Counters []ipvs.Counters
	Flushes  bool // it drops the entries of a real server that leaves the table
}

// Observe reads the kernel's counters.
func (r *Relay) Observe(ctx context.Context) (Observation, error) {
	counters, err := r.opt.IPVS.AllCounters(ctx)
	if err != nil {
		return Observation{}, err
	}
	flushes, err := r.opt.IPVS.Sysctl(ipvs.ExpireNodestConn)
	return Observation{Counters: counters, Flushes: flushes != "0"}, err
}

// maxSourceLookups bounds the work of Sources. The samples come in random order, so later calls
// cover the rest.
const maxSourceLookups = 256

// Sources returns the source address with which each sample reaches its real server, as far as
// connection tracking knows it.
func (r *Relay) Sources(samples map[conntable.Server]conntable.Sample) (map[conntable.Server]netip.Addr, error) {
	if len(samples) == 0 {
		return nil, nil
	}
	// The setting is missing in a kernel that cannot track the connections of IPVS.
	if isTracked, _ := r.opt.IPVS.Sysctl(ipvs.Conntrack); isTracked == "" || isTracked == "0" {
		return nil, nil
	}
	sources, lookups := map[conntable.Server]netip.Addr{}, 0
	for server, sample := range samples {
		switch source, err := translatedSource(sample.Entry); {
		case err == nil:
			sources[server] = source
		case !errors.Is(err, unix.ENOENT):
			return sources, err
		}
		lookups++
		if lookups == maxSourceLookups {
			break
		}
	}
	return sources, nil
}

// translatedSource looks one connection up, and returns the destination of its replies. Package
// netlink can only dump the whole table.
func translatedSource(e conntable.Entry) (netip.Addr, error) {
	family := lvs.FamilyOf(e.Client().Addr())
	from, to := nl.CTA_IP_V4_SRC, nl.CTA_IP_V4_DST
	if family == lvs.IPv6 {
		from, to = nl.CTA_IP_V6_SRC, nl.CTA_IP_V6_DST
	}
	tuple := nl.NewRtAttr(unix.NLA_F_NESTED|nl.CTA_TUPLE_ORIG, nil)
	addresses := tuple.AddRtAttr(unix.NLA_F_NESTED|nl.CTA_TUPLE_IP, nil)
	addresses.AddRtAttr(from, e.Client().Addr().AsSlice())
	addresses.AddRtAttr(to, e.Service().Addr().AsSlice())
	ports := tuple.AddRtAttr(unix.NLA_F_NESTED|nl.CTA_TUPLE_PROTO, nil)
	ports.AddRtAttr(nl.CTA_PROTO_NUM, []byte{byte(e.Protocol())})
	ports.AddRtAttr(nl.CTA_PROTO_SRC_PORT, binary.BigEndian.AppendUint16(nil, e.Client().Port()))
	ports.AddRtAttr(nl.CTA_PROTO_DST_PORT, binary.BigEndian.AppendUint16(nil, e.Service().Port()))

	request := nl.NewNetlinkRequest(unix.NFNL_SUBSYS_CTNETLINK<<8|nl.IPCTNL_MSG_CT_GET, unix.NLM_F_ACK)
	request.AddData(&nl.Nfgenmsg{NfgenFamily: uint8(family), Version: nl.NFNETLINK_V0})
	request.AddData(tuple)
	replies, err := request.Execute(unix.NETLINK_NETFILTER, 0)
	if err != nil {
		return netip.Addr{}, err
	}
	if len(replies) > 0 && len(replies[0]) > nl.SizeofNfgenmsg {
		reply := attribute(replies[0][nl.SizeofNfgenmsg:], nl.CTA_TUPLE_REPLY)
		if source, ok := netip.AddrFromSlice(attribute(attribute(reply, nl.CTA_TUPLE_IP), to)); ok {
			return source, nil
		}
	}
	return netip.Addr{}, errors.New("the reply of connection tracking has no address")
}

// attribute returns the value of a netlink attribute, or nil if it is missing or damaged.
func attribute(b []byte, kind int) []byte {
	list, _ := nl.ParseRouteAttr(b)
	for _, a := range list {
		if int(a.Attr.Type&nl.NLA_TYPE_MASK) == kind {
			return a.Value
		}
	}
	return nil
}

package netif

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// HoldBackTable is the name of the nftables tables of [SetHoldBack].
const HoldBackTable = "keepmesh_connections"

// HoldBack selects TCP packets that IPVS does not know yet, but soon will. They are dropped, so that
// their senders retransmit. The host would otherwise answer them with a reset, which ends the
// connection. A port of 0 stands for all ports.
type HoldBack struct {
	Services []netip.AddrPort // virtual services, for which the host sends no reset
	Marks    []uint32         // services that are named by a firewall mark
	// NATServers are real servers whose replies are not forwarded untranslated. The client would
	// answer those with a reset.
	NATServers []netip.AddrPort
	// PrivateGroup is an IPv4 multicast group to which other users must not send on the loopback
	// interface.
	PrivateGroup netip.Addr
}

// Equal reports whether both select the same packets, in the same order.
func (h *HoldBack) Equal(o *HoldBack) bool {
	return slices.Equal(h.Services, o.Services) && slices.Equal(h.Marks, o.Marks) &&
		slices.Equal(h.NATServers, o.NATServers) && h.PrivateGroup == o.PrivateGroup
}

const (
	holdBackOutput = "out"
	// afterIPVS is a priority behind the hooks of IPVS, which are at 98 to 100.
	afterIPVS = 110

	networkHeader, transportHeader = 1, 2 // NFT_PAYLOAD_*_HEADER
	tcpFlagsOffset                 = 13
	tcpSYN, tcpRST                 = 0x02, 0x04
	loopbackIndex                  = 1
)

// SetHoldBack replaces the tables in one transaction. [RemoveTables] removes them.
func SetHoldBack(h *HoldBack) error {
	c, err := dialNetfilter()
	if err != nil {
		return err
	}
	defer c.close()
	var all []*nl.NetlinkRequest
	for _, family := range markFamilies {
		t := &nfTable{family: family, name: HoldBackTable}
		all = append(all, t.add(), t.remove(), t.add())
		all = append(all, h.messages(t)...)
	}
	if err := c.commit(all); err != nil {
		return fmt.Errorf("nftables table %s: %w", HoldBackTable, err)
	}
	return nil
}

// HasHoldBack reports whether the tables still exist. `nft flush ruleset` removes them.
func HasHoldBack() (bool, error) {
	c, err := dialNetfilter()
	if err != nil {
		return false, err
	}
	defer c.close()
	t := &nfTable{family: unix.NFPROTO_IPV4, name: HoldBackTable}
	err = c.read(t.message(unix.NFT_MSG_GETCHAIN, 0, nfString(unix.NFTA_CHAIN_NAME, holdBackOutput)), func(uint16, []byte) {})
	if errors.Is(err, unix.ENOENT) {
		return false, nil
	}
	return err == nil, err
}

func (h *HoldBack) messages(t *nfTable) []*nl.NetlinkRequest {
	drop := nfVerdict(nfDrop, "")
	isTCP := []*nl.RtAttr{nfMeta(unix.NFT_META_L4PROTO, reg1), nfEqual([]byte{unix.IPPROTO_TCP})}
	withFlag := func(flag, want byte) []*nl.RtAttr {
		return slices.Concat(isTCP, []*nl.RtAttr{nfPayload(transportHeader, tcpFlagsOffset, 1), nfMask([]byte{flag}), nfEqual([]byte{want})})
	}

	all := []*nl.NetlinkRequest{t.chain(holdBackOutput, &nfHook{unix.NF_INET_LOCAL_OUT, 0})}
	all = append(all, dropFrom(t, holdBackOutput, "services", h.Services, withFlag(tcpRST, tcpRST))...)
	if t.family == unix.NFPROTO_IPV4 && h.PrivateGroup.IsValid() {
		all = append(all, t.rule(holdBackOutput, append(byOtherUser(h.PrivateGroup), drop)...))
	}
	if rules := dropFrom(t, "forward", "nat_servers", h.NATServers, isTCP); len(rules) > 0 {
		all = append(all, t.chain("forward", &nfHook{unix.NF_INET_FORWARD, afterIPVS}))
		all = append(all, rules...)
	}
	if len(h.Marks) > 0 {
		all = append(all, t.chain("in", &nfHook{unix.NF_INET_LOCAL_IN, afterIPVS}))
	}
	for _, mark := range h.Marks {
		isMarked := []*nl.RtAttr{nfMeta(unix.NFT_META_MARK, reg1), nfEqual(binary.NativeEndian.AppendUint32(nil, mark))}
		all = append(all, t.rule("in", slices.Concat(isMarked, withFlag(tcpSYN, 0), []*nl.RtAttr{drop})...))
	}
	return all
}

// byOtherUser is `oif lo ip daddr GROUP meta skuid != UID`. The kernel's own sockets have no user,
// and do not match.
func byOtherUser(group netip.Addr) []*nl.RtAttr {
	const destinationOffset = 16
	native := func(v uint32) []byte { return binary.NativeEndian.AppendUint32(nil, v) }
	return []*nl.RtAttr{
		nfMeta(unix.NFT_META_OIF, reg1), nfEqual(native(loopbackIndex)),
		nfPayload(networkHeader, destinationOffset, 4), nfEqual(group.AsSlice()),
		nfMeta(unix.NFT_META_SKUID, reg1),
		nfExpression("cmp", nfUint32(unix.NFTA_CMP_SREG, reg1), nfUint32(unix.NFTA_CMP_OP, unix.NFT_CMP_NEQ),
			nfNest(unix.NFTA_CMP_DATA, nl.NewRtAttr(unix.NFTA_DATA_VALUE, native(uint32(os.Geteuid()))))),
	}
}

// dropFrom returns the sets and rules that drop the packets that match and come from one of the
// sources of the table's family.
func dropFrom(t *nfTable, chain, name string, sources []netip.AddrPort, match []*nl.RtAttr) (all []*nl.NetlinkRequest) {
	addressType, offset, size, portRegister := uint32(nfIPv4), uint32(12), uint32(4), uint32(unix.NFT_REG32_01)
	if t.family == unix.NFPROTO_IPV6 {
		addressType, offset, size, portRegister = nfIPv6, 8, 16, reg2
	}
	var onePort, anyPort []nfElement
	for _, s := range sources {
		switch {
		case s.Addr().Is4() != (t.family == unix.NFPROTO_IPV4):
		case s.Port() == 0:
			anyPort = append(anyPort, nfElement{key: s.Addr().AsSlice()})
		default:
			onePort = append(onePort, nfElement{key: markKey(s.Addr(), s.Port())})
		}
	}
	add := func(set nfSet, elements []nfElement, load ...*nl.RtAttr) {
		if len(elements) == 0 {
			return
		}
		all = append(all, t.set(set))
		all = append(all, t.elements(unix.NFT_MSG_NEWSETELEM, set.name, elements)...)
		all = append(all, t.rule(chain, slices.Concat(match, load, []*nl.RtAttr{nfLookup(set.name), nfVerdict(nfDrop, "")})...))
	}
	const typeBits = 6
	address := nfPayload(networkHeader, offset, size)
	port := nfExpression("payload", nfUint32(unix.NFTA_PAYLOAD_DREG, portRegister), nfUint32(unix.NFTA_PAYLOAD_BASE, transportHeader),
		nfUint32(unix.NFTA_PAYLOAD_OFFSET, 0), nfUint32(unix.NFTA_PAYLOAD_LEN, 2))
	add(nfSet{name: name, keyType: addressType<<typeBits | nfService, keyLen: size + 4}, onePort, address, port)
	add(nfSet{name: name + "_any_port", keyType: addressType, keyLen: size}, anyPort, address)
	return all
}

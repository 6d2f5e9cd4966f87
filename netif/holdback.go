package netif

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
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

	tcpFlagsOffset = 13
	tcpSYN, tcpRST = 0x02, 0x04
	loopbackIndex  = 1
)

// SetHoldBack replaces the tables in one transaction. [RemoveTables] removes them.
func SetHoldBack(h *HoldBack) error {
	c, err := dialNFTables()
	if err != nil {
		return err
	}
	defer c.close()
	for _, family := range markFamilies {
		t := &nfTable{conn: c, family: family, name: HoldBackTable}
		t.remove()
		h.build(t)
	}
	if err := c.commit(); err != nil {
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
	err = c.read(t.query(unix.NFT_MSG_GETCHAIN, nfString(unix.NFTA_CHAIN_NAME, holdBackOutput)), func(uint16, []byte) {})
	if errors.Is(err, unix.ENOENT) {
		return false, nil
	}
	return err == nil, err
}

func (h *HoldBack) build(t *nfTable) {
	isTCP := []expr.Any{nfMeta(expr.MetaKeyL4PROTO, reg1), nfEqual([]byte{unix.IPPROTO_TCP})}
	withFlag := func(flag, want byte) []expr.Any {
		return slices.Concat(isTCP, []expr.Any{nfPayload(transportHeader, tcpFlagsOffset, 1), nfMask([]byte{flag}), nfEqual([]byte{want})})
	}
	isOfFamily := func(a netip.AddrPort) bool { return a.Addr().Is4() == (t.family == unix.NFPROTO_IPV4) }

	t.add()
	t.baseChain(holdBackOutput, nftables.ChainHookOutput, 0)
	dropFrom(t, holdBackOutput, "services", h.Services, withFlag(tcpRST, tcpRST))
	if t.family == unix.NFPROTO_IPV4 && h.PrivateGroup.IsValid() {
		t.rule(holdBackOutput, append(byOtherUser(h.PrivateGroup), nfDrop())...)
	}
	if slices.ContainsFunc(h.NATServers, isOfFamily) {
		t.baseChain("forward", nftables.ChainHookForward, afterIPVS)
		dropFrom(t, "forward", "nat_servers", h.NATServers, isTCP)
	}
	if len(h.Marks) > 0 {
		t.baseChain("in", nftables.ChainHookInput, afterIPVS)
	}
	for _, mark := range h.Marks {
		isMarked := []expr.Any{nfMeta(expr.MetaKeyMARK, reg1), nfEqual(binary.NativeEndian.AppendUint32(nil, mark))}
		t.rule("in", slices.Concat(isMarked, withFlag(tcpSYN, 0), []expr.Any{nfDrop()})...)
	}
}

// byOtherUser is `oif lo ip daddr GROUP meta skuid != UID`. The kernel's own sockets have no user,
// and do not match.
func byOtherUser(group netip.Addr) []expr.Any {
	const destinationOffset = 16
	native := func(v uint32) []byte { return binary.NativeEndian.AppendUint32(nil, v) }
	return []expr.Any{
		nfMeta(expr.MetaKeyOIF, reg1), nfEqual(native(loopbackIndex)),
		nfPayload(networkHeader, destinationOffset, 4), nfEqual(group.AsSlice()),
		nfMeta(expr.MetaKeySKUID, reg1), &expr.Cmp{Op: expr.CmpOpNeq, Register: reg1, Data: native(uint32(os.Geteuid()))},
	}
}

// dropFrom creates the sets and rules that drop the packets that match and come from one of the
// sources of the table's family.
func dropFrom(t *nfTable, chain, name string, sources []netip.AddrPort, match []expr.Any) {
	addressType, offset, portRegister := nftables.TypeIPAddr, uint32(12), uint32(unix.NFT_REG32_01)
	if t.family == unix.NFPROTO_IPV6 {
		addressType, offset, portRegister = nftables.TypeIP6Addr, 8, reg2
	}
	var onePort, anyPort []nftables.SetElement
	for _, s := range sources {
		switch {
		case s.Addr().Is4() != (t.family == unix.NFPROTO_IPV4):
		case s.Port() == 0:
			anyPort = append(anyPort, nftables.SetElement{Key: s.Addr().AsSlice()})
		default:
			onePort = append(onePort, nftables.SetElement{Key: markKey(s.Addr(), s.Port())})
		}
	}
	add := func(set string, key nftables.SetDatatype, elements []nftables.SetElement, load ...expr.Any) {
		if len(elements) == 0 {
			return
		}
		t.set(nftables.Set{Name: set, KeyType: key}, elements)
		t.rule(chain, slices.Concat(match, load, []expr.Any{nfLookup(set), nfDrop()})...)
	}
	address := nfPayload(networkHeader, offset, addressType.Bytes)
	add(name, nftables.MustConcatSetType(addressType, nftables.TypeInetService), onePort, address, nfPort(0, portRegister))
	add(name+"_any_port", addressType, anyPort, address)
}

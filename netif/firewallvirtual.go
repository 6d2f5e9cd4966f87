package netif

import (
	"encoding/binary"
	"maps"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// Types of ICMPv6 messages: RFC 4443, RFC 2710, RFC 4861, RFC 3810.
const (
	echoReply          = 129
	reportV1           = 131
	doneV1             = 132
	routerSolicitation = 133
	reportV2           = 143
)

// virtualSets creates the sets of interfaces whose own traffic must not reach the LAN. All sets
// except "answers" have keepalived's names.
func (t *firewallFamily) virtualSets(six bool) {
	var pairs, own, lent []nftables.SetElement
	for _, v := range slices.Sorted(maps.Keys(t.parents)) {
		key := binary.NativeEndian.AppendUint32(nil, v)
		pairs = append(pairs, nftables.SetElement{Key: key, Val: binary.NativeEndian.AppendUint32(nil, t.parents[v])})
		own = append(own, nftables.SetElement{Key: key})
	}
	t.set(nftables.Set{Name: "vmac_map", KeyType: nftables.TypeIFIndex, IsMap: true, DataType: nftables.TypeIFIndex}, pairs)
	if !six {
		return
	}
	for _, a := range t.lent {
		lent = append(lent, a.element())
	}
	t.set(nftables.Set{Name: "vmac_set", KeyType: nftables.TypeIFIndex}, own)
	t.icmpv6Types("mld-report", reportV1, doneV1, reportV2)
	t.icmpv6Types("answers", echoReply, neighbourAdvert)
	t.set(nftables.Set{Name: "parent_link_local", KeyType: linkLocalType()}, lent)
}

// metaOIFKind is NFT_META_OIFKIND, the kind of the output interface in 16
// bytes.
const metaOIFKind = 27

var macvlanKind = append([]byte(MACVLAN), make([]byte, 16-len(MACVLAN))...)

// virtualRules creates the rules that move IGMP and MLD messages to the parent and drop Router
// Solicitations. They also drop replies for the parent's address, to solicitations and to all-nodes
// echo requests, which both interfaces receive.
func (t *firewallFamily) virtualRules(six bool) {
	isMACVLAN := []expr.Any{nfMeta(metaOIFKind, reg1), nfEqual(macvlanKind)}
	// offset and length locate the destination address in the network header.
	moveToParent := func(offset, length uint32) []expr.Any {
		return []expr.Any{
			nfPayload(networkHeader, offset, length), nfMeta(expr.MetaKeyOIF, reg2), nfMap("vmac_map", reg2),
			&expr.Dup{RegAddr: reg1, RegDev: reg2, IsRegDevSet: true}, nfDrop(),
		}
	}
	if !six {
		isIGMP := []expr.Any{nfPayload(networkHeader, 9, 1), nfEqual([]byte{unix.IPPROTO_IGMP})}
		t.rule("out", slices.Concat(isIGMP, isMACVLAN, moveToParent(16, 4))...)
		return
	}
	t.rule("out", slices.Concat(icmpv6(nfLookup("mld-report")), isMACVLAN, moveToParent(24, 16))...)
	isSolicitation := slices.Concat(icmpv6(nfEqual([]byte{routerSolicitation})), isMACVLAN)
	t.rule("out", append(isSolicitation, nfMeta(expr.MetaKeyOIF, reg1), nfLookup("vmac_set"), nfDrop())...)
	t.rule("out", append(icmpv6(nfLookup("answers")),
		nfPayload(networkHeader, 8, 16), nfMeta(expr.MetaKeyOIF, reg2), nfLookup("parent_link_local"), nfDrop())...)
}

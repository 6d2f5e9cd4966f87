package netif

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// Firewall manages the nftables tables `ip keepalived` and `ip6 keepalived`, with the sets and
// chains of keepalived 2.2.7.
//
// The tables drop traffic to and from addresses with no_accept, except Neighbour Discovery. They
// also keep the host's own traffic off virtual interfaces, because a switch would learn the virtual
// MAC from it and send clients to a backup. IGMP and MLD reports are moved to the parent interface.
// As in keepalived 2.3 and later, only the parent answers for an address that a virtual interface
// shares with it.
//
// The tables have no owner (NFT_TABLE_F_OWNER), because a saved ruleset that contains an owned
// table cannot be loaded. Other programs can therefore change them, which [Firewall.Damaged]
// detects, and they outlive a crash until [RemoveTables] is called.
type Firewall struct {
	conn     *nftConn
	names    *interfaceTable
	name     string
	priority int
	families [2]firewallFamily
}

// firewallFamily is one table. Its contents are empty while the table does not exist.
type firewallFamily struct {
	nfTable
	exists  bool
	print   tablePrint // as of the last rebuild
	guards  bool
	parents map[uint32]uint32      // virtual interface to parent, by index
	lent    []blockedAddress       // sorted
	blocked map[blockedAddress]int // reference counts
}

// blockedAddress has an interface only where the address is link-local.
type blockedAddress struct {
	addr  netip.Addr
	index uint32
}

func (a blockedAddress) compare(b blockedAddress) int {
	return cmp.Or(a.addr.Compare(b.addr), cmp.Compare(a.index, b.index))
}

func (a blockedAddress) element() nftables.SetElement {
	key := a.addr.AsSlice()
	if a.index != 0 {
		key = binary.NativeEndian.AppendUint32(key, a.index)
	}
	return nftables.SetElement{Key: key}
}

// Tables holds the settings nftables, nftables_priority and nftables_counters, or their
// counterparts for nftables_ipvs.
type Tables struct {
	Name     string
	Priority int
	Counters bool
}

// NewFirewall opens the socket and changes nothing.
func NewFirewall(tables Tables) (*Firewall, error) {
	c, err := dialNFTables()
	if err != nil {
		return nil, err
	}
	names, err := openInterfaceTable()
	if err != nil {
		c.close()
		return nil, fmt.Errorf("opening a socket for interface queries: %w", err)
	}
	f := &Firewall{conn: c, names: names, name: tables.Name, priority: tables.Priority}
	for i, family := range []uint8{unix.NFPROTO_IPV4, unix.NFPROTO_IPV6} {
		f.families[i] = firewallFamily{conn: c, family: family, name: tables.Name, counts: tables.Counters, blocked: map[blockedAddress]int{}}
	}
	return f, nil
}

// Close removes the tables.
func (f *Firewall) Close() error {
	var errs []error
	for i := range f.families {
		if t := &f.families[i]; t.exists {
			t.remove()
			errs = append(errs, f.conn.commit())
			t.exists = false
		}
	}
	return errors.Join(append(errs, f.conn.close(), f.names.close())...)
}

// Set declares the virtual interfaces, the IPv6 addresses that they share with their parents, and
// the families in which addresses may be blocked. It removes a table that is not needed, and
// rebuilds a changed one in one transaction, with its blocked addresses. An unchanged table is not
// touched.
func (f *Firewall) Set(virtuals []Virtual, lent []Address, guard4, guard6 bool) error {
	var errs []error
	for i, guards := range []bool{guard4, guard6} {
		t := &f.families[i]
		parents := map[uint32]uint32{}
		for _, v := range virtuals {
			if v.V6 != (t.family == unix.NFPROTO_IPV6) && !v.Dual || v.Kind != MACVLAN {
				continue
			}
			own, err := f.names.index(v.Name)
			below, err2 := f.names.index(v.Parent)
			if err == nil && err2 == nil {
				parents[uint32(own)] = uint32(below)
			}
		}
		var loans []blockedAddress
		for _, a := range lent {
			index, err := f.names.index(a.Dev)
			if _, known := parents[uint32(index)]; err == nil && known && t.family == unix.NFPROTO_IPV6 {
				loans = append(loans, blockedAddress{a.Prefix.Addr(), uint32(index)})
			}
		}
		slices.SortFunc(loans, blockedAddress.compare)
		needed := guards || len(parents) > 0
		if needed == t.exists && guards == t.guards && maps.Equal(parents, t.parents) && slices.Equal(loans, t.lent) {
			continue
		}
		t.guards, t.parents, t.lent = guards, parents, loans
		if err := f.rebuild(t, needed); err != nil {
			errs = append(errs, fmt.Errorf("nftables table %s: %w", f.name, err))
		}
	}
	return errors.Join(errs...)
}

// rebuild replaces the table in one transaction, or removes it if it is not needed.
func (f *Firewall) rebuild(t *firewallFamily, needed bool) error {
	t.remove()
	if needed {
		t.build(f.priority)
	}
	if err := f.conn.commit(); err != nil {
		return err
	}
	if t.exists = needed; needed {
		t.print, _ = f.conn.fingerprint(&t.nfTable) // on failure, Damaged asks for another rebuild
	}
	return nil
}

// Block drops traffic to and from the addresses. Addresses of a family that Set has not enabled are
// only remembered.
func (f *Firewall) Block(addrs []Address) error { return f.change(addrs, 1) }

// Unblock undoes one Block of each address.
func (f *Firewall) Unblock(addrs []Address) error { return f.change(addrs, -1) }

func (f *Firewall) change(addrs []Address, by int) error {
	var lists [2][]blockedAddress
	for _, a := range addrs {
		which := 0
		if a.Prefix.Addr().Is6() {
			which = 1
		}
		key := blockedAddress{addr: a.Prefix.Addr()}
		if key.addr.IsLinkLocalUnicast() && which == 1 {
			index, err := f.names.index(a.Dev)
			if err != nil {
				continue
			}
			key.index = uint32(index)
		}
		blocked := f.families[which].blocked
		before := blocked[key]
		blocked[key] = max(before+by, 0)
		if blocked[key] == 0 {
			delete(blocked, key)
		}
		if before == 0 || before == 1 && by < 0 {
			lists[which] = append(lists[which], key)
		}
	}
	apply := (*nfTable).addElements
	if by < 0 {
		apply = (*nfTable).removeElements
	}
	var errs []error
	for i, keys := range lists {
		if t := &f.families[i]; t.guards && t.exists && len(keys) > 0 {
			t.changeBlocked(apply, keys)
			err := f.conn.commit()
			if by > 0 && errors.Is(err, unix.ENOENT) { // another program has removed the table
				err = f.rebuild(t, true)
			}
			if err != nil && !(by < 0 && absent(err)) {
				errs = append(errs, fmt.Errorf("nftables table %s: changing the blocked addresses: %w", f.name, err))
			}
		}
	}
	return errors.Join(errs...)
}

// changeBlocked adds or removes blocked addresses, each in its set.
func (t *firewallFamily) changeBlocked(apply func(*nfTable, string, []nftables.SetElement), keys []blockedAddress) {
	var global, linkLocal []nftables.SetElement
	for _, k := range keys {
		if k.index == 0 {
			global = append(global, k.element())
		} else {
			linkLocal = append(linkLocal, k.element())
		}
	}
	apply(&t.nfTable, "vips", global)
	apply(&t.nfTable, "vips_link_local", linkLocal)
}

// build creates the table with its contents.
func (t *firewallFamily) build(priority int) {
	six := t.family == unix.NFPROTO_IPV6
	t.add()
	if len(t.parents) > 0 {
		t.virtualSets(six)
	}
	if t.guards {
		t.guardSets(six)
	}
	t.baseChain("out", nftables.ChainHookOutput, priority)
	if t.guards {
		t.baseChain("in", nftables.ChainHookInput, priority)
		if six {
			t.chain("in_link_local")
			t.chain("out_link_local")
		}
	}
	if len(t.parents) > 0 {
		t.virtualRules(six)
	}
	if t.guards {
		t.guardRules(six)
		t.changeBlocked((*nfTable).addElements, slices.SortedFunc(maps.Keys(t.blocked), blockedAddress.compare))
	}
}

// icmpv6 puts the type of an ICMPv6 message into register 1, for what follows.
func icmpv6(test expr.Any) []expr.Any {
	return []expr.Any{nfMeta(expr.MetaKeyL4PROTO, reg1), nfEqual([]byte{unix.IPPROTO_ICMPV6}), nfPayload(transportHeader, 0, 1), test}
}

// linkLocalType is the type of a key that has an IPv6 address and an interface.
func linkLocalType() nftables.SetDatatype {
	return nftables.MustConcatSetType(nftables.TypeIP6Addr, nftables.TypeIFIndex)
}

func (t *firewallFamily) guardSets(six bool) {
	if !six {
		t.set(nftables.Set{Name: "vips", KeyType: nftables.TypeIPAddr}, nil)
		return
	}
	t.set(nftables.Set{Name: "vips", KeyType: nftables.TypeIP6Addr}, nil)
	t.icmpv6Types("neighbor-discovery", neighbourSolicit, neighbourAdvert)
	t.set(nftables.Set{Name: "vips_link_local", KeyType: linkLocalType()}, nil)
}

// icmpv6Types creates a constant set of types of ICMPv6 messages.
func (t *firewallFamily) icmpv6Types(name string, types ...byte) {
	var all []nftables.SetElement
	for _, x := range types {
		all = append(all, nftables.SetElement{Key: []byte{x}})
	}
	t.set(nftables.Set{Name: name, KeyType: nftables.TypeICMP6Type, Constant: true}, all)
}

// guardRules creates the rules that drop traffic to and from a blocked address.
func (t *firewallFamily) guardRules(six bool) {
	if !six {
		t.rule("out", nfPayload(networkHeader, 12, 4), nfLookup("vips"), nfDrop())
		t.rule("in", nfPayload(networkHeader, 16, 4), nfLookup("vips"), nfDrop())
		return
	}
	linkLocal := append([]byte{0xfe, 0x80}, make([]byte, 14)...)
	ten := append([]byte{0xff, 0xc0}, make([]byte, 14)...)
	for _, c := range []struct {
		name   string
		offset uint32
		iface  expr.MetaKey
	}{{"out", 8, expr.MetaKeyOIF}, {"in", 24, expr.MetaKeyIIF}} {
		addr := nfPayload(networkHeader, c.offset, 16)
		t.rule(c.name, append(icmpv6(nfLookup("neighbor-discovery")), &expr.Verdict{Kind: expr.VerdictAccept})...)
		t.rule(c.name, addr, nfMask(ten), nfEqual(linkLocal), &expr.Verdict{Kind: expr.VerdictGoto, Chain: c.name + "_link_local"})
		t.rule(c.name, addr, nfLookup("vips"), nfDrop())
		t.rule(c.name+"_link_local", addr, nfMeta(c.iface, reg2), nfLookup("vips_link_local"), nfDrop())
	}
}

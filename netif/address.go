package netif

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/internal/util/nlattr"
)

// Address describes an address for the kernel. Zero fields select keepalived's defaults: global
// scope, no broadcast, no label, and unlimited lifetimes.
type Address struct {
	Prefix    netip.Prefix // the address with its own host bits and its prefix length
	Dev       string       // interface name
	Index     int          // interface index, in case it was renamed; 0 looks up Dev
	Label     string       // IPv4 only, at most 15 bytes; empty: the interface name
	Broadcast netip.Addr   // IPv4 only; the zero Addr: none
	Scope     int          // RT_SCOPE_*, 0 is global; the kernel derives that of IPv6 itself
	Peer      netip.Prefix // point-to-point peer; the zero Prefix: none

	// NoDAD skips duplicate address detection (IPv6 only): the address answers
	// at once. keepalived sets it unless the configuration has `-nodad`.
	NoDAD bool
	// Deprecated sets a preferred lifetime of 0, so that the address accepts traffic but is never
	// chosen as a source. keepalived sets it for an IPv6 /128.
	Deprecated bool
	// PreferredSeconds is the preferred lifetime in seconds; 0 is for ever.
	PreferredSeconds uint32
	// Flags holds further IFA_F_* bits: IFA_F_HOMEADDRESS,
	// IFA_F_MANAGETEMPADDR, IFA_F_NOPREFIXROUTE, IFA_F_MCAUTOJOIN.
	Flags uint32
}

// Nowhere is the Index of an interface that is known to be absent.
const Nowhere = -1

// VIP returns prefix on dev with keepalived's default attributes. For an address without a prefix
// length, keepalived uses /32 or /128; the caller has to supply that.
func VIP(prefix netip.Prefix, dev string) Address {
	v6 := prefix.Addr().Is6()
	return Address{Prefix: prefix, Dev: dev, NoDAD: v6, Deprecated: v6 && prefix.Bits() == 128}
}

// BroadcastOf returns the address of p's network with all host bits set, the
// meaning of `brd +`. It returns the zero Addr where the network has none: IPv6
// and prefixes longer than /30.
func BroadcastOf(p netip.Prefix) netip.Addr {
	if !p.Addr().Is4() || p.Bits() > 30 || p.Bits() < 0 {
		return netip.Addr{}
	}
	b := p.Addr().As4()
	binary.BigEndian.PutUint32(b[:], binary.BigEndian.Uint32(b[:])|^uint32(0)>>p.Bits())
	return netip.AddrFrom4(b)
}

// flags returns the IFA_F_* bits for the request.
func (a Address) flags() uint32 {
	f := a.Flags
	if a.NoDAD && a.Prefix.Addr().Is6() {
		f |= unix.IFA_F_NODAD
	}
	return f
}

// String returns the address in the form "10.0.0.1/24 dev eth0".
func (a Address) String() string { return a.Prefix.String() + " dev " + a.Dev }

// AddAddresses adds addresses in order, many per system call, and returns one error per address. An
// address that already exists on the interface with the same prefix is adopted, and its flags and
// lifetimes are updated. It is not recreated to change other attributes, because deleting an IPv4
// address also deletes the secondary addresses of its subnet.
func (k *Kernel) AddAddresses(addrs []Address) []error {
	indexes, errs := k.places(addrs)
	results := k.batch.each(len(addrs), func(b []byte, i int, seq uint32) []byte {
		if errs[i] != nil {
			return b
		}
		return addrs[i].append(b, indexes[i], unix.RTM_NEWADDR, unix.NLM_F_CREATE|unix.NLM_F_EXCL, seq)
	})
	var existing []existingAddress
	for i, err := range results {
		switch {
		case errors.Is(err, unix.EEXIST):
			if existing == nil {
				if existing, err = k.addresses(); err != nil {
					errs[i] = fmt.Errorf("comparing %s with what exists: %w", addrs[i], err)
					continue
				}
			}
			errs[i] = k.adopt(addrs[i], existing)
		case err != nil:
			errs[i] = fmt.Errorf("adding %s: %w", addrs[i], err)
		}
	}
	return errs
}

// DelAddresses removes addresses and returns one error per address. It works in reverse order, so
// that secondary addresses go before their primary. A missing address or interface is not an error.
// Only the address, prefix length, peer and interface are compared, so an address that an earlier
// configuration added with another label is removed too.
func (k *Kernel) DelAddresses(addrs []Address) []error { return errorsOf(k.delAddresses(addrs)) }

func (k *Kernel) delAddresses(addrs []Address) (removed int, errs []error) {
	indexes, errs := k.places(addrs)
	last := len(addrs) - 1
	results := k.batch.each(len(addrs), func(b []byte, i int, seq uint32) []byte {
		if errs[last-i] != nil {
			return b
		}
		return addrs[last-i].append(b, indexes[last-i], unix.RTM_DELADDR, 0, seq)
	})
	for i := range errs {
		errs[i] = cmp.Or(errs[i], results[last-i])
	}
	return settle(errs, absent, "removing", addrs), errs
}

// places looks up the interface of each address. An address with an error cannot be requested.
func (k *Kernel) places(addrs []Address) (indexes []int, errs []error) {
	indexes, errs = make([]int, len(addrs)), make([]error, len(addrs))
	seen := make(map[string]int, 4)
	for i := range addrs {
		a := &addrs[i]
		index, err := k.indexOf(a.Index, seen, a.Dev)
		if err == nil {
			err = a.check()
		}
		if err != nil {
			errs[i] = fmt.Errorf("address %s: %w", a.Prefix, err)
		}
		indexes[i] = index
	}
	return indexes, errs
}

// indexOf returns the known index of an interface, or looks it up at most once per operation.
func (k *Kernel) indexOf(known int, seen map[string]int, dev string) (int, error) {
	if known == Nowhere {
		return 0, fmt.Errorf("interface %s does not exist: %w", dev, unix.ENODEV)
	}
	if known != 0 {
		return known, nil
	}
	if index, ok := seen[dev]; ok {
		return index, nil
	}
	index, err := k.names.index(dev)
	if err == nil && seen != nil {
		seen[dev] = index
	}
	return index, err
}

func (a Address) check() error {
	switch {
	case !a.Prefix.IsValid() || a.Prefix.Addr().Is4In6() || a.Prefix.Addr().IsUnspecified():
		return fmt.Errorf("invalid interface address: %w", unix.EINVAL)
	case a.Peer.IsValid() && a.Peer.Addr().Is4() != a.Prefix.Addr().Is4():
		return fmt.Errorf("peer %s has a different address family: %w", a.Peer, unix.EINVAL)
	case a.Broadcast.IsValid() && !a.Broadcast.Is4():
		return fmt.Errorf("broadcast %s is not an IPv4 address: %w", a.Broadcast, unix.EINVAL)
	case len(a.Label) >= unix.IFNAMSIZ:
		return fmt.Errorf("label %q is longer than 15 bytes: %w", a.Label, unix.EINVAL)
	}
	return nil
}

// append appends the complete RTM_NEWADDR or RTM_DELADDR request to b (rtnetlink(7)).
func (a *Address) append(b []byte, index int, msgType uint16, flags uint16, seq uint32) []byte {
	start := len(b)
	local := a.Prefix.Addr().WithZone("")
	far, bits := local, a.Prefix.Bits()
	if a.Peer.IsValid() {
		far, bits = a.Peer.Addr().WithZone(""), a.Peer.Bits()
	}
	scope := 0
	if msgType == unix.RTM_NEWADDR {
		scope = a.Scope
	}
	b = nlattr.AppendHeader(b, msgType, flags|unix.NLM_F_REQUEST, seq)
	b = append(b, byte(family(local)), byte(bits), 0, byte(scope)) // struct ifaddrmsg
	b = binary.NativeEndian.AppendUint32(b, uint32(index))
	b = appendAddrAttr(b, unix.IFA_LOCAL, local)
	b = appendAddrAttr(b, unix.IFA_ADDRESS, far)
	if msgType == unix.RTM_NEWADDR {
		b = a.appendAttributes(b)
	}
	binary.NativeEndian.PutUint32(b[start:], uint32(len(b)-start))
	return b
}

func (a *Address) appendAttributes(b []byte) []byte {
	v4 := a.Prefix.Addr().Is4()
	b = append(appendAttrHeader(b, ifaProto, 1), ProtocolKeepalived, 0, 0, 0)
	if f := a.flags(); f != 0 {
		b = binary.NativeEndian.AppendUint32(appendAttrHeader(b, unix.IFA_FLAGS, 4), f)
	}
	if v4 && a.Broadcast.IsValid() {
		b = appendAddrAttr(b, unix.IFA_BROADCAST, a.Broadcast)
	}
	if v4 && a.Label != "" {
		b = padded(append(append(appendAttrHeader(b, unix.IFA_LABEL, len(a.Label)+1), a.Label...), 0))
	}
	if a.Deprecated || a.PreferredSeconds != 0 {
		b = appendAttrHeader(b, unix.IFA_CACHEINFO, unix.SizeofIfaCacheinfo)
		for _, v := range [4]uint32{a.preferred(), forever, 0, 0} { // struct ifa_cacheinfo
			b = binary.NativeEndian.AppendUint32(b, v)
		}
	}
	return b
}

func appendAttrHeader(b []byte, typ uint16, size int) []byte {
	b = binary.NativeEndian.AppendUint16(b, uint16(unix.SizeofRtAttr+size))
	return binary.NativeEndian.AppendUint16(b, typ)
}

func appendAddrAttr(b []byte, typ uint16, a netip.Addr) []byte {
	if a.Is4() {
		raw := a.As4()
		return append(appendAttrHeader(b, typ, len(raw)), raw[:]...)
	}
	raw := a.As16()
	return append(appendAttrHeader(b, typ, len(raw)), raw[:]...)
}

// forever is the lifetime that does not run out (INFINITY_LIFE_TIME).
const forever = ^uint32(0)

func (a Address) preferred() uint32 {
	switch {
	case a.Deprecated:
		return 0
	case a.PreferredSeconds != 0:
		return a.PreferredSeconds
	}
	return forever
}

func family(a netip.Addr) int {
	if a.Is4() {
		return unix.AF_INET
	}
	return unix.AF_INET6
}

// adopt takes over an existing address and updates its attributes.
func (k *Kernel) adopt(a Address, existing []existingAddress) error {
	index, err := k.indexOf(a.Index, nil, a.Dev)
	if err != nil {
		return fmt.Errorf("adopting %s: %w", a, err)
	}
	for i := range existing {
		if e := &existing[i]; e.index == index && a.sameKey(e) && a.sameAttributes(e) {
			return nil
		}
	}
	err = k.batch.each(1, func(b []byte, _ int, seq uint32) []byte {
		return a.append(b, index, unix.RTM_NEWADDR, unix.NLM_F_CREATE|unix.NLM_F_REPLACE, seq)
	})[0]
	if err != nil {
		return fmt.Errorf("adopting %s: %w", a, err)
	}
	k.log.Warn("address existed with other attributes and was kept", "vip", a.Prefix.String(), "iface", a.Dev)
	return nil
}

// sameKey reports whether the kernel regards both as the same address.
func (a Address) sameKey(e *existingAddress) bool {
	if a.Peer.IsValid() {
		return e.prefix.Addr() == a.Prefix.Addr() && e.peer == a.Peer
	}
	return e.prefix == a.Prefix
}

func (a Address) sameAttributes(e *existingAddress) bool {
	// The kernel sets these flags itself, so they do not show who added the address.
	const own = unix.IFA_F_SECONDARY | unix.IFA_F_PERMANENT | unix.IFA_F_DEPRECATED | unix.IFA_F_TENTATIVE
	if e.flags&^own != a.flags() {
		return false
	}
	if e.preferred != a.preferred() && (a.PreferredSeconds == 0 || e.preferred > a.PreferredSeconds) {
		return false
	}
	if !a.Prefix.Addr().Is4() {
		return true
	}
	label := cmp.Or(a.Label, a.Dev)
	return e.scope == a.Scope && e.label == label && e.broadcast == a.Broadcast
}

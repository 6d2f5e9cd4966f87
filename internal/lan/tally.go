package lan

import (
	"hash/fnv"
	"net/netip"
	"slices"

	"github.com/keepmesh/keepmesh/netif"
)

// Tally counts the replies for each probed address by MAC address. One probe gets one reply from
// each host.
type Tally map[netip.Addr]map[netif.MAC]int

// Expected describes who may reply for an address. Own reports whether a MAC address is this
// host's, since a second interface on the same LAN also replies.
type Expected struct {
	Own func(netif.MAC) bool
	// Holder is the address of the other router that holds it. If it is invalid there is none, and
	// every reply is a duplicate.
	Holder netip.Addr
	// Virtual is the instance's MAC address with use_vmac.
	Virtual netif.MAC
}

// Duplicate is a host that replied for an address and should not have. Twice is set if it has the
// holder's MAC address, so that one probe got two replies.
type Duplicate struct {
	MAC   netif.MAC
	Twice bool
}

// Duplicates returns the hosts that replied for an address unexpectedly, sorted by MAC address.
func (t Tally) Duplicates(address netip.Addr, e *Expected) (out []Duplicate) {
	of := t[e.Holder]
	for mac, times := range t[address] {
		holds := e.Holder.IsValid() && (of[mac] > 0 || mac == e.Virtual)
		twice := times > max(of[mac], 1) && len(of) > 0
		if (!holds || twice) && !e.Own(mac) {
			out = append(out, Duplicate{mac, holds})
		}
	}
	if e.Holder.IsValid() && len(of) == 0 && len(out) == 1 {
		return nil // the holder's own address is silent, so this is probably its MAC address
	}
	slices.SortFunc(out, func(a, b Duplicate) int { return slices.Compare(a.MAC[:], b.MAC[:]) })
	return out
}

const unusedPerRound = 6 // how many unused addresses are probed in one round

// UnusedNear picks addresses in a subnet that are probably unused, different ones in each round. It
// never picks a known one.
func UnusedNear(near netip.Prefix, round uint64, known []netip.Addr) (out []netip.Addr) {
	bits := min(near.Addr().BitLen()-near.Bits(), 16)
	if bits < 2 {
		return nil
	}
	for n := uint64(0); n < 8*unusedPerRound && len(out) < unusedPerRound; n++ {
		h := fnv.New64a()
		h.Write([]byte{byte(round), byte(round >> 8), byte(n)})
		h.Write(near.Addr().AsSlice())
		// Every second one is close to the address, because a proxy may cover only part of the
		// subnet.
		width := bits
		if n%2 == 0 {
			width = min(bits, 4)
		}
		b := near.Addr().AsSlice()
		low := uint16(h.Sum64()) & (1<<width - 1)
		b[len(b)-1] ^= byte(low)
		b[len(b)-2] ^= byte(low >> 8)
		a, _ := netip.AddrFromSlice(b)
		first := near.Masked().Addr()
		if a != near.Addr() && a != first && a != last(near) && !slices.Contains(known, a) && !slices.Contains(out, a) && near.Contains(a) {
			out = append(out, a)
		}
	}
	return out
}

// last returns the last address of a subnet, which in IPv4 is the broadcast address.
func last(p netip.Prefix) netip.Addr {
	b := p.Masked().Addr().AsSlice()
	for n := p.Bits(); n < len(b)*8; n++ {
		b[n/8] |= 1 << (7 - n%8)
	}
	a, _ := netip.AddrFromSlice(b)
	return a
}

// Proxies returns the MAC addresses that replied for several unused addresses: a router with proxy
// ARP, or a cloud network. A host that replied for only one may really have it.
func (t Tally) Proxies(unused []netip.Addr) (out []netif.MAC) {
	count := map[netif.MAC]int{}
	for _, a := range unused {
		for mac := range t[a] {
			count[mac]++
		}
	}
	for mac, n := range count {
		if n > 1 {
			out = append(out, mac)
		}
	}
	return out
}

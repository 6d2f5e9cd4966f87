package netif

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// Hop is an address on the LAN of an interface. The zero Hop stands for one that cannot be probed.
type Hop struct {
	Dev  string // never a virtual interface, whose MAC address all holders share
	Addr netip.Addr
}

// Hops finds the neighbours through which hosts are reached. It caches the interfaces, so keep it
// only briefly.
type Hops map[int]string

// To returns the neighbour that gets the packets from a local address to a remote one. It is zero if
// there is no route, or none that uses ARP or neighbour discovery.
func (h Hops) To(from ZonedAddr, remote netip.Addr) Hop {
	routes, err := netlink.RouteGetWithOptions(remote.AsSlice(), &netlink.RouteGetOptions{OifIndex: from.Zone, SrcAddr: from.IP.AsSlice()})
	if err != nil || len(routes) == 0 || routes[0].Type != unix.RTN_UNICAST || routes[0].Via != nil {
		return Hop{}
	}
	if gateway, routed := netip.AddrFromSlice(routes[0].Gw); routed {
		remote = gateway.Unmap()
	}
	return h.on(routes[0].LinkIndex, remote)
}

// On returns an address on the LAN of the named interface.
func (h Hops) On(dev string, a netip.Addr) Hop {
	link, err := netlink.LinkByName(dev)
	if err != nil {
		return Hop{}
	}
	return h.on(link.Attrs().Index, a)
}

func (h Hops) on(index int, a netip.Addr) Hop {
	if _, known := h[index]; !known {
		h[index] = probedFrom(index)
	}
	if h[index] == "" {
		return Hop{}
	}
	return Hop{h[index], a.WithZone("")}
}

// probedFrom returns the interface from which to probe the LAN of another, or "" if there is none.
func probedFrom(index int) string {
	link, err := netlink.LinkByIndex(index)
	if err == nil && isStacked(link) {
		link, err = netlink.LinkByIndex(link.Attrs().ParentIndex)
	}
	if err != nil || link.Attrs().EncapType != "ether" || link.Attrs().RawFlags&unix.IFF_NOARP != 0 {
		return ""
	}
	return link.Attrs().Name
}

// isStacked reports whether a link is a macvlan or ipvlan whose parent is in this namespace.
func isStacked(link netlink.Link) bool {
	return (link.Type() == "macvlan" || link.Type() == "ipvlan") && link.Attrs().NetNsID < 0
}

// HopProbe is one round of probes, which changes no host's entry for a virtual address.
type HopProbe struct {
	Hops []Hop
	// Held is an address of this host that is probed last, to find another holder. Zero omits it.
	Held Hop
	// Own is the host's address. It is the sender for the IPv4 hops in its network, and 0.0.0.0 for
	// the others.
	Own     netip.Addr
	Timeout time.Duration // how long to wait for the hops
}

// heldWait is how long another holder may take to reply.
const heldWait = 10 * time.Millisecond

// Run sends the probes, and returns the hops that have replied. They include Held if another host
// has that address too.
func (q *HopProbe) Run() (map[Hop]bool, error) {
	r := hopRound{probers: map[string]*Prober{}, replies: map[Hop]map[MAC]bool{}}
	defer r.close()
	networks := map[string]netip.Prefix{}
	for _, h := range q.Hops {
		if _, known := networks[h.Dev]; !known {
			networks[h.Dev] = networkOf(h.Dev, q.Own)
		}
		var source netip.Addr
		if networks[h.Dev].Contains(h.Addr) {
			source = q.Own
		}
		if err := r.send(source, h); err != nil {
			return nil, err
		}
	}
	if err := r.await(q.Hops, q.Timeout); err != nil {
		return nil, err
	}
	// The LAN may have come back just now, so later replies of hops must not count, and an earlier
	// probe for Held could have been lost.
	replied := map[Hop]bool{}
	for _, h := range q.Hops {
		replied[h] = r.replies[h] != nil
	}
	if q.Held == (Hop{}) {
		return replied, nil
	}
	if err := r.send(netip.Addr{}, q.Held); err != nil {
		return nil, err
	}
	err := r.await(nil, heldWait)
	if holders := r.replies[q.Held]; err == nil && holders != nil {
		err = dropOwn(holders)
		replied[q.Held] = len(holders) > 0
	}
	return replied, err
}

// hopRound has the sockets and the replies of one HopProbe.
type hopRound struct {
	probers map[string]*Prober // by interface
	replies map[Hop]map[MAC]bool
}

func (r *hopRound) close() {
	for _, p := range r.probers {
		go p.Close() // closing a packet socket is slow
	}
}

func (r *hopRound) send(source netip.Addr, to Hop) error {
	if r.probers[to.Dev] == nil {
		p, err := NewProber(to.Dev, to.Addr.Is6())
		if err != nil {
			return err
		}
		r.probers[to.Dev] = p
	}
	return r.probers[to.Dev].ProbeFrom(source, to.Addr)
}

// await collects replies until the timeout, or until all of the hops have replied if any are given.
func (r *hopRound) await(hops []Hop, timeout time.Duration) error {
	silent := func(h Hop) bool { return r.replies[h] == nil }
	for end, last := time.Now().Add(timeout), len(r.probers) == 0; !last; {
		time.Sleep(time.Millisecond / 2)
		last = time.Now().After(end)
		for dev, p := range r.probers {
			if err := p.Drain(func(s Seen) { r.note(dev, s) }); err != nil {
				return err
			}
		}
		last = last || len(hops) > 0 && !slices.ContainsFunc(hops, silent)
	}
	return nil
}

func (r *hopRound) note(dev string, s Seen) {
	if !s.IsReply || !s.ToMe {
		return
	}
	h := Hop{dev, s.Sender}
	if r.replies[h] == nil {
		r.replies[h] = map[MAC]bool{}
	}
	r.replies[h][s.MAC] = true
}

// dropOwn removes the MAC addresses of this host, which replies through a second card on the LAN. It
// keeps those of virtual interfaces, which another holder has too.
func dropOwn(macs map[MAC]bool) error {
	links, err := complete(netlink.LinkList)
	if err != nil {
		return fmt.Errorf("listing interfaces: %w", err)
	}
	for _, l := range links {
		if own := l.Attrs().HardwareAddr; len(own) == len(MAC{}) && !isStacked(l) {
			delete(macs, MAC(own))
		}
	}
	return nil
}

// networkOf returns the network of an interface's address, or the zero Prefix if it has no such
// address.
func networkOf(dev string, own netip.Addr) netip.Prefix {
	link, err := net.InterfaceByName(dev)
	if err != nil || !own.Is4() {
		return netip.Prefix{}
	}
	addresses, _ := link.Addrs() // without them, the probes come from 0.0.0.0
	for _, a := range addresses {
		if p, err := netip.ParsePrefix(a.String()); err == nil && p.Addr() == own {
			return p
		}
	}
	return netip.Prefix{}
}

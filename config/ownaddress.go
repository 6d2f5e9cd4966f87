package config

import (
	"net"
	"net/netip"
	"slices"
	"syscall"

	"github.com/vishvananda/netlink"
)

// A cloud must not move an address on which a node depends. That an address is on the host proves
// nothing, and neither does its position: cloud images and the providers' guides configure floating
// addresses statically, and the kernel lists those before a leased one.

// isOwn reports whether this node depends on an address of an instance.
func (d *decoder) isOwn(i *Instance, a netip.Addr) bool {
	if d.ownAddresses == nil {
		d.ownAddresses = d.findOwnAddresses()
	}
	if d.opt.Own == nil && d.opt.First != nil && slices.Contains(d.opt.First(i.Interface), a) {
		return true
	}
	return d.ownAddresses[a]
}

func (d *decoder) findOwnAddresses() map[netip.Addr]bool {
	own := map[netip.Addr]bool{}
	for _, i := range d.cfg.Instances {
		own[i.UnicastSrcIP] = true
		own[i.McastSrcIP] = true
	}
	if d.opt.Mesh != nil {
		for _, a := range d.opt.Mesh.Bind {
			own[a] = true
		}
	}
	if d.opt.Own != nil {
		for _, a := range d.opt.Own() {
			own[a.Addr] = true
		}
	}
	return own
}

// ownOf implements Options.Own. On lo and on dummy interfaces no address is needed to reach the host.
func ownOf(messages []syscall.NetlinkMessage, links []net.Interface, isDummy func(name string) bool) (own []HostAddress) {
	type family struct {
		index int
		is6   bool
	}
	var global []kernelAddress
	counts := map[family]int{}
	for _, m := range messages {
		if a, ok := parseKernelAddress(m); ok && a.isGlobal && !a.isMarked {
			global = append(global, a)
			counts[family{a.index, a.addr.Is6()}]++
		}
	}
	linkAt := make(map[int]net.Interface, len(links))
	for _, l := range links {
		linkAt[l.Index] = l
	}
	for _, a := range global {
		l, exists := linkAt[a.index]
		if !exists || l.Flags&net.FlagLoopback != 0 || isVirtualMAC(l.HardwareAddr) {
			continue
		}
		// Before Linux 5.18, nodad is the only sign of a virtual address.
		isOnly := counts[family{a.index, a.addr.Is6()}] == 1 && !a.isNoDAD
		if a.isLeased || (isOnly && !isDummy(l.Name)) {
			own = append(own, HostAddress{Interface: l.Name, Addr: a.addr, IsSingle: a.bits == a.addr.BitLen()})
		}
	}
	return own
}

func isDummyLink(name string) bool {
	l, _ := netlink.LinkByName(name) // nil with an error
	_, isDummy := l.(*netlink.Dummy)
	return isDummy
}

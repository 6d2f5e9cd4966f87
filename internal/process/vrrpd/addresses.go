package vrrpd

import (
	"net/netip"
	"slices"
)

// addressesByDev groups addresses by interface, in the order of the configuration.
type addressesByDev []devAddresses

type devAddresses struct {
	dev  string
	vips []netip.Addr
}

func (s addressesByDev) on(dev string) int {
	return slices.IndexFunc(s, func(x devAddresses) bool { return x.dev == dev })
}

// add adds an address on an interface.
func (s *addressesByDev) add(dev string, vip netip.Addr) {
	at := s.on(dev)
	if at < 0 {
		at, *s = len(*s), append(*s, devAddresses{dev: dev})
	}
	(*s)[at].vips = append((*s)[at].vips, vip)
}

// where returns the addresses for which is returns true.
func (s addressesByDev) where(is func(vip netip.Addr) bool) (out addressesByDev) {
	for _, x := range s {
		for _, vip := range x.vips {
			if is(vip) {
				out.add(x.dev, vip)
			}
		}
	}
	return out
}

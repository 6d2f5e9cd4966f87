package dump

import (
	"cmp"
	"net/netip"
	"strconv"
	"strings"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
)

// statics writes static_ipaddress, static_routes, static_rules and
// track_group. Static addresses are always set.
func (d *dumper) statics() {
	d.list("------< Static Addresses >------", texts(d.c.StaticAddresses, func(a *config.Address) string { return d.address(a, nil, true) }))
	d.list("------< Static Routes >------", texts(d.c.StaticRoutes, d.route))
	d.list("------< Static Rules >------", texts(d.c.StaticRules, d.rule))
	d.under("------< Static Track groups >------", each(d.c.TrackGroups, func(g *config.TrackGroup) {
		d.line(" Static Track Group = %s", g.Name)
		d.members(g.Members)
	}))
}

func (d *dumper) members(refs []config.Ref) {
	d.list("   VRRP member instances :", texts(refs, func(m *config.Ref) string { return m.Name }))
}

// addresses formats the addresses of an instance.
func (d *dumper) addresses(list []config.Address, i *config.Instance, held bool) []string {
	return texts(list, func(a *config.Address) string { return d.address(a, i, held) })
}

// prefix formats an address, with its prefix length unless it is a host address.
func prefix(p netip.Prefix) string {
	if p.IsSingleIP() {
		return p.Addr().String()
	}
	return p.String()
}

// address formats an address as keepalived does in both .data and .json. i is nil for a static
// address, and held says that it is configured on its interface.
func (d *dumper) address(a *config.Address, i *config.Instance, held bool) string {
	var b strings.Builder
	if a.Peer.IsValid() {
		b.WriteString(a.Prefix.Addr().String() + phrase.Either(a.Peer.IsSingleIP(), "", "/"+strconv.Itoa(a.Peer.Bits())))
	} else {
		b.WriteString(prefix(a.Prefix))
	}
	word(&b, " brd ", addr(Broadcast(a)))
	dev, base := d.addressDevice(a, i)
	b.WriteString(" dev " + dev + base)
	b.WriteString(phrase.Either(a.UseVMAC && !carried(a, i), " use_vmac", ""))
	b.WriteString(" scope " + scopeName(a.Scope))
	word(&b, " label ", a.Label)
	word(&b, " peer ", phrase.Either(a.Peer.IsValid(), a.Peer.String(), ""))
	b.WriteString(phrase.Either(a.Home, " home", ""))
	b.WriteString(phrase.Either(a.DAD, " -nodad", ""))
	b.WriteString(phrase.Either(a.ManageTemp, " mngtmpaddr", ""))
	b.WriteString(phrase.Either(a.NoPrefixRoute, " noprefixroute", ""))
	b.WriteString(phrase.Either(a.AutoJoin, " autojoin", ""))
	b.WriteString(phrase.Either(a.NoTrack, " no_track", ""))
	word(&b, " track_group ", a.TrackGroup)
	if a.Prefix.Addr().Is6() {
		b.WriteString(preferred(a, i))
	}
	if held {
		b.WriteString(" set" + phrase.Either(i != nil && !i.Accept, " nftable_set", ""))
	}
	return b.String()
}

// carried reports whether an address is on its instance's VMAC, in which case its own use_vmac has
// no effect.
func carried(a *config.Address, i *config.Instance) bool {
	return i != nil && i.VMAC != nil && (a.Dev == "" || a.Dev == i.Interface) && a.Prefix.Addr().Is4() == (i.Family == config.IPv4)
}

// preferred formats the preferred lifetime of an IPv6 address. By default a host address and a
// pool's address are deprecated, so that they are not used as a source.
func preferred(a *config.Address, i *config.Instance) string {
	pooled := i != nil && i.Pool != "" && a.IsDefaultSource()
	lft := pick(a.PreferredLft, phrase.Either[uint32](a.Prefix.IsSingleIP() || pooled, 0, 0xffffffff))
	switch lft {
	case 0:
		return " deprecated"
	case 0xffffffff:
		return " preferred_lft forever"
	}
	return " preferred_lft " + strconv.FormatUint(uint64(lft), 10)
}

// Broadcast returns an address's broadcast address, which is invalid if there is none.
func Broadcast(a *config.Address) netip.Addr {
	if !a.Prefix.Addr().Is4() {
		return netip.Addr{}
	}
	switch a.BroadcastMode {
	case config.BroadcastAddr:
		return a.Broadcast
	case config.BroadcastClear:
		return a.Prefix.Masked().Addr()
	case config.BroadcastSet:
		return lastIn(a.Prefix)
	case config.BroadcastNone:
	}
	return netip.Addr{}
}

// lastIn is the last address of a prefix's network.
func lastIn(p netip.Prefix) netip.Addr {
	b := p.Addr().AsSlice()
	for bit := p.Bits(); bit < len(b)*8; bit++ {
		b[bit/8] |= 0x80 >> (bit % 8)
	}
	a, _ := netip.AddrFromSlice(b)
	return a
}

// addressDevice returns the interface that carries an address, and the one below it with its
// separator. i is nil for a static address.
func (f *Facts) addressDevice(a *config.Address, i *config.Instance) (dev, base string) {
	if i == nil {
		return cmp.Or(a.Dev, f.c.Global.DefaultInterface), ""
	}
	if f.env.Carrier != nil {
		if dev := f.env.Carrier(i.Name, a.Prefix); dev != "" {
			if x := f.Interface(dev); x != nil && x.Base != "" {
				base = "@" + x.Base
			}
			return dev, base
		}
	}
	if a.Dev != "" && a.Dev != i.Interface {
		return a.Dev, ""
	}
	if dev = f.Device(i); dev != i.Interface {
		base = "@" + i.Interface
	}
	return dev, base
}

// scopeName is the kernel's name of an address scope; -1 is global.
func scopeName(n int) string {
	names := map[int]string{-1: "global", 0: "global", 200: "site", 253: "link", 254: "host", 255: "nowhere"}
	return cmp.Or(names[n], strconv.Itoa(n))
}

package config

import (
	"fmt"
	"math"
	"net/netip"
	"strconv"
	"strings"
)

// parsePrefix parses ADDRESS[/LEN] and keeps the host bits. The length defaults to the whole
// address.
func parsePrefix(s string) (netip.Prefix, error) {
	if !strings.Contains(s, "/") {
		a, err := netip.ParseAddr(s)
		if err != nil || a.Zone() != "" {
			return netip.Prefix{}, fmt.Errorf("%q is not an address", printable(s))
		}
		return netip.PrefixFrom(a, a.BitLen()), nil
	}
	return netip.ParsePrefix(s)
}

// prefix reads ADDRESS[/LEN]. As in keepalived, a length out of range is reported and replaced by
// the whole address.
func (d *decoder) prefix(s *stmt, t Token) (netip.Prefix, bool) {
	t.Text = strings.TrimSuffix(t.Text, "/")
	p, err := parsePrefix(t.Text)
	if err == nil && !strings.Contains(t.Text, "%") {
		return p, true
	}
	host, bits, _ := strings.Cut(t.Text, "/")
	a, aerr := netip.ParseAddr(host)
	if aerr != nil || a.Zone() != "" {
		return netip.Prefix{}, d.failAt(s, t, fmt.Sprintf("%q is not an address", printable(t.Text)), "ADDRESS[/LENGTH], such as 192.0.2.1/24 or 2001:db8::1/64")
	}
	if n, ok := leadingNumber(bits); ok && n >= 0 && n <= int64(a.BitLen()) {
		d.failAt(s, t, fmt.Sprintf("prefix length %q is not a whole number, %d is used", printable(bits), n), "remove what follows it")
		return netip.PrefixFrom(a, int(n)), true
	}
	d.failAt(s, t, fmt.Sprintf("prefix length %q is out of range, %d is used", printable(bits), a.BitLen()), rangeHint(0, int64(a.BitLen())))
	return netip.PrefixFrom(a, a.BitLen()), true
}

type heldOn struct {
	addr netip.Addr
	dev  string
}

func vip(list field[[]Address]) setter {
	return func(d *decoder, l *stmt) {
		a, ok := d.addressLine(l)
		if !ok {
			d.unread(l.kw.Name, l.key.Pos)
			return
		}
		if l.kw.Name == "virtual_ipaddress" && !d.sameFamily(l, l.key, a.Prefix.Addr()) {
			// No peer can hold this address either, so it must not lower the priority as an unread one does.
			d.otherFamily[d.inst] = l.key.Pos
			return
		}
		if a.Prefix.Addr().IsUnspecified() {
			d.advise(l, fmt.Sprintf("%s cannot be added to an interface, so the holder raises an alarm", a.Prefix.Addr()),
				"remove the line on all nodes; to announce a DHCP address, run arping in notify_master")
		}
		at := heldOn{a.Prefix.Addr(), a.Dev}
		if first, twice := d.held[at]; twice {
			d.advise(l, fmt.Sprintf("%s is given twice", a.Prefix.Addr()), "first at "+first.String())
		} else {
			d.held[at] = a.Pos
		}
		*list(d) = append(*list(d), a)
	}
}

func (d *decoder) addressLine(l *stmt) (Address, bool) {
	a := &d.reading
	*a = Address{Scope: -1, Pos: l.key.Pos, Raw: append([]string{l.key.Text}, l.words()...)}
	var ok bool
	if a.Prefix, ok = d.prefix(l, l.key); !ok {
		return *a, false
	}
	if a.Prefix.Addr().Is4In6() {
		return *a, d.failAt(l, l.key, "is in a form that cannot be assigned to an interface", "write IPv4 in dotted notation")
	}
	c := newCursor(d, l)
	isRemark := false
	for c.take(); c.more(); {
		if t := c.take(); !readOption(addressOptions, c, t, a) {
			isRemark = isRemark || beginsRemark(t.Text)
			message := fmt.Sprintf("%q is unknown, ignored", printable(t.Text))
			if isRemark {
				d.problemAt(t.Pos, Warning, d.code(l), l.kw.Name, message, "a comment starts with # or !")
			} else {
				d.failAt(l, t, message, d.table.hint("address", t.Text))
			}
		}
		if c.bad {
			return *a, false
		}
	}
	if a.Peer.IsValid() && a.BroadcastMode != BroadcastNone {
		d.warn(l, "an address with a peer has no broadcast address", "remove brd")
		a.BroadcastMode = BroadcastNone
	}
	if a.Prefix.Addr().Is6() {
		if a.Scope >= 0 {
			d.note(l, "the scope of an IPv6 address is ignored", "remove scope; it follows from the address")
			a.Scope = -1
		}
		if a.Label != "" {
			d.note(l, "the label of an IPv6 address is ignored", "remove label; only IPv4 addresses have one")
			a.Label = ""
		}
	}
	return *a, true
}

var addressOptions = []option[Address]{
	{"dev", "IFNAME", "interface", valued((*cursor).addressDev)},
	{"scope", "global|nowhere|host|link|site|0-255|rt_scopes name", "scope of the address", valued(func(c *cursor, _, v Token, a *Address) { c.d.scope(c.l, v, &a.Scope) })},
	{"broadcast", "ADDR|+|-", "broadcast address; + and - derive it", valued((*cursor).broadcast)},
	{"brd", "ADDR|+|-", "broadcast address; + and - derive it", valued((*cursor).broadcast)},
	{"label", "STRING (<16 chars)", "label in the output of ip", valued(func(c *cursor, _, v Token, a *Address) {
		if a.Label = v.Text; len(v.Text) > 15 {
			c.drop(v, fmt.Sprintf("label %s is too long", printable(v.Text)), "at most 15 characters")
		}
	})},
	{"peer", "ADDR[/LEN]", "address of the other end", valued((*cursor).peer)},
	{"home", "", "marks a home address of mobile IPv6", func(_ *cursor, _ Token, a *Address) { a.Home = true }},
	{"-nodad", "", "the address is usable at once, without duplicate address detection", func(_ *cursor, _ Token, a *Address) { a.DAD = true }},
	{"mngtmpaddr", "", "the kernel derives temporary addresses from it", func(_ *cursor, _ Token, a *Address) { a.ManageTemp = true }},
	{"noprefixroute", "", "no route to the address's network is added", func(_ *cursor, _ Token, a *Address) { a.NoPrefixRoute = true }},
	{"autojoin", "", "the kernel joins the multicast group", func(_ *cursor, _ Token, a *Address) { a.AutoJoin = true }},
	{"no_track", "", "losing this entry does not cause a FAULT", func(_ *cursor, _ Token, a *Address) { a.NoTrack = true }},
	{"preferred_lft", "SECS|forever", "how long the address is preferred for new connections", valued(func(c *cursor, _, v Token, a *Address) {
		lft := uint32(math.MaxUint32)
		if v.Text == "forever" || numberTo(c.d, c.l, v, 0, math.MaxUint32, &lft) {
			a.PreferredLft = &lft
		}
	})},
	{"use_vmac", "[NAME] [MAC]", "the address is on its own virtual interface", (*cursor).addressVMAC},
	{"track_group", "NAME", "instances that go to FAULT if this entry is lost", valued(func(c *cursor, t, v Token, a *Address) {
		if c.static {
			a.TrackGroup = v.Text
		} else {
			c.d.failAt(c.l, t, "belongs to static_ipaddress only", "")
		}
	})},
}

// drop reports why an address is ignored.
func (c *cursor) drop(t Token, reason, hint string) {
	c.d.failAt(c.l, t, reason+", the address is ignored", hint)
	c.bad = true
}

// valued adapts the reader of an option that has a value v.
func valued(read func(c *cursor, t, v Token, a *Address)) func(*cursor, Token, *Address) {
	return func(c *cursor, t Token, a *Address) {
		if !c.more() {
			c.drop(t, t.Text+" has no value", "")
			return
		}
		read(c, t, c.take(), a)
	}
}

func (c *cursor) addressDev(t, v Token, a *Address) {
	switch {
	case !c.d.iface(c.l, v):
		c.bad = true
	case a.Dev != "":
		c.drop(t, "dev is given twice", "keep one of them")
	}
	a.Dev = v.Text
}

func (c *cursor) peer(_, v Token, a *Address) {
	p, ok := c.d.prefix(c.l, v)
	if !ok {
		return
	}
	if familyOf(p.Addr()) != familyOf(a.Prefix.Addr()) {
		c.d.failAt(c.l, v, "is not of the address's family", "")
		return
	}
	if strings.Contains(c.l.key.Text, "/") {
		c.d.fail(c.l, "a length belongs to the peer address, this one is ignored", "ADDRESS peer ADDRESS/LENGTH")
		a.Prefix = netip.PrefixFrom(a.Prefix.Addr(), a.Prefix.Addr().BitLen())
	}
	if strings.Contains(v.Text, "/") {
		c.d.problemAt(v.Pos, divergent, General, c.l.kw.Name, "keepalived does not accept a peer with a prefix length, and sets the address without it", "ADDRESS peer ADDRESS")
	}
	a.Peer = p
}

// addressVMAC reads up to two arguments of use_vmac, a name and a MAC address.
func (c *cursor) addressVMAC(t Token, a *Address) {
	if c.static {
		c.d.failAt(c.l, t, "use_vmac is for virtual addresses only", "")
		return
	}
	a.UseVMAC = true
	for n := 0; n < 2 && c.more() && c.d.table.section["address"][c.all[c.i].Text] == nil; n++ {
		if v := c.take().Text; strings.Count(v, ":") >= 4 {
			a.VMACAddr = v
		} else {
			a.VMACName = v
		}
	}
}

func (c *cursor) broadcast(t, v Token, a *Address) {
	if a.Prefix.Addr().Is6() {
		c.drop(t, "IPv6 has no broadcast address", "remove "+t.Text)
		return
	}
	switch v.Text {
	case "+":
		a.BroadcastMode = BroadcastSet
	case "-":
		a.BroadcastMode = BroadcastClear
	default:
		b, err := netip.ParseAddr(v.Text)
		if err != nil || !b.Is4() {
			c.drop(v, fmt.Sprintf("%q is not a broadcast address", printable(v.Text)), "an IPv4 address, + or -")
			return
		}
		a.BroadcastMode, a.Broadcast = BroadcastAddr, b
	}
	if a.BroadcastMode != BroadcastAddr && a.Prefix.Bits() > 30 {
		c.d.failAt(c.l, v, fmt.Sprintf("a /%d has no broadcast address", a.Prefix.Bits()), "the prefix length must be at most 30")
		a.BroadcastMode = BroadcastNone
	}
}

// scope reads the scope of an address into p. An unknown scope is ignored.
func (d *decoder) scope(l *stmt, v Token, p *int) {
	text, ok := d.ipNumber(scopeNames, v.Text)
	n, err := strconv.Atoi(text)
	if !ok || err != nil {
		d.failAt(l, v, fmt.Sprintf("scope %q is unknown", printable(v.Text)), scopeNames.hint())
		return
	}
	*p = n
}

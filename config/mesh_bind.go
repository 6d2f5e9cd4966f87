package config

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// BindTarget is one argument of bind. Exactly one field is set.
type BindTarget struct {
	Addr      netip.Addr
	Subnet    netip.Prefix // masked
	Interface string
}

// String returns the argument as it is written in mesh.conf.
func (b BindTarget) String() string {
	switch {
	case b.Addr.IsValid():
		return b.Addr.String()
	case b.Subnet.IsValid():
		return b.Subnet.String()
	}
	return b.Interface
}

// BindTargets returns the arguments of bind in their order.
func (m *Mesh) BindTargets() []BindTarget {
	if len(m.BindTo) > 0 {
		return m.BindTo
	}
	var all []BindTarget
	for _, a := range m.Bind {
		all = append(all, BindTarget{Addr: a})
	}
	return all
}

func meshBind(d *decoder, s *stmt, _ Token) {
	for _, t := range s.args {
		target, ok := d.bindTarget(s, t)
		earlier := d.mesh.BindTargets()
		switch {
		case !ok:
		case slices.Contains(earlier, target):
			d.failAt(s, t, target.String()+" is given twice", "the second bind is for a second path")
		case len(earlier) == 2:
			d.failAt(s, t, "is a third address", "bind may be given twice, for two paths")
		default:
			d.mesh.addBind(target)
		}
	}
}

func (m *Mesh) addBind(target BindTarget) {
	if len(m.BindTo) > 0 || !target.Addr.IsValid() {
		m.BindTo = append(m.BindTargets(), target)
	}
	if target.Addr.IsValid() {
		m.Bind = append(m.Bind, target.Addr)
	}
}

func (d *decoder) bindTarget(s *stmt, t Token) (BindTarget, bool) {
	const maxInterfaceName = 15
	// An address with a length, such as 10.0.0.11/24, is that address.
	if p, err := netip.ParsePrefix(t.Text); err == nil && p == p.Masked() && !p.IsSingleIP() {
		return BindTarget{Subnet: p}, true
	}
	isAddressLike := strings.ContainsAny(t.Text, ":/") || strings.Count(t.Text, ".") > 2 || strings.Trim(t.Text, "0123456789.") == ""
	if !isAddressLike {
		isName := len(t.Text) <= maxInterfaceName && strings.Trim(t.Text, alphanumeric+"._-") == ""
		if !isName {
			d.failAt(s, t, fmt.Sprintf("%q is not an address, a subnet or an interface", printable(t.Text)), "such as 10.0.0.11, 10.0.0.0/16 or eth0")
		}
		return BindTarget{Interface: t.Text}, isName
	}
	a, ok := d.address(s, t, 0)
	if ok && (a.IsUnspecified() || a.IsMulticast()) {
		d.failAt(s, t, a.String()+" is not an address of this node", "use one address that the other nodes can reach, its subnet or its interface")
		return BindTarget{}, false
	}
	return BindTarget{Addr: a}, ok
}

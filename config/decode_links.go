package config

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"
)

func useVMAC(d *decoder, s *stmt) {
	v := cmp.Or(d.inst.VMAC, &VMAC{})
	d.inst.VMAC = v
	for i := 0; i < len(s.args); i++ {
		switch t := s.args[i]; {
		case t.Text == "name" || t.Text == "group":
			i++
			if !d.newerWord(s, i, v) {
				return
			}
		case t.Text == "netlink_notify_msg":
			v.NetlinkNotify = true
		case strings.Contains(t.Text, ":"):
			if v.MAC != "" {
				d.failAt(s, t, "there is a MAC address already, this one is ignored", "keep one of them")
			} else if mac, reason := parseMAC(t.Text); reason != "" {
				d.failAt(s, t, fmt.Sprintf("%q %s, it is ignored", printable(t.Text), reason), "5 or 6 bytes, such as 02:00:5e:00:01")
			} else {
				v.MAC = mac.String()
			}
		default:
			d.nameVirtual(s, t, v, "private macvlan")
		}
	}
}

func useIPVlan(d *decoder, s *stmt) {
	v := &VMAC{}
	d.inst.IPVlan = v
	for i := 0; i < len(s.args); i++ {
		t := s.args[i]
		p, err := parsePrefix(t.Text)
		switch {
		case err == nil && v.Addr.IsValid():
			d.failAt(s, t, "there is an address already, this one is ignored", "keep one of them")
		case err == nil:
			v.Addr = p
		case t.Text == "bridge" || t.Text == "private" || t.Text == "vepa":
			if v.Mode != "" {
				d.failAt(s, t, "the mode is "+v.Mode+" already, this one is ignored", "keep one of them")
				continue
			}
			v.Mode = t.Text
		case t.Text == "name" || t.Text == "group":
			i++
			if !d.newerWord(s, i, v) {
				return
			}
		default:
			d.nameVirtual(s, t, v, "l2 ipvlan")
		}
	}
	v.Mode = cmp.Or(v.Mode, "bridge")
}

// newerWord reads the value of the options name and group, which newer keepalived releases added.
func (d *decoder) newerWord(s *stmt, i int, v *VMAC) bool {
	t, ok := d.need(s, i)
	if !ok {
		return false
	}
	d.newer(s, s.args[i-1], s.args[i-1].Text, "2.3.0", "older versions read the word as the interface name, or ignore it")
	if s.args[i-1].Text == "name" {
		v.Name = t.Text
	} else if group, ok := d.ipNumber(groupNames, t.Text); ok {
		v.Group = group
	} else {
		d.failAt(s, t, fmt.Sprintf("interface group %q is not known, it is ignored", printable(t.Text)), groupNames.hint())
	}
	return true
}

// nameVirtual reads the name of an interface that the instance creates. An existing interface is
// accepted only if it is of the same kind, as a previous daemon may have left it.
func (d *decoder) nameVirtual(s *stmt, t Token, v *VMAC, kind string) {
	user := d.virtual[t.Text]
	switch {
	case v.Name != "":
		d.failAt(s, t, fmt.Sprintf("the interface is already named %s; %q is ignored", v.Name, printable(t.Text)), "keep one name")
	case len(t.Text) >= 16 || t.Text == "" || t.Text == "." || t.Text == ".." || strings.ContainsAny(t.Text, "/:"+blanks):
		d.failAt(s, t, fmt.Sprintf("%q is not an interface name", printable(t.Text)), "at most 15 characters, without / and blanks")
	case user != nil:
		d.failAt(s, t, fmt.Sprintf("%s is the interface of vrrp_instance %s, the name is ignored", t.Text, user.Name), "choose a unique name")
	case t.Text == d.inst.Interface:
		d.failAt(s, t, fmt.Sprintf("%s is the parent interface, the name is ignored", t.Text), "choose a name that no interface has")
	case d.ifaces[t.Text] && d.opt.LinkKind != nil && d.opt.LinkKind(t.Text) != kind:
		d.failAt(s, t, fmt.Sprintf("there is an interface %s that is not a %s, the name is ignored", t.Text, kind), "choose a name that no interface has")
	default:
		v.Name = t.Text
		d.virtual[t.Text] = d.inst
	}
}

// parseMAC parses a MAC address of six bytes, or of five to which the VRID is appended. As in
// keepalived, a byte may have one digit, and a trailing colon is allowed. wrong says why the
// address is unusable.
func parseMAC(text string) (mac net.HardwareAddr, wrong string) {
	parts := strings.Split(text, ":")
	if len(parts) == 6 && parts[5] == "" {
		parts = parts[:5]
	}
	for _, p := range parts {
		n, err := strconv.ParseUint(p, 16, 8)
		if err != nil || len(p) > 2 {
			return nil, "is not a MAC address"
		}
		mac = append(mac, byte(n))
	}
	switch {
	case len(mac) != 5 && len(mac) != 6:
		return nil, "is not a MAC address"
	case mac[0]&1 != 0:
		return nil, "is a multicast address"
	case bytes.HasPrefix(mac, []byte{0, 0, 0x5e, 0, 1}), bytes.HasPrefix(mac, []byte{0, 0, 0x5e, 0, 2}):
		return nil, "is the standard VRRP MAC address, which use_vmac uses by default"
	}
	return mac, ""
}

// The small blocks of the top level.

func linkBeatLine(d *decoder, l *stmt) {
	b := LinkBeat{Interface: l.key.Text}
	if len(l.args) > 0 {
		b.Method = strings.ToUpper(l.args[0].Text)
		if !slices.Contains([]string{"MII", "ETHTOOL", "IOCTL"}, b.Method) {
			d.failAt(l, l.args[0], fmt.Sprintf("%q is unknown", printable(l.args[0].Text)), "MII, ETHTOOL or IOCTL")
			b.Method = ""
		}
	}
	if d.ifaces != nil && !d.ifaces[b.Interface] {
		d.missingInterface(l.key.Pos, NoLink, d.path(1), l.kw.Name, b.Interface)
	}
	d.cfg.LinkBeat = append(d.cfg.LinkBeat, b)
}

func upDownLine(d *decoder, l *stmt) {
	u := UpDownDelay{Interface: l.key.Text, Pos: l.key.Pos}
	if d.ifaces != nil && !d.ifaces[u.Interface] && d.cfg.Global.DynamicInterfaces == DynamicOff {
		d.missingInterface(l.key.Pos, NoLink, d.path(1), l.kw.Name, u.Interface)
		if len(l.args) == 0 {
			return
		}
	}
	if len(l.args) == 0 {
		d.advise(l, "has no delay, the line is ignored", "INTERFACE DOWN [UP], in seconds")
		return
	}
	var ok bool
	if u.Down, ok = d.seconds(l, l.args[0], time.Second, 0, 255); !ok {
		return
	}
	if len(l.args) > 1 {
		if u.Up, ok = d.seconds(l, l.args[1], time.Second, 0, 255); !ok {
			return
		}
	}
	d.cfg.UpDownDelays = append(d.cfg.UpDownDelays, u)
}

func beginTrackGroup(d *decoder, s *stmt) {
	if !d.ownName(s, ", this one is ignored") {
		return
	}
	d.tg = &TrackGroup{Name: s.args[0].Text, Pos: s.key.Pos}
	d.opened = &d.tg.Block
	d.cfg.TrackGroups = append(d.cfg.TrackGroups, d.tg)
}

// refs adds every word of a line to a list of references.
func refs(list field[[]Ref]) setter {
	return func(d *decoder, l *stmt) {
		for _, t := range append([]Token{l.key}, l.args...) {
			*list(d) = append(*list(d), Ref{nameOf(t.Text), t.Pos})
		}
	}
}

func beginGARPGroup(d *decoder, s *stmt) {
	d.garp = &GARPGroup{Pos: s.key.Pos}
	d.opened = &d.garp.Block
	d.cfg.GARPGroups = append(d.cfg.GARPGroups, d.garp)
}

// garpGroupOwn reads one "interface" line. The keyword may be repeated.
func garpGroupOwn(d *decoder, s *stmt, t Token) {
	switch {
	case !d.iface(s, t), !d.garpInterface(t.Text, s.key.Pos):
	case d.garp.Interface == "":
		d.garp.Interface = t.Text
	default:
		d.garp.Interfaces = append(d.garp.Interfaces, Ref{Name: t.Text, Pos: t.Pos})
	}
}

func endGARPInterfaces(d *decoder) {
	if len(d.garpNames) == 0 {
		d.problemAt(d.closed, Warning, General, "interfaces", "the block is empty", "one interface per line")
	}
	for _, r := range d.garpNames {
		if d.ifaces != nil {
			d.ifaceRefs = append(d.ifaceRefs, ifaceRef{r.Name, d.closed, "garp_group", "interfaces", NoInterface})
		}
		if d.garpInterface(r.Name, d.closed) {
			d.garp.Interfaces = append(d.garp.Interfaces, r)
		}
	}
	d.garpNames = nil
}

// garpInterface puts an interface into the open garp_group, unless it is in one.
func (d *decoder) garpInterface(name string, at Pos) bool {
	if g := d.garpOf[name]; g != nil {
		d.problemAt(at, Error, General, "garp_group", name+" is in a garp_group already", "the first one is used, at "+g.Pos.String())
		return false
	}
	d.garpOf[name] = d.garp
	return true
}

func endGARPGroup(d *decoder) {
	if g := d.garp; !g.Has("garp_interval") && !g.Has("gna_interval") {
		d.problemAt(d.closed, Error, General, "garp_group", "sets no interval, it is removed", "garp_interval or gna_interval")
		maps.DeleteFunc(d.garpOf, func(_ string, of *GARPGroup) bool { return of == g })
		d.cfg.GARPGroups = d.cfg.GARPGroups[:len(d.cfg.GARPGroups)-1]
	}
}

func beginSSL(d *decoder, s *stmt) {
	if first := d.cfg.SSL; first != nil {
		d.warn(s, "is given twice, this one is used", "first at "+first.Pos.String())
	}
	d.cfg.SSL = &SSL{Pos: s.key.Pos}
	d.opened = &d.cfg.SSL.Block
}

package config

import (
	"cmp"
	"fmt"
	"math"
	"net/netip"
	"strconv"
	"strings"
	"time"
)

func beginServer(d *decoder, s *stmt) {
	v := &VirtualServer{Pos: s.key.Pos, Quorum: 1, Weight: 1}
	d.vs = v
	v.name = strings.Join(s.words(), " ")
	d.skip = true
	kind, n := s.arg(0).Text, Token{}
	if kind == "fwmark" || kind == "group" {
		var ok bool
		if n, ok = d.need(s, 1); !ok {
			return
		}
	}
	switch kind {
	case "fwmark":
		if !numberTo(d, s, n, 1, math.MaxUint32, &v.FwMark) {
			d.skip, d.opened = false, &v.Block // parsed for its errors, then dropped
			return
		}
	case "group":
		v.Group = n.Text
	default:
		e, ok := d.endpoint(s)
		if !ok {
			return
		}
		v.Addr, v.Port, v.Family = e.Addr, e.Port, familyOf(e.Addr)
	}
	d.skip, d.opened = false, &v.Block
	d.cfg.VirtualServers = append(d.cfg.VirtualServers, v)
}

// endpoint reads ADDRESS [PORT].
func (d *decoder) endpoint(s *stmt) (Endpoint, bool) {
	t, ok := d.need(s, 0)
	if !ok {
		return Endpoint{}, false
	}
	if host, _, masked := strings.Cut(t.Text, "/"); masked {
		d.advise(s, "a server is one address, the length is ignored", host)
		t.Text = host
	}
	a, ok := d.address(s, t, 0)
	if !ok {
		return Endpoint{}, false
	}
	e := Endpoint{Addr: a}
	return e, len(s.args) < 2 || numberTo(d, s, s.args[1], 0, 65535, &e.Port)
}

func endServer(d *decoder) {
	v := d.vs
	fwmark := v.FwMark != 0
	switch {
	case fwmark && v.Protocol != "":
		d.problemAt(v.Pos, Note, General, "protocol", "is ignored for a firewall mark", "remove it")
		v.Protocol = ""
	case !fwmark && v.Protocol == "" && v.Group == "":
		d.problemAt(v.Pos, Warning, General, "protocol", "is not given, UDP is used", "protocol TCP, UDP or SCTP")
		v.Protocol = "UDP"
	}
	if v.Forward.Method == "" {
		d.problemAt(v.Pos, Warning, General, "lvs_method", "is not given, NAT is used", "lvs_method NAT, DR or TUN")
		v.Forward.Method = MethodNAT
	}
}

var (
	familyWords = map[string]Family{"inet": IPv4, "inet6": IPv6}
	familyNames = [...]string{IPv4: "inet", IPv6: "inet6"}
)

func ipFamily(d *decoder, s *stmt, t Token) {
	family, known := familyWords[t.Text]
	switch {
	case !known:
		d.failAt(s, t, fmt.Sprintf("%q is unknown", printable(t.Text)), "inet or inet6")
	case d.vs.Family != FamilyUnset && d.vs.Family != family:
		d.failAt(s, t, "is not the family of the virtual server's address, it is ignored", "remove it")
	default:
		d.vs.Family = family
	}
}

// inetAton reports whether C's inet_aton accepts s, which is one to four numbers of which the last
// fills the remaining bytes.
func inetAton(s string) bool {
	parts := strings.Split(s, ".")
	if len(parts) > 4 {
		return false
	}
	for i, p := range parts {
		bits := 8
		if i == len(parts)-1 {
			bits = 8 * (4 - i)
		}
		if _, err := strconv.ParseUint(p, 0, bits); err != nil || strings.Contains(p, "_") {
			return false
		}
	}
	return true
}

var schedulers = []string{"rr", "wrr", "lc", "wlc", "lblc", "sh", "mh", "dh", "fo", "ovf", "lblcr", "sed", "nq", "twos"}

func scheduler(f field[string]) codec {
	return optional(f, quote, oneValue(oneOf(f, "scheduler ", "one of "+strings.Join(schedulers, ", "), schedulers)))
}

func hashed(d *decoder, s *stmt) { d.note(s, "is ignored", "remove it") }

func serverFlag(d *decoder, s *stmt) {
	if sched, _, dep := strings.Cut(s.key.Text, "-"); dep && (sched == "sh" || sched == "mh") && d.vs.Scheduler != sched {
		d.fail(s, "needs scheduler "+sched+" named before it", "put lvs_sched "+sched+" first")
		return
	}
	d.vs.Flags = append(d.vs.Flags, s.key.Text)
}

func forwardTo(f field[Forward]) codec {
	return optional(f, forwardText, func(d *decoder, s *stmt) {
		if fw, ok := d.forward(s); ok {
			*f(d) = fw
		}
	})
}

func optForwardTo(f field[*Forward]) codec {
	return optional(f, pointed(forwardText), forwardTo(made(f)).read)
}

// forward reads NAT, DR or TUN with its tunnel options. Invalid options give a plain IPIP tunnel.
func (d *decoder) forward(s *stmt) (Forward, bool) {
	t, ok := d.need(s, 0)
	if !ok {
		return Forward{}, false
	}
	switch t.Text {
	case MethodNAT, MethodDR:
		if len(s.args) > 1 {
			d.failAt(s, s.args[1], fmt.Sprintf("%q is unknown", printable(s.args[1].Text)), "options are for TUN only")
		}
		return Forward{Method: t.Text}, true
	case MethodTUN:
		if fw, ok := d.tunnel(s); ok {
			return fw, true
		}
		return Forward{Method: MethodTUN, Tunnel: "ipip"}, true
	}
	return Forward{}, d.failAt(s, t, fmt.Sprintf("forwarding method %q is unknown", printable(t.Text)), "NAT, DR or TUN")
}

func (d *decoder) tunnel(s *stmt) (Forward, bool) {
	fw := Forward{Method: MethodTUN, Tunnel: "ipip"}
	for i := 1; i < len(s.args); i++ {
		a := s.args[i]
		if (a.Text == "type" || a.Text == "port") && i+1 == len(s.args) {
			return fw, d.failAt(s, a, a.Text+" has no value", "")
		}
		switch a.Text {
		case "type":
			i++
			v := s.args[i]
			if v.Text != "ipip" && v.Text != "gue" && v.Text != "gre" {
				return fw, d.failAt(s, v, fmt.Sprintf("tunnel type %q is unknown", printable(v.Text)), "ipip, gue or gre")
			}
			fw.Tunnel = v.Text
		case "port":
			i++
			if !numberTo(d, s, s.args[i], 1, 65535, &fw.Port) {
				return fw, false
			}
		case "nocsum", "csum", "remcsum":
			fw.Csum = a.Text
		default:
			return fw, d.failAt(s, a, fmt.Sprintf("%q is unknown", printable(a.Text)), "type, port, nocsum, csum or remcsum")
		}
	}
	switch {
	case fw.Tunnel == "gue" && fw.Port == 0:
		d.fail(s, "a gue tunnel needs a port", "port N")
	case fw.Tunnel != "gue" && fw.Port != 0:
		d.fail(s, "port is for gue tunnels only", "")
	case fw.Tunnel == "ipip" && fw.Csum != "", fw.Tunnel == "gre" && fw.Csum == "remcsum":
		d.fail(s, fw.Csum+" is not possible with "+fw.Tunnel, "")
	default:
		return fw, true
	}
	return fw, false
}

// usualPersistence is the default persistence timeout.
const usualPersistence = 360 * time.Second

func persistence(d *decoder, s *stmt) {
	if len(s.args) == 0 {
		d.vs.Persistence = usualPersistence
		return
	}
	if n, ok := d.number(s, s.args[0], 1, 2678400); ok {
		d.vs.Persistence = time.Duration(n) * time.Second
	}
}

// granularity reads persistence_granularity, which also enables persistence.
func granularity(d *decoder, s *stmt, t Token) {
	valid := inetAton(t.Text)
	if d.vs.Family == IPv6 || d.vs.Family == FamilyUnset && !strings.Contains(t.Text, ".") {
		n, err := strconv.Atoi(t.Text)
		valid = err == nil && n >= 1 && n <= 128 && t.Text[0] != '+'
	}
	if !valid {
		d.failAt(s, t, fmt.Sprintf("%q is not a netmask", printable(t.Text)), "such as 255.255.255.0; for IPv6 a length of 1 to 128")
		return
	}
	d.vs.Granularity = t.Text
	d.vs.Persistence = cmp.Or(d.vs.Persistence, usualPersistence)
}

func protocolArg(d *decoder, s *stmt, t Token) {
	switch u := strings.ToUpper(t.Text); u {
	case "TCP", "UDP", "SCTP":
		d.vs.Protocol = u
	default:
		d.failAt(s, t, fmt.Sprintf("%q is unknown", printable(t.Text)), "TCP, UDP or SCTP")
	}
}

func sorryServer(d *decoder, s *stmt) {
	e, ok := d.endpoint(s)
	if ok && d.vs.Family != FamilyUnset && familyOf(e.Addr) != d.vs.Family && d.vs.Forward.Method != MethodTUN {
		d.fail(s, fmt.Sprintf("%s is not of the virtual server's family, it is ignored", e.Addr), "")
		return
	}
	if ok {
		d.vs.SorryServer = &e
	}
}

// afterSorry wraps a keyword that needs a sorry_server before it.
func afterSorry(then codec) codec {
	read := then.read
	then.read = func(d *decoder, s *stmt) {
		if d.vs.SorryServer == nil {
			d.fail(s, "has no sorry_server before it, it is ignored", "put sorry_server first")
			return
		}
		read(d, s)
	}
	return then
}

func beginRealServer(d *decoder, s *stmt) {
	d.rsBlock, d.rsTiming, d.rsExtras = Block{Pos: s.key.Pos, Seen: d.rsBlock.Seen[:0]}, Timing{}, RealServerExtras{}
	d.rs = &d.rsWork
	d.rsWork = RealServer{Weight: -1, SMTPAlert: true, Timing: &d.rsTiming, RealServerExtras: &d.rsExtras}
	e, ok := d.endpoint(s)
	if !ok {
		d.skip = true
		return
	}
	d.rs.Endpoint = e
	d.opened = &d.rsBlock
}

func endRealServer(d *decoder) {
	r := new(*d.rs) // copy it out of the decoder's scratch space
	r.Site = d.site(&d.rsBlock, d.closed)
	r.smtpGiven = d.rsBlock.Has("smtp_alert")
	r.Timing = d.share(d.rsTiming)
	r.RealServerExtras = orShared(d.rsExtras, noRealServerExtras)
	if r.Weight < 0 {
		r.Weight = d.vs.Weight
	}
	r.Port = cmp.Or(r.Port, d.vs.Port)
	d.vs.RealServers = append(d.vs.RealServers, r)
}

func beginServerGroup(d *decoder, s *stmt) {
	d.vsg = &VirtualServerGroup{Pos: s.key.Pos}
	d.vsg.Name = d.begin(s, &d.vsg.Block)
	if len(s.args) > 1 {
		d.problemAt(s.args[1].Pos, Error, MissingArgument, s.kw.Name, "has more than one name", "virtual_server_group NAME { ... }")
		d.skip = true
	}
}

func endServerGroup(d *decoder) {
	g := d.vsg
	if len(g.Entries) == 0 {
		d.problemAt(d.closed, Error, General, "virtual_server_group", "is empty, it is removed", "ADDRESS PORT or fwmark N")
		return
	}
	var has [IPv6 + 1]bool
	for _, e := range g.Entries {
		has[e.Family] = true
	}
	if has[FamilyUnset] && has[IPv4] && has[IPv6] {
		d.problemAt(d.closed, Error, General, "virtual_server_group", "has both families and a mark without one, it is removed", "fwmark N inet or fwmark N inet6")
		return
	}
	if first, ok := d.define("virtual_server_group", Token{Text: g.Name, Pos: g.Pos}); !ok {
		d.problemAt(g.Pos, lossy, OursOnly, "virtual_server_group", g.Name+" is already defined, this one is ignored", "first defined at "+first.String())
		return
	}
	d.cfg.VirtualServerGroups = append(d.cfg.VirtualServerGroups, g)
}

// groupEntryLine reads ADDRESS[/LEN] [PORT], FIRST-LAST [PORT] or fwmark N.
func groupEntryLine(d *decoder, l *stmt) {
	var e GroupEntry
	if l.key.Text == "fwmark" {
		t, ok := d.need(l, 0)
		if !ok || !numberTo(d, l, t, 1, math.MaxUint32, &e.FwMark) {
			return
		}
		family := l.arg(1)
		if e.Family, ok = familyWords[family.Text]; !ok && family.Text != "" {
			d.failAt(l, family, fmt.Sprintf("%q is unknown, the mark is ignored", printable(family.Text)), "inet or inet6")
			return
		}
		d.vsg.Entries = append(d.vsg.Entries, e)
		return
	}
	first, last, isRange := strings.Cut(l.key.Text, "-")
	var err error
	if e.Prefix, err = parsePrefix(first); err != nil || e.Prefix.Bits() == 0 {
		d.fail(l, fmt.Sprintf("%q is not an address or a range", printable(l.key.Text)), "ADDRESS[/LEN], FIRST-LAST or fwmark N")
		return
	}
	e.First, e.Last, e.Family = e.Prefix.Addr(), e.Prefix.Addr(), familyOf(e.Prefix.Addr())
	if e.Prefix != e.Prefix.Masked() {
		d.fail(l, fmt.Sprintf("%s has host bits", e.Prefix), "write "+e.Prefix.Masked().String())
		return
	}
	if isRange {
		if e.Last, err = rangeEnd(e.First, last); err != nil {
			d.fail(l, err.Error(), "FIRST-LAST, or FIRST and the last part of LAST")
			return
		}
	}
	if len(l.args) > 0 && !numberTo(d, l, l.args[0], 0, 65535, &e.Port) {
		return
	}
	d.vsg.Entries = append(d.vsg.Entries, e)
}

// rangeEnd returns the last address of a range. It is written in full, or as the last octet (IPv4,
// decimal) or group (IPv6, hexadecimal).
func rangeEnd(first netip.Addr, end string) (netip.Addr, error) {
	if a, err := netip.ParseAddr(end); err == nil {
		if a.BitLen() != first.BitLen() || a.Less(first) {
			return a, fmt.Errorf("%s to %s is not a range", first, a)
		}
		return a, nil
	}
	b, part, base, bits := first.AsSlice(), 1, 10, 8
	if first.Is6() {
		part, base, bits = 2, 16, 16
	}
	n, err := strconv.ParseUint(end, base, bits)
	for i := range part {
		b[len(b)-1-i] = byte(n >> (8 * i))
	}
	last, _ := netip.AddrFromSlice(b)
	if err != nil || !first.Less(last) {
		return first, fmt.Errorf("%q is not the end of a range", printable(end))
	}
	return last, nil
}

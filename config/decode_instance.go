package config

import (
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

func beginInstance(d *decoder, s *stmt) {
	d.group = nil
	d.inst = &Instance{Pos: s.key.Pos, UnicastTTL: -1, Accept: true}
	if d.held == nil || len(d.held) > 64 {
		d.held = map[heldOn]Pos{}
	}
	clear(d.held)
	if !d.ownName(s, "") {
		return
	}
	d.inst.Name = nameOf(s.args[0].Text)
	d.opened = &d.inst.Block
	d.cfg.Instances = append(d.cfg.Instances, d.inst)
}

// ownName reports whether a block has exactly one name and that name is new. Otherwise the block is
// skipped.
func (d *decoder) ownName(s *stmt, consequence string) bool {
	d.skip = true
	if len(s.args) != 1 {
		d.fail(s, "must have one name, it is ignored", s.kw.Name+" NAME { ... }")
	} else if first, ok := d.define(s.kw.Name, Token{Text: nameOf(s.args[0].Text), Pos: s.args[0].Pos}); !ok {
		d.fail(s, s.args[0].Text+" is already defined"+consequence, "first defined at "+first.String())
	} else {
		d.skip = false
	}
	return !d.skip
}

func state(d *decoder, s *stmt, t Token) {
	first, _ := d.inst.At("state")
	to, known := Backup, t.Text == "BACKUP"
	if t.Text == "MASTER" {
		to, known = Master, true
	}
	switch {
	case !known:
		severity := Error
		if meansBackup(t.Text) {
			severity = Warning
		}
		d.problemAt(t.Pos, severity, d.code(s), s.kw.Name, fmt.Sprintf("%q is unknown, taken as BACKUP", printable(t.Text)), "MASTER or BACKUP")
	case to == Master && d.inst.State == Backup:
		d.advise(s, "is given twice, MASTER is used", "first at "+first.String())
	case to == Backup && d.inst.State == Master:
		d.warn(s, "is given twice, BACKUP is ignored", "first at "+first.String())
		return
	}
	d.inst.State = to
}

// priority reads 1 to 255. Any other value is replaced by a backup's default.
func priority(d *decoder, s *stmt) {
	d.inst.Priority = 100
	readPriority(d, s)
}

var readPriority = num(1, 255, func(d *decoder) *int { return &d.inst.Priority }).read

// virtualRouterID reads the VRID. An instance without a valid one is ignored.
func virtualRouterID(d *decoder, s *stmt, t Token) {
	n, err := strconv.Atoi(trimLeft(t.Text))
	if err != nil || n < 1 || n > 255 {
		d.reportHere(Problem{
			Pos: t.Pos, Severity: Error, Code: d.code(s), Kind: KindInstanceIgnored, Keyword: s.kw.Name,
			Message: fmt.Sprintf("%q is not a valid VRID, the instance is ignored", printable(t.Text)),
			Hint:    "must be 1 to 255, the same on all peers",
		})
		return
	}
	d.inst.VRID = n
}

// protocolVersion reads 2 or 3. After IPv6 addresses only 3 is valid.
func protocolVersion(d *decoder, s *stmt, t Token) {
	n, ok := d.number(s, t, 2, 3)
	switch {
	case !ok:
	case d.inst.Version != 0 && d.inst.Version != int(n):
		d.failAt(s, t, fmt.Sprintf("is already set to %d, this line is ignored", d.inst.Version), "give it once")
	case n == 2 && d.inst.Family == IPv6:
		d.failAt(s, t, "conflicts with the IPv6 addresses before it, it is ignored", "version 3")
	default:
		d.inst.Version = int(n)
	}
}

func authPass(d *decoder, s *stmt, t Token) {
	pass := t.Text
	if len(pass) > 8 {
		d.reportHere(Problem{
			Pos: t.Pos, Severity: Warning, Code: General, Kind: KindPasswordTruncated, Keyword: s.kw.Name,
			Message: "is longer than 8 characters, the rest is ignored",
			Hint:    "VRRP carries 8 bytes; keepalived truncates it too, so peers still agree",
		})
		pass = pass[:8]
	}
	d.inst.Auth.Pass = pass
}

// sourceIP reads an address that must fit the instance's family.
func sourceIP(f field[netip.Addr]) codec {
	return optional(f, valueText, withValue(func(d *decoder, s *stmt, t Token) {
		if a, ok := d.address(s, t, 0); ok && d.sameFamily(s, t, a) {
			*f(d) = a
		}
	}))
}

// sameFamily sets the instance's family from its first address, and checks later ones against it.
func (d *decoder) sameFamily(s *stmt, t Token, a netip.Addr) bool {
	fam := familyOf(a)
	if d.inst.Family == FamilyUnset {
		d.inst.Family = fam
	}
	if d.inst.Family != fam {
		return d.failAt(s, t, fmt.Sprintf("%s is not an IPv%d address, as the instance's others are; ignored", a, d.inst.Family), "use a second vrrp_instance for the other family, or virtual_ipaddress_excluded")
	}
	return true
}

func familyOf(a netip.Addr) Family {
	if a.Is4() {
		return IPv4
	}
	return IPv6
}

func unicastPeer(d *decoder, l *stmt) {
	if host, _, masked := strings.Cut(l.key.Text, "/"); masked {
		d.advise(l, "a peer is one address, the length is ignored", host)
		l.key.Text = host
	}
	a, ok := d.address(l, l.key, 0)
	if !ok || !d.sameFamily(l, l.key, a) {
		return
	}
	p := UnicastPeer{Addr: a, MaxTTL: 255, Pos: l.key.Pos}
	for i := 0; i < len(l.args); i += 2 {
		word := l.args[i]
		v := map[string]*int{"min_ttl": &p.MinTTL, "max_ttl": &p.MaxTTL}[word.Text]
		if v == nil || i+1 == len(l.args) {
			d.failAt(l, word, fmt.Sprintf("%q is ignored", printable(word.Text)), "min_ttl N or max_ttl N; one peer on each line")
			break
		}
		p.HasTTL = numberTo(d, l, l.args[i+1], 0, 255, v) || p.HasTTL
	}
	if p.MinTTL > p.MaxTTL {
		d.fail(l, fmt.Sprintf("min_ttl %d is above max_ttl %d", p.MinTTL, p.MaxTTL), "")
	}
	if slices.ContainsFunc(d.inst.UnicastPeers, func(o UnicastPeer) bool { return o.Addr == a }) {
		d.advise(l, fmt.Sprintf("%s is given twice", a), "")
		return
	}
	d.inst.UnicastPeers = append(d.inst.UnicastPeers, p)
}

// hmacKeyText validates a key of auth_hmac. A key file is checked when it is used.
func hmacKeyText(spec string) (problem string) {
	if strings.HasPrefix(spec, "file:") {
		return ""
	}
	n := len(spec)
	if digits, ok := strings.CutPrefix(spec, "hex:"); ok {
		switch {
		case strings.Trim(digits, hexDigits) != "":
			return "is not hexadecimal"
		case len(digits)%2 != 0:
			return "has an odd number of hexadecimal digits"
		}
		n = len(digits) / 2
	}
	if n < 32 || n > 64 {
		return fmt.Sprintf("has %d bytes", n)
	}
	return ""
}

func nativeIPv6(d *decoder, s *stmt) {
	if d.inst.Family == IPv4 {
		d.fail(s, "comes after IPv4 addresses", "put it first, or remove it")
		return
	}
	d.inst.NativeIPv6, d.inst.Family = true, IPv6
}

func vrfArg(d *decoder, s *stmt, t Token) {
	switch {
	case d.inst.Interface != "":
		d.fail(s, "conflicts with interface, it is ignored", "keep one of them")
	case d.iface(s, t):
		d.inst.VRF = t.Text
	}
}

func debugLevel(d *decoder, s *stmt, t Token) { numberTo(d, s, t, 0, 4, &d.inst.Debug) }

func notifyDeleted(d *decoder, s *stmt) {
	if len(s.args) == 0 {
		d.inst.Notify.DeletedBare = true
		return
	}
	script(func(d *decoder) **ScriptSpec { return &d.inst.Notify.Deleted }).read(d, s)
}

func lvsSyncInterface(d *decoder, s *stmt, t Token) {
	d.warn(s, "is deprecated", "use lvs_sync_daemon in global_defs")
	d.inst.LVSSyncInterface = t.Text
}

func timerExpired(d *decoder, s *stmt) {
	d.inst.TimerExpiredBackup = 254
	if len(s.args) > 0 {
		numberTo(d, s, s.args[0], 1, 254, &d.inst.TimerExpiredBackup)
	}
}

func beginHMAC(d *decoder, _ *stmt) {
	d.inst.HMAC = &HMAC{AntiReplay: "time", Mode: "enforce"}
	keepBlock(d, nil)
}

func hmacKey(d *decoder, s *stmt, t Token) {
	v, ok := d.need(s, 1)
	if !ok {
		return
	}
	if problem := hmacKeyText(v.Text); problem != "" {
		d.problemAt(v.Pos, Error, OursOnly, s.kw.Name, "the key "+problem+", it is ignored", "32 to 64 bytes: as characters, hex:DIGITS or file:PATH")
		return
	}
	if n, ok := d.number(s, t, 1, 255); ok {
		d.inst.HMAC.Keys = append(d.inst.HMAC.Keys, HMACKey{ID: int(n), Spec: v.Text, Pos: s.key.Pos})
	}
}

func endHMAC(d *decoder) {
	h := d.inst.HMAC
	if !h.usable() {
		d.problemAt(d.top().pos, Error, OursOnly, "auth_hmac", fmt.Sprintf("active_key %d is not defined, the extension is off", h.ActiveKey), "add a key line with that id")
	}
	if d.inst.Has("authentication") {
		d.problemAt(d.top().pos, Error, OursOnly, "auth_hmac", "excludes authentication", "keep one of the two")
	}
}

// usable reports whether the active signing key is defined.
func (h *HMAC) usable() bool {
	return slices.ContainsFunc(h.Keys, func(k HMACKey) bool { return k.ID == h.ActiveKey })
}

func beginSyncGroup(d *decoder, s *stmt) {
	if !d.ownName(s, "") {
		return
	}
	d.group = &SyncGroup{Pos: s.key.Pos, Name: nameOf(s.args[0].Text)}
	d.opened = &d.group.Block
	d.cfg.SyncGroups = append(d.cfg.SyncGroups, d.group)
}

package config

import (
	"fmt"
	"io/fs"
	"maps"
	"math"
	"net/netip"
	"path"
	"slices"
	"strconv"
	"strings"
)

// nameKind is a set of names for numbers, such as routing tables. iproute2 defines them in files,
// and known holds the built-in names for numbers that no file names.
type nameKind struct {
	word   string
	file   string // empty if there are only the built-in names
	lo, hi uint64
	known  map[string]uint32
}

var (
	knownTables = map[string]uint32{"default": 253, "main": 254, "local": 255}
	knownScopes = map[string]uint32{"global": 0, "site": 200, "link": 253, "host": 254, "nowhere": 255}
	knownProtos = map[string]uint32{
		"none": 0, "redirect": 1, "kernel": 2, "boot": 3, "static": 4, "gated": 8, "ra": 9, "mrt": 10, "zebra": 11, "bird": 12, "dnrouted": 13,
		"xorp": 14, "ntk": 15, "dhcp": 16, "keepalived": 18, "babel": 42, "bgp": 186, "isis": 187, "ospf": 188, "rip": 189,
	}
	knownIPProtocols = map[string]uint32{
		"icmp": 1, "igmp": 2, "ipip": 4, "tcp": 6, "udp": 17, "dccp": 33, "ipv6": 41, "gre": 47, "esp": 50, "ah": 51, "icmpv6": 58, "ipv6-icmp": 58,
		"ospf": 89, "pim": 103, "vrrp": 112, "l2tp": 115, "sctp": 132, "udplite": 136,
	}

	tableNames  = nameKind{"routing table", "rt_tables", 1, math.MaxUint32, knownTables}
	routeTables = nameKind{"routing table", "rt_tables", 0, math.MaxUint32, knownTables}
	scopeNames  = nameKind{"scope", "rt_scopes", 0, 255, knownScopes}
	protoNames  = nameKind{"protocol", "rt_protos", 0, 255, knownProtos}
	tosNames    = nameKind{"TOS value", "rt_dsfield", 0, 255, nil}
	realmNames  = nameKind{"realm", "rt_realms", 0, 255, nil}
	groupNames  = nameKind{"interface group", "group", 0, math.MaxInt32, nil}
	ipProtocols = nameKind{"IP protocol", "", 0, 255, knownIPProtocols}
)

// maxNameFile bounds what is read of one of the files.
const maxNameFile = 1 << 20

// ipName reads such a name into p as a number. If it is unknown, the line is dropped.
func (c *cursor) ipName(t Token, kind nameKind, p *string) {
	if v, ok := c.value(t); ok {
		*p = c.numberOf(v, v.Text, kind)
	}
}

// realms reads [SOURCE/]DESTINATION in the same way.
func (c *cursor) realms(t Token, p *string) {
	v, ok := c.value(t)
	if !ok {
		return
	}
	from, to, two := strings.Cut(v.Text, "/")
	if *p = c.numberOf(v, from, realmNames); two && !c.bad {
		*p += "/" + c.numberOf(v, to, realmNames)
	}
}

func (c *cursor) numberOf(v Token, word string, kind nameKind) string {
	n, ok := c.d.ipNumber(kind, word)
	if !ok {
		c.d.failAt(c.l, v, fmt.Sprintf("%s %q is not known, the line is ignored", kind.word, printable(word)), kind.hint())
		c.bad = true
	}
	return n
}

func (k nameKind) hint() string {
	hint := fmt.Sprintf("a number from %d to %d, or a name", k.lo, k.hi)
	if k.file != "" {
		hint += " in iproute2's file " + k.file
	}
	return hint
}

// ipNumber returns the number for a name. If the machine's files are not available, any name that
// they might define is accepted unchanged.
func (d *decoder) ipNumber(kind nameKind, word string) (string, bool) {
	n, err := strconv.ParseUint(word, 0, 64)
	if err != nil {
		named, ok := d.namesOf(kind)[word]
		if !ok {
			return word, !d.readsNames()
		}
		n = uint64(named)
	}
	return strconv.FormatUint(n, 10), n >= kind.lo && n <= kind.hi
}

// namesOf returns the names of one kind, reading the files only once. For a duplicate name the
// first number is used.
func (d *decoder) namesOf(kind nameKind) map[string]uint32 {
	if kind.file == "" || !d.readsNames() {
		return kind.known
	}
	if names, done := d.ipNames[kind.file]; done {
		return names
	}
	written := map[string]uint32{}
	for _, text := range d.nameFiles(kind.file) {
		for line := range strings.Lines(text) {
			line, _, _ = strings.Cut(line, "#")
			w := strings.Fields(line)
			if len(w) != 2 {
				continue
			}
			n, err := strconv.ParseUint(w[0], 0, 32)
			if _, again := written[w[1]]; err == nil && !again {
				written[w[1]] = uint32(n)
			}
		}
	}
	names := map[string]uint32{}
	maps.Copy(names, kind.known)
	maps.Copy(names, written)
	d.ipNames[kind.file] = names
	return names
}

// nameFiles reads FILE and FILE.d/*.conf. A file in an earlier directory hides one of the same name
// in a later one, so the administrator's file overrides the distribution's.
func (d *decoder) nameFiles(file string) []string {
	etc, usr := []string{"etc/iproute2"}, []string{"usr/share/iproute2", "usr/lib/iproute2"}
	if dir := strings.Trim(d.cfg.Global.IPRouteEtcDir, "/"); dir != "" {
		etc = []string{dir}
	}
	if dir := strings.Trim(d.cfg.Global.IPRouteUsrDir, "/"); dir != "" {
		usr = []string{dir}
	}
	var texts []string
	taken := map[string]bool{}
	for _, dir := range append(etc, usr...) {
		names := []string{file}
		more, _ := fs.ReadDir(d.opt.Names, path.Join(dir, file+".d")) // there may be none
		for _, e := range more {
			if strings.HasSuffix(e.Name(), ".conf") && !strings.HasPrefix(e.Name(), ".") {
				names = append(names, path.Join(file+".d", e.Name()))
			}
		}
		for _, name := range names {
			if taken[name] {
				continue
			}
			at := path.Join(dir, name)
			if info, err := fs.Stat(d.opt.Names, at); err != nil || !info.Mode().IsRegular() {
				continue // a pipe would wait for a writer
			}
			if text, err := beginning(d.opt.Names, at, maxNameFile); err == nil {
				taken[name] = true
				texts = append(texts, text)
			}
		}
	}
	return texts
}

// oneOf reads one of a few words into p; another one is reported and dropped.
func (c *cursor) oneOf(t Token, p *string, words ...string) {
	v, ok := c.value(t)
	if !ok {
		return
	}
	if !slices.Contains(words, v.Text) {
		c.d.failAt(c.l, v, fmt.Sprintf("%s %q is unknown", t.Text, printable(v.Text)), "one of "+strings.Join(words, ", "))
		return
	}
	*p = v.Text
}

// mark reads MARK or MARK/MASK. A rule with an invalid mark is dropped, since without the mark it
// would match everything.
func (c *cursor) mark(t Token, p *string) {
	readValue(c, t, p, func(l *stmt, v Token) (string, bool) {
		for _, n := range strings.SplitN(v.Text, "/", 2) {
			if _, err := strconv.ParseUint(n, 0, 32); err != nil {
				return "", c.d.failAt(l, v, fmt.Sprintf("%s %q is not valid, the rule is ignored", t.Text, printable(v.Text)), "MARK or MARK/MASK, up to 4294967295")
			}
		}
		return v.Text, true
	})
}

// maxMPLSLabel is what 20 bits hold.
const maxMPLSLabel = 1<<20 - 1

// encapOptions lists the options of each encapsulation type, with the maximum of a number or 0 for
// an address. A TOS value may be a name.
var encapOptions = map[string]map[string]int64{
	"ip":  {"id": 1<<63 - 1, "dst": 0, "src": 0, "tos": 255, "ttl": 255, "flags": 65535},
	"ip6": {"id": 1<<63 - 1, "dst": 0, "src": 0, "tc": 255, "hoplimit": 255, "flags": 65535},
}

// encap reads TYPE and its options, and leaves the remaining words to the route. An invalid value
// drops the route, since its destination would be unknown.
func (c *cursor) encap(t Token) []string {
	bad := func(v Token, message, hint string) []string {
		c.d.failAt(c.l, v, message, hint)
		c.bad = true
		return nil
	}
	if !c.more() {
		return bad(t, "encap has no type, the route is ignored", "ip, ip6, mpls or ila")
	}
	typ := c.take()
	words := []string{typ.Text}
	switch typ.Text {
	case "mpls", "ila":
		v, ok := c.value(typ)
		if !ok {
			return nil
		}
		if typ.Text == "ila" {
			if !isLocator(v.Text) {
				return bad(v, fmt.Sprintf("ila locator %q is not valid, the route is ignored", printable(v.Text)), "four groups of hexadecimal digits: 1:2:3:4")
			}
		} else if !areLabels(v.Text) {
			return bad(v, fmt.Sprintf("mpls label %q is not valid, the route is ignored", printable(v.Text)), fmt.Sprintf("labels up to %d, joined by /", maxMPLSLabel))
		}
		return append(words, v.Text)
	case "ip", "ip6":
	default:
		return bad(typ, fmt.Sprintf("encap type %q is unknown, the route is ignored", printable(typ.Text)), "ip, ip6, mpls or ila")
	}
	for c.more() {
		o := c.all[c.i]
		hi, known := encapOptions[typ.Text][o.Text]
		if !known {
			break
		}
		c.i++
		v, ok := c.value(o)
		if !ok {
			return nil
		}
		switch a, err := netip.ParseAddr(v.Text); {
		case o.Text == "tos" || o.Text == "tc":
			if v.Text = c.numberOf(v, v.Text, tosNames); c.bad {
				return nil
			}
		case hi == 0:
			if err != nil || a.Is4() != (typ.Text == "ip") {
				return bad(v, fmt.Sprintf("encap %s %q is not an address of the family, the route is ignored", o.Text, printable(v.Text)), "")
			}
		default:
			n, err := strconv.ParseUint(v.Text, 10, 64)
			if err != nil || n > uint64(hi) {
				return bad(v, fmt.Sprintf("encap %s %q is not valid, the route is ignored", o.Text, printable(v.Text)), rangeHint(0, hi))
			}
			v.Text = strconv.FormatUint(n, 10)
		}
		words = append(words, o.Text, v.Text)
	}
	if !slices.Contains(words, "dst") && !slices.Contains(words, "id") {
		return bad(typ, "encap "+typ.Text+" has neither dst nor id, the route is ignored", "encap "+typ.Text+" dst ADDR")
	}
	return words
}

func areLabels(s string) bool {
	for l := range strings.SplitSeq(s, "/") {
		if n, err := strconv.ParseUint(l, 0, 32); err != nil || n > maxMPLSLabel {
			return false
		}
	}
	return true
}

func isLocator(s string) bool {
	groups := strings.Split(s, ":")
	for _, g := range groups {
		if _, err := strconv.ParseUint(g, 16, 16); err != nil {
			return false
		}
	}
	return len(groups) == 4
}

// maxRTT limits a route's time values, in milliseconds. A bare number is in the kernel's unit for
// that metric, a fraction of a millisecond.
const maxRTT = 120_000

var rttParts = map[string]uint64{"rtt": 8, "rttvar": 4, "rto_min": 1}

// routeTime parses the value of rtt, rttvar or rto_min, which is an integer in the kernel's unit or
// a number with s or ms. It returns the normalized form, and whether it was rounded.
func routeTime(metric, text string) (plain string, rounded, ok bool) {
	number, unit := strings.ToLower(text), ""
	if i := strings.IndexByte(number, 's'); i >= 0 {
		if tail := number[i:]; tail != "s" && tail != "sec" && tail != "secs" {
			return "", false, false
		}
		if number, unit = number[:i], "s"; strings.HasSuffix(number, "m") {
			number, unit = number[:i-1], "ms"
		}
	}
	whole, decimals, _ := strings.Cut(number, ".")
	places := 0
	if unit == "s" {
		places = 3
	}
	up := false
	if len(decimals) > places {
		up, rounded, decimals = decimals[places] >= '5', true, decimals[:places]
	}
	if whole+decimals == "" && !rounded {
		return "", false, false
	}
	n, err := strconv.ParseUint(whole+decimals+strings.Repeat("0", places-len(decimals)), 10, 32)
	if up {
		n++
	}
	if err != nil || n > maxRTT*rttParts[metric] {
		return "", false, false
	}
	if unit == "s" {
		unit = "ms"
	}
	return strconv.FormatUint(n, 10) + unit, rounded, true
}

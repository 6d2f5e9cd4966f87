package config

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
)

func beginChecker(d *decoder, s *stmt) {
	d.chkBlock, d.chkTiming, d.chkExtras = Block{Pos: s.key.Pos, Seen: d.chkBlock.Seen[:0]}, Timing{}, CheckerExtras{}
	d.chkWork = Checker{Kind: CheckerKind(s.kw.Name), Timing: &d.chkTiming, CheckerExtras: &d.chkExtras}
	c := &d.chkWork
	switch c.Kind {
	case CheckHTTP, CheckSSL:
		c.HTTP = &HTTPCheck{Protocol: "1.0"}
	case CheckMisc:
		c.Misc = &MiscCheck{}
	case CheckDNS:
		c.DNS = &DNSCheck{Type: "SOA"}
	case CheckUDP:
		c.UDP = &UDPCheck{Max: 255}
	case CheckSMTP:
		c.Helo = "smtpchecker.keepalived.org"
	case CheckTCP, CheckPing, CheckFile, CheckBFD:
	}
	d.chk, d.hosts = c, nil
	d.opened = &d.chkBlock
}

// connect returns the checker's own connection settings, creating them on first use.
func (c *Checker) connect() *Connection {
	if c.Connect == nil {
		c.Connect = new(Connection)
	}
	return c.Connect
}

func endChecker(d *decoder) {
	c := d.chk
	c.Name = nameOf(c.Name)
	keyword, hint := "", ""
	switch {
	case c.HTTP != nil && len(c.HTTP.URLs) == 0:
		keyword, hint = "url", "url { path / }"
	case c.Misc != nil && len(c.Misc.Script.Args) == 0:
		keyword, hint = "misc_path", `misc_path "COMMAND"`
	case c.Kind == CheckFile && c.Name == "":
		keyword, hint = "track_file", "track_file NAME"
	case c.Kind == CheckBFD && c.Name == "":
		keyword, hint = "name", "name BFD_INSTANCE"
	}
	if keyword != "" {
		d.problemAt(d.closed, Error, General, keyword, "is missing, the "+string(c.Kind)+" is removed", hint)
		return
	}
	switch c.Kind {
	case CheckMisc:
		if c.Misc.badUser {
			return // already reported at its user line
		}
		if !d.mayRun(&c.Misc.Script, d.path(0), "misc_path") {
			return
		}
		d.scripts = append(d.scripts, scriptUse{spec: &c.Misc.Script, end: d.closed, keyword: "misc_path", path: d.path(0)})
	case CheckFile:
		if _, before := d.names[blockName{"track_file", c.Name}]; !before {
			d.undefined(c, "track_file", "track_file")
			d.problemAt(d.closed, divergent, General, "track_file", "keepalived only finds definitions that come before the checker", "put the track_file block before the virtual_server")
		}
	case CheckBFD:
		switch n := slices.IndexFunc(d.cfg.BFDs, func(b *BFD) bool { return b.Name == c.Name }); {
		case n < 0:
			d.undefined(c, "name", "bfd_instance")
		case !d.cfg.BFDs[n].ForCheckers():
			pos, _ := d.chkBlock.At("name")
			d.problemAt(pos, Error, General, string(c.Kind), "bfd_instance "+c.Name+" is for VRRP only, the check is removed", "add checker to it")
		}
	case CheckUDP:
		if c.UDP.Min > c.UDP.Max {
			d.problemAt(d.closed, Error, General, "min_reply_length", fmt.Sprintf("%d is above max_reply_length %d", c.UDP.Min, c.UDP.Max), "")
		}
	case CheckHTTP, CheckSSL, CheckTCP, CheckSMTP, CheckDNS, CheckPing:
	}
	connects := c.Misc == nil && c.Kind != CheckFile && c.Kind != CheckBFD
	if (len(d.hosts) == 0 || d.ownHost().given()) && !(connects && d.nowhere(c, string(c.Kind))) {
		d.rs.Checkers = append(d.rs.Checkers, d.keepChecker())
	}
	for _, h := range d.hosts {
		d.setHost(h)
		d.rs.Checkers = append(d.rs.Checkers, d.keepChecker())
	}
}

// nowhere reports a connection to a link-local address without an interface, and names what is
// removed.
func (d *decoder) nowhere(c *Checker, what string) bool {
	to, by := d.rs.Addr, ""
	if c.Connect != nil {
		by = c.Connect.BindIf
		to = cmp.Or(c.Connect.IP, to)
	}
	if by != "" || !to.Is6() || !to.IsLinkLocalUnicast() {
		return false
	}
	d.problemAt(d.closed, Error, General, "bind_if", fmt.Sprintf("is missing, %s is link-local, the %s is removed", to, what), "bind_if INTERFACE")
	return true
}

// sendsFrom reads the source of a PING_CHECK, which older keepalived releases accept but ignore.
func sendsFrom(then setter) setter {
	return func(d *decoder, s *stmt) {
		then(d, s)
		d.newer(s, Token{Pos: s.key.Pos}, "its effect", "2.4.4", "older versions ignore it and send from the default address")
	}
}

func bindTo(d *decoder, s *stmt, t Token) {
	a, ok := d.address(s, t, 0)
	if !ok {
		return
	}
	to := cmp.Or(d.chk.connect().IP, d.rs.Addr)
	if a.Is4() != to.Is4() && (d.chk.Kind != CheckSMTP || d.top().kw.Name == "host") {
		d.failAt(s, t, fmt.Sprintf("%s is not in the same family as the target %s; it is ignored", a, to), "an address of this node of the same family")
		return
	}
	d.chk.Connect.Bind = a
}

// undefined reports an object that a checker names before it is defined.
func (d *decoder) undefined(c *Checker, keyword, kind string) {
	pos, _ := d.chkBlock.At(keyword)
	d.problemAt(pos, Error, General, string(c.Kind), fmt.Sprintf("there is no %s %s before it", kind, printable(c.Name)), "define it with "+kind+" "+printable(c.Name)+" { ... } before the virtual_server")
}

func miscPath(d *decoder, s *stmt) { d.command(s, s.key.Pos, &d.chk.Misc.Script) }

// hexString reads two hexadecimal digits for each byte; with wild, X matches any digit. As in
// keepalived, a space ends a byte, so a single digit is a value below 16.
func (d *decoder) hexString(s *stmt, wild bool, to *string) {
	digits := hexDigits
	if wild {
		digits += "xX"
	}
	var out strings.Builder
	for word := range strings.FieldsSeq(strings.Join(s.words(), " ")) {
		if strings.Trim(word, digits) != "" {
			d.failAt(s, s.args[0], "is not hexadecimal", "two digits for each byte")
			return
		}
		last := len(word) - 1
		if last%2 == 0 {
			d.advise(s, "has an odd number of digits, the last byte is 0"+word[last:], "two digits for each byte")
			word = word[:last] + "0" + word[last:]
		}
		out.WriteString(word)
	}
	*to = out.String()
}

func udpPayload(d *decoder, s *stmt, _ Token) { d.hexString(s, false, &d.chk.UDP.Payload) }

func udpReply(d *decoder, s *stmt) {
	d.chk.UDP.RequireReply = true
	if len(s.args) > 0 {
		d.hexString(s, true, &d.chk.UDP.Reply)
	}
}

var dnsTypes = []string{"A", "NS", "CNAME", "SOA", "MX", "TXT", "AAAA", "RRSIG", "DNSKEY"}

func dnsType(d *decoder, s *stmt, t Token) {
	if u := strings.ToUpper(t.Text); slices.Contains(dnsTypes, u) {
		d.chk.DNS.Type = u
		return
	}
	d.failAt(s, t, fmt.Sprintf("record type %q is unknown", printable(t.Text)), "one of "+strings.Join(dnsTypes, ", "))
}

func fileCheckWeight(d *decoder, s *stmt, t Token) {
	n, ok := d.number(s, t, -math.MaxInt32, math.MaxInt32)
	if !ok {
		return
	}
	if len(s.args) > 1 {
		switch s.args[1].Text {
		case "reverse":
			d.chk.Reverse = true
		case "noreverse":
		default:
			d.failAt(s, s.args[1], fmt.Sprintf("%q is unknown, the line is ignored", printable(s.args[1].Text)), "reverse or noreverse")
			return
		}
	}
	d.chk.Weight = new(int(n))
}

func httpProtocol(f field[string]) codec {
	return optional(f, quote, named(f, "1.0, 1.0C or 1.1", map[string]string{"1.0": "1.0", "1.0c": "1.0C", "1.0C": "1.0C", "1.1": "1.1"}))
}

func sniName(d *decoder, _ *stmt, t Token) { d.chk.HTTP.SNI, d.chk.HTTP.SNIName = true, t.Text }

func beginURL(d *decoder, s *stmt) {
	d.url = &URL{Pos: s.key.Pos}
	d.opened = &d.url.Block
}

func endURL(d *decoder) {
	if d.url.Path == "" {
		d.problemAt(d.closed, Error, General, "path", "is missing, the url is removed", "path /")
		return
	}
	if len(d.url.Status) == 0 {
		d.url.Status = []StatusRange{{200, 299}}
	}
	if d.opt.Regex != nil && d.url.Regex != "" {
		if err := d.opt.Regex(d.url.Regex, d.url.RegexOptions); err != nil {
			d.problemAt(d.regexAt, Error, OursOnly, "regex", "cannot be used, the page is not matched against it: "+err.Error(), "rewrite the expression")
		}
	}
	d.chk.HTTP.URLs = append(d.chk.HTTP.URLs, d.url)
}

func digest(d *decoder, s *stmt, t Token) {
	if d.url.Digest != "" {
		d.warn(s, "is given twice, this one is ignored", "")
		return
	}
	if len(t.Text) != 32 || strings.Trim(t.Text, hexDigits) != "" {
		d.failAt(s, t, fmt.Sprintf("%q is not an MD5 digest", printable(t.Text)), "32 hexadecimal digits, as genhash prints")
		return
	}
	d.url.Digest = strings.ToLower(t.Text)
}

func statusCode(d *decoder, s *stmt, _ Token) {
	d.url.Status = append(d.url.Status, d.statusRanges(s)...)
}

// statusRanges reads HTTP status codes and ranges of them, and skips the invalid ones.
func (d *decoder) statusRanges(s *stmt) (ranges []StatusRange) {
	for _, t := range s.args {
		lo, hi, isRange := strings.Cut(t.Text, "-")
		if !isRange {
			hi = lo
		}
		a, err1 := strconv.Atoi(lo)
		b, err2 := strconv.Atoi(hi)
		if err1 != nil || err2 != nil || a < 100 || b > 599 || a > b {
			d.failAt(s, t, fmt.Sprintf("%q is not a status code", printable(t.Text)), "100 to 599, or a range such as 200-204")
			continue
		}
		ranges = append(ranges, StatusRange{a, b})
	}
	return ranges
}

// regexArg reads one expression. keepalived silently ignores further words.
func regexArg(d *decoder, s *stmt, t Token) {
	words, quote := SplitCommand(s.raw)
	if len(words) != 2 || quote != 0 {
		d.problemAt(t.Pos, Error, OursOnly, s.kw.Name, "has more than one word, it is ignored and the page is not matched", `quote a value that contains spaces; \" is a literal quote`)
		return
	}
	d.url.Regex, d.regexAt = words[1], t.Pos
}

// regexNames are keepalived's names for PCRE2 options.
var regexNames = strings.Fields("allow_empty_class alt_bsux auto_callout caseless dollar_endonly dotall dupnames extended firstline match_unset_backref multiline " +
	"never_ucp never_utf no_auto_capture no_auto_possess no_dotstar_anchor no_start_optimize ucp ungreedy utf never_backslash_c alt_circumflex alt_verbnames use_offset_limit")

// regexOptions reads option names. keepalived silently ignores unknown ones.
func regexOptions(d *decoder, s *stmt, _ Token) {
	for _, t := range s.args {
		if !slices.Contains(regexNames, t.Text) {
			d.problemAt(t.Pos, Warning, OursOnly, s.kw.Name, fmt.Sprintf("%q is unknown, ignored", printable(t.Text)), nearest(t.Text, slices.Values(regexNames)))
			continue
		}
		d.url.RegexOptions = append(d.url.RegexOptions, t.Text)
	}
}

// regexNumber reads a number. keepalived silently ignores an invalid one.
func (d *decoder) regexNumber(s *stmt, t Token, lo uint64, to *uint) bool {
	n, err := strconv.ParseUint(t.Text, 10, 32)
	if err != nil || n < lo {
		d.problemAt(t.Pos, Error, OursOnly, s.kw.Name, fmt.Sprintf("%q is not a number of bytes, ignored", printable(t.Text)), rangeHint(int64(lo), math.MaxUint32))
		return false
	}
	*to = uint(n)
	return true
}

func regexOffset(f field[uint]) codec {
	return optional(f, valueText, withValue(func(d *decoder, s *stmt, t Token) { d.regexNumber(s, t, 0, f(d)) }))
}

func dnsName(d *decoder, s *stmt, t Token) {
	switch {
	case t.Text != "." && (strings.HasPrefix(t.Text, ".") || strings.Contains(t.Text, "..")):
		d.failAt(s, t, fmt.Sprintf("%q has an empty label, it is ignored", printable(t.Text)), "labels joined by single dots")
	case len(t.Text) > 1 && t.Text[1] == '.':
		d.warnOfDifference(s, "keepalived 2.2.7 rejects a first label of one character", "keepmesh accepts it")
		d.chk.DNS.Name = t.Text
	default:
		long := func(label string) bool { return len(label) > 63 }
		if len(t.Text) > 254 || slices.ContainsFunc(strings.Split(t.Text, "."), long) {
			d.advise(s, "is not a valid DNS name, so the check will fail", "labels of at most 63 bytes, 253 in all")
		}
		d.chk.DNS.Name = t.Text
	}
}

func regexStack(d *decoder, s *stmt) {
	for i := range 2 {
		if t, ok := d.need(s, i); !ok || !d.regexNumber(s, t, 1, &d.url.RegexStack[i]) {
			return
		}
	}
}

// smtpHost is one connection of an SMTP_CHECK, either a host block or the settings outside them.
// Each becomes a separate checker with the block's other settings.
type smtpHost struct {
	connect *Connection
	timeout *time.Duration
}

// given reports whether the settings outside the host blocks define another host.
func (h smtpHost) given() bool {
	return h.timeout != nil || h.connect != nil && *h.connect != (Connection{})
}

// ownHost returns the current connection of the open checker.
func (d *decoder) ownHost() smtpHost { return smtpHost{d.chk.Connect, d.chk.Timing.ConnectTimeout} }

func (d *decoder) setHost(h smtpHost) {
	d.chk.Connect, d.chk.Timing.ConnectTimeout = h.connect, h.timeout
}

// beginHost starts a deprecated host block. The checker's own connection is saved, and restored at
// the block's end.
func beginHost(d *decoder, s *stmt) {
	d.advise(s, "is deprecated", "write an SMTP_CHECK for each of them")
	d.hostOuter = d.ownHost()
	d.setHost(smtpHost{})
	d.opened = &d.chkBlock
}

func endHost(d *decoder) {
	if !d.nowhere(d.chk, "host") {
		d.hosts = append(d.hosts, d.ownHost())
	}
	d.setHost(d.hostOuter)
}

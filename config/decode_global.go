package config

import (
	"fmt"
	"math"
	"math/rand/v2"
	"net/netip"
	"path"
	"strconv"
	"strings"
	"time"
)

func beginGlobal(d *decoder, s *stmt) {
	if d.cfg.Global.Pos.Line == 0 {
		d.cfg.Global.Pos = s.key.Pos
	}
	d.opened = &d.cfg.Global.Block
}

// keepBlock records an inner block's keywords in the enclosing block.
func keepBlock(d *decoder, _ *stmt) {
	if len(d.stack) > 1 {
		d.opened = d.stack[len(d.stack)-2].block
	}
}

// notEmpty reports a list that ends without a line.
func notEmpty(keyword, hint string) func(*decoder) {
	return func(d *decoder) {
		if d.lineCount == 0 {
			d.problemAt(d.closed, Warning, General, keyword, "the block is empty", hint)
		}
	}
}

func emailLine(d *decoder, l *stmt) {
	d.cfg.Global.NotificationEmail = append(d.cfg.Global.NotificationEmail, append([]string{l.key.Text}, l.words()...)...)
}

func smtpServer(d *decoder, s *stmt, t Token) {
	srv := &SMTPServer{Host: t.Text, Port: 25}
	if len(s.args) > 1 && !numberTo(d, s, s.args[1], 1, 65535, &srv.Port) {
		return
	}
	d.cfg.Global.SMTPServer = srv
	if _, err := netip.ParseAddr(t.Text); err != nil && !inetAton(t.Text) && d.opt.Resolve != nil && !d.opt.Resolve(t.Text) {
		d.warn(s, fmt.Sprintf("host %q does not resolve", printable(t.Text)), "no mail will be sent; keepalived resolves it once, when it starts")
	}
}

func smtpTimeout(d *decoder, s *stmt, t Token) {
	if n, ok := d.fromOne(s, t, maxSeconds, "must be greater than 0"); ok {
		d.cfg.Global.SMTPConnectTimeout = time.Duration(n) * time.Second
	}
}

func maxAutoPriority(d *decoder, s *stmt) {
	if len(s.args) == 0 {
		d.cfg.Global.MaxAutoPriority = 99
	} else {
		numberTo(d, s, s.args[0], -1, 99, &d.cfg.Global.MaxAutoPriority)
	}
}

func dynamicInterfaces() codec {
	c := aloneOr(func(d *decoder) *DynamicInterfaces { return &d.cfg.Global.DynamicInterfaces }, DynamicOn, "allow_if_changes", DynamicAllowChanges)
	read := c.read
	c.read = func(d *decoder, s *stmt) {
		d.cfg.Global.DynamicInterfaces = DynamicOn // even if an unknown word follows
		read(d, s)
	}
	return c
}

func lvsTimeouts(d *decoder, s *stmt) {
	if len(s.args) < 2 {
		d.fail(s, "needs at least one timeout", "[tcp N] [tcpfin N] [udp N]")
		return
	}
	to := &d.cfg.Global.LVSTimeouts
	for i := 0; i < len(s.args); i += 2 {
		p := map[string]*uint{"tcp": &to.TCP, "tcpfin": &to.TCPFin, "udp": &to.UDP}[s.args[i].Text]
		if p == nil {
			d.failAt(s, s.args[i], fmt.Sprintf("%q is unknown", printable(s.args[i].Text)), "tcp, tcpfin or udp")
			return
		}
		t, ok := d.need(s, i+1)
		if !ok {
			return
		}
		numberTo(d, s, t, 0, 2678400, p)
	}
}

func flushOnStop() codec {
	return aloneOr(func(d *decoder) *FlushOnStop { return &d.cfg.Global.LVSFlushOnStop }, FlushAll, "VS", FlushVS)
}

func lvsSync(d *decoder, s *stmt, t Token) {
	y := &LVSSync{Interface: t.Text, ID: -1, Pos: s.key.Pos}
	d.cfg.Global.LVSSync = y
	numbers := map[string]struct {
		p      *int
		lo, hi int64
	}{"id": {&y.ID, 0, 255}, "maxlen": {&y.MaxLen, 1, 65507}, "port": {&y.Port, 1, 65535}, "ttl": {&y.TTL, 1, 255}}
	for i := 1; i < len(s.args); i++ {
		word := s.args[i].Text
		number, known := numbers[word]
		if known || word == "inst" || word == "group" {
			i++
			t, ok := d.need(s, i)
			switch {
			case !ok:
			case word == "inst":
				y.Instance = nameOf(t.Text)
			case word == "group":
				if a, ok := d.address(s, t, 0); ok {
					y.Group = a
				}
			default:
				numberTo(d, s, t, number.lo, number.hi, number.p)
			}
			continue
		}
		switch _, err := strconv.Atoi(word); {
		case i == 1:
			y.Instance = nameOf(word)
		case i == 2 && err == nil:
			if numberTo(d, s, s.args[i], 0, 255, &y.ID) {
				d.warn(s, "has a number without a keyword", "lvs_sync_daemon "+y.Interface+" inst "+y.Instance+" id "+word)
			}
		default:
			d.failAt(s, s.args[i], fmt.Sprintf("%q is unknown", printable(word)), "id, maxlen, port, ttl or group")
		}
	}
}

// mcastGroup reads a multicast address of a family (0: any).
func mcastGroup(fam Family, f field[netip.Addr]) codec {
	return optional(f, valueText, withValue(func(d *decoder, s *stmt, t Token) {
		a, ok := d.address(s, t, fam)
		switch {
		case !ok:
		case !a.IsMulticast():
			d.failAt(s, t, a.String()+" is not a multicast address", "such as 224.0.0.18 or ff02::12")
		default:
			*f(d) = a
		}
	}))
}

func garpGap(f field[time.Duration]) codec {
	return always(f, secsText, withValue(func(d *decoder, s *stmt, t Token) {
		if v, ok := d.seconds(s, t, time.Second, 0.000001, maxSeconds); ok {
			if v >= time.Second {
				d.advise(s, fmt.Sprintf("a gap of %v is very large", v), "each address adds one gap to a failover")
			}
			*f(d) = v
		}
	}))
}

func minGARP(d *decoder, s *stmt) {
	if on, _ := boolArg(d, s); !on {
		return
	}
	g := &d.cfg.Global
	g.MinGARP = true
	inherit(&g.Block, "vrrp_garp_master_repeat", &g.GARP.MasterRepeat, 1)
	inherit(&g.Block, "vrrp_garp_lower_prio_repeat", &g.GARP.LowerPrioRepeat, 1)
	inherit(&g.Block, "vrrp_garp_master_delay", &g.GARP.MasterDelay, 0)
	inherit(&g.Block, "vrrp_garp_lower_prio_delay", &g.GARP.LowerPrioDelay, 0)
}

func garpExtraIf(lo int64, f field[GARP]) setter {
	return func(d *decoder, s *stmt) {
		g, at := f(d), 0
		if s.arg(0).Text == "all" {
			g.ExtraIfAll, at = true, 1
		}
		if t, ok := d.need(s, at); ok {
			if n, ok := d.number(s, t, lo, 86400); ok {
				g.ExtraIf = time.Duration(n) * time.Second
			}
		}
	}
}

func ipTables(d *decoder, s *stmt) {
	d.warnOfDifference(s, "nftables is used instead of iptables", "write nftables")
	t := &d.cfg.Global.IPTables
	t.On, t.In, t.Out = true, "INPUT", "OUTPUT"
	if len(s.args) > 0 {
		t.In, t.Out = s.args[0].Text, s.arg(1).Text
	}
	d.noLonger(s, 28, "chain name")
}

func (d *decoder) noLonger(s *stmt, limit int, what string) {
	for _, a := range s.args {
		if len(a.Text) > limit {
			d.failAt(s, a, what+" is too long", fmt.Sprintf("at most %d characters", limit))
		}
	}
}

func ipSets(d *decoder, s *stmt) {
	d.warnOfDifference(s, "has no effect, nftables sets are used", "write nftables")
	t := &d.cfg.Global.IPTables
	if len(s.args) == 0 {
		t.NoSets = true
		return
	}
	d.noLonger(s, 31, "ipset name")
	t.IPSets = s.words()
}

func nfTables(name string, f field[NFTables]) codec {
	table := func(d *decoder) *string { return &f(d).Table }
	return optional(table, quote, func(d *decoder, s *stmt) {
		if t := &d.cfg.Global.IPTables; t.On && f(d) == &d.cfg.Global.NFTables {
			d.warnOfDifference(s, "comes after vrrp_iptables, keepalived 2.2.7 ignores it", "remove vrrp_iptables")
		}
		optStr(name, table).read(d, s)
	})
}

func rtPriority(f field[int]) codec {
	return always(f, valueText, withValue(func(d *decoder, s *stmt, t Token) {
		n, err := strconv.Atoi(t.Text)
		switch {
		case err != nil:
			d.failAt(s, t, fmt.Sprintf("%q is not a whole number", printable(t.Text)), rangeHint(1, 99))
			return
		case n < 1 || n > 99:
			d.warn(s, fmt.Sprintf("%d is out of range, the nearest value is used", n), rangeHint(1, 99))
		}
		*f(d) = max(1, min(n, 99))
	}))
}

func cpuList(f field[[]int]) codec {
	text := func(cpus []int) string { return strings.Trim(fmt.Sprint(cpus), "[]") }
	return shown(f, text, withValue(func(d *decoder, s *stmt, _ Token) {
		highest := int64(8191)
		if d.opt.CPUs > 0 {
			highest = int64(d.opt.CPUs - 1)
		}
		for _, t := range s.args {
			if n, ok := d.number(s, t, 0, highest); ok {
				*f(d) = append(*f(d), int(n))
			}
		}
	}))
}

func deprecated(use string, then setter) setter {
	return func(d *decoder, s *stmt) {
		d.warn(s, "is deprecated", "use "+use)
		then(d, s)
	}
}

// outdated is like deprecated, for keywords about which keepalived does not warn.
func outdated(use string, then setter) setter {
	return func(d *decoder, s *stmt) {
		d.advise(s, "is deprecated", "use "+use)
		then(d, s)
	}
}

func fifo(f field[FIFO]) codec {
	text := func(d *decoder, _ bool) (string, bool) {
		q := f(d)
		return joined(quote(q.Path), q.User, q.Group), q.Path != ""
	}
	return codec{write: text, read: withValue(func(d *decoder, s *stmt, t Token) {
		q := f(d)
		if q.Path != "" {
			d.fail(s, "is given twice", "the first one, "+q.Path+", is used")
			return
		}
		q.Path, q.User, q.Group = t.Text, s.arg(1).Text, s.arg(2).Text
		d.newerGroup(s, t, q.Group)
	})}
}

func snmpRFC(d *decoder, _ *stmt) {
	d.cfg.Global.SNMPRFCv2 = true
	d.cfg.Global.SNMPRFCv3 = true
}

func rcvBufs(d *decoder, s *stmt, t Token) {
	if n, ok := d.number(s, t, 0, math.MaxInt32); ok {
		d.cfg.Global.RcvBufs[s.key.Text] = uint(n)
	}
}

func rcvBufsForce(d *decoder, s *stmt) {
	if v, ok := boolArg(d, s); ok {
		d.cfg.Global.RcvBufs[s.key.Text] = map[bool]uint{true: 1}[v]
	}
}

func rxBufsPolicy(d *decoder, s *stmt, t Token) {
	if u := strings.ToUpper(t.Text); u == RxBufsMTU || u == RxBufsAdvert {
		d.cfg.Global.RxBufsPolicy = u
		return
	}
	if _, ok := d.number(s, t, 0, math.MaxInt32); ok {
		d.cfg.Global.RxBufsPolicy = t.Text
	}
}

func ifPrefix(f field[string]) codec {
	return optional(f, quote, withValue(func(d *decoder, s *stmt, t Token) {
		if len(t.Text) > 11 {
			d.failAt(s, t, "is too long for an interface name", "at most 11 characters")
			return
		}
		*f(d) = t.Text
	}))
}

func umaskArg(d *decoder, s *stmt, t Token) {
	var mask uint32
	if n, err := strconv.ParseUint(t.Text, 0, 32); err == nil {
		mask = uint32(n)
	} else {
		bits := map[string]uint32{"IRWXU": 0o700, "IRUSR": 0o400, "IWUSR": 0o200, "IXUSR": 0o100, "IRWXG": 0o70, "IRGRP": 0o40,
			"IWGRP": 0o20, "IXGRP": 0o10, "IRWXO": 7, "IROTH": 4, "IWOTH": 2, "IXOTH": 1}
		for _, w := range strings.FieldsFunc(strings.Join(s.words(), ""), func(r rune) bool { return r == '|' }) {
			b, ok := bits[w]
			if !ok {
				d.failAt(s, t, fmt.Sprintf("%q is not a mode", printable(w)), "an octal number, or IRUSR|IRWXG and so on")
				return
			}
			mask |= b
		}
	}
	if len(s.args) > 1 && !strings.ContainsAny(s.raw, "|") {
		d.failAt(s, s.args[1], fmt.Sprintf("unexpected argument %q", printable(s.args[1].Text)), "one number, or modes joined by |")
	}
	if mask > 0o777 {
		d.failAt(s, t, "has bits beyond 0777", "")
		return
	}
	d.cfg.Global.Umask = &mask
}

func reloadCheck(d *decoder, s *stmt) {
	d.cfg.Global.ReloadCheckConfig, d.cfg.Global.ReloadCheckLog = true, s.arg(0).Text
}

func absPath(f field[string]) setter {
	return withValue(such(f, path.IsAbs, "%q is not an absolute path", "must begin with /"))
}

func includeCheck(d *decoder, s *stmt) {
	d.cfg.Global.IncludeCheck = s.words()
	letters := map[string]string{"read": "r", "match": "m", "wildcard_match": "W", "brace_match": "b"}
	for n, t := range s.args {
		word := strings.TrimLeft(t.Text, "+-")
		letter, known := letters[word]
		switch {
		case known && strings.HasPrefix(t.Text, "-"):
			d.text.checks = strings.ReplaceAll(d.text.checks, letter, "")
		case known && n == 0 && word == t.Text:
			d.text.checks = letter
		case known:
			d.text.checks += letter
		default:
			d.failAt(s, t, fmt.Sprintf("%q is unknown", printable(t.Text)), "read, match, wildcard_match or brace_match, with + or -")
		}
	}
}

// randomSeed makes later values of ${_RANDOM} reproducible.
func randomSeed(d *decoder, s *stmt) {
	optNum(0, math.MaxUint32, func(d *decoder) **uint { return &d.cfg.Global.RandomSeed }).read(d, s)
	if n := d.cfg.Global.RandomSeed; n != nil {
		d.text.chance = rand.New(rand.NewPCG(uint64(*n), 0))
	}
}

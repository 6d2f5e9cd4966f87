package translate

import (
	"cmp"
	"encoding/binary"
	"encoding/hex"
	"hash/fnv"
	"math"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/checks"
	"github.com/keepmesh/keepmesh/checks/probe"
	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/lvs"
)

// defaultDelayLoop is keepalived's delay_loop.
const defaultDelayLoop = time.Minute

type checkContext struct {
	v     *config.VirtualServer
	r     *config.RealServer
	c     *config.Checker
	vs    string // the engine's ID of the virtual server
	real  netip.AddrPort
	alpha bool
	owner CheckOwner
	route *routeSpan // set by conn
}

// print is an FNV-1a hash of a check's identity, with the fields that keepalived compares. A
// different target, page or script makes a new check, whose server is up until it fails. A
// different http_protocol, misc_timeout or payload does not.
type print []byte

func (p *print) text(s string) { *p = append(append(*p, s...), 0xff) }

func (p *print) number(n uint64) { *p = binary.LittleEndian.AppendUint64(*p, n) }

func (p *print) flag(on bool) { *p = append(*p, map[bool]byte{true: 1}[on]) }

func (p *print) sum() uint64 {
	h := fnv.New64a()
	h.Write(*p)
	return h.Sum64()
}

func (p *print) addr(a netip.AddrPort) {
	ip := a.Addr().As16()
	*p = append(*p, ip[:]...)
	p.text(a.Addr().Zone())
	p.number(uint64(a.Port()))
}

func (p *print) conn(c *probe.Conn) *routeSpan {
	p.addr(c.To)
	p.number(uint64(c.Timeout))
	span := &routeSpan{start: len(*p), via: deref(c.Via, probe.Via{})}
	p.via(span.via)
	span.end = len(*p)
	return span
}

func (p *print) via(v probe.Via) {
	if v != (probe.Via{}) {
		p.addr(v.Source)
		p.text(v.Interface)
		p.number(uint64(v.Mark))
	}
}

var kinds = map[config.CheckerKind]checks.Kind{
	config.CheckTCP: checks.TCP, config.CheckHTTP: checks.HTTP, config.CheckSSL: checks.SSL, config.CheckSMTP: checks.SMTP,
	config.CheckDNS: checks.DNS, config.CheckUDP: checks.UDP, config.CheckPing: checks.Ping, config.CheckMisc: checks.Misc,
	config.CheckFile: checks.File, config.CheckBFD: checks.BFD,
}

// checker translates one checker for both engines and for the prober. It returns false if the
// checker cannot run and is omitted. An alpha checker that cannot run is kept as failed, so its
// server stays down.
func (b *balancer) checker(x *checkContext) (lvs.Checker, bool) {
	t := x.c.Timing
	cfg := checks.Config{
		Kind: kinds[x.c.Kind], Alpha: x.alpha, Suspended: x.v.HASuspend,
		DelayLoop: deref(t.DelayLoop, defaultDelayLoop), DelayBeforeRetry: deref(t.DelayBeforeRetry, 0), Warmup: deref(t.Warmup, 0),
		Retry: min(deref(t.Retry, 0), math.MaxUint16), LogAll: deref(x.c.LogAll, false) || b.c.Global.CheckerLogAllFailures,
	}
	hash := make(print, 0, 256)
	hash.text(x.vs)
	hash.addr(x.real)
	hash.text(string(x.c.Kind))
	var target probe.Target
	out := lvs.Checker{Alpha: x.alpha}
	switch x.c.Kind {
	case config.CheckTCP:
		target = &probe.TCP{Conn: b.conn(x, &hash)}
	case config.CheckPing:
		target = &probe.Ping{Conn: b.conn(x, &hash)}
	case config.CheckHTTP, config.CheckSSL:
		h := b.http(x, &hash)
		cfg.Parts, cfg.FastRecovery = len(h.URLs), x.c.HTTP.FastRecovery
		target = h
	case config.CheckSMTP:
		target = &probe.SMTP{Conn: b.conn(x, &hash), Helo: x.c.Helo}
		hash.text(x.c.Helo)
	case config.CheckDNS:
		hash.text(x.c.DNS.Type)
		hash.text(x.c.DNS.Name)
		target = &probe.DNS{Conn: b.conn(x, &hash), Type: x.c.DNS.TypeNumber(), Name: x.c.DNS.Name}
	case config.CheckUDP:
		target = b.udp(x, &hash)
	case config.CheckMisc:
		m, ok := b.misc(x, &hash)
		if !ok {
			out.ID, out.Known, out.Down = "off "+b.id(hash.sum()), true, true
			return out, x.alpha
		}
		target = m
	case config.CheckFile:
		cfg.Alpha, cfg.Suspended, out.Alpha = false, false, false
		b.file(x, &hash, &out)
	case config.CheckBFD:
		hash.text(x.c.Name)
		cfg.Suspended = false
	}
	cfg.Print = hash.sum()
	cfg.ID = b.id(cfg.Print)
	out.ID = cfg.ID
	b.out.Checks = append(b.out.Checks, cfg)
	b.out.SharedIDs = append(b.out.SharedIDs, b.sharedID(cfg.ID, hash, x.route))
	b.out.Targets = append(b.out.Targets, target)
	b.out.Owners = append(b.out.Owners, x.owner)
	return out, true
}

// id names a checker by its print, and by a number where several have the same.
func (b *balancer) id(hash uint64) string { return numbered(b.prints, hash) }

// numbered names a print, and counts it in seen.
func numbered(seen map[uint64]int, hash uint64) string {
	id := strconv.FormatUint(hash, 16)
	if n := seen[hash]; n > 0 {
		id += "#" + strconv.Itoa(n)
	}
	seen[hash]++
	return id
}

func deref[T any](p *T, otherwise T) T { return *cmp.Or(p, &otherwise) }

// conn returns the destination of a check, by default the real server's address and port.
func (b *balancer) conn(x *checkContext, hash *print) probe.Conn {
	to, port := x.r.Addr, x.r.Port
	var via *probe.Via
	if c := x.c.Connect; c != nil {
		to, port = cmp.Or(c.IP, to), cmp.Or(c.Port, port)
		v := probe.Via{Interface: c.BindIf, Mark: c.FwMark}
		if c.Bind.IsValid() || c.BindPort != 0 {
			v.Source = netip.AddrPortFrom(c.Bind, uint16(c.BindPort))
		}
		if v != (probe.Via{}) {
			if b.vias[v] == nil {
				b.vias[v] = &v
			}
			via = b.vias[v]
		}
	}
	out := probe.Conn{To: netip.AddrPortFrom(to, uint16(port)), Via: via, Timeout: deref(x.c.Timing.ConnectTimeout, 5*time.Second)}
	x.route = hash.conn(&out)
	return out
}

// maxURLs is the engine's limit for one check.
const maxURLs = math.MaxUint8

var httpProtocols = map[string]probe.Protocol{"1.0": probe.HTTP10, "1.0C": probe.HTTP10Close, "1.1": probe.HTTP11}

func (b *balancer) http(x *checkContext, hash *print) *probe.HTTP {
	h := x.c.HTTP
	urls := h.URLs
	if len(urls) > maxURLs {
		b.note("%s of %s: only the first %d of %d urls are checked", x.c.Kind, x.real, maxURLs, len(urls))
		urls = urls[:maxURLs]
	}
	out := &probe.HTTP{Conn: b.conn(x, hash), Protocol: httpProtocols[h.Protocol], URLs: make([]probe.URL, len(urls))}
	if x.c.Kind == config.CheckSSL {
		out.TLS = &probe.TLS{SNI: h.SNI, Compliant: h.TLSCompliant, Certificates: b.shown}
		for _, u := range urls {
			out.TLS.Compliant = out.TLS.Compliant || u.TLSCompliant
		}
	}
	hash.text(h.VirtualHost)
	for n, u := range urls {
		p := &out.URLs[n]
		*p = probe.URL{
			Path: u.Path, Host: cmp.Or(u.VirtualHost, h.VirtualHost, x.r.VirtualHost, x.v.VirtualHost), Regex: b.regex(x, u),
		}
		if out.TLS != nil && out.TLS.SNI {
			p.ServerName = cmp.Or(h.SNIName, u.VirtualHost, h.VirtualHost, x.v.VirtualHost)
		}
		if u.Digest != "" {
			p.Digest, _ = hex.DecodeString(u.Digest)
		}
		for _, s := range u.Status {
			p.Status = append(p.Status, probe.StatusRange{First: s.First, Last: s.Last})
			hash.number(uint64(s.First)<<32 | uint64(s.Last))
		}
		for _, text := range []string{u.Path, u.VirtualHost, u.Digest, u.Regex, strings.Join(u.RegexOptions, " ")} {
			hash.text(text)
		}
		hash.flag(u.RegexNoMatch)
		hash.number(uint64(u.MinOffset))
		hash.number(uint64(u.MaxOffset))
	}
	return out
}

func (b *balancer) certificate() {
	s := b.c.SSL
	if s == nil || s.Certificate == "" || b.host.Certificate == nil {
		return
	}
	shown, err := b.host.Certificate(s)
	if err != nil {
		b.note("SSL_GET does not send the client certificate: %v", err)
		return
	}
	b.shown = shown
}

// Regex validates the regular expression of an HTTP_GET.
func Regex(expr string, options []string) error {
	_, err := probe.Compile(expr, options)
	return err
}

// regex compiles an expression, or returns it from the cache.
func (b *balancer) regex(x *checkContext, u *config.URL) *probe.Pattern {
	if u.Regex == "" {
		return nil
	}
	key := strings.Join(append(u.RegexOptions, strconv.FormatBool(u.RegexNoMatch), strconv.Itoa(int(u.MinOffset)), strconv.Itoa(int(u.MaxOffset)), u.Regex), "\x00")
	if p, known := b.regexes[key]; known {
		return p
	}
	p, err := probe.Compile(u.Regex, u.RegexOptions)
	if err != nil {
		b.note("%s of %s: the regex %q is ignored because it cannot be used (%v)", x.c.Kind, x.real, u.Regex, err)
		p = nil
	} else {
		p.NoMatch, p.MinOffset, p.MaxOffset = u.RegexNoMatch, int(u.MinOffset), int(u.MaxOffset)
	}
	b.regexes[key] = p
	return p
}

func (b *balancer) udp(x *checkContext, hash *print) *probe.UDP {
	u := x.c.UDP
	out := &probe.UDP{Conn: b.conn(x, hash), RequireReply: u.RequireReply, MinLength: u.Min, MaxLength: u.Max}
	out.Payload, _ = maskedHex(u.Payload)
	out.Reply, out.Mask = maskedHex(u.Reply)
	return out
}

// maskedHex decodes hexadecimal digits, in which X is a wildcard. The mask has the bits that are
// not compared, and is nil without wildcards.
func maskedHex(text string) (value, mask []byte) {
	if text == "" {
		return nil, nil
	}
	value, _ = hex.DecodeString(strings.NewReplacer("x", "0", "X", "0").Replace(text))
	if strings.ContainsAny(text, "xX") {
		mask, _ = hex.DecodeString(strings.Map(func(digit rune) rune {
			if digit == 'x' || digit == 'X' {
				return 'f'
			}
			return '0'
		}, text))
	}
	return value, mask
}

func (b *balancer) misc(x *checkContext, hash *print) (*probe.Misc, bool) {
	m := x.c.Misc
	out := &probe.Misc{Timeout: m.Timeout, Dynamic: m.Dynamic}
	if out.Timeout <= 0 {
		out.Timeout = deref(x.v.Timing.DelayLoop, defaultDelayLoop)
	}
	hash.text(strings.Join(m.Script.Args, "\x00"))
	hash.flag(m.Dynamic)
	if b.host.Script != nil {
		script, err := b.host.Script(m)
		if err != nil {
			counts := "up"
			if x.alpha {
				counts = "down"
			}
			b.note("MISC_CHECK of %s cannot run and counts as %s: %v", x.real, counts, err)
			return nil, false
		}
		out.Script = script
	}
	return out, true
}

// file gives the first result of a FILE_CHECK, which is known at once.
func (b *balancer) file(x *checkContext, hash *print, out *lvs.Checker) {
	hash.text(x.c.Name)
	f, value := cmp.Or(b.files[x.c.Name], &config.TrackFile{}), 0
	weight, reverse := FileWeight(x.c, f)
	if f.Path != "" && b.host.FileValue != nil {
		value = b.host.FileValue(f.Path)
	}
	hash.number(uint64(weight))
	hash.flag(reverse)
	r := FileResult(weight, reverse, value)
	out.Known, out.Down, out.Weight = true, !r.OK, r.Weight.Value
}

// FileResult returns the effect of a track_file's value on a real server. The value times the
// weight is added to the server's weight. With weight 0, any value but 0 takes the server down;
// with reverse, 0 does.
func FileResult(weight int, reverse bool, value int) checks.Result {
	text := "value " + strconv.Itoa(value)
	if weight == 0 {
		return checks.Result{OK: (value == 0) != reverse, Reason: text}
	}
	if reverse {
		weight = -weight
	}
	sum := int64(value) * int64(weight)
	if sum <= math.MinInt32 {
		return checks.Result{Reason: text}
	}
	return checks.Result{OK: true, Reason: text, Weight: checks.Weight{Mode: checks.WeightAdd, Value: int32(min(sum, math.MaxInt32))}}
}

// FileWeight returns the weight of a FILE_CHECK, which defaults to that of its track_file.
func FileWeight(c *config.Checker, f *config.TrackFile) (weight int, reverse bool) {
	if c.Weight != nil {
		return *c.Weight, c.Reverse
	}
	return f.Weight, f.Reverse
}

// FileTracker returns the tracker ID of a track_file.
func FileTracker(name string) string { return string(tracker("file", name)) }

// ProcessTracker returns the tracker ID of a tracked process.
func ProcessTracker(name string) string { return string(tracker("process", name)) }

package dump

import (
	"cmp"
	"fmt"
	"math"
	"net/netip"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
)

// running is a checker with its virtual and real server.
type running struct {
	server *Server
	model  *config.RealServer
	real   *RealServer
	c      *config.Checker
	state  *Check
}

// checkers writes all health checkers, and the users of tracked files and BFD sessions. keepalived
// lists file checkers last.
func (d *dumper) checkers(servers []Server) {
	var all []running
	for i := range servers {
		s := &servers[i]
		for j, r := range s.Model.RealServers {
			for k, c := range r.Checkers {
				all = append(all, running{s, r, &s.Reals[j], c, &s.Reals[j].Checks[k]})
			}
		}
	}
	d.under("------< Health checkers >------", each(movedLast(all, func(x running) bool { return x.c.Kind == config.CheckFile }), d.checker))
	d.under("------< Checker track files >------", each(d.c.TrackFiles, func(f *config.TrackFile) {
		d.file(f)
		d.under("   Tracking instances :", each(all, func(x running) {
			d.when(x.c.Kind == config.CheckFile && x.c.Name == f.Name, "     %s -> %s, %s", x.server.Name, x.real.Name, d.fileWeight(x.c))
		}))
	}))
	d.under("------< Checker track BFDs >------", each(d.c.BFDs, func(b *config.BFD) {
		if b.ForCheckers() {
			d.line(" Checker Track BFD = %s", b.Name)
			d.line("   Tracking RS :")
			each(all, func(x running) { d.when(x.c.Kind == config.CheckBFD && x.c.Name == b.Name, "   %s", x.real.Name) })()
		}
	}))
}

func (d *dumper) checker(x running) {
	c, state := x.c, x.state
	if c.Misc != nil && !d.runs(&c.Misc.Script) {
		return
	}
	d.line(" %s -> %s", x.server.Name, x.real.Name)
	d.line("   Enabled = %s", yes(!state.Suspended))
	d.line("   Up = %s", yes(state.Up))
	d.line("   Has run = %s", yes(state.Ran))
	d.line("   Current weight = %d", state.Weight)
	if c.Kind != config.CheckFile {
		d.line("   Alpha = %s", yes(pick(c.Alpha, pick(x.model.Alpha, x.server.Model.Alpha))))
		d.schedule(c, state)
	}
	d.line("   Log all failures = %s", yes(pick(c.LogAll, false)))
	if c.Kind != config.CheckMisc && c.Kind != config.CheckFile && c.Kind != config.CheckBFD {
		d.connection(x.model, c)
	}
	d.checks(c, state)
}

func (d *dumper) schedule(c *config.Checker, state *Check) {
	micros := func(t *time.Duration) uint64 { return uint64(pick(t, 0).Microseconds()) }
	loop, warmup, pause := micros(c.Timing.DelayLoop), micros(c.Timing.Warmup), micros(c.Timing.DelayBeforeRetry)
	retry, attempt := uint32(pick(c.Timing.Retry, 0)), uint32(state.Attempt)
	if !state.Ran {
		attempt = retry // one failure is enough
	}
	standard := time.Second
	switch c.Kind {
	case config.CheckHTTP, config.CheckSSL:
		standard = 3 * time.Second
	case config.CheckDNS:
		standard = 0
	case config.CheckBFD:
		// It has no timing, so keepalived writes its marker for an unset value.
		loop, warmup, pause, retry, attempt = math.MaxUint64, math.MaxUint64, math.MaxUint64, math.MaxUint32, math.MaxUint32
	default:
	}
	d.line("   Delay loop = %d us", loop)
	d.line("   Warmup = %d us", warmup)
	d.line("   Retries = %d", retry)
	if retry > 0 {
		d.line("   Delay before retry = %d us", pause)
		d.line("   Retries iterations = %d", attempt)
	}
	d.line("   Default delay before retry = %d us", standard.Microseconds())
}

func (d *dumper) connection(r *config.RealServer, c *config.Checker) {
	x := cmp.Or(c.Connect, &config.Connection{})
	pair := func(a netip.Addr, port int) string { return fmt.Sprintf("[%s]:%d", a, port) }
	d.line("   Connection")
	d.line("     Dest = %s", pair(cmp.Or(x.IP, r.Addr), cmp.Or(x.Port, r.Port)))
	d.when(x.Bind.IsValid(), "     Bind to = %s", pair(x.Bind, x.BindPort))
	d.given("     Bind i/f = %s", x.BindIf)
	d.when(x.FwMark != 0, "     Mark = %d", x.FwMark)
	d.line("     Timeout = %f", pick(c.Timing.ConnectTimeout, 5*time.Second).Seconds())
}

// checks writes the lines that are specific to a kind of checker.
func (d *dumper) checks(c *config.Checker, state *Check) {
	method := string(c.Kind)
	if c.HTTP != nil {
		method += ", http protocol " + c.HTTP.Protocol
	}
	d.line("   Keepalive method = %s", method)
	switch c.Kind {
	case config.CheckTCP, config.CheckPing:
	case config.CheckHTTP, config.CheckSSL:
		d.http(c.HTTP)
		if n := state.FailedURL; n > 0 && n <= len(c.HTTP.URLs) {
			d.line("   Failed URL = %s", c.HTTP.URLs[n-1].Path)
		}
	case config.CheckSMTP:
		d.line("   helo = %s", c.Helo)
	case config.CheckDNS:
		d.line("   Type = %s", c.DNS.Type)
		d.line("   Name = %s", c.DNS.Name)
	case config.CheckUDP:
		d.udp(c.UDP)
	case config.CheckMisc:
		uid, gid := d.owner(&c.Misc.Script)
		d.line("   script = %s", d.Command(&c.Misc.Script))
		d.line("   timeout = %d", seconds(c.Misc.Timeout))
		d.line("   dynamic = %s", phrase.Either(c.Misc.Dynamic, "YES", "NO"))
		d.line("   uid:gid = %d:%d", uid, gid)
		d.line("   Last ran = %s", d.stamp(state.Last, "Mon Jan _2 15:04:05 2006.000000"))
		d.line("   Last status = %d", state.LastExit)
	case config.CheckFile:
		d.line("     Tracked file = %s", c.Name)
		d.line("     Reloaded = No")
	case config.CheckBFD:
		d.line("   Name = %s", c.Name)
		d.line("   Alpha is %s", onOff(pick(c.Alpha, false)))
	}
}

func (d *dumper) http(h *config.HTTPCheck) {
	d.given("   Virtualhost = %s", h.VirtualHost)
	d.line("   Enable SNI %sset", phrase.Either(h.SNI, "", "un"))
	d.line("   Fast recovery %sset", phrase.Either(h.FastRecovery, "", "un"))
	refs := map[string]int{}
	for _, c := range d.configured() {
		for _, u := range cmp.Or(c.HTTP, &config.HTTPCheck{}).URLs {
			refs[regexKey(u)]++
		}
	}
	for _, u := range h.URLs {
		d.line("   Checked url = %s", u.Path)
		d.given("     digest = %s", u.Digest)
		d.statusCodes(u)
		d.given("     Virtual host = %s", u.VirtualHost)
		if u.Regex != "" {
			d.regex(u, refs[regexKey(u)])
		}
	}
}

// regexKey is equal for URLs that share a regular expression.
func regexKey(u *config.URL) string { return u.Regex + "\x00" + strings.Join(u.RegexOptions, " ") }

// statusCodes merges the ranges as keepalived does, which keeps a bit for each code.
func (d *dumper) statusCodes(u *config.URL) {
	const first, last = 100, 599
	var on [last + 2]bool
	for _, r := range u.Status {
		for n := max(r.First, first); n <= min(r.Last, last); n++ {
			on[n] = true
		}
	}
	d.line("     HTTP Status Code(s)")
	begin := 0
	for n := first; n <= last+1; n++ {
		switch {
		case on[n] && begin == 0:
			begin = n
		case on[n] || begin == 0:
		default:
			d.line("       %d%s", begin, phrase.Either(n-1 > begin, fmt.Sprintf("-%d", n-1), ""))
			begin = 0
		}
	}
}

// everyOption lists all regex options. keepalived 2.2.7 writes them all if any is set.
const everyOption = " allow_empty_class alt_bsux auto_callout caseless dollar_endonly dotall dupnames extended firstline match_unset_backref multiline" +
	" never_ucp never_utf no_auto_capture no_auto_possess no_dotstar_anchor no_start_optimize ucp ungreedy utf never_backslash_c alt_circumflex alt_verbnames use_offset_limit"

func (d *dumper) regex(u *config.URL, refs int) {
	d.line("     Regex = \"%s\"", u.Regex)
	d.when(u.RegexNoMatch, "     Regex no match")
	d.when(u.MaxOffset > 0, "     Regex min offset = %d, max_offset = %d", u.MinOffset, u.MaxOffset)
	d.when(u.MaxOffset == 0 && u.MinOffset > 0, "     Regex min offset = %d", u.MinOffset)
	d.line("     Regex options:%s", phrase.Either(len(u.RegexOptions) > 0, everyOption, ""))
	d.line("     Regex ref count = %d", refs)
	d.when(u.RegexStack[1] > 0, "     Regex stack start %d, max %d", u.RegexStack[0], u.RegexStack[1])
}

func (d *dumper) udp(u *config.UDPCheck) {
	d.when(u.Payload != "", "   Payload len = %d", len(u.Payload)/2)
	d.when(u.Payload == "", "   Payload specified = no")
	d.line("   Require reply = %s", yes(u.RequireReply))
	if !u.RequireReply {
		return
	}
	d.line("     Min reply length = %d", u.Min)
	d.line("     Max reply length = %d", u.Max)
	d.line("     Reply data len = %d", len(u.Reply)/2)
	d.when(u.Reply != "", "     Reply data mask = %s", yes(strings.ContainsAny(u.Reply, "xX")))
}

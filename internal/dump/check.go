package dump

import (
	"cmp"
	"fmt"
	"io"
	"math"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
)

// Server is the run-time state of a virtual server.
type Server struct {
	Model    *config.VirtualServer
	Name     string // keepalived's: "[10.0.0.1]:tcp:80"
	QuorumUp bool
	Kept     bool // was there before the last reload
	Sorry    bool // its sorry server is in the kernel's table
	Reals    []RealServer
}

// RealServer is the state of one real server, parallel to those of the model.
type RealServer struct {
	Name   string
	Port   int
	Alive  bool
	Set    bool  // it is in the kernel's table
	Weight int64 // effective, before it is clamped to the kernel's range
	Failed int   // checkers that are down
	Kept   bool
	Before int64   // the effective weight at the last reload, if it was there
	Checks []Check // parallel to those of the model
}

// Check is the run-time state of one health check.
type Check struct {
	Up, Ran, Suspended bool
	Weight             int // its contribution to the server's weight
	Attempt            int // consecutive failed attempts
	Last               time.Time
	LastExit           int // of a MISC_CHECK
	FailedURL          int // 1 for the first; 0: none failed
}

// lvsVersion is the kernel's IPVS version, which has been constant for as long as keepalived has
// shown it.
const lvsVersion = "v1.2.1"

// Checks writes keepalived_check.data. servers are the running virtual servers, in the
// configuration's order.
func Checks(w io.Writer, c *config.Config, servers []Server, env Env) error {
	d := newDumper(w, c, nil, env)
	d.by = checker
	d.globals()
	d.ssl()
	if len(servers) > 0 {
		d.line("------< LVS Topology >------")
		d.line(" System is compiled with LVS " + lvsVersion)
		for _, g := range c.VirtualServerGroups {
			d.serverGroup(g, servers)
		}
		for i := range servers {
			d.server(&servers[i])
		}
	}
	d.checkers(servers)
	return d.flush()
}

// configured returns the checkers of all virtual servers.
func (d *dumper) configured() (out []*config.Checker) {
	for _, v := range d.c.VirtualServers {
		for _, r := range v.RealServers {
			out = append(out, r.Checkers...)
		}
	}
	return out
}

// ssl writes the SSL context, which keepalived also creates for an SSL_GET.
func (d *dumper) ssl() {
	s := d.c.SSL
	if s == nil && slices.ContainsFunc(d.configured(), func(c *config.Checker) bool { return c.Kind == config.CheckSSL }) {
		s = &config.SSL{}
	}
	if s == nil {
		return
	}
	d.line("------< SSL definitions >------")
	d.when(s.Password+s.CA+s.Certificate+s.Key == "", " Using autogen SSL context")
	d.given(" Password : %s", s.Password)
	d.given(" CA-file : %s", s.CA)
	d.given(" Certificate file : %s", s.Certificate)
	d.given(" Key file : %s", s.Key)
}

func yes(b bool) string { return phrase.Either(b, "yes", "no") }

func onOff(b bool) string { return phrase.Either(b, "ON", "OFF") }

// decimal formats a time as seconds with six decimals.
func decimal(t time.Duration) string {
	us := t.Microseconds()
	return fmt.Sprintf("%d.%06d", us/1e6, us%1e6)
}

func (d *dumper) serverGroup(g *config.VirtualServerGroup, servers []Server) {
	v4, v6 := false, false
	for i := range g.Entries {
		e := &g.Entries[i]
		v4 = v4 || e.FwMark == 0 && e.Family == config.IPv4
		v6 = v6 || e.Family == config.IPv6
	}
	d.line(" ------< Virtual server group >------")
	d.line(" Virtual Server Group = %s, IPv4 = %s, IPv6 = %s", g.Name, yes(v4), yes(v6))
	alive := map[string]int{}
	kept := false
	for i := range servers {
		s := &servers[i]
		if s.Model.Group != g.Name {
			continue
		}
		kept = kept || s.Kept
		alive[s.Model.Protocol] += phrase.Bit(s.Sorry)
		for j := range s.Reals {
			alive[s.Model.Protocol] += phrase.Bit(s.Reals[j].Set)
		}
	}
	all := alive["TCP"] + alive["UDP"] + alive["SCTP"] + alive[""]
	for _, e := range movedLast(g.Entries, func(e config.GroupEntry) bool { return e.FwMark != 0 }) {
		if e.FwMark != 0 {
			d.line("   FWMARK = %d%s", e.FwMark, [...]string{config.IPv4: " IPv4", config.IPv6: " IPv6"}[e.Family])
			d.line("     Alive: %d IPv4, %d IPv6", all*phrase.Bit(e.Family != config.IPv6), all*phrase.Bit(e.Family == config.IPv6))
		} else {
			last := LastAddress(&e)
			d.line("   VIP%s = %s%s, VPORT = %d", phrase.Either(last != e.First, " Range", ""), e.First, phrase.Either(last != e.First, "-"+last.String(), ""), e.Port)
			d.line("     Alive: %d tcp, %d udp, %d sctp", alive["TCP"], alive["UDP"], alive["SCTP"])
		}
		d.line("     reloaded = %s", phrase.Either(kept, "True", "False"))
	}
}

// movedLast returns the list with the matching elements moved to the end, for keepalived's order.
func movedLast[T any](list []T, some func(T) bool) []T {
	return slices.SortedStableFunc(slices.Values(list), func(a, b T) int { return phrase.Bit(some(a)) - phrase.Bit(some(b)) })
}

// LastAddress is the last address of an entry of a virtual_server_group.
func LastAddress(e *config.GroupEntry) netip.Addr {
	if e.First != e.Last || !e.Prefix.IsValid() || e.Prefix.Bits() == e.First.BitLen() {
		return e.Last
	}
	return lastIn(netip.PrefixFrom(e.First, e.Prefix.Bits()))
}

// method writes a forwarding method. The newer tunnel types have no prefix.
func (d *dumper) method(prefix string, f *config.Forward) {
	sum := map[string]string{"": "no checksum", "nocsum": "no checksum", "csum": "checksum", "remcsum": "remote checksum"}[f.Csum]
	switch {
	case f.Method != config.MethodTUN:
		d.line("   %sforwarding method = %s", prefix, f.Method)
	case f.Tunnel == "" || f.Tunnel == "ipip":
		d.line("   %sforwarding method = TUN, type = IPIP", prefix)
	case f.Tunnel == "gue":
		d.line("   forwarding method = TUN, type = GUE, port = %d, %s", f.Port, sum)
	default:
		d.line("   forwarding method = TUN, type = GRE, %s", sum)
	}
}

func (d *dumper) server(s *Server) {
	v := s.Model
	d.line(" ------< Virtual server >------")
	d.when(v.Group != "", " VS GROUP = %s", s.Name)
	d.when(v.Group == "" && v.FwMark != 0, " VS FWMARK = %d", v.FwMark)
	d.when(v.Group == "" && v.FwMark == 0, " VS VIP = %s, VPORT = %d", v.Addr, v.Port)
	d.given("   VirtualHost = %s", v.VirtualHost)
	d.given("   SNMP name = '%s'", v.SNMPName)
	d.line("   Address family = %s", [...]string{config.IPv4: "inet", config.IPv6: "inet6", config.FamilyUnset: "IPv4 & IPv6"}[d.Family(v)])
	d.line("   connection timeout = %s", decimal(pick(v.Timing.ConnectTimeout, 5*time.Second)))
	d.line("   delay_loop = %s", decimal(pick(v.Timing.DelayLoop, time.Minute)))
	d.line("   lvs_sched = %s", v.Scheduler)
	d.line("   Hashed = disabled")
	d.schedulerFlags(v)
	d.line("   One packet scheduling = %sabled%s", phrase.Either(v.OnePacket, "en", "dis"), phrase.Either(v.OnePacket && v.Protocol != "UDP", " (inactive due to not UDP)", ""))
	d.when(v.Persistence > 0, "   persistence timeout = %d", seconds(v.Persistence))
	d.given("   persistence granularity = %s", v.Granularity)
	d.line("   protocol = %s", phrase.Either(v.Protocol == "", "none", v.Protocol))
	d.line("   alpha is %s", onOff(v.Alpha))
	d.line("   omega is %s", onOff(v.Omega))
	d.times(&v.Timing)
	d.line("   Inhibit on failure is %s", onOff(v.InhibitOnFailure))
	d.line("   quorum = %d, hysteresis = %d", v.Quorum, v.Hysteresis)
	d.runner("   Quorum up notify", v.QuorumUp, "")
	d.runner("   Quorum down notify", v.QuorumDown, "")
	d.when(d.Suspends(v), "   Using HA suspend")
	d.line("   Using smtp notification = %s", yes(v.SMTPAlert))
	d.method("default ", &v.Forward)
	if v.SorryServer != nil {
		d.sorry(s)
	}
	d.line("   alive = 1")
	d.line("   quorum_state_up = %d", phrase.Bit(s.QuorumUp))
	d.line("   reloaded = %d", phrase.Bit(s.Kept))
	for i, r := range v.RealServers {
		d.real(v, r, &s.Reals[i])
	}
}

// Family is the family of a service: its own, or that of its group or of its real servers.
func (f *Facts) Family(v *config.VirtualServer) config.Family {
	if v.Family != config.FamilyUnset {
		return v.Family
	}
	family := func(a netip.Addr) config.Family { return phrase.Either(a.Is4(), config.IPv4, config.IPv6) }
	for _, g := range f.c.VirtualServerGroups {
		if g.Name != v.Group {
			continue
		}
		has := map[config.Family]bool{}
		for _, e := range g.Entries {
			has[e.Family] = true
		}
		if has[config.IPv4] && has[config.IPv6] {
			return config.FamilyUnset
		}
		if len(g.Entries) > 0 && g.Entries[0].First.IsValid() {
			return family(g.Entries[0].First)
		}
	}
	if len(v.RealServers) > 0 {
		return family(v.RealServers[0].Addr)
	}
	return config.FamilyUnset
}

// marked reports whether one of a virtual server's services is a firewall mark.
func (f *Facts) marked(v *config.VirtualServer) bool {
	return v.FwMark != 0 || slices.ContainsFunc(f.c.VirtualServerGroups, func(g *config.VirtualServerGroup) bool {
		return g.Name == v.Group && slices.ContainsFunc(g.Entries, func(e config.GroupEntry) bool { return e.FwMark != 0 })
	})
}

func pick[T any](p *T, otherwise T) T { return *cmp.Or(p, &otherwise) }

// schedulerFlags writes the flags under the names of the scheduler.
func (d *dumper) schedulerFlags(v *config.VirtualServer) {
	names := []string{"flag-1", "flag-2", "flag-3"}
	if v.Scheduler == "sh" || v.Scheduler == "mh" {
		names = []string{v.Scheduler + "-port", v.Scheduler + "-fallback"}
	}
	for _, n := range names {
		d.line("   %s = %sabled", n, phrase.Either(slices.Contains(v.Flags, n), "en", "dis"))
	}
}

func (d *dumper) times(t *config.Timing) {
	d.when(t.Retry != nil, "   Retry count = %d", pick(t.Retry, 0))
	d.when(t.DelayBeforeRetry != nil, "   Retry delay = %s", decimal(pick(t.DelayBeforeRetry, 0)))
	d.when(t.Warmup != nil, "   Warmup = %s", decimal(pick(t.Warmup, 0)))
}

func (d *dumper) sorry(s *Server) {
	v := s.Model
	fw := cmp.Or(v.SorryForward, &v.Forward)
	port, twin := v.SorryServer.Port, false
	if fw.Method != config.MethodNAT && v.Group == "" {
		port = v.Port // 0 for a firewall mark
	}
	for i, r := range v.RealServers {
		twin = twin || r.Addr == v.SorryServer.Addr && s.Reals[i].Port == port
	}
	protocol := phrase.Either(v.Protocol == "", "none", strings.ToLower(v.Protocol))
	d.line("   sorry server %s= [%s]:%s:%d", phrase.Either(twin, "(duplicates rs) ", ""), v.SorryServer.Addr, protocol, port)
	d.method("  ", fw)
	d.line("     Inhibit on failure is %s", onOff(v.SorryInhibit))
}

// Inherited returns a real server's timing, with defaults from its virtual server.
func Inherited(v *config.VirtualServer, r *config.RealServer) config.Timing {
	t := *r.Timing
	t.Retry = cmp.Or(t.Retry, v.Timing.Retry)
	t.DelayBeforeRetry = cmp.Or(t.DelayBeforeRetry, v.Timing.DelayBeforeRetry)
	t.Warmup = cmp.Or(t.Warmup, v.Timing.Warmup)
	t.ConnectTimeout = cmp.Or(t.ConnectTimeout, v.Timing.ConnectTimeout)
	t.DelayLoop = cmp.Or(t.DelayLoop, v.Timing.DelayLoop)
	return t
}

func cut(weight int64) int64 { return max(0, min(weight, math.MaxInt32)) }

func (d *dumper) real(v *config.VirtualServer, r *config.RealServer, s *RealServer) {
	d.line("   ------< Real server >------")
	d.line("   RIP = %s, RPORT = %d, WEIGHT = %d EFF WEIGHT = %d", r.Addr, s.Port, cut(s.Weight), s.Weight)
	d.method("", cmp.Or(r.Forward, &v.Forward))
	t := Inherited(v, r)
	d.line("   Alpha is %s", onOff(pick(r.Alpha, v.Alpha)))
	d.line("   connection timeout = %s", decimal(pick(t.ConnectTimeout, 5*time.Second)))
	d.line("   connection limit range = %d -> %d", r.LThreshold, r.UThreshold)
	d.line("   Delay loop = %s", decimal(pick(t.DelayLoop, time.Minute)))
	d.times(&t)
	d.line("   Inhibit on failure is %s", onOff(pick(r.InhibitOnFailure, v.InhibitOnFailure)))
	d.runner("     RS up notify", r.NotifyUp, "")
	d.runner("     RS down notify", r.NotifyDown, "")
	d.given("    VirtualHost = '%s'", r.VirtualHost)
	d.given("   SNMP name = %s", r.SNMPName)
	d.line("   Using smtp notification = %s", yes(r.SMTPAlert))
	d.line("   initial weight = %d", r.Weight)
	d.line("   effective weight = %d", s.Weight)
	d.line("   previous effective_weight = %d", s.Before)
	d.line("   alive = %d", phrase.Bit(s.Alive))
	d.line("   num failed checkers = %d", s.Failed)
	d.line("   RS set = %d", phrase.Bit(s.Set))
	d.line("   reloaded = %d", phrase.Bit(s.Kept))
	d.under("   Tracked Files", each(r.Checkers, func(c *config.Checker) {
		d.when(c.Kind == config.CheckFile, "     %s, %s", c.Name, d.fileWeight(c))
	}))
	d.under("   Tracked BFDs", each(r.Checkers, func(c *config.Checker) {
		d.when(c.Kind == config.CheckBFD, "     %s", c.Name)
	}))
}

func (d *dumper) fileWeight(c *config.Checker) string {
	f := d.weights["file:"+c.Name]
	if c.Weight != nil {
		f.Weight, f.Reverse = *c.Weight, c.Reverse
	}
	return fmt.Sprintf("weight %d%s", f.Weight, reverse(f.Reverse))
}

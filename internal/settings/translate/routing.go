package translate

import (
	"cmp"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/netif"
)

// words parses the values of attributes. bad is the first name that could not be resolved to a
// number.
type words struct {
	bad string
}

func (w *words) number(word string, bits int) uint64 {
	if word == "" {
		return 0
	}
	n, err := strconv.ParseUint(word, 0, bits)
	if err != nil {
		w.wrong(word)
	}
	return n
}

func (w *words) wrong(word string) { w.bad = cmp.Or(w.bad, word) }

// realms reads `realms [SOURCE/]DESTINATION`.
func (w *words) realms(word string) uint32 {
	from, to, two := strings.Cut(word, "/")
	if !two {
		from, to = "", word
	}
	return uint32(w.number(from, 16))<<16 | uint32(w.number(to, 16))
}

// between reads FIRST-LAST.
func (w *words) between(word string, bits int) (first, last uint64) {
	a, b, _ := strings.Cut(word, "-")
	return w.number(a, bits), w.number(b, bits)
}

func (w *words) ports(word string) [2]uint16 {
	first, last := w.between(word, 16)
	return [2]uint16{uint16(first), uint16(last)}
}

var ruleActions = map[string]int{
	"": 0, "goto": unix.FR_ACT_GOTO, "nop": unix.FR_ACT_NOP, "blackhole": unix.FR_ACT_BLACKHOLE,
	"unreachable": unix.FR_ACT_UNREACHABLE, "prohibit": unix.FR_ACT_PROHIBIT,
}

// rule translates one rule line. If a name cannot be resolved, the whole rule is dropped with a
// note, because a partial rule would match the wrong packets.
func (t *translator) rule(r *config.Rule) (netif.Rule, bool) {
	var w words
	out := netif.Rule{V6: r.Family == config.IPv6, Not: r.Not, From: r.From, To: r.To, IIF: r.IIF, OIF: r.OIF, Goto: int(r.Goto)}
	out.Table, out.TOS = int(w.number(r.Table, 32)), int(w.number(r.TOS, 8))
	out.Action = ruleActions[r.Action]
	out.IPProto = int(w.number(r.IPProto, 8))
	out.Proto, out.Unmarked = int(w.number(r.Protocol, 8)), r.NoTrack && r.Protocol == ""
	mark, mask, _ := strings.Cut(r.FwMark, "/")
	out.Mark, out.Mask = uint32(w.number(mark, 32)), uint32(w.number(mask, 32))
	out.Realms, out.TunnelID, out.L3MDev = w.realms(r.Realms), w.number(r.TunnelID, 64), r.L3MDev
	out.SPort, out.DPort = w.ports(r.SPort), w.ports(r.DPort)
	if r.UIDRange != "" {
		first, last := w.between(r.UIDRange, 32)
		out.UIDs, out.HasUIDs = [2]uint32{uint32(first), uint32(last)}, true
	}
	if r.SuppressIfGroup != "" {
		out.Suppress = netif.SuppressIfs{Group: uint32(w.number(r.SuppressIfGroup, 32)), Set: true}
	}
	if r.Priority != nil {
		out.Priority = int(*r.Priority)
	}
	if r.SuppressPrefixLen != nil {
		out.SuppressPrefix, out.HasSuppressPrefix = int(*r.SuppressPrefixLen), true
	}
	if w.bad != "" {
		t.drop(r.Pos, "rule %v is ignored, because the name %q is unknown on this host", r.Raw, w.bad)
		return out, false
	}
	return out, true
}

var preferences = map[string]netif.RouterPref{
	"": netif.PrefUnset, "low": netif.PrefLow, "medium": netif.PrefMedium, "high": netif.PrefHigh,
	"3": netif.PrefLow, "0": netif.PrefMedium, "1": netif.PrefHigh, // as in router advertisements (RFC 4191 section 2.1)
}

// metricKinds are the metrics in the order in which the kernel gets them. Those that are times
// have its units in a millisecond: RTTs are kept with a fraction of 3 and 2 bits.
var metricKinds = []struct {
	name  string
	kind  int
	units float64
}{
	{"mtu", unix.RTAX_MTU, 0}, {"hoplimit", unix.RTAX_HOPLIMIT, 0}, {"advmss", unix.RTAX_ADVMSS, 0}, {"rtt", unix.RTAX_RTT, 8}, {"rttvar", unix.RTAX_RTTVAR, 4},
	{"reordering", unix.RTAX_REORDERING, 0}, {"window", unix.RTAX_WINDOW, 0}, {"cwnd", unix.RTAX_CWND, 0}, {"ssthresh", unix.RTAX_SSTHRESH, 0},
	{"rto_min", unix.RTAX_RTO_MIN, 1}, {"initcwnd", unix.RTAX_INITCWND, 0}, {"initrwnd", unix.RTAX_INITRWND, 0}, {"quickack", unix.RTAX_QUICKACK, 0},
	{"fastopen_no_cookie", unix.RTAX_FASTOPEN_NO_COOKIE, 0}, {"features", unix.RTAX_FEATURES, 0},
}

func (w *words) metrics(r *config.Route, out *netif.Route) {
	for _, k := range metricKinds {
		word, given := r.Metrics[k.name]
		if !given {
			continue
		}
		m := netif.Metric{Kind: k.kind, Locked: slices.Contains(r.Locked, k.name)}
		switch {
		case k.name == "features":
			m.Value = unix.RTAX_FEATURE_ECN
		case k.name == "rto_min":
			m.Value = w.milliseconds(word, k.units)
		case k.units > 0:
			m.Value = w.rtt(word, k.units)
		default:
			m.Value = uint32(w.number(word, 32))
		}
		out.Metrics = append(out.Metrics, m)
	}
	out.CongCtl, out.CongCtlLocked = r.Metrics["congctl"], slices.Contains(r.Locked, "congctl")
	switch r.Metrics["ttl-propagate"] {
	case "enabled":
		out.TTLPropagate = 1
	case "disabled":
		out.TTLPropagate = -1
	}
}

// The kernel clamps its timers to this range, so keepalived clamps rtt and rttvar too.
const minRTT, maxRTT = 200, 120_000 // milliseconds

// rtt is milliseconds within those bounds.
func (w *words) rtt(word string, units float64) uint32 {
	return uint32(min(max(float64(w.milliseconds(word, units)), minRTT*units), maxRTT*units))
}

// milliseconds parses a time. As in ip(8), a bare number is in the kernel's units, and one with
// "ms" in milliseconds.
func (w *words) milliseconds(word string, units float64) uint32 {
	if n, err := strconv.ParseUint(word, 10, 32); err == nil {
		return uint32(n)
	}
	d, err := time.ParseDuration(word)
	if err != nil || d < 0 {
		w.wrong(word)
	}
	return uint32(float64(d) / float64(time.Millisecond) * units)
}

func (t *translator) route(r *config.Route) (netif.Route, bool) {
	var w words
	out := netif.Route{
		Dst: r.Dst, Via: r.Via, Dev: r.Dev, Src: r.Src, From: r.From, OnLink: r.OnLink, Exclusive: r.Add, Append: r.Append,
		V6: r.Family == config.IPv6, Realms: w.realms(r.Realms), Pref: preferences[r.Pref],
	}
	kind, known := routeTypes[r.Type]
	if out.Type = kind; !known {
		w.wrong(string(r.Type))
	}
	out.Scope, out.Table = int(w.number(r.Scope, 8)), int(w.number(r.Table, 32))
	out.Proto, out.TOS = int(w.number(r.Protocol, 8)), int(w.number(r.TOS, 8))
	w.metrics(r, &out)
	if r.Metric != nil {
		out.Metric = int(*r.Metric)
	}
	if r.Expires != nil {
		out.Expires = *r.Expires
	}
	out.Encap, out.VRF = w.encap(r.Encap), r.VRF
	for _, h := range r.NextHops {
		out.NextHops = append(out.NextHops, netif.NextHop{
			Via: h.Via, Dev: h.Dev, Weight: h.Weight, OnLink: h.OnLink, Realms: w.realms(h.Realms), Encap: w.encap(h.Encap),
		})
	}
	if w.bad != "" {
		t.drop(r.Pos, "route %v is ignored, because the name %q is unknown on this host", r.Raw, w.bad)
		return out, false
	}
	return out, true
}

// Route translates one route. It returns false if a name in it cannot be resolved on this host.
func Route(r *config.Route) (netif.Route, bool) { return new(translator).route(r) }

// Rule is like Route for a rule.
func Rule(r *config.Rule) (netif.Rule, bool) { return new(translator).rule(r) }

// encap reads TYPE and its options, whose values the reader has checked.
func (w *words) encap(text []string) (out netif.Encap) {
	if len(text) < 2 {
		return out
	}
	switch text[0] {
	case "mpls":
		out.Kind = netif.EncapMPLS
		for l := range strings.SplitSeq(text[1], "/") {
			out.Labels = append(out.Labels, uint32(w.number(l, 20)))
		}
		return out
	case "ila":
		out.Kind = netif.EncapILA
		for group := range strings.SplitSeq(text[1], ":") {
			out.Locator = out.Locator<<16 | w.number("0x"+group, 16)
		}
		return out
	case "ip":
		out.Kind = netif.EncapIP
	case "ip6":
		out.Kind = netif.EncapIP6
	default:
		w.wrong(text[0])
	}
	for k := 1; k+1 < len(text); k += 2 {
		w.tunnel(&out, text[k], text[k+1])
	}
	return out
}

func (w *words) tunnel(out *netif.Encap, option, value string) {
	switch option {
	case "dst", "src":
		a, err := netip.ParseAddr(value)
		if err != nil {
			w.wrong(value)
		}
		*map[string]*netip.Addr{"dst": &out.Dst, "src": &out.Src}[option] = a
	case "id":
		out.ID, out.Has = w.number(value, 64), out.Has|netif.EncapHasID
	case "tos", "tc":
		out.TOS, out.Has = uint8(w.number(value, 8)), out.Has|netif.EncapHasTOS
	case "ttl", "hoplimit":
		out.TTL, out.Has = uint8(w.number(value, 8)), out.Has|netif.EncapHasTTL
	case "flags":
		out.Flags, out.Has = uint16(w.number(value, 16)), out.Has|netif.EncapHasFlags
	default:
		w.wrong(option)
	}
}

func (t *translator) address(a *config.Address, dev string) netif.Address {
	out := netif.VIP(a.Prefix, dev)
	out.Label, out.Peer, out.Scope = a.Label, a.Peer, max(a.Scope, 0)
	out.NoDAD = out.NoDAD && !a.DAD
	out.Broadcast = [...]netip.Addr{
		config.BroadcastSet: netif.BroadcastOf(a.Prefix), config.BroadcastClear: a.Prefix.Masked().Addr(), config.BroadcastAddr: a.Broadcast,
	}[a.BroadcastMode]
	if a.PreferredLft != nil && a.Prefix.Addr().Is6() { // keepalived ignores it for IPv4
		out.Deprecated = *a.PreferredLft == 0
		if *a.PreferredLft != 0 && *a.PreferredLft != ^uint32(0) {
			out.PreferredSeconds = *a.PreferredLft
		}
	}
	for _, f := range []struct {
		on  bool
		bit uint32
	}{
		{a.Home, unix.IFA_F_HOMEADDRESS}, {a.ManageTemp, unix.IFA_F_MANAGETEMPADDR},
		{a.NoPrefixRoute, unix.IFA_F_NOPREFIXROUTE}, {a.AutoJoin, unix.IFA_F_MCAUTOJOIN},
	} {
		if f.on {
			out.Flags |= f.bit
		}
	}
	return out
}

var routeTypes = map[config.RouteType]int{
	"": unix.RTN_UNICAST, "unicast": unix.RTN_UNICAST, "local": unix.RTN_LOCAL, "broadcast": unix.RTN_BROADCAST,
	"anycast": unix.RTN_ANYCAST, "multicast": unix.RTN_MULTICAST, "blackhole": unix.RTN_BLACKHOLE,
	"unreachable": unix.RTN_UNREACHABLE, "prohibit": unix.RTN_PROHIBIT, "throw": unix.RTN_THROW,
}

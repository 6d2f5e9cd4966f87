package snmp

import (
	"cmp"
	"math"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/dump"
	"github.com/keepmesh/keepmesh/internal/settings/translate"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/netif"
)

// protocol18 is RTPROT_KEEPALIVED.
const protocol18 = 18

type route struct {
	*config.Route
	kernel  netif.Route
	metrics map[int]netif.Metric
	s       *scope
	set     bool
}

type nextHop struct {
	config.NextHop
	kernel netif.NextHop
	s      *scope
	weight bool // the weight was set explicitly
}

// routes is vrrpRouteTable, static ones in row 0, and vrrpRouteNextHopTable.
func (s *scope) routes() {
	var rows indexed[route]
	var hops []nextHop
	var hopAt []oid
	list := func(first int, all []config.Route, set bool) {
		for k := range all {
			r := route{Route: &all[k], s: s, set: set, metrics: map[int]netif.Metric{}}
			r.kernel, _ = translate.Route(r.Route)
			for _, m := range r.kernel.Metrics {
				r.metrics[m.Kind] = m
			}
			rows.add(first, r)
			for h := range all[k].NextHops {
				x := nextHop{NextHop: all[k].NextHops[h], s: s, weight: dump.Weighted(r.Route, h)}
				if h < len(r.kernel.NextHops) {
					x.kernel = r.kernel.NextHops[h]
				}
				hops = append(hops, x)
				hopAt = append(hopAt, oid{uint32(first), uint32(k + 1), uint32(h + 1)})
			}
		}
	}
	list(0, s.Model.StaticRoutes, true)
	for n, i := range s.Model.Instances {
		list(n+1, i.VirtualRoutes, s.Status(i).IsMaster())
	}
	add(s.t, keepalived.Add(2, 7, 1), rows.at, rows.rows, slices.Concat(routeCells, metricCells(), encapCells(46, func(r *route) *netif.Encap { return &r.kernel.Encap })))
	add(s.t, keepalived.Add(2, 11, 1), hopAt, hops, append(hopCells, encapCells(10, func(h *nextHop) *netif.Encap { return &h.kernel.Encap })...))
}

// familyAddr returns the address that decides the route's family.
func (r *route) familyAddr() netip.Addr {
	for _, a := range []netip.Addr{r.Dst.Addr(), r.From.Addr(), r.Src, r.Via} {
		if a.IsValid() {
			return a
		}
	}
	return phrase.Either(r.Family == config.IPv6, netip.IPv6Unspecified(), netip.IPv4Unspecified())
}

// routeTypes are RouteType, by the kernel's RTN_*.
var routeTypes = map[int]int{
	0: 1, unix.RTN_UNICAST: 1, unix.RTN_BLACKHOLE: 3, unix.RTN_ANYCAST: 4, unix.RTN_MULTICAST: 5, unix.RTN_BROADCAST: 6,
	unix.RTN_UNREACHABLE: 7, unix.RTN_PROHIBIT: 8, unix.RTN_THROW: 9, unix.RTN_NAT: 10, unix.RTN_XRESOLVE: 11,
}

var routeCells = []cell[route]{
	{2, func(r *route) value { return family(r.familyAddr()) }},
	{3, func(r *route) value { return when(!r.Default, address(r.Dst.Addr())) }},
	{4, func(r *route) value { return when(!r.Default, gauge(max(0, r.Dst.Bits()))) }},
	{5, func(r *route) value { return address(r.Via) }},
	{6, func(r *route) value {
		if len(r.NextHops) == 1 && len(r.NextHops[0].Encap) == 0 {
			return address(r.NextHops[0].Via)
		}
		return absent
	}},
	{7, func(r *route) value { return address(r.Src) }},
	{8, func(r *route) value { return gauge(r.kernel.Metric) }},
	{9, func(r *route) value { return integer(scopeNumbers[r.kernel.Scope]) }},
	{10, func(r *route) value { return integer(phrase.Either(len(r.NextHops) > 0, 2, routeTypes[r.kernel.Type])) }},
	{11, func(r *route) value { return r.s.ifIndex(r.Dev) }},
	{12, func(r *route) value { return optionalText(r.Dev) }},
	{13, func(r *route) value { return gauge(cmp.Or(r.kernel.Table, unix.RT_TABLE_MAIN)) }},
	{14, func(r *route) value { return yes(r.set) }},
	{15, func(r *route) value { return address(r.From.Addr()) }},
	{16, func(r *route) value { return when(r.From.IsValid(), gauge(max(0, r.From.Bits()))) }},
	{17, func(r *route) value { return when(r.TOS != "", gauge(r.kernel.TOS)) }},
	{18, func(r *route) value { return integer(cmp.Or(r.kernel.Proto, protocol18) + 1) }},
	{19, func(r *route) value { _, on := r.metrics[unix.RTAX_FEATURES]; return yes(on) }},
	{20, func(r *route) value { _, on := r.metrics[unix.RTAX_QUICKACK]; return yes(on) }},
	{21, func(r *route) value { return when(r.Expires != nil, integer(int64(r.kernel.Expires))) }},
	{42, func(r *route) value { return optionalText(r.kernel.CongCtl) }},
	{43, func(r *route) value { return when(r.Pref != "", integer(int(r.kernel.Pref))) }},
	{44, func(r *route) value { return when(r.Realms != "", gauge(r.kernel.Realms&0xffff)) }},
	{45, func(r *route) value { return when(r.Realms != "", gauge(r.kernel.Realms>>16)) }},
	{55, func(r *route) value {
		m, on := r.metrics[unix.RTAX_FASTOPEN_NO_COOKIE]
		return when(on, yes(m.Value != 0))
	}},
}

// metricCells are the numbers of a route, most with a second column that says
// whether the kernel may adapt them.
func metricCells() (out []cell[route]) {
	for _, m := range []struct {
		id, lock uint32
		kind     int
		unit     uint32 // kernel units per millisecond
	}{
		{22, 23, unix.RTAX_MTU, 1}, {24, 0, unix.RTAX_HOPLIMIT, 1}, {25, 26, unix.RTAX_ADVMSS, 1}, {27, 28, unix.RTAX_RTT, 8},
		{29, 30, unix.RTAX_RTTVAR, 4}, {31, 32, unix.RTAX_REORDERING, 1}, {33, 0, unix.RTAX_WINDOW, 1}, {34, 35, unix.RTAX_CWND, 1},
		{36, 37, unix.RTAX_SSTHRESH, 1}, {38, 39, unix.RTAX_RTO_MIN, 1}, {40, 0, unix.RTAX_INITCWND, 1}, {41, 0, unix.RTAX_INITRWND, 1},
	} {
		out = append(out, cell[route]{m.id, func(r *route) value { x, on := r.metrics[m.kind]; return when(on, gauge(x.Value/m.unit)) }})
		if m.lock != 0 {
			out = append(out, cell[route]{m.lock, func(r *route) value { x, on := r.metrics[m.kind]; return when(on, yes(x.Locked)) }})
		}
	}
	return out
}

// encapCells are the encapsulation columns, from vrrpRouteEncapType on. Contrary to the MIB, the
// types are the kernel's numbers plus one.
func encapCells[T any](first uint32, of func(*T) *netif.Encap) (out []cell[T]) {
	outer := func(e *netif.Encap) bool { return e.Kind == netif.EncapIP || e.Kind == netif.EncapIP6 }
	for n, get := range []func(*netif.Encap) value{
		func(e *netif.Encap) value { return integer(int(e.Kind) + 1) },
		func(e *netif.Encap) value {
			labels := make([]string, len(e.Labels))
			for n, l := range e.Labels {
				labels[n] = strconv.FormatUint(uint64(l), 10)
			}
			return optionalText(strings.Join(labels, "/"))
		},
		func(e *netif.Encap) value { return when(e.Has&netif.EncapHasID != 0, counter64(e.ID)) },
		func(e *netif.Encap) value { return when(outer(e), address(e.Dst)) },
		func(e *netif.Encap) value { return when(outer(e), address(e.Src)) },
		func(e *netif.Encap) value { return when(e.Has&netif.EncapHasTOS != 0, gauge(int(e.TOS))) },
		func(e *netif.Encap) value { return when(e.Has&netif.EncapHasTTL != 0, gauge(int(e.TTL))) },
		func(e *netif.Encap) value { return when(e.Has&netif.EncapHasFlags != 0, gauge(int(e.Flags))) },
		func(e *netif.Encap) value { return when(e.Kind == netif.EncapILA, counter64(e.Locator)) },
	} {
		out = append(out, cell[T]{first + uint32(n), func(r *T) value {
			if e := of(r); e.Kind != 0 {
				return get(e)
			}
			return absent
		}})
	}
	return out
}

var hopCells = []cell[nextHop]{
	{2, func(h *nextHop) value { return family(h.Via) }},
	{3, func(h *nextHop) value { return address(h.Via) }},
	{4, func(h *nextHop) value { return h.s.ifIndex(h.Dev) }},
	{5, func(h *nextHop) value { return optionalText(h.Dev) }},
	{6, func(h *nextHop) value { return when(h.weight, gauge(h.Weight)) }},
	{7, func(h *nextHop) value { return yes(h.OnLink) }},
	{8, func(h *nextHop) value { return when(h.Realms != "", gauge(h.kernel.Realms&0xffff)) }},
	{9, func(h *nextHop) value { return when(h.Realms != "", gauge(h.kernel.Realms>>16)) }},
}

type rule struct {
	*config.Rule
	kernel netif.Rule
	set    bool
}

// rules is vrrpRuleTable, static ones in row 0.
func (s *scope) rules() {
	var rows indexed[rule]
	list := func(first int, all []config.Rule, set bool) {
		for k := range all {
			r := rule{Rule: &all[k], set: set}
			r.kernel, _ = translate.Rule(r.Rule)
			rows.add(first, r)
		}
	}
	list(0, s.Model.StaticRules, true)
	for n, i := range s.Model.Instances {
		list(n+1, i.VirtualRules, s.Status(i).IsMaster())
	}
	add(s.t, keepalived.Add(2, 8, 1), rows.at, rows.rows, ruleCells)
}

// selector returns the one address that the obsolete columns show, and its direction.
func (r *rule) selector() (direction string, p netip.Prefix) {
	switch {
	case r.From.IsValid() && r.To.IsValid():
		return "both", r.From
	case r.From.IsValid():
		return "from", r.From
	case r.To.IsValid():
		return "to", r.To
	}
	return "", netip.Prefix{}
}

func bits(p netip.Prefix) value { return when(p.IsValid(), gauge(max(0, p.Bits()))) }

var ruleActions = map[string]int{"": 1, "goto": 2, "nop": 3, "blackhole": 6, "unreachable": 7, "prohibit": 8}

var ruleCells = []cell[rule]{
	{2, func(r *rule) value { d, _ := r.selector(); return text(d) }},
	{3, func(r *rule) value { _, p := r.selector(); return family(p.Addr()) }},
	{4, func(r *rule) value { _, p := r.selector(); return address(p.Addr()) }},
	{5, func(r *rule) value { _, p := r.selector(); return bits(p) }},
	{6, func(r *rule) value { return when(r.Action == "", gauge(r.kernel.Table)) }},
	{7, func(r *rule) value { return yes(r.set) }},
	{8, func(r *rule) value { return yes(r.Not) }},
	{9, func(r *rule) value { return family(r.To.Addr()) }},
	{10, func(r *rule) value { return address(r.To.Addr()) }},
	{11, func(r *rule) value { return bits(r.To) }},
	{12, func(r *rule) value { return family(r.From.Addr()) }},
	{13, func(r *rule) value { return address(r.From.Addr()) }},
	{14, func(r *rule) value { return bits(r.From) }},
	{15, func(r *rule) value { return gauge(r.kernel.TOS) }},
	{16, func(r *rule) value { return when(r.FwMark != "", gauge(r.kernel.Mark)) }},
	{17, func(r *rule) value {
		return when(r.FwMark != "", gauge(phrase.Either(r.kernel.Mask == 0, math.MaxUint32, r.kernel.Mask)))
	}},
	{18, func(r *rule) value { return when(r.Realms != "", gauge(r.kernel.Realms&0xffff)) }},
	{19, func(r *rule) value { return when(r.Realms != "", gauge(r.kernel.Realms>>16)) }},
	{20, func(r *rule) value { return optionalText(r.IIF) }},
	{21, func(r *rule) value { return optionalText(r.OIF) }},
	{22, func(r *rule) value { return when(r.Action == "goto", gauge(r.kernel.Goto)) }},
	{23, func(r *rule) value { return integer(ruleActions[r.Action]) }},
	{24, func(r *rule) value { return when(r.Action == "", gauge(r.kernel.Table)) }},
	{25, func(r *rule) value { return when(r.kernel.Priority != 0, gauge(r.kernel.Priority)) }},
	{26, func(r *rule) value { return when(r.SuppressPrefixLen != nil, gauge(r.kernel.SuppressPrefix)) }},
	{27, func(r *rule) value { return optionalText(r.SuppressIfGroup) }},
	{28, func(r *rule) value { return when(r.TunnelID != "", gauge(r.kernel.TunnelID>>32)) }},
	{29, func(r *rule) value { return when(r.TunnelID != "", gauge(r.kernel.TunnelID)) }},
	{30, func(r *rule) value { return when(r.UIDRange != "", gauge(r.kernel.UIDs[0])) }},
	{31, func(r *rule) value { return when(r.UIDRange != "", gauge(r.kernel.UIDs[1])) }},
	{32, func(r *rule) value { return when(r.L3MDev, yes(true)) }},
}

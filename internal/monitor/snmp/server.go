package snmp

import (
	"cmp"
	"math"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/dump"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/lvs/ipvs"
)

// serverGroups is virtualServerGroupTable and its members, marks first.
func (s *scope) serverGroups() {
	groups := s.Model.VirtualServerGroups
	var rows indexed[*config.GroupEntry]
	for n, g := range groups {
		for _, marks := range []bool{true, false} {
			for e := range g.Entries {
				if (g.Entries[e].FwMark != 0) == marks {
					rows.add(n+1, &g.Entries[e])
				}
			}
		}
	}
	add(s.t, keepalived.Add(3, 1, 1), numbered(len(groups)), groups, []cell[*config.VirtualServerGroup]{
		{2, func(g **config.VirtualServerGroup) value { return text((*g).Name) }},
	})
	add(s.t, keepalived.Add(3, 2, 1), rows.at, rows.rows, memberCells)
}

func isRange(e *config.GroupEntry) bool { return dump.LastAddress(e) != e.First }

var memberCells = []cell[*config.GroupEntry]{
	{2, func(e **config.GroupEntry) value {
		return integer(phrase.Either((*e).FwMark != 0, 1, phrase.Either(isRange(*e), 3, 2)))
	}},
	{3, func(e **config.GroupEntry) value { return when((*e).FwMark != 0, gauge((*e).FwMark)) }},
	{4, func(e **config.GroupEntry) value { return family((*e).First) }},
	{5, func(e **config.GroupEntry) value { return when(!isRange(*e), address((*e).First)) }},
	{6, func(e **config.GroupEntry) value { return when(isRange(*e), address((*e).First)) }},
	{7, func(e **config.GroupEntry) value { return when(isRange(*e), address(dump.LastAddress(*e))) }},
	{8, func(e **config.GroupEntry) value { return when((*e).FwMark == 0, gauge((*e).Port)) }},
}

type virtual struct {
	*config.VirtualServer
	now   *dump.Server
	count *ipvs.Counters
	s     *scope
}

type realServer struct {
	*config.RealServer
	sorry *config.Endpoint // instead of the above
	of    *virtual
	now   *dump.RealServer
	count ipvs.DestCounters
}

func (s *scope) servers() {
	var all []virtual
	for n := range s.Servers {
		v := virtual{VirtualServer: s.Servers[n].Model, now: &s.Servers[n], s: s}
		if v.count = new(ipvs.Counters); n < len(s.Counters) {
			v.count = &s.Counters[n]
		}
		all = append(all, v)
	}
	var reals indexed[realServer]
	for n := range all {
		v := &all[n]
		counted := map[netip.AddrPort]ipvs.DestCounters{}
		for _, c := range v.count.Dests {
			counted[c.Real] = c
		}
		if e := v.SorryServer; e != nil {
			port := phrase.Either(e.Port == 0, v.Port, e.Port)
			reals.add(n+1, realServer{sorry: &config.Endpoint{Addr: e.Addr, Port: port}, of: v, count: counted[netip.AddrPortFrom(e.Addr, uint16(port))]})
		}
		for i, r := range v.RealServers {
			now := &v.now.Reals[i]
			reals.add(n+1, realServer{RealServer: r, of: v, now: now, count: counted[netip.AddrPortFrom(r.Addr, uint16(now.Port))]})
		}
	}
	add(s.t, keepalived.Add(3, 3, 1), numbered(len(all)), all, append(virtualCells, rateCells(32, 41, 74, func(v *virtual) *ipvs.Stats { return &v.count.Stats })...))
	entry := keepalived.Add(3, 4, 1)
	add(s.t, entry, reals.at, reals.rows, append(realCells, rateCells(22, 30, 58, func(r *realServer) *ipvs.Stats { return &r.count.Stats })...))
	for n := range s.t.columns {
		if c := &s.t.columns[n]; s.Set != nil && c.root.Compare(entry.Add(columnWeight)) == 0 {
			c.set = func(row int, v value) (agentxError, func()) {
				r := &reals.rows[row]
				if r.sorry != nil {
					return notWritable, nil
				}
				n, code := octet(v, 0, math.MaxUint8)
				return code, func() { s.Set.Weight(r.of.VirtualServer, r.RealServer, n) }
			}
		}
	}
}

// columnWeight of realServerTable can be written.
const columnWeight = 7

var schedulers = map[string]int{
	"rr": 1, "wrr": 2, "lc": 3, "wlc": 4, "lblc": 5, "lblcr": 6, "dh": 7, "sh": 8, "sed": 9, "nq": 10, "fo": 11, "ovf": 12, "mh": 13, "twos": 14,
}

var protocols = map[string]int{"TCP": 1, "UDP": 2, "SCTP": 3, "": 4}

func (v *virtual) kind() int {
	return phrase.Either(v.Group != "", 3, phrase.Either(v.FwMark != 0, 1, 2))
}

func (v *virtual) up() (n int) {
	for i := range v.now.Reals {
		n += phrase.Either(v.now.Reals[i].Alive, 1, 0)
	}
	return n
}

// flags are the kernel's three bits for schedulers (linux/ip_vs.h), under all names.
var flags = map[string]int{"flag-1": 1, "sh-fallback": 1, "mh-fallback": 1, "flag-2": 2, "sh-port": 2, "mh-port": 2, "flag-3": 3}

func (v *virtual) flag(bit int) value {
	return yes(slices.ContainsFunc(v.Flags, func(name string) bool { return flags[name] == bit }))
}

// microseconds and whole seconds of times that may be unset.
func micro(p *time.Duration, otherwise time.Duration) value {
	return gauge(phrase.Either(p == nil, otherwise, orZero(p)).Microseconds())
}
func whole(p *time.Duration, otherwise time.Duration) value {
	return gauge(secondsOf(phrase.Either(p == nil, otherwise, orZero(p))))
}

func orZero[T any](p *T) T { return *cmp.Or(p, new(T)) }

const (
	standardLoop    = time.Minute
	standardTimeout = 5 * time.Second
)

func (v *virtual) family() value {
	return map[config.Family]value{config.IPv4: integer(1), config.IPv6: integer(2)}[v.s.Family(v.VirtualServer)]
}

var virtualCells = []cell[virtual]{
	{2, func(v *virtual) value { return integer(v.kind()) }},
	{3, func(v *virtual) value { return optionalText(v.Group) }},
	{4, func(v *virtual) value { return when(v.kind() == 1, gauge(v.FwMark)) }},
	{5, func(v *virtual) value { return v.family() }},
	{6, func(v *virtual) value { return when(v.kind() == 2, address(v.Addr)) }},
	{7, func(v *virtual) value { return when(v.kind() == 2, gauge(v.Port)) }},
	{8, func(v *virtual) value { return when(v.kind() != 1, integer(protocols[v.Protocol])) }},
	{9, func(v *virtual) value {
		return integer(phrase.Either(schedulers[v.Scheduler] == 0, 99, schedulers[v.Scheduler]))
	}},
	{10, func(v *virtual) value { return forwarding(&v.Forward, 0) }},
	{11, func(v *virtual) value { return yes(true) }}, // keepalived's "alive", which is always true
	{12, func(v *virtual) value { return optionalText(v.VirtualHost) }},
	{13, func(v *virtual) value { return yes(v.Persistence > 0) }},
	{14, func(v *virtual) value { return when(v.Persistence > 0, gauge(secondsOf(v.Persistence))) }},
	{15, func(v *virtual) value { return v.granularity(false) }},
	{16, func(v *virtual) value { return whole(v.Timing.DelayLoop, standardLoop) }},
	{17, func(v *virtual) value { return yes(v.s.Suspends(v.VirtualServer)) }},
	{18, func(v *virtual) value { return yes(v.Alpha) }},
	{19, func(v *virtual) value { return yes(v.Omega) }},
	{20, func(v *virtual) value { return gauge(len(v.RealServers)) }},
	{21, func(v *virtual) value { return gauge(v.up()) }},
	{22, func(v *virtual) value { return gauge(v.Quorum) }},
	{23, func(v *virtual) value { return yes(v.now.QuorumUp) }},
	{24, func(v *virtual) value { return optionalText(v.s.Command(v.QuorumUp)) }},
	{25, func(v *virtual) value { return optionalText(v.s.Command(v.QuorumDown)) }},
	{26, func(v *virtual) value { return gauge(v.Hysteresis) }},
	{27, func(v *virtual) value { return gauge(v.count.Stats.Connections) }},
	{28, func(v *virtual) value { return counter32(v.count.Stats.PacketsIn) }},
	{29, func(v *virtual) value { return counter32(v.count.Stats.PacketsOut) }},
	{30, func(v *virtual) value { return counter64(v.count.Stats.BytesIn) }},
	{31, func(v *virtual) value { return counter64(v.count.Stats.BytesOut) }},
	{37, func(v *virtual) value { return yes(v.OnePacket) }},
	{38, func(v *virtual) value { return counter64(v.count.Stats.Connections) }},
	{39, func(v *virtual) value { return counter64(v.count.Stats.PacketsIn) }},
	{40, func(v *virtual) value { return counter64(v.count.Stats.PacketsOut) }},
	{51, func(v *virtual) value { return v.granularity(true) }},
	{52, func(v *virtual) value { return yes(false) }},
	{53, func(v *virtual) value { return v.flag(1) }},
	{54, func(v *virtual) value { return v.flag(2) }},
	{55, func(v *virtual) value { return v.flag(3) }},
	{56, func(v *virtual) value { return yes(!v.InhibitOnFailure) }},
	{57, func(v *virtual) value { return gauge(orZero(v.Timing.Retry)) }},
	{58, func(v *virtual) value { return whole(v.Timing.DelayBeforeRetry, 0) }},
	{59, func(v *virtual) value { return whole(v.Timing.Warmup, 0) }},
	{60, func(v *virtual) value { return integer(v.Weight) }},
	{61, func(v *virtual) value { return yes(v.SMTPAlert) }},
	{62, func(v *virtual) value { return v.flag(1) }},
	{63, func(v *virtual) value { return v.flag(2) }},
	{64, func(v *virtual) value { return micro(v.Timing.DelayLoop, standardLoop) }},
	{65, func(v *virtual) value { return micro(v.Timing.DelayBeforeRetry, 0) }},
	{66, func(v *virtual) value { return micro(v.Timing.Warmup, 0) }},
	{67, func(v *virtual) value { return micro(v.Timing.ConnectTimeout, standardTimeout) }},
	{68, func(v *virtual) value { return forwarding(&v.Forward, 1) }},
	{69, func(v *virtual) value { return forwarding(&v.Forward, 2) }},
	{70, func(v *virtual) value { return forwarding(&v.Forward, 3) }},
	{71, func(v *virtual) value { return optionalText(v.SNMPName) }},
	{72, func(v *virtual) value { return optionalText(program(v.s, v.QuorumUp)) }},
	{73, func(v *virtual) value { return optionalText(program(v.s, v.QuorumDown)) }},
}

func program(s *scope, x *config.ScriptSpec) string {
	if x == nil {
		return ""
	}
	return s.program(x)
}

// granularity returns the mask of persistence_granularity, or its prefix length for IPv6. A group
// or firewall mark has both. The default is all ones.
func (v *virtual) granularity(six bool) value {
	if v.kind() == 2 && v.Addr.Is6() != six {
		return absent
	}
	if six {
		n, err := strconv.ParseUint(v.Granularity, 10, 8)
		return gauge(phrase.Either(err == nil, n, math.MaxUint32))
	}
	mask, err := netip.ParseAddr(v.Granularity)
	return address(phrase.Either(err == nil && mask.Is4(), mask, netip.AddrFrom4([4]byte{255, 255, 255, 255})))
}

// forwarding returns the method, the type of tunnel, its port, and its checksum.
func forwarding(f *config.Forward, column int) value {
	tun := f.Method == config.MethodTUN
	kind := map[string]int{"": 1, "ipip": 1, "gue": 2, "gre": 3}[f.Tunnel]
	switch column {
	case 0:
		n := map[string]int{config.MethodNAT: 1, config.MethodDR: 2, config.MethodTUN: 3}[strings.ToUpper(f.Method)]
		return when(n != 0, integer(n))
	case 1:
		return when(tun, integer(kind))
	case 2:
		return when(tun && kind == 2, gauge(f.Port))
	}
	return when(tun && kind > 1, integer(map[string]int{"": 1, "nocsum": 1, "csum": 2, "remcsum": 3}[f.Csum]))
}

// rateCells are the five rates: as 32 bits, in two halves, and as 64 bits.
func rateCells[T any](plain, halves, full uint32, of func(*T) *ipvs.Stats) (out []cell[T]) {
	for n, get := range []func(*ipvs.Stats) uint64{
		func(s *ipvs.Stats) uint64 { return s.CPS }, func(s *ipvs.Stats) uint64 { return s.PPSIn }, func(s *ipvs.Stats) uint64 { return s.PPSOut },
		func(s *ipvs.Stats) uint64 { return s.BPSIn }, func(s *ipvs.Stats) uint64 { return s.BPSOut },
	} {
		at := uint32(n)
		out = append(out,
			cell[T]{plain + at, func(r *T) value { return gauge(get(of(r))) }},
			cell[T]{halves + 2*at, func(r *T) value { return gauge(get(of(r)) & math.MaxUint32) }},
			cell[T]{halves + 2*at + 1, func(r *T) value { return gauge(get(of(r)) >> 32) }},
			cell[T]{full + at, func(r *T) value { return counter64(get(of(r))) }},
		)
	}
	return out
}

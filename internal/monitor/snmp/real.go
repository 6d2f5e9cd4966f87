package snmp

import (
	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/dump"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
)

func (r *realServer) endpoint() config.Endpoint {
	if r.sorry != nil {
		return *r.sorry
	}
	return config.Endpoint{Addr: r.Addr, Port: r.now.Port}
}

func (r *realServer) forward() *config.Forward {
	switch {
	case r.sorry != nil && r.of.SorryForward != nil:
		return r.of.SorryForward
	case r.sorry == nil && r.Forward != nil:
		return r.Forward
	}
	return &r.of.Forward
}

// regular defines a column that a sorry server lacks.
func regular(id uint32, get func(r *realServer) value) cell[realServer] {
	return cell[realServer]{id, func(r *realServer) value {
		if r.sorry != nil {
			return absent
		}
		return get(r)
	}}
}

// plain defines a column that has a fixed value for a sorry server.
func plain(id uint32, otherwise value, get func(r *realServer) value) cell[realServer] {
	return cell[realServer]{id, func(r *realServer) value {
		if r.sorry != nil {
			return otherwise
		}
		return get(r)
	}}
}

func timing(get func(t *config.Timing) value) func(r *realServer) value {
	return func(r *realServer) value {
		t := dump.Inherited(r.of.VirtualServer, r.RealServer)
		return get(&t)
	}
}

var realCells = []cell[realServer]{
	{2, func(r *realServer) value { return integer(phrase.Either(r.sorry == nil, 1, 2)) }},
	{3, func(r *realServer) value { return family(r.endpoint().Addr) }},
	{4, func(r *realServer) value { return address(r.endpoint().Addr) }},
	{5, func(r *realServer) value { return gauge(r.endpoint().Port) }},
	regular(6, func(r *realServer) value { return yes(r.now.Alive) }),
	regular(columnWeight, func(r *realServer) value { return integer(r.now.Weight) }),
	regular(8, func(r *realServer) value { return when(r.UThreshold != 0, gauge(r.UThreshold)) }),
	regular(9, func(r *realServer) value { return when(r.LThreshold != 0, gauge(r.LThreshold)) }),
	regular(10, func(r *realServer) value {
		return yes(!phrase.Either(r.InhibitOnFailure == nil, r.of.InhibitOnFailure, orZero(r.InhibitOnFailure)))
	}),
	regular(11, func(r *realServer) value { return optionalText(r.of.s.Command(r.NotifyUp)) }),
	regular(12, func(r *realServer) value { return optionalText(r.of.s.Command(r.NotifyDown)) }),
	regular(13, func(r *realServer) value { return gauge(r.now.Failed) }),
	{14, func(r *realServer) value { return gauge(r.count.Stats.Connections) }},
	{15, func(r *realServer) value { return gauge(r.count.Active) }},
	{16, func(r *realServer) value { return gauge(r.count.Inactive) }},
	{17, func(r *realServer) value { return gauge(r.count.Persistent) }},
	{18, func(r *realServer) value { return counter32(r.count.Stats.PacketsIn) }},
	{19, func(r *realServer) value { return counter32(r.count.Stats.PacketsOut) }},
	{20, func(r *realServer) value { return counter64(r.count.Stats.BytesIn) }},
	{21, func(r *realServer) value { return counter64(r.count.Stats.BytesOut) }},
	{27, func(r *realServer) value { return counter64(r.count.Stats.Connections) }},
	{28, func(r *realServer) value { return counter64(r.count.Stats.PacketsIn) }},
	{29, func(r *realServer) value { return counter64(r.count.Stats.PacketsOut) }},
	{40, func(r *realServer) value { return forwarding(r.forward(), 0) }},
	regular(41, func(r *realServer) value { return optionalText(r.VirtualHost) }),
	plain(42, yes(false), func(r *realServer) value { return yes(phrase.Either(r.Alpha == nil, r.of.Alpha, orZero(r.Alpha))) }),
	plain(43, gauge(0), timing(func(t *config.Timing) value { return gauge(orZero(t.Retry)) })),
	plain(44, gauge(0), timing(func(t *config.Timing) value { return whole(t.DelayBeforeRetry, 0) })),
	plain(45, gauge(0), timing(func(t *config.Timing) value { return whole(t.Warmup, 0) })),
	plain(46, gauge(0), timing(func(t *config.Timing) value { return whole(t.DelayLoop, standardLoop) })),
	plain(47, yes(false), func(r *realServer) value { return yes(r.SMTPAlert) }),
	plain(48, gauge(0), timing(func(t *config.Timing) value { return micro(t.DelayBeforeRetry, 0) })),
	plain(49, gauge(0), timing(func(t *config.Timing) value { return micro(t.Warmup, 0) })),
	plain(50, gauge(0), timing(func(t *config.Timing) value { return micro(t.DelayLoop, standardLoop) })),
	plain(51, gauge(0), timing(func(t *config.Timing) value { return micro(t.ConnectTimeout, standardTimeout) })),
	{52, func(r *realServer) value { return forwarding(r.forward(), 1) }},
	{53, func(r *realServer) value { return forwarding(r.forward(), 2) }},
	{54, func(r *realServer) value { return forwarding(r.forward(), 3) }},
	regular(55, func(r *realServer) value { return optionalText(r.SNMPName) }),
	regular(56, func(r *realServer) value { return optionalText(program(r.of.s, r.NotifyUp)) }),
	regular(57, func(r *realServer) value { return optionalText(program(r.of.s, r.NotifyDown)) }),
	regular(63, func(r *realServer) value { // checkers that have not run yet
		waiting := 0
		for _, c := range r.now.Checks {
			waiting += phrase.Either(c.Ran || c.Suspended, 0, 1)
		}
		return gauge(waiting)
	}),
}

// syncDaemon is lvsSyncDaemon and lvsTimeouts.
func (s *scope) syncDaemon() {
	g := &s.Model.Global
	all := map[uint32]value{1: yes(g.LVSSync != nil)}
	if d := g.LVSSync; d != nil {
		all[2], all[3], all[4] = text(d.Interface), optionalText(d.Instance), integer(max(0, d.ID))
		all[5], all[6], all[7] = integer(d.MaxLen), integer(d.Port), integer(d.TTL)
		all[8], all[9] = family(d.Group), address(d.Group)
	}
	scalars(s.t, keepalived.Add(3, 6), all)
	limit := func(n uint) value { return when(n != 0, integer(int64(n))) }
	scalars(s.t, keepalived.Add(3, 7), map[uint32]value{1: limit(g.LVSTimeouts.TCP), 2: limit(g.LVSTimeouts.TCPFin), 3: limit(g.LVSTimeouts.UDP)})
}

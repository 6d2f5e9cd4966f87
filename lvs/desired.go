package lvs

import (
	"maps"
	"net/netip"
	"slices"
)

// The places before those of the real servers.
const (
	fallback    = -2 // not a server: it is "in" while the services are changed for a drain
	sorryServer = -1
)

// want returns how a server must appear in the kernel.
func (v *virtual) want(j int) placement {
	switch {
	case j == fallback:
		return placement{in: v.needsFallback()}
	case j == sorryServer && v.sorryIn:
		return placement{in: true, weight: 1}
	case j == sorryServer:
		return placement{in: v.cfg.Sorry != nil && v.cfg.Sorry.Inhibit}
	}
	r := &v.reals[j]
	switch {
	case r.draining: // its connections go on, also if it has closed its listener or the sorry server is in
		return placement{in: true}
	case r.alive && !v.sorryIn:
		return placement{in: true, weight: r.weight}
	}
	return placement{in: v.cfg.Reals[j].Inhibit}
}

// sent is how a server was last sent to the kernel.
func (v *virtual) sent(j int) *placement {
	switch j {
	case fallback:
		return &v.fallbackSent
	case sorryServer:
		return &v.sorrySent
	}
	return &v.reals[j].sent
}

// dest is a server as a destination of a service, without its weight.
func (v *virtual) dest(j int, s *Service) Dest {
	if j == sorryServer {
		sorry := v.cfg.Sorry
		return Dest{Addr: sorry.Addr.Unmap(), Port: port(sorry.Port, sorry.Forward, s, true), Forward: sorry.Forward.normal()}
	}
	r := &v.cfg.Reals[j]
	at := port(r.Port, r.Forward, s, v.cfg.Grouped)
	return Dest{Addr: r.Addr.Unmap(), Port: at, Forward: r.Forward.normal(), Upper: r.Upper, Lower: r.Lower}
}

// DestOf returns the address and port under which the kernel has a real server in one of the
// virtual server's services.
func (vs *VirtualServer) DestOf(r *Real, service Key) netip.AddrPort {
	return netip.AddrPortFrom(r.Addr.Unmap(), port(r.Port, r.Forward, &Service{Key: service}, vs.Grouped))
}

// port is the port of a destination. Only NAT can reach another than the
// service's; a port 0 that is kept is that of the client's packet.
func port(own uint16, f Forward, s *Service, keep bool) uint16 {
	if f.Method != NAT || own == 0 && !keep {
		return s.Port
	}
	return own
}

// view returns the placement of a server, either the desired one or the one last sent.
type view func(v *virtual, j int) placement

func sentView(v *virtual, j int) placement { return *v.sent(j) }

func ours(Key) bool { return true }

// desired is the whole table that the kernel must have.
func (p *Planner) desired() *Table {
	t := tableOf(p.virtuals, (*virtual).want)
	t.Timeouts = p.cfg.Timeouts
	return t
}

// tableOf builds the table of some virtual servers. Where two share a service
// or a destination the first one counts, as the kernel would have it.
func tableOf(virtuals []*virtual, look view) *Table {
	t := &Table{}
	at := make(map[Key]int)
	for _, v := range virtuals {
		hasFallback := look(v, fallback).in
		for _, s := range v.services {
			dests := v.dests(s, look)
			i, shared := at[s.Key]
			if shared {
				t.Entries[i].Dests = unique(append(t.Entries[i].Dests, dests...))
			} else {
				i = len(t.Entries)
				at[s.Key] = i
				t.Entries = append(t.Entries, Entry{Service: *s, Dests: dests})
			}
			if hasFallback {
				t.Entries[i].Service = *t.Entries[i].duringDrain()
			}
		}
	}
	return t
}

// dests gives the destinations of a service in the order in which keepalived
// adds them, which ipvsadm shows. A sorry server that is in takes the place of a
// real server with the same address; one that waits gives way.
func (v *virtual) dests(s *Service, look view) []Dest {
	dests := make([]Dest, 0, len(v.reals)+1)
	at := look(v, sorryServer)
	var sorry Dest
	if at.in {
		sorry = v.dest(sorryServer, s)
		sorry.Weight = at.weight
	}
	for j := range v.reals {
		if at := look(v, j); at.in {
			d := v.dest(j, s)
			d.Weight = at.weight
			if sorry.Weight > 0 && d.key() == sorry.key() {
				d = sorry
			}
			dests = append(dests, d)
		}
	}
	if at.in {
		dests = append(dests, sorry)
	}
	if v.plain {
		return dests
	}
	return unique(dests)
}

// unique drops later destinations with the key of an earlier one.
func unique(dests []Dest) []Dest {
	seen := make(map[netip.AddrPort]bool, len(dests))
	return slices.DeleteFunc(dests, func(d Dest) bool {
		k := d.key()
		twice := seen[k]
		seen[k] = true
		return twice
	})
}

// markSent remembers that the kernel was asked for the desired state.
func (p *Planner) markSent() {
	for _, v := range p.virtuals {
		v.markSent()
	}
	p.asked = p.cfg.Timeouts
	p.dirty = p.dirty[:0]
}

func (v *virtual) markSent() {
	for j := fallback; j < len(v.reals); j++ {
		*v.sent(j) = v.want(j)
	}
	v.all = false
}

// finish assembles the actions of a step: the kernel operations, then the notifications.
func (p *Planner) finish(ops []Op, drift int) []Action {
	ops = append(ops, p.changes()...)
	out := p.out
	p.out = nil
	if len(ops) > 0 {
		out = slices.Insert(out, 0, Action(Kernel{Ops: ops, Drift: drift}))
	}
	return out
}

// changes compares the touched servers with what was last sent. Additions come before removals, so
// that a service is never empty in between.
func (p *Planner) changes() []Op {
	if !p.started || p.stopped {
		return nil
	}
	var in, gone []Op
	for _, at := range p.dirty {
		v := p.virtuals[at.vs]
		switch {
		case v.all: // below
		case v.plain:
			in, gone = v.move(int(at.real), in, gone)
		default:
			p.touchAll(v)
		}
	}
	p.dirty = p.dirty[:0]
	if !p.whole {
		return append(in, gone...)
	}
	p.whole = false
	for _, v := range p.virtuals {
		if !v.all {
			continue
		}
		if !v.plain {
			in = append(in, p.changeShared()...)
			continue
		}
		v.all = false
		for j := fallback; j < len(v.reals); j++ {
			in, gone = v.move(j, in, gone)
		}
	}
	return append(in, gone...)
}

// move sends a server where it must be.
func (v *virtual) move(j int, in, gone []Op) (ins, gones []Op) {
	was, now := *v.sent(j), v.want(j)
	*v.sent(j) = now
	if was == now {
		return in, gone
	}
	if j == fallback {
		return v.moveFallback(now.in, in, gone)
	}
	for _, s := range v.services {
		d := v.dest(j, s)
		d.Weight = now.weight
		switch {
		case !was.in:
			in = append(in, Op{Kind: OpNewDest, Service: s, Dest: d})
		case now.in:
			in = append(in, Op{Kind: OpSetDest, Service: s, Dest: d})
		default:
			gone = append(gone, Op{Kind: OpDelDest, Service: s, Dest: d})
		}
	}
	return in, gone
}

// changeShared handles the virtual servers that share services or destinations:
// the tables of all that are not plain are compared before and after.
func (p *Planner) changeShared() []Op {
	odd := slices.DeleteFunc(slices.Clone(p.virtuals), func(v *virtual) bool { return v.plain })
	before := tableOf(odd, sentView)
	after := tableOf(odd, (*virtual).want)
	for _, v := range odd {
		v.markSent()
	}
	return endFallbacksLast(Diff(before, after, ours))
}

// reconcile compares the kernel's table with the desired one.
func (p *Planner) reconcile(ev KernelTable) []Action {
	if !p.started || ev.Table == nil {
		return p.finish(nil, 0)
	}
	if p.original == (Timeouts{}) {
		p.original = ev.Table.Timeouts
	}
	ops := Diff(ev.Table, p.desired(), func(k Key) bool { return p.former[k] })
	wrong, refused := make(map[Key]bool), p.refused()
	drift := 0
	for _, op := range ops {
		var key Key // of no service: timeouts
		if op.Service != nil {
			key = op.Service.Key
		}
		wrong[key] = true
		if ev.Drift && !refused[key] {
			drift++
		}
	}
	p.forget(ev.Table)
	for _, v := range p.virtuals {
		if v.err != "" && !slices.ContainsFunc(v.services, func(s *Service) bool { return wrong[s.Key] }) {
			v.err = ""
		}
	}
	p.markSent()
	return p.finish(ops, drift)
}

// forget drops former services that the kernel no longer has.
func (p *Planner) forget(have *Table) {
	if len(p.former) == 0 {
		return
	}
	there := make(map[Key]bool, len(have.Entries))
	for i := range have.Entries {
		there[have.Entries[i].Key] = true
	}
	maps.DeleteFunc(p.former, func(k Key, _ bool) bool { return !there[k] })
}

// refused returns the services with a rejected operation. They differ from the desired table
// although no other program changed them.
func (p *Planner) refused() map[Key]bool {
	keys := make(map[Key]bool)
	for _, v := range p.virtuals {
		if v.err != "" {
			for _, s := range v.services {
				keys[s.Key] = true
			}
		}
	}
	return keys
}

// Refusals returns, for each virtual server that the kernel lacks wholly or in part, the first
// refused operation with its error.
func (p *Planner) Refusals() (out []string) {
	for _, v := range p.virtuals {
		if v.err != "" {
			out = append(out, v.err)
		}
	}
	return out
}

// kernelErrors records failed operations for the status. The next KernelTable retries them.
func (p *Planner) kernelErrors(errs []OpError) {
	said := make(map[Key]string, len(errs))
	for i := range errs {
		if s := errs[i].Op.Service; s != nil && said[s.Key] == "" {
			said[s.Key] = errs[i].Error() // the first is the cause of the others
		}
	}
	for _, v := range p.virtuals {
		for _, s := range v.services {
			if text, bad := said[s.Key]; bad {
				v.err = text
			}
		}
	}
}

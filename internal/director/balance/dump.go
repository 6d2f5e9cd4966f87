package balance

import (
	"net/netip"

	"github.com/keepmesh/keepmesh/checks"
	"github.com/keepmesh/keepmesh/internal/dump"
	"github.com/keepmesh/keepmesh/lvs"
)

// Dump returns the state for keepalived's dump file, or nil if nothing is balanced. The loop must
// not call it.
func (b *Balancer) Dump() (out []dump.Server) {
	b.eachServer(func(s dump.Server, _ *lvs.VirtualStatus) { out = append(out, s) })
	return out
}

func (b *Balancer) eachServer(f func(dump.Server, *lvs.VirtualStatus)) {
	b.do(func() {
		if !b.started {
			return
		}
		numbers := b.numbers()
		for i, v := range b.planner.Status() {
			f(b.dumped(int32(i), &v, numbers), &v)
		}
	})
}

// numbers maps each checker's position to its number in the machine.
func (b *Balancer) numbers() map[owner]checks.Number {
	out := make(map[owner]checks.Number, len(b.plan.checks.Numbers))
	for _, n := range b.plan.checks.Numbers {
		out[b.slots[n].owner] = n
	}
	return out
}

func (b *Balancer) dumped(i int32, v *lvs.VirtualStatus, numbers map[owner]checks.Number) dump.Server {
	name := &b.plan.made.Virtual[i]
	kept := b.plan.virtual[i].kept
	s := dump.Server{
		Model: name.Model, Name: name.Name, QuorumUp: v.QuorumUp, Kept: kept != nil, Reals: make([]dump.RealServer, len(v.Reals)),
		Sorry: v.SorryActive || v.Config.Sorry != nil && v.Config.Sorry.Inhibit,
	}
	for j := range v.Reals {
		r := &v.Reals[j]
		x := dump.RealServer{
			Name: name.RealName(r.Config), Port: int(r.Config.Port), Alive: r.Alive, Set: r.InKernel, Weight: int64(r.Current), Failed: r.Failed,
		}
		if kept != nil && kept[j] != fresh {
			x.Kept, x.Before = true, int64(r.Current-r.Config.Weight+kept[j])
		}
		for k := range name.Model.RealServers[j].Checkers {
			x.Checks = append(x.Checks, b.dumpedCheck(owner{i, int32(j), int32(k)}, r.Config.Weight, numbers))
		}
		s.Reals[j] = x
	}
	return s
}

func (b *Balancer) dumpedCheck(o owner, weight int32, numbers map[owner]checks.Number) (out dump.Check) {
	n, ok := numbers[o]
	if !ok {
		return out
	}
	st, _ := b.machine.State(n)
	out = dump.Check{Up: st.Up, Ran: st.HasRun, Suspended: st.Suspended, Attempt: st.Attempt, FailedURL: st.FailedPart}
	if st.Checked != 0 {
		out.Last = b.when(st.Checked)
	}
	out.LastExit = int(st.ExitCode)
	switch st.Weight.Mode {
	case checks.WeightAdd:
		out.Weight = int(st.Weight.Value)
	case checks.WeightSet:
		out.Weight = int(st.Weight.Value - weight)
	case checks.WeightNone:
	}
	return out
}

// fresh is the previous weight of a real server that is new.
const fresh = -1

// remember records which servers the previous plan had, and their weights.
func (p *Plan) remember(previous *Plan) {
	if previous == nil {
		return
	}
	for i := range p.virtual {
		vs := &p.made.Config.VirtualServers[i]
		n, was := previous.byID[vs.ID]
		if !was {
			continue
		}
		old := previous.made.Config.VirtualServers[n].Reals
		kept := make([]int32, len(vs.Reals))
		var have map[netip.AddrPort]int32 // only built if the order differs
		for j := range vs.Reals {
			id := vs.Reals[j].ID()
			if j < len(old) && old[j].ID() == id {
				kept[j] = old[j].Weight
				continue
			}
			if have == nil {
				have = make(map[netip.AddrPort]int32, len(old))
				for k := range old {
					have[old[k].ID()] = old[k].Weight
				}
			}
			kept[j] = fresh
			if weight, was := have[id]; was {
				kept[j] = weight
			}
		}
		p.virtual[i].kept = kept
	}
}

package balance

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/keepmesh/keepmesh/checks"
	"github.com/keepmesh/keepmesh/checks/probe"
	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/dump"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/lvs"
	"github.com/keepmesh/keepmesh/lvs/ipvs"
)

// Status returns the state of all servers, with the kernel's connection counts if they arrive
// before ctx ends. The loop must not call it.
func (b *Balancer) Status(ctx context.Context) status.LVS {
	s := b.survey()
	if len(s.planned) > 0 {
		b.addConnections(ctx, s)
	}
	return s.LVS
}

func (b *Balancer) report(out *status.LVS) []lvs.VirtualStatus {
	out.Repairs = b.repairs
	out.SyncDaemons = b.syncer.status()
	if b.table.absent != nil {
		out.Kernel = b.table.absent.Error()
	}
	if !b.started {
		return nil
	}
	numbers, list := b.numbers(), b.planner.Status()
	for i := range list {
		out.VirtualServers = append(out.VirtualServers, b.virtualStatus(i, &list[i], numbers, out.Kernel))
	}
	return list
}

func (b *Balancer) virtualStatus(i int, v *lvs.VirtualStatus, numbers map[owner]checks.Number, kernel string) status.VirtualServer {
	name := &b.plan.made.Virtual[i]
	out := status.VirtualServer{
		Name: name.Name, Scheduler: v.Scheduler, Suspended: v.Suspended, State: phrase.Either(v.QuorumUp, status.HealthUp, status.HealthDown), Since: v.Since, Quorum: v.Quorum, Hysteresis: v.Hysteresis,
		LiveWeight: int(v.LiveWeight), Kernel: kernel, RealServers: make([]status.RealServer, 0, len(v.Reals)), Services: []string{},
	}
	if v.Config.Protocol != 0 {
		out.Protocol = v.Config.Protocol.String()
	}
	if v.Error != "" {
		out.Kernel = "the kernel refuses " + v.Error
	}
	for _, k := range v.Services {
		out.Services = append(out.Services, serviceText(k))
	}
	if sorry := v.Config.Sorry; sorry != nil {
		out.Sorry = &status.SorryServer{Address: addrText(netip.AddrPortFrom(sorry.Addr, sorry.Port)), InUse: v.SorryActive}
	}
	for j := range v.Reals {
		out.RealServers = append(out.RealServers, b.realStatus(int32(i), int32(j), &v.Reals[j], numbers))
	}
	return out
}

// serviceText names a service, such as "tcp 10.0.0.1:80" or "fwmark 7".
func serviceText(k lvs.Key) string {
	if k.FWMark != 0 {
		text := "fwmark " + strconv.FormatUint(uint64(k.FWMark), 10)
		if k.Family == lvs.IPv6 {
			text += " inet6"
		}
		return text
	}
	return strings.ToLower(k.Protocol.String()) + " " + netip.AddrPortFrom(k.Addr, k.Port).String()
}

func (b *Balancer) realStatus(vs, real int32, r *lvs.RealStatus, numbers map[owner]checks.Number) status.RealServer {
	name := &b.plan.made.Virtual[vs]
	out := status.RealServer{
		Name: name.RealName(r.Config), Address: addrText(r.Config.ID()), Method: methodTexts[r.Config.Forward.Method],
		Weight: int(r.Config.Weight), EffectiveWeight: int(r.Current), Alive: r.Alive, InTable: r.InKernel, Since: r.Since, Checks: []status.Check{},
	}
	if r.InKernel {
		out.EffectiveWeight = int(r.InWeight)
	}
	pair := lvs.Drain{VS: b.plan.made.Config.VirtualServers[vs].ID, Real: r.Config.ID(), On: true}
	out.Undrained = b.drains.undrained[pair]
	if r.Draining {
		out.EffectiveWeight = 0
		if d := b.drains.planned[pair]; d != nil {
			out.Drain = &status.Drain{Since: d.Since}
			if d.Ends != nil {
				out.Drain.Until = new(d.Ends.At(b.opt.Clock()))
			}
		}
	}
	for k := range name.Model.RealServers[real].Checkers {
		n, ok := numbers[owner{vs, real, int32(k)}]
		if !ok {
			out.Checks = append(out.Checks, status.Check{Kind: string(name.Model.RealServers[real].Checkers[k].Kind), State: status.HealthOff, Reason: "it cannot run, see the log"})
			continue
		}
		c := b.checkStatus(n)
		if c.State == status.HealthDown && out.Reason == "" {
			out.Reason = c.Kind + because(c.Reason)
		}
		out.Checks = append(out.Checks, c)
	}
	if !r.Alive && out.Reason == "" {
		for _, c := range out.Checks {
			if c.State == status.HealthOff || c.State == status.HealthUnchecked {
				out.Reason = c.Kind + because(c.Reason)
				break
			}
		}
	}
	return out
}

var methodTexts = map[lvs.Method]string{lvs.NAT: config.MethodNAT, lvs.Local: config.MethodNAT, lvs.DR: config.MethodDR, lvs.TUN: config.MethodTUN}

func (b *Balancer) checkStatus(n checks.Number) status.Check {
	s, _ := b.machine.State(n)
	model := b.model(n)
	out := status.Check{Kind: string(model.Kind), Target: targetText(b.slots[n].target), Reason: s.Reason, Since: b.when(s.Since), IsAssumed: !s.HasRun}
	out.Target = cmp.Or(model.Name, out.Target)
	if model.Misc != nil && model.Name == "" && out.Target != "" {
		out.Command = model.Misc.Script.Line
	}
	switch {
	case s.Suspended:
		out.State = status.HealthSuspended
	case s.Skipped:
		out.State = status.HealthUnchecked
	case !s.HasRun && s.Up:
		out.State = status.HealthUnknown
	case s.Up:
		out.State = status.HealthUp
	default:
		out.State = status.HealthDown
	}
	if s.Next != 0 {
		out.Next = new(b.when(s.Next))
	}
	if s.Weight.Mode != checks.WeightNone {
		out.Weight = int(s.Weight.Value)
	}
	out.Shared = b.sharedStatus(n)
	if out.Shared != nil && !out.Shared.Here {
		out.State = status.HealthElsewhere
	}
	out.AwaitsFirstRun = out.State == status.HealthUnknown && (s.Next != 0 || s.Running)
	return out
}

func targetText(t probe.Target) string {
	switch t := t.(type) {
	case *probe.Ping:
		return t.To.Addr().String()
	case interface{ Remote() netip.AddrPort }:
		return t.Remote().String()
	case *probe.Misc:
		if s, ok := t.Script.(*miscScript); ok {
			return s.cmd.Line
		}
	}
	return ""
}

// Counted is Dump with the kernel's counters of each virtual server, summed over its
// services.
func (b *Balancer) Counted(ctx context.Context) (servers []dump.Server, sums []ipvs.Counters) {
	all := make(map[lvs.Key]*ipvs.Counters)
	list := b.counters(ctx)
	for i := range list {
		all[list[i].Key] = &list[i]
	}
	b.eachServer(func(s dump.Server, v *lvs.VirtualStatus) {
		servers, sums = append(servers, s), append(sums, sum(v.Services, all))
	})
	return servers, sums
}

func sum(services []lvs.Key, all map[lvs.Key]*ipvs.Counters) (out ipvs.Counters) {
	at := map[netip.AddrPort]int{}
	for _, k := range services {
		c := all[k]
		if c == nil {
			continue
		}
		out.Key = k
		out.Stats.Add(&c.Stats)
		for _, d := range c.Dests {
			n, known := at[d.Real]
			if !known {
				n = len(out.Dests)
				at[d.Real] = n
				out.Dests = append(out.Dests, ipvs.DestCounters{Real: d.Real, Weight: d.Weight})
			}
			x := &out.Dests[n]
			x.Active, x.Inactive, x.Persistent = x.Active+d.Active, x.Inactive+d.Inactive, x.Persistent+d.Persistent
			x.Stats.Add(&d.Stats)
		}
	}
	return out
}

// maxTroubles limits the list, because a failed rack can take thousands of virtual servers down.
const maxTroubles = 20

// Trouble is a problem that affects clients.
type Trouble struct {
	Text string
	Down string // the virtual server that has no quorum; empty for any other problem
}

// trouble reports the problems that affect clients, if they have changed.
func (b *Balancer) trouble() {
	if !b.moved || b.opt.Trouble == nil {
		return
	}
	b.moved = false
	var list []Trouble
	if b.table.absent != nil && len(b.plan.made.Virtual) > 0 {
		list = append(list, Trouble{Text: "nothing is balanced: " + b.table.absent.Error()})
	}
	for _, text := range b.refusals() {
		list = append(list, Trouble{Text: text})
	}
	for k, id := range b.planner.Down() {
		if k == maxTroubles {
			list = append(list, Trouble{Text: "more virtual servers are down"})
			break
		}
		if n, ok := b.plan.byID[id]; ok && !b.ending {
			name := b.plan.made.Virtual[n].Name
			text := "virtual server " + name + " is down, because too few of its real servers accept new clients"
			if sorry := b.plan.made.Config.VirtualServers[n].Sorry; sorry != nil && b.table.absent == nil {
				text += status.SorryNote(addrText(netip.AddrPortFrom(sorry.Addr, sorry.Port)))
			}
			list = append(list, Trouble{Text: text, Down: name})
		}
	}
	if !slices.Equal(list, b.troubles) {
		b.troubles = list
		b.opt.Trouble(list)
	}
}

// refusals lists the parts of the configuration that the kernel does not accept at present.
func (b *Balancer) refusals() (list []string) {
	if b.ending {
		return nil
	}
	refused := b.planner.Refusals()
	for _, text := range refused[:min(len(refused), maxTroubles)] {
		list = append(list, "the kernel refuses "+text)
	}
	if more := len(refused) - maxTroubles; more > 0 {
		list = append(list, fmt.Sprintf("the kernel refuses entries of %d more virtual servers", more))
	}
	if b.table.absent != nil {
		return list // which explains all other failures
	}
	if b.marks.bad != "" {
		list = append(list, "virtual_server_groups are unreachable without their firewall marks: "+b.marks.bad)
	}
	if err := b.sysctls.failure; err != nil {
		list = append(list, strings.Split(err.Error(), "\n")...)
	}
	return append(list, b.syncer.failures()...)
}

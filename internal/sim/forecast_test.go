package sim

import (
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/diagnose"
	"github.com/keepmesh/keepmesh/vrrp"
)

// forecast returns the failover time that `keepmesh status` shows on the holder for the first instance, or
// 0 if it predicts no failover.
func (c *Cluster) forecast(holder *node) time.Duration {
	return time.Duration(c.predicted(holder).WithinMS) * time.Millisecond
}

// predicted returns the whole forecast for the first instance.
func (c *Cluster) predicted(holder *node) status.Failover {
	in := diagnose.Input{Cluster: "sim", Now: time.Unix(0, 0).Add(c.now)}
	for _, n := range c.nodes {
		if !n.Observer {
			in.Voters = append(in.Voters, n.Name)
		}
		if n == holder {
			in.Self = n.report(in.Now)
		} else {
			in.Others = append(in.Others, n.report(in.Now))
		}
	}
	if f := diagnose.Assemble(in).Instances[0].Failover; f != nil {
		return *f
	}
	return status.Failover{}
}

// report returns the fields of a node's report that the forecast reads, as the vrrp process fills them.
func (n *node) report(now time.Time) status.Node {
	out := status.Node{Name: n.Name, UUID: n.Name, AsOf: now, Live: n.process != nil}
	p := n.process
	if p == nil || n.Witness {
		return out
	}
	out.StartupDelayMS = p.speaker.StartupDelayLeft(n.clock()).Milliseconds()
	for k := range p.ids {
		out.Instances = append(out.Instances, n.reportInstance(k))
	}
	for _, g := range p.speaker.Groups() {
		group := ipc.GroupStatus{Name: g.Name}
		for _, id := range g.Members {
			v, _ := p.speaker.Instance(id)
			group.Members = append(group.Members, v.Name)
		}
		out.Groups = append(out.Groups, group)
	}
	return out
}

// reportInstance is the part of report for the instance with an index.
func (n *node) reportInstance(k int) ipc.InstanceStatus {
	p := n.process
	id := p.ids[k]
	set := p.VRRP.Instances[k]
	quorum := p.speaker.Quorum
	cfg := &p.VRRP.Router.Instances[k]
	v, _ := p.speaker.Instance(id)
	term, brake := quorum.LeaseDuration(id)
	states := map[vrrp.State]ipc.RouterState{vrrp.Active: ipc.Master, vrrp.Backup: ipc.Backup, vrrp.Fault: ipc.Fault}
	i := ipc.InstanceStatus{
		Name: cfg.Name, Family: int(cfg.Key.Family), VRID: int(cfg.Key.VRID), Interface: cfg.Key.Interface, State: string(states[v.State]),
		Priority: int(cfg.Priority), Effective: int(v.Effective), VIPs: []string{set.VIPs[0].Prefix.String()}, Source: v.Source.String(),
		AdvertMS: cfg.AdvertInterval.Milliseconds(), LearntMS: v.LearntInterval.Milliseconds(), DownMS: v.DownInterval.Milliseconds(),
		Policy: set.Policy, TermMS: term.Milliseconds(), Brake: string(brake), ByTimer: quorum.WaitsForVRRPTimer(id), NoHeir: quorum.CannotInherit(id),
	}
	if l, ok := quorum.Lease(n.clock(), id); ok {
		i.Epoch = l.Epoch
		i.LeaseMS = l.Left.Milliseconds()
		i.ReservedMS = l.Reserved.Milliseconds()
	}
	if term == 0 {
		timeout, _ := p.speaker.Availability.PairTimeout(id)
		i.PairMS = timeout.Milliseconds()
	}
	return i
}

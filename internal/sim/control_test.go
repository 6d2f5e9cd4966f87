package sim

import (
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/diagnose"
	"github.com/keepmesh/keepmesh/internal/override"
	"github.com/keepmesh/keepmesh/reasoncode"
	"github.com/keepmesh/keepmesh/vrrp"
)

// This file models how the control processes apply priority overrides. It runs the daemon's rules for combining
// them, for giving an address back and for yielding a sync group. Gossip and the store are simplified.

const (
	controlTick = 500 * time.Millisecond
	publishTick = 2 * time.Second // between two writes of the sync groups to the store
)

// control is the control processes of a cluster's routers.
type control struct {
	*Cluster
	controllers []*controller
	groups      []override.SyncGroup // in the store
	gaveBack    time.Duration        // when a last resort has last resigned; 0: never
}

type controller struct {
	*node
	requests override.Requests // for all instances; that of override.Group is not used
	heard    map[*controller]nodeGossip

	owner    *process // the remaining fields start afresh with each one
	giveBack override.GiveBack
	yielder  override.Yielder
	applied  map[string]override.Override // by instance
	yields   map[string]string            // the reasons, by instance
	isQueued bool
}

type nodeGossip struct {
	node  override.Node
	peers map[int]override.Peer // by VRID
	sent  time.Duration
}

func newControl(c *Cluster) *control {
	ctl := &control{Cluster: c}
	for _, n := range c.nodes {
		if !n.Witness {
			k := &controller{node: n, heard: map[*controller]nodeGossip{}}
			ctl.controllers = append(ctl.controllers, k)
			c.every(controlTick, func() { ctl.tick(k) })
		}
	}
	c.every(publishTick, ctl.publishGroups)
	return ctl
}

func (ctl *control) tick(k *controller) {
	if k.owner != k.process {
		*k = controller{node: k.node, requests: k.requests, heard: k.heard, owner: k.process, applied: map[string]override.Override{}}
	}
	if k.process == nil || k.isQueued {
		return
	}
	k.isQueued = true
	k.do(func(p *process) {
		k.isQueued = false
		ctl.step(k, p)
		ctl.gossip(k, p)
	})
}

// report returns what the node's status says about its instances and groups.
func (p *process) report() *status.Node {
	out := &status.Node{Name: p.Name}
	for n, id := range p.ids {
		v, _ := p.speaker.Instance(id)
		i := ipc.InstanceStatus{Name: v.Name, Family: int(v.Key.Family), VRID: int(v.Key.VRID), State: v.State.String()}
		for _, a := range addressesOf(p.VRRP.Instances[n]) {
			i.VIPs = append(i.VIPs, a.String())
		}
		out.Instances = append(out.Instances, i)
	}
	for _, g := range p.VRRP.Router.Groups {
		out.Groups = append(out.Groups, ipc.GroupStatus{Name: g.Name, Members: g.Members})
	}
	return out
}

// publishGroups does the work of the Raft leader, if there can be one.
func (ctl *control) publishGroups() {
	leader := slices.IndexFunc(ctl.nodes, func(n *node) bool { return n.isRunning() && n.hasMajority() })
	if leader < 0 {
		return
	}
	var reports []status.Node
	for _, k := range ctl.controllers {
		if k.isRunning() && k.process.speaker != nil && k.calls(ctl.nodes[leader]) && ctl.nodes[leader].calls(k.node) {
			reports = append(reports, *k.process.report())
		}
	}
	ctl.groups = nil
	for _, g := range diagnose.ShareGroups(reports, 0) {
		ctl.groups = append(ctl.groups, g.Definition())
	}
}

func (ctl *control) gossip(k *controller, p *process) {
	news := nodeGossip{node: diagnose.GroupNode(p.report()), peers: map[int]override.Peer{}, sent: ctl.now}
	for _, id := range p.ids {
		v, _ := p.speaker.Instance(id)
		verdict, _, _ := p.speaker.Vetoes.Verdict(id)
		news.peers[int(v.Key.VRID)] = override.Peer{IsBackup: v.State == vrrp.Backup, Priority: int(v.Effective), HasVerdict: verdict != ""}
	}
	for _, to := range ctl.controllers {
		if to != k && k.calls(to.node) && to.calls(k.node) {
			ctl.after(ctl.upTo(gossipDelay), func() { to.heard[k] = news })
		}
	}
}

// members returns the last gossip of the other routers.
func (ctl *control) members(k *controller) (out []nodeGossip) {
	for _, other := range ctl.controllers {
		if news, ok := k.heard[other]; ok {
			news.node.IsLive = ctl.now-news.sent < gossipTimeout
			out = append(out, news)
		}
	}
	return out
}

func (ctl *control) step(k *controller, p *process) {
	members := ctl.members(k)
	self := diagnose.GroupNode(p.report())
	var others []override.Node
	for _, m := range members {
		others = append(others, m.node)
	}
	k.yields = k.yielder.Step(ctl.now, &self, override.Yields(&self, ctl.groups, others), k.hasMajority())
	var held []override.Held
	views := map[string]vrrp.InstanceView{}
	for _, id := range p.ids {
		v, _ := p.speaker.Instance(id)
		views[v.Name] = v
		requests := k.requests
		if reason, yields := k.yields[v.Name]; yields {
			requests[override.Group] = override.Leave(int(v.Priority), reason)
		}
		k.apply(p, &v, requests.Combine())
		if v.State == vrrp.Active {
			held = append(held, override.Held{Name: v.Name, For: p.Now().Sub(v.Since), Requests: requests})
		}
	}
	resign, cause := k.giveBack.Step(ctl.now, held, func(name string) bool {
		return slices.ContainsFunc(members, func(m nodeGossip) bool {
			return m.node.IsLive && m.peers[int(views[name].Key.VRID)].CanTakeOver()
		})
	})
	for _, name := range resign {
		ctl.gaveBack = ctl.now
		p.speaker.Inject(&vrrp.Revoke{Instance: views[name].ID, Code: reasoncode.Handover, Reason: cause})
	}
}

func (k *controller) apply(p *process, v *vrrp.InstanceView, o override.Override) {
	hasOverride := slices.ContainsFunc(v.Contributions, func(x vrrp.Contribution) bool {
		return x.ID == vrrp.OperatorTracker || x.ID == vrrp.SpreadTracker
	})
	if o == k.applied[v.Name] && hasOverride == (o != override.Override{}) {
		return
	}
	k.applied[v.Name] = o
	event := &vrrp.Adjusted{Instance: v.ID, Amount: o.Amount, Barred: o.Barred, Cause: o.Cause}
	if o.Spread {
		event.Tracker = vrrp.SpreadTracker
	}
	p.speaker.Inject(event)
}

// overridesOf returns the kinds of overrides that a source requests. override.Group has a rule of its own.
func overridesOf(source override.Source, priority int) []override.Override {
	cause := source.String()
	leave, bar := override.Leave(priority, cause), override.Override{Barred: cause, Cause: cause}
	switch source {
	case override.Operator, override.Cloud:
		return []override.Override{leave, leave, bar}
	case override.Director:
		return []override.Override{{Amount: 2 - priority, Cause: cause}}
	case override.Spread:
		return []override.Override{{Amount: 250 - priority, Cause: cause, Spread: true}}
	case override.Successor:
		return []override.Override{{Amount: 254 - priority, Cause: cause}}
	default:
		return []override.Override{leave}
	}
}

package sim

import (
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/internal/cluster/standalone/waiver"
	"github.com/keepmesh/keepmesh/internal/fencing/lease"
	"github.com/keepmesh/keepmesh/internal/settings"
	"github.com/keepmesh/keepmesh/vrrp"
)

// This file models `keepmesh cluster standalone --force`, as the control process carries it out.

const voterReplyTime = time.Second // until a ping has shown which voters are unreachable

// standalone is a node's waiver.
type standalone struct {
	waiver.Machine
	began  time.Duration // the origin of the machine's clock
	fenced settings.VRRP // the configuration outside the mode
}

// beginStandalone lifts the fencing policy, unless the node needs no majority or has one.
func (n *node) beginStandalone() {
	n.do(func(p *process) { p.speaker.Quorum.PingVoters() })
	n.cluster.after(voterReplyTime, func() {
		n.do(func(p *process) {
			needsLease := slices.ContainsFunc(n.VRRP.Instances, (*settings.Instance).Leases)
			if !needsLease || lease.IsMajority(p.voterStates(), lease.Voting, lease.Starting) {
				n.cluster.log("%s does not need standalone mode", n.Name)
				return
			}
			n.cluster.log("%s runs standalone", n.Name)
			s := &standalone{began: n.cluster.now, fenced: n.VRRP}
			s.Overridden = p.advertisers(s)
			n.standalone = s
			p.changePolicy(s.fenced.Waived())
			n.watchStandalone(s)
		})
	})
}

// suspendStandalone makes a daemon that starts need leases again.
func (n *node) suspendStandalone(phase waiver.Phase) {
	if s := n.standalone; s != nil {
		s.Machine = waiver.Machine{Phase: phase, Overridden: s.Overridden}
		s.began, n.latest = n.cluster.now, &s.fenced
	}
}

// watchStandalone runs the machine until the mode has ended.
func (n *node) watchStandalone(s *standalone) {
	n.cluster.after(waiver.PollInterval, func() {
		if n.standalone == s {
			n.do((*process).pollStandalone)
			n.watchStandalone(s)
		}
	})
}

func (p *process) pollStandalone() {
	s := p.standalone
	if s == nil {
		return
	}
	p.speaker.Quorum.PingVoters()
	decision := s.Step(p.cluster.now-s.began, p.observeStandalone(s))
	if decision == waiver.Search {
		decision = s.Searched(p.advertisers(s))
	}
	if decision == waiver.Resume {
		p.cluster.log("%s runs standalone again", p.Name)
		p.changePolicy(s.fenced.Waived())
	} else if decision != waiver.Continue {
		p.endStandalone()
	}
}

// observeStandalone finds other holders only by their adverts, because the LAN scan is not simulated.
func (p *process) observeStandalone(s *standalone) *waiver.Observation {
	voters := p.voterStates()
	o := &waiver.Observation{HasMajority: lease.GrantsAtOnce(voters), ExpectsMajority: lease.IsMajority(voters, lease.Voting, lease.Starting)}
	o.NetworkWorks = slices.ContainsFunc(p.cluster.nodes, func(other *node) bool { return other != p.node && p.cluster.routes.lan[other.id][p.id] == 0 })
	for k, id := range p.ids {
		if k >= len(s.fenced.Instances) || !s.fenced.Instances[k].Leases() {
			continue
		}
		timeout, before := 4*s.fenced.Router.Instances[k].AdvertInterval, len(o.Rivals)
		o.AdvertTimeout = max(o.AdvertTimeout, timeout)
		for _, h := range p.speaker.Senders(id) {
			if age := p.clock().Sub(h.At); h.Priority > 0 && !h.Released && !h.Foreign && age < timeout {
				o.Rivals = append(o.Rivals, waiver.Rival{ID: h.Source.String(), SeenAt: p.cluster.now - s.began - age})
			}
		}
		v, _ := p.speaker.Instance(id)
		o.Serves = o.Serves || v.State == vrrp.Active || (v.State == vrrp.Backup && len(o.Rivals) == before)
	}
	return o
}

func (p *process) advertisers(s *standalone) (ids []string) {
	for _, r := range p.observeStandalone(s).Rivals {
		ids = append(ids, r.ID)
	}
	return ids
}

func (p *process) endStandalone() {
	if s := p.standalone; s != nil {
		p.cluster.log("%s needs a majority again", p.Name)
		p.standalone = nil
		p.changePolicy(s.fenced)
	}
}

func (p *process) changePolicy(next settings.VRRP) {
	p.latest = &next
	p.reload()
	p.learnVoters(p.cluster.voters())
}

func (p *process) voterStates() (out []lease.VoterState) {
	for _, c := range p.speaker.Quorum.VoterStates() {
		out = append(out, c.State)
	}
	return out
}

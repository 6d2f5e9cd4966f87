package sim

import (
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/daemon/settings"
	"github.com/keepmesh/keepmesh/vrrp/lease"
)

// This file models `keepmesh cluster standalone --force`, as the control process carries it out.

const (
	standalonePoll = 500 * time.Millisecond // between two checks for a majority
	voterReplyTime = time.Second            // until a ping has shown which voters are unreachable
)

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
			fenced := n.VRRP
			n.fenced = &fenced
			p.changePolicy(fenced.Waived())
			n.watchMajority(&fenced)
		})
	})
}

// watchMajority ends the mode that has replaced fenced when a majority is back, also after a reboot.
func (n *node) watchMajority(fenced *settings.VRRP) {
	n.cluster.after(standalonePoll, func() {
		if n.fenced != fenced {
			return
		}
		n.do(func(p *process) {
			p.speaker.Quorum.PingVoters()
			if lease.GrantsAtOnce(p.voterStates()) {
				p.endStandalone()
			}
		})
		n.watchMajority(fenced)
	})
}

func (p *process) endStandalone() {
	if fenced := p.fenced; fenced != nil {
		p.cluster.log("%s needs a majority again", p.Name)
		p.fenced = nil
		p.changePolicy(*fenced)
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

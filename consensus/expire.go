package consensus

import (
	"cmp"
	"context"
	"slices"
)

// expiryFactor times Config.Patience is how long a node must be gone before it expires.
const expiryFactor = 2

// expire returns the next step of removing a node that has been replaced. A node that is gone and has
// no vote expires while the cluster has its stated size without it, unless it is in maintenance. Any
// other node stays a member, so that status keeps reporting it.
func (p *planInput) expire(ours []Peer) *change {
	for n, x := range p.roster.Retired {
		isForgotten := n < len(p.roster.Retired)-maxRetired
		switch {
		case isForgotten && p.state.Removed[x.UUID]:
			return &change{verb: forget, id: serverID(x.UUID), name: x.UUID}
		case !isForgotten && p.at(x.UUID) >= 0:
			return &change{verb: bar, id: serverID(x.UUID), name: p.state.Nodes[x.UUID].Name}
		}
	}
	if p.candidates(ours) < p.minVoters() {
		return nil
	}
	for _, srv := range p.now.Servers {
		uuid := string(srv.ID)
		hasVote := p.votes(uuid) || slices.Contains(p.leaseVoters, uuid)
		isGone := !p.isAlive(uuid) && p.away[uuid] >= expiryFactor*p.replaceAfter
		if isGone && !hasVote && p.roster.Maintained[uuid] == 0 {
			return &change{verb: retire, id: srv.ID, name: p.state.Nodes[uuid].Name}
		}
	}
	return nil
}

// record applies a change that is a write to the store. The next round retries it if it fails.
func (n *Node) record(inst *instance, s *State, c change) {
	uuid := string(c.id)
	switch c.verb {
	case retire:
		if n.writeRoster(s, func(r *Roster) { r.retire(Retired{UUID: uuid, Name: c.name, Rejoins: true}) }) {
			n.log.Info("node was replaced and expires", "node", c.name)
			n.cfg.Expired(cmp.Or(c.name, uuid))
		}
	case replace:
		n.log.Info("new node replaces a dead one of the same name and address", "node", c.name, "gone", c.id)
		n.writeRoster(s, func(r *Roster) { r.retire(Retired{UUID: uuid}) })
		n.propose(inst, Command{Version: 1, Op: OpRemove, Key: uuid})
	case bar:
		n.propose(inst, Command{Version: 1, Op: OpRemove, Key: uuid})
	case forget:
		n.propose(inst, Command{Version: 1, Op: OpReadmit, Key: uuid})
	case admit, promote, demote, move, drop: // these change Raft's configuration; see Node.change
	}
}

// writeRoster is the leader's updateRoster. It reports whether the roster was written.
func (n *Node) writeRoster(s *State, edit func(*Roster)) bool {
	ctx, cancel := context.WithTimeout(n.ctx, changeTimeout)
	defer cancel()
	err := n.updateRoster(ctx, s, edit)
	if err != nil {
		n.log.Debug("cannot update the roster, will retry", "err", err)
		return false
	}
	n.Wake()
	return true
}

// tidyRoster brings the roster up to date.
func (n *Node) tidyRoster(p *planInput) {
	if next, changed := p.nextRoster(); changed {
		n.writeRoster(&p.state, func(r *Roster) { *r = next })
	}
}

// Oversize returns the cluster's bootstrap_expect and the number of its live nodes that can vote, if
// that exceeds the number that the cluster keeps. Otherwise it returns zeros.
func (n *Node) Oversize() (stated, live int) {
	inst, err := n.running()
	if err != nil {
		return 0, 0
	}
	p := n.planInput(inst)
	ours, _ := p.split()
	if p.candidates(ours) <= p.minVoters() {
		return 0, 0
	}
	return p.statedSize(), p.candidates(ours)
}

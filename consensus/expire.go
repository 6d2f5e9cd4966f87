package consensus

import (
	"context"
	"slices"
	"time"
)

// expiryFactor times Config.Patience is how long a replaced node stays a member after it has gone.
const expiryFactor = 2

// expire returns the next step of removing a node that has been replaced. That is a node that has
// gone and has no vote, while the cluster has its full size and a newcomer that has replaced no
// other node. A node that nothing replaces stays a member, so that status keeps reporting it.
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
	if len(p.roster.Newcomers) == 0 || p.candidates(ours) < p.minVoters() {
		return nil
	}
	for _, srv := range p.now.Servers {
		uuid := string(srv.ID)
		hasVote := p.votes(uuid) || slices.Contains(p.leaseVoters, uuid)
		if hasVote || p.isAlive(uuid) || !p.isOverdue(uuid) {
			continue
		}
		if successor := p.successorOf(uuid); successor != "" {
			return &change{verb: retire, id: srv.ID, name: p.state.Nodes[uuid].Name, successor: successor}
		}
	}
	return nil
}

// isOverdue reports whether a node has been away for long enough to expire. A node that was already
// gone when a newcomer joined is not taken for one that reboots.
func (p *planInput) isOverdue(uuid string) bool {
	away, peer := p.away[uuid], p.peer(uuid)
	newest := p.roster.Newcomers[len(p.roster.Newcomers)-1]
	wentFirst := away > p.wall.Sub(time.Unix(newest.Joined, 0))
	isGone := away >= p.replaceAfter || peer != nil && peer.Left && away >= restartTime
	return away >= expiryFactor*p.replaceAfter || wentFirst && isGone
}

// successorOf returns the first newcomer that has joined after a node, or "". It may have gone
// itself since, and then needs a successor of its own. A node that has returned is its own.
func (p *planInput) successorOf(uuid string) string {
	own := slices.IndexFunc(p.roster.Newcomers, func(n Newcomer) bool { return n.UUID == uuid })
	if own >= 0 && p.roster.Newcomers[own].Returned {
		return uuid
	}
	if later := p.roster.Newcomers[own+1:]; len(later) > 0 {
		return later[0].UUID
	}
	return ""
}

// record applies a change that is a write to the store. The next round retries it if it fails.
func (n *Node) record(inst *instance, s *State, c change) {
	uuid := string(c.id)
	switch c.verb {
	case retire:
		n.log.Info("node was replaced and expires", "node", c.name, "by", n.nameOf(c.successor))
		n.writeRoster(s, func(r *Roster) { r.retire(Retired{UUID: uuid, Name: c.name, Rejoins: true}, c.successor) })
	case replace:
		n.log.Info("new node replaces a dead one of the same name and address", "node", c.name, "gone", c.id)
		n.writeRoster(s, func(r *Roster) { r.retire(Retired{UUID: uuid}, "") })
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

// tidyRoster brings the roster up to date, before new nodes are registered.
func (n *Node) tidyRoster(p *planInput) {
	if next, changed := p.nextRoster(p.wall); changed {
		n.writeRoster(&p.state, func(r *Roster) { *r = next })
	}
}

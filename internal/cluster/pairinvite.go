package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"sync"

	"github.com/keepmesh/keepmesh/consensus"
	"github.com/keepmesh/keepmesh/internal/util/wakeup"
	"github.com/keepmesh/keepmesh/mesh/link"
)

// pendingInvitations are those that the survivor of a pair has created without a quorum. They stay in
// its memory, so an invitation alone changes nothing for a peer that returns.
type pendingInvitations struct {
	// redeeming is held while one is stored or revoked, so that a revoked one is never stored.
	redeeming wakeup.Lock

	mu   sync.Mutex
	byID map[string]*invitation // the values never change
}

func (p *pendingInvitations) add(id string, x *invitation) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.byID == nil {
		p.byID = map[string]*invitation{}
	}
	p.byID[id] = x
}

func (p *pendingInvitations) all() map[string]*invitation {
	p.mu.Lock()
	defer p.mu.Unlock()
	return maps.Clone(p.byID)
}

func (p *pendingInvitations) remove(id string) (found bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	_, found = p.byID[id]
	delete(p.byID, id)
	return found
}

// addPending keeps a new invitation in this node's memory.
func (s *invitationStore) addPending(id string, x *invitation) { s.pending.add(id, x) }

// revokePending deletes a pending invitation, and reports whether that was its only copy.
func (s *invitationStore) revokePending(id string) bool {
	s.pending.redeeming.Lock()
	defer s.pending.redeeming.Unlock()
	_, isStored := s.raft.State().KV[invitesKeyPrefix+id]
	return s.pending.remove(id) && !isStored
}

// pendingFor returns the open pending invitation whose secret a request has, or nil.
func (s *invitationStore) pendingFor(n *joinRequest) *invitation {
	x := s.pending.all()[n.ID]
	if x == nil || !x.hasSecret(n.Secret) || !s.isOpen(n.ID, x) {
		return nil
	}
	return x
}

// storePending writes the invitation of a request to the store, if it is pending and the
// secret is right. It first calls regainQuorum, which must not revoke an invitation.
func (s *invitationStore) storePending(ctx context.Context, n *joinRequest, regainQuorum func(context.Context, *joinRequest) error) error {
	x := s.pendingFor(n)
	if x == nil {
		return nil
	}
	link.MarkInvited(ctx)
	s.pending.redeeming.Lock()
	defer s.pending.redeeming.Unlock()
	if s.pending.all()[n.ID] == nil {
		return nil // it was revoked or stored meanwhile
	}
	if err := regainQuorum(ctx, n); err != nil {
		return err
	}
	text, _ := json.Marshal(x) // nothing in it can fail
	err := createKey(ctx, s.raft, invitesKeyPrefix+n.ID, text)
	if err != nil && !errors.Is(err, consensus.ErrConflict) { // an earlier attempt may have stored it
		return s.explain(err, "cannot admit a new node", "")
	}
	s.pending.remove(n.ID)
	return nil
}

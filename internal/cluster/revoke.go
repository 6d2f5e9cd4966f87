package cluster

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/consensus"
	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
)

// all returns the invitations in this node's copy of the store and its pending ones, by
// ID. A damaged one is zero, and so has expired.
func (s *invitationStore) all() map[string]*invitation {
	out := map[string]*invitation{}
	maps.Copy(out, s.pending.all())
	for key, e := range s.raft.State().KV {
		if id, ok := strings.CutPrefix(key, invitesKeyPrefix); ok {
			x := new(invitation)
			if json.Unmarshal(e.Value, x) != nil {
				x = new(invitation)
			}
			out[id] = x
		}
	}
	return out
}

// isOpen reports whether an invitation still admits a new host, or one that has used it before.
func (s *invitationStore) isOpen(id string, x *invitation) bool {
	usedUp := x.Uses < 1 && len(x.Guests) == 0
	return !usedUp && s.remaining(id, x) >= 0 && (x.KeyID == "" || x.KeyID == s.primaryKeyID())
}

// sync brings this node's copy of the store up to date, if the cluster has a quorum.
func (s *invitationStore) sync(ctx context.Context) {
	if s.raft.Status().Quorum {
		ctx, cancel := context.WithTimeout(ctx, host.StoreTimeout)
		defer cancel()
		_, _ = s.raft.GetLinearizable(ctx, invitesKeyPrefix) // without a leader, the local copy is all there is
	}
}

// list returns the open invitations, the next one to expire first.
func (s *invitationStore) list(ctx context.Context) []client.Invitation {
	s.sync(ctx)
	out := []client.Invitation{}
	for id, x := range s.all() {
		if s.isOpen(id, x) {
			out = append(out, client.Invitation{
				ID: id, Role: x.Role, Uses: x.Uses, By: x.By, Until: time.Now().Add(s.remaining(id, x)).Round(time.Second),
				UsedBy: xslices.Map(x.Guests, func(g guest) string { return g.Name }),
			})
		}
	}
	slices.SortFunc(out, func(a, b client.Invitation) int { return cmp.Or(a.Until.Compare(b.Until), strings.Compare(a.ID, b.ID)) })
	return out
}

// revoke deletes an invitation. Hosts that have joined with it stay members.
func (s *invitationStore) revoke(ctx context.Context, id string) error {
	if s.revokePending(id) {
		return nil
	}
	_, err := s.raft.GetLinearizable(ctx, invitesKeyPrefix+id)
	if errors.Is(err, consensus.ErrNotFound) {
		return host.Errorf(http.StatusNotFound, "no invitation has this ID; `keepmesh cluster invite --list` shows the IDs")
	}
	if err == nil {
		err = s.delete(ctx, id)
	}
	if err != nil {
		return s.explain(err, "the invitation may still be valid", "")
	}
	return nil
}

func (s *invitationStore) delete(ctx context.Context, id string) error {
	if s.revokePending(id) {
		return nil
	}
	if err := s.raft.Delete(ctx, invitesKeyPrefix+id); !errors.Is(err, consensus.ErrNotFound) {
		return err
	}
	return nil
}

// revokeAll deletes all invitations before a key rotation, which they would otherwise get the new
// key from. Without a quorum nothing can be deleted. That only matters for the invitations of
// releases before capability 4, since all others end with the key.
func (s *invitationStore) revokeAll(ctx context.Context) error {
	s.sync(ctx)
	var err error
	for id, x := range s.all() {
		if err == nil {
			ctx, cancel := context.WithTimeout(ctx, host.StoreTimeout)
			err = s.delete(ctx, id)
			cancel()
		}
		if err != nil && x.KeyID == "" && s.isOpen(id, x) {
			return s.explain(err, fmt.Sprintf("the key was not changed, because invitation %s cannot be revoked and would give away the new key", id), "")
		}
	}
	return nil
}

func (s *invitationStore) deleteSpent(ctx context.Context) {
	for id, x := range s.all() {
		// Only time and uses count here: during a rotation, another node may have another key.
		if (x.Uses < 1 && len(x.Guests) == 0) || s.remaining(id, x) < 0 {
			_ = s.delete(ctx, id) // the next invitation tries again
		}
	}
}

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
	"github.com/keepmesh/keepmesh/daemon/control/host"
	"github.com/keepmesh/keepmesh/internal/xslices"
)

// storedInvitations returns the invitations in this node's copy of the store and its pending ones, by
// ID. A damaged one is zero, and so has expired.
func (m *Member) storedInvitations() map[string]*invitation {
	out := map[string]*invitation{}
	maps.Copy(out, m.pending.all())
	for key, e := range m.raft.State().KV {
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
func (m *Member) isOpen(id string, x *invitation) bool {
	usedUp := x.Uses < 1 && len(x.Guests) == 0
	return !usedUp && m.inviteRemaining(id, x) >= 0 && (x.KeyID == "" || x.KeyID == m.primaryKeyID())
}

// syncInvitations brings this node's copy of the store up to date, if the cluster has a quorum.
func (m *Member) syncInvitations(ctx context.Context) {
	if m.raft.Status().Quorum {
		ctx, cancel := context.WithTimeout(ctx, host.StoreTimeout)
		defer cancel()
		_, _ = m.raft.GetLinearizable(ctx, invitesKeyPrefix) // without a leader, the local copy is all there is
	}
}

// invitations lists the open invitations, the next one to expire first.
func (m *Member) invitations(ctx context.Context) []client.Invitation {
	m.syncInvitations(ctx)
	out := []client.Invitation{}
	for id, x := range m.storedInvitations() {
		if m.isOpen(id, x) {
			out = append(out, client.Invitation{
				ID: id, Role: x.Role, Uses: x.Uses, By: x.By, Until: time.Now().Add(m.inviteRemaining(id, x)).Round(time.Second),
				UsedBy: xslices.Map(x.Guests, func(g guest) string { return g.Name }),
			})
		}
	}
	slices.SortFunc(out, func(a, b client.Invitation) int { return cmp.Or(a.Until.Compare(b.Until), strings.Compare(a.ID, b.ID)) })
	return out
}

// revoke deletes an invitation. Hosts that have joined with it stay members.
func (m *Member) revoke(ctx context.Context, id string) error {
	if m.revokePending(id) {
		return nil
	}
	_, err := m.raft.GetLinearizable(ctx, invitesKeyPrefix+id)
	if errors.Is(err, consensus.ErrNotFound) {
		return host.Errorf(http.StatusNotFound, "no invitation has this ID; `keepmesh cluster invite --list` shows the IDs")
	}
	if err == nil {
		err = m.deleteInvitation(ctx, id)
	}
	if err != nil {
		return m.ExplainError(err, "the invitation may still be valid", "")
	}
	return nil
}

func (m *Member) deleteInvitation(ctx context.Context, id string) error {
	if m.revokePending(id) {
		return nil
	}
	if err := m.raft.Delete(ctx, invitesKeyPrefix+id); !errors.Is(err, consensus.ErrNotFound) {
		return err
	}
	return nil
}

// revokeAll deletes all invitations before a key rotation, which they would otherwise get the new
// key from. Without a quorum nothing can be deleted. That only matters for the invitations of
// releases before capability 4, since all others end with the key.
func (m *Member) revokeAll(ctx context.Context) error {
	m.syncInvitations(ctx)
	var err error
	for id, x := range m.storedInvitations() {
		if err == nil {
			ctx, cancel := context.WithTimeout(ctx, host.StoreTimeout)
			err = m.deleteInvitation(ctx, id)
			cancel()
		}
		if err != nil && x.KeyID == "" && m.isOpen(id, x) {
			return m.ExplainError(err, fmt.Sprintf("the key was not changed, because invitation %s cannot be revoked and would give away the new key", id), "")
		}
	}
	return nil
}

func (m *Member) deleteSpentInvites(ctx context.Context) {
	for id, x := range m.storedInvitations() {
		// Only time and uses count here: during a rotation, another node may have another key.
		if x.Uses < 1 && len(x.Guests) == 0 || m.inviteRemaining(id, x) < 0 {
			_ = m.deleteInvitation(ctx, id) // the next invitation tries again
		}
	}
}

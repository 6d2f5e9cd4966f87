package cluster

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/consensus"
	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/clock"
	"github.com/keepmesh/keepmesh/mesh/link"
)

// invitationStore creates, validates and revokes the cluster's invitations.
//
// Its locks are those of pending. primaryKeyID takes the keyring's lock, which comes after them.
type invitationStore struct {
	raft         invitationLog
	primaryKeyID func() string                                   // an invitation ends with its key
	explain      func(err error, what, alternative string) error // see Member.ExplainError

	arrivals  sync.Map    // by invitation ID, the time since boot at which it arrived here
	isScanned atomic.Bool // arrivals has been filled at least once
	pending   pendingInvitations
}

// invitationLog is the replicated store that has the invitations. consensus.Node implements it.
type invitationLog interface {
	host.Store
	CaughtUp() bool
	HearsLeader() bool
}

// noteArrivals records when invitations arrive. It is called after each change of the store.
func (s *invitationStore) noteArrivals() {
	now := clock.Now().Since
	if !s.isScanned.Swap(true) {
		now = -1 // created before this session
	}
	for key := range s.raft.State().KV {
		if id, ok := strings.CutPrefix(key, invitesKeyPrefix); ok {
			s.arrivals.LoadOrStore(id, now)
		}
	}
}

func (s *invitationStore) remaining(id string, x *invitation) time.Duration {
	seen := time.Duration(-1)
	if at, ok := s.arrivals.Load(id); ok {
		seen = at.(time.Duration)
	}
	return x.remaining(clock.Now(), seen)
}

// issue gives a token its ID and secret, and returns the invitation for it, which is not stored yet.
func (s *invitationStore) issue(t *token, q *client.Invite, by string) *invitation {
	id := make([]byte, inviteIDBytes)
	rand.Read(id)
	t.ID = hex.EncodeToString(id)
	t.Secret = make([]byte, 18)
	rand.Read(t.Secret)
	hash := sha256.Sum256(t.Secret)
	return &invitation{Hash: hash[:], Until: time.Now().Add(q.For), Uses: q.Uses, Role: q.Role, For: q.For, Ends: clock.Now().In(q.For), KeyID: s.primaryKeyID(), By: by}
}

// add writes a new invitation to the store, and deletes the spent ones.
func (s *invitationStore) add(ctx context.Context, id string, x *invitation) error {
	text, _ := json.Marshal(x) // nothing in it can fail
	if err := createKey(ctx, s.raft, invitesKeyPrefix+id, text); err != nil {
		return s.explain(err, "cannot create the invitation", "")
	}
	s.deleteSpent(ctx)
	return nil
}

// createKey writes a key that nobody else writes, and retries while the outcome is unknown.
func createKey(ctx context.Context, kv host.Store, key string, value []byte) error {
	for unsure := false; ; unsure = true {
		_, err := kv.CompareAndSwap(ctx, key, 0, value)
		switch {
		case unsure && errors.Is(err, consensus.ErrConflict):
			return nil // the previous attempt succeeded
		case !errors.Is(err, consensus.ErrUnknownOutcome) || ctx.Err() != nil:
			return err
		}
	}
}

var errUnknownInvitation = errors.New("this invitation is used up or has expired, or it was revoked by `keepmesh cluster invite --revoke` or a key rotation; create another with `keepmesh cluster invite` on a member")

// consume checks a host's secret, then calls check, and records one use of the invitation
// if both succeed.
func (s *invitationStore) consume(ctx context.Context, n *joinRequest, check func(*invitation) error) (*invitation, error) {
	// The error for a missing quorum has to reach the host before its connection times out.
	ctx, cancel := context.WithTimeout(ctx, host.StoreTimeout)
	defer cancel()
	if err := s.checkLocally(ctx, n); err != nil {
		return nil, err
	}
	link.MarkInvited(ctx)
	for {
		e, err := s.raft.GetLinearizable(ctx, invitesKeyPrefix+n.ID)
		if err != nil && !errors.Is(err, consensus.ErrNotFound) {
			return nil, s.explain(err, "cannot admit a new node", "")
		}
		x, err := s.afterUse(e.Data, n)
		if err != nil {
			return nil, err
		}
		if err := check(x); err != nil {
			return nil, err
		}
		text, _ := json.Marshal(x)
		_, err = s.raft.CompareAndSwap(ctx, invitesKeyPrefix+n.ID, e.Revision, text)
		switch {
		case err == nil:
			return x, nil
		case errors.Is(err, consensus.ErrConflict):
		case errors.Is(err, consensus.ErrUnknownOutcome) && len(n.HostProof) > 0: // if the write succeeded, the retry finds the host as a guest
		default:
			return nil, s.explain(err, "cannot admit a new node", "")
		}
	}
}

// afterUse returns a stored invitation as it is after a host has used it, or errUnknownInvitation.
func (s *invitationStore) afterUse(stored []byte, n *joinRequest) (*invitation, error) {
	x := new(invitation)
	isValid := json.Unmarshal(stored, x) == nil && x.hasSecret(n.Secret) && s.isOpen(n.ID, x)
	if !isValid || !x.use(n) {
		return nil, errUnknownInvitation
	}
	return x, nil
}

const (
	// inviteArrivalTime is how long a node that has a leader waits for an invitation that it does not know.
	inviteArrivalTime  = 500 * time.Millisecond
	invitePollInterval = 100 * time.Millisecond
)

// checkLocally validates a request against this node's copy of the store. A linearizable read
// is an entry in the Raft log, which a host without an invitation must not cause.
func (s *invitationStore) checkLocally(ctx context.Context, n *joinRequest) error {
	for waited := time.Duration(0); waited <= inviteArrivalTime; {
		if stored, found := s.raft.Get(invitesKeyPrefix + n.ID); found {
			_, err := s.afterUse(stored.Data, n)
			return err
		}
		if s.raft.CaughtUp() && s.raft.HearsLeader() {
			waited += invitePollInterval
		}
		if !clock.Wait(ctx, invitePollInterval) {
			return errors.New("the cluster cannot check invitations now; see `keepmesh status` on a member, then run the same command again or create another invitation")
		}
	}
	return errUnknownInvitation
}

// hasReplaced reports whether the node that a host replaces was already removed for it in an
// earlier attempt.
func (s *invitationStore) hasReplaced(n *joinRequest) bool {
	var x invitation
	e, ok := s.raft.State().KV[invitesKeyPrefix+n.ID]
	if !ok || json.Unmarshal(e.Value, &x) != nil {
		return false
	}
	g := x.guest(n)
	return g != nil && g.Replaces == n.Replaces
}

// forgetGuest keeps a removed node from rejoining with the invitation that it used before.
func (s *invitationStore) forgetGuest(ctx context.Context, name string) error {
	for key, e := range s.raft.State().KV {
		var x invitation
		if !strings.HasPrefix(key, invitesKeyPrefix) || json.Unmarshal(e.Value, &x) != nil {
			continue
		}
		before := len(x.Guests)
		x.Guests = slices.DeleteFunc(x.Guests, func(g guest) bool { return g.Name == name })
		if len(x.Guests) == before {
			continue
		}
		text, _ := json.Marshal(x) // nothing in it can fail
		_, err := s.raft.CompareAndSwap(ctx, key, e.Revision, text)
		if errors.Is(err, consensus.ErrConflict) {
			return s.forgetGuest(ctx, name) // the invitation was used meanwhile
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// recentGuests returns the sorted names of the future voters that were admitted within arrivalTime.
func (s *invitationStore) recentGuests() []string {
	names := map[string]bool{}
	for _, x := range s.all() {
		for _, g := range x.Guests {
			if x.Role != string(config.Observer) && time.Since(g.At).Abs() < arrivalTime {
				names[g.Name] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(names))
}

package cluster

import (
	"crypto/sha256"
	"crypto/subtle"
	"fmt"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/internal/util/clock"
)

// invitesKeyPrefix plus an ID is the key of an invitation in the store.
const invitesKeyPrefix = "cluster/invite/"

// invitation is stored in the cluster. It admits a number of hosts that know its secret, for a
// limited time.
type invitation struct {
	Hash  []byte    `json:"hash"`  // SHA-256 of the secret
	Until time.Time `json:"until"` // expiry by the wall clock
	Uses  int       `json:"uses"`  // how many are left
	Role  string    `json:"role"`
	// For is the lifetime, and Ends the expiry by the monotonic clock of the machine that created
	// it. Releases before capability 3 only use Until.
	For  time.Duration  `json:"for,omitempty"`
	Ends clock.Deadline `json:"ends,omitzero"`
	// KeyID identifies the cluster key under which it was created. The invitation ends when another
	// key becomes the primary one. Releases before capability 4 leave it empty.
	KeyID string `json:"key,omitempty"`
	By    string `json:"by,omitempty"` // who created it
	// Guests have used the invitation. Each may ask again, since the reply may have been lost or
	// its disk may have failed.
	Guests []guest `json:"guests,omitempty"`
}

type guest struct {
	Hash     []byte `json:"hash"` // of joinRequest.HostProof, which only that host knows
	Name     string `json:"name"`
	Replaces string `json:"replaces,omitempty"` // the node that was removed for it
	// At is when it was admitted, by the wall clock. It is zero before capability 11.
	At time.Time `json:"at,omitzero"`
}

func (x *invitation) hasSecret(secret []byte) bool {
	hash := sha256.Sum256(secret)
	return subtle.ConstantTimeCompare(hash[:], x.Hash) == 1
}

// use consumes one use for a host, unless it is a guest already. It returns false if none is left.
func (x *invitation) use(n *joinRequest) bool {
	if x.guest(n) != nil {
		return true
	}
	if x.Uses < 1 {
		return false
	}
	x.Uses--
	if len(n.HostProof) > 0 {
		hash := sha256.Sum256(n.HostProof)
		x.Guests = append(x.Guests, guest{Hash: hash[:], Name: n.Name, Replaces: n.Replaces, At: time.Now()})
	}
	return true
}

func (x *invitation) guest(n *joinRequest) *guest {
	hash := sha256.Sum256(n.HostProof)
	i := slices.IndexFunc(x.Guests, func(g guest) bool {
		return len(n.HostProof) > 0 && g.Name == n.Name && subtle.ConstantTimeCompare(g.Hash, hash[:]) == 1
	})
	if i < 0 {
		return nil
	}
	return &x.Guests[i]
}

// remaining returns the remaining lifetime, independent of wall clocks if possible. seen is the
// time since boot at which the invitation arrived here. It is negative if this node started later,
// and then the wall clock is used.
func (x *invitation) remaining(now clock.Time, seen time.Duration) time.Duration {
	switch {
	case x.For > 0 && x.Ends.Boot == now.Boot:
		return x.Ends.Left(now)
	case x.For > 0 && seen >= 0:
		return x.For - (now.Since - seen)
	}
	return x.Until.Sub(now.Wall)
}

// Limits of a new invitation.
const (
	MaxInviteLifetime = 7 * 24 * time.Hour
	MaxInviteUses     = 1000
)

// DefaultInviteUses applies to a request that gives no number. Every user of a joining host can see the
// token in ps, so it must be worthless afterwards.
const DefaultInviteUses = 1

func checkInvite(q *client.Invite) error {
	switch {
	case q.For <= 0 || q.For > MaxInviteLifetime:
		return fmt.Errorf("an invitation cannot be valid for %s; give a positive lifetime of at most %.0fh (%.0f days)", q.For, MaxInviteLifetime.Hours(), MaxInviteLifetime.Hours()/24)
	case q.Uses < 1 || q.Uses > MaxInviteUses:
		return fmt.Errorf("an invitation cannot have %d uses; give 1 to %d", q.Uses, MaxInviteUses)
	case !isRole(q.Role):
		return fmt.Errorf("%q is not a role; give voter, observer or witness", q.Role)
	}
	return nil
}

func isRole(text string) bool {
	return slices.Contains([]config.Role{config.Voter, config.Observer, config.Witness}, config.Role(text))
}

package versions

import (
	"cmp"
	"fmt"
	"net/netip"

	"github.com/keepmesh/keepmesh/internal/util/phrase"
)

// Move is a change of holder that a push is expected to cause.
type Move struct {
	Instance  string       `json:"instance"` // its name before the push
	Addresses []netip.Addr `json:"addresses"`
	From      string       `json:"from"`         // the holder
	To        string       `json:"to,omitempty"` // the expected successor; empty if the pool or VRRP will choose, and the address may then stay
	Reason    MoveReason   `json:"reason"`
}

// MoveReason says why a push moves an address.
type MoveReason string

// The reasons. MoveOrder and MoveCanary apply to the rollout, and the others to its result.
const (
	MovePriority  MoveReason = "priority"  // another node preempts the holder
	MoveRemoved   MoveReason = "removed"   // the holder loses the address, and other nodes keep it
	MoveRegrouped MoveReason = "regrouped" // it joins an instance or sync group that another node holds
	MovePool      MoveReason = "pool"      // its pool has to be evened
	MoveOrder     MoveReason = "order"     // another node takes it while the nodes run different versions
	MoveCanary    MoveReason = "canary"    // the canary hands it over before it tries the version
)

// maxNamedAddresses limits the addresses that Move.String lists.
const maxNamedAddresses = 3

// String describes the move in a sentence.
func (m *Move) String() string {
	addresses := make([]string, len(m.Addresses))
	for n, a := range m.Addresses {
		addresses[n] = a.String()
	}
	subject := fmt.Sprintf("%s (%s)", m.Instance, phrase.FirstOf(addresses, maxNamedAddresses))
	moves := fmt.Sprintf("%s moves from %s to %s", subject, m.From, cmp.Or(m.To, "another node"))
	switch m.Reason {
	case MovePriority:
		return moves + ", which has the higher priority"
	case MoveRemoved:
		return moves + ", because it is removed from " + m.From
	case MoveRegrouped:
		if m.To == "" {
			return fmt.Sprintf("%s may move from %s, because its sync group has several holders, and any of them may get all of it", subject, m.From)
		}
		return moves + ", which holds the instance or sync group that it joins"
	case MovePool:
		return fmt.Sprintf("%s may move from %s to another node, to even its pool", subject, m.From)
	case MoveOrder:
		return moves + " while the nodes run different versions; --now switches all nodes at once"
	case MoveCanary:
		return moves + " while " + m.From + " tries its new static addresses, routes or rules; --now skips the canary"
	}
	return moves
}

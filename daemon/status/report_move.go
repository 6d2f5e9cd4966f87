package status

import (
	"time"

	"github.com/keepmesh/keepmesh/reasoncode"
)

// Move is one change of an instance's holder.
type Move struct {
	// At is the time of the takeover, or of the release while nobody has taken over. It is by the
	// queried node's clock.
	At       time.Time `json:"at"`
	Instance string    `json:"instance"`
	// From and To are a node's name, or the address of a router outside the cluster. They are empty for
	// nobody or an unknown holder, and equal if a node has regained the address.
	From string `json:"from,omitempty"`
	To   string `json:"to,omitempty"`
	// Reason and Cause are the code and the text of the release or, if that is unknown, of the takeover.
	Reason reasoncode.Code `json:"reason"`
	Cause  string          `json:"cause"`
	// Planned is set for the reasons handover and barred.
	Planned bool `json:"planned"`
	// VacantMaxMS is an upper bound of the time without a holder; 0 if none is known.
	VacantMaxMS int64 `json:"vacant_max_ms,omitempty"`
}

// Moves is a part of the history of moves.
type Moves struct {
	Moves []Move `json:"moves"` // oldest first
	// LostUntil is the time up to which newer moves have overwritten older ones. It is zero if the
	// requested period is complete.
	LostUntil time.Time `json:"lost_until,omitzero"`
}

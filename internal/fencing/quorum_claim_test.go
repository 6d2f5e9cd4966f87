package fencing

import (
	"testing"

	"github.com/keepmesh/keepmesh/internal/fencing/lease"
	"github.com/keepmesh/keepmesh/internal/fencing/timing"
)

// A holder may stay master after its lease in the hope of a renewal, but only behind a gate. Without
// one, nothing but the Router can silence its addresses.
func TestOnlyAGateLetsAHolderOutstayItsLease(t *testing.T) {
	won := lease.Won{Until: 100, Stay: 300}
	q := &Quorum{shared: &shared{ability: timing.Ability{RealTime: true}}}
	if until, stay := q.ends(&won); until != won.Until || stay != won.Until {
		t.Errorf("without a gate, the node replies until %d and stays master until %d; want %d for both", until, stay, won.Until)
	}
	q.ability.Gated = true
	if until, stay := q.ends(&won); until != won.Until || stay != won.Stay {
		t.Errorf("behind a gate, the node replies until %d and stays master until %d; want %+v", until, stay, won)
	}
}

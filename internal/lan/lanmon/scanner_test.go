package lanmon

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmesh/keepmesh/mesh"
)

// stallingGossip is a Gossip without members, whose first view is late.
type stallingGossip struct {
	Gossip // other methods panic
	stall  time.Duration
	views  []time.Time // when each was returned
}

func (g *stallingGossip) View() mesh.View {
	if len(g.views) == 0 {
		time.Sleep(g.stall)
	}
	g.views = append(g.views, time.Now())
	return mesh.View{}
}

// The first update often precedes the first member. No address is probed until the next one.
func TestStallDoesNotDelayTheNextUpdate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gossip := &stallingGossip{stall: 100 * time.Millisecond}
		ctx, cancel := context.WithTimeout(t.Context(), 2*refreshInterval)
		defer cancel()
		NewScanner(new(fakeProcess), gossip, nil, true, slog.New(slog.DiscardHandler)).Run(ctx)
		if pause := gossip.views[1].Sub(gossip.views[0]); pause >= refreshInterval {
			t.Errorf("a stall of %s delays the next update by %s", gossip.stall, pause)
		}
	})
}

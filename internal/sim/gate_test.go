package sim

import (
	"slices"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/timing"
)

// A holder with a short lease loses the gate that would silence it, because another program removed
// it or a reload could not replace it. If the holder is cut off, it drops the addresses when its
// lease ends. Otherwise it keeps them.
func TestHolderWithoutGateDropsAddressesWithItsLease(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct {
		fault  string
		after  time.Duration
		holder string
	}{{"lb1 cut off", 0, "lb2"}, {"lb1 cut off", 100 * ms, "lb2"}, {"lb1 cut off", 320 * ms, "lb2"}, {"lb3 dies", 0, "lb1"}, {"all heals", 0, "lb1"}} {
		s, err := New(nodes(t, 3, "quick", one), Options{Seed: 1})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(s.Close)
		pass(t, s, 20*time.Second)
		since := s.Now()
		suffer(t, s, c.fault)
		pass(t, s, c.after)
		s.nodes[0].do(func(p *process) {
			p.gate, p.keeper.Deadlines = nil, nil
			s.held.changed(p.node)
			p.speaker.SetAbility(timing.Ability{RealTime: true})
		})
		pass(t, s, 5*time.Second)
		if f := s.Forbidden(); len(f) > 0 {
			t.Errorf("gate lost %v after %s: %v", c.after, c.fault, f[0])
		}
		if got := s.Holders(s.Addresses()[0]); !slices.Equal(got, []string{c.holder}) || c.holder == "lb1" && len(s.Shifts(since)) > 0 {
			t.Errorf("gate lost %v after %s: held by %v, %v", c.after, c.fault, got, s.Shifts(since))
		}
	}
}

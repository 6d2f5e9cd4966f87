package reassign

import (
	"net/netip"
	"testing"
	"time"
)

// The Machine of a restarted process continues the Steady time of the same member, although it hears
// the members only later.
func TestAnInheritedDelayContinues(t *testing.T) {
	for member, want := range map[string]time.Duration{"lb2": 42 * time.Second, "lb3": 0} {
		m := New(Config{Addresses: []netip.Addr{netip.MustParseAddr("10.0.0.100")}, Pace: time.Minute, Steady: time.Minute, Switch: time.Minute})
		m.Self("here")
		m.InheritBetter(time.Second, "lb2", 40*time.Second)
		m.Hold(time.Second, true, false)
		m.Flush(time.Second)
		m.Members([]Member{{Name: member, Target: "there", Rank: 200, Heard: true, Ready: true, Able: true, Better: true}})
		m.Flush(3 * time.Second)
		if name, lasted := m.Better(3 * time.Second); name != member || lasted != want {
			t.Errorf("%s has been better for %s, want %s for %s", name, lasted, member, want)
		}
	}
}

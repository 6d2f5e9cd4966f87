package push

import (
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/versions"
	"github.com/keepmesh/keepmesh/internal/push/configstore"
)

// A running node that the others may have left out of a push tells its vrrp process so, until it
// runs their version.
func TestVRRPProcessLearnsThatNodeMayBeOutdated(t *testing.T) {
	play(t, 3, func(t *testing.T, w *world) {
		w.inForce(withMore())
		lost := w.nodes[2]
		reaches := func(on bool) {
			w.mu.Lock()
			defer w.mu.Unlock()
			lost.cut = !on
		}
		stands := func() configstore.Standing {
			w.mu.Lock()
			defer w.mu.Unlock()
			return lost.stands
		}
		reaches(false)
		time.Sleep(10 * time.Second)
		if got := stands(); got != configstore.Apart {
			t.Fatalf("without a leader, the standing is %d", got)
		}
		if _, err := w.nodes[0].pushes(withMore("10.0.0.101/24"), versions.Options{Now: true, Force: true}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		reaches(true)
		time.Sleep(20 * time.Second)
		if stands() != configstore.Present || lost.ActiveConfig().Version != 2 {
			t.Errorf("the node runs version %d, with standing %d", lost.ActiveConfig().Version, stands())
		}
		w.run(2)
	})
}

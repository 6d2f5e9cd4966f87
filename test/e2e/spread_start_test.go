package e2e

import (
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
)

// A node that starts a moment after another must not preempt the addresses that it has the better
// hash for. It would lose them again at the holder's next advert.
func TestStaggeredStartOfAPoolPreemptsNothing(t *testing.T) {
	t.Parallel()
	conf := edit(t, poolConf(t, "spread", "preempt_delay 60"), "advert_int 0.4", "advert_int 3")
	f := &poolFleet{newFleet(t, fleetOptions{conf: func(int, string) string { return conf }}), map[*member]net.Listener{}}
	for _, m := range f.nodes {
		f.serve(m)
	}
	f.start(f.node(1))
	f.says(f.node(1).proc, "Entering BACKUP")
	time.Sleep(2 * time.Second) // the others' timers expire between the first two adverts of n1
	f.start(f.node(2))
	f.start(f.node(3))
	f.cluster(f.node(1), "have sent the second advert of each address", func(s *status.Status) bool {
		return len(s.Instances) == poolUnits && !slices.ContainsFunc(s.Instances, func(i status.Instance) bool {
			return i.Held != status.ByOne || s.AsOf.Sub(i.OwnerSince) < 3*time.Second
		})
	})
	for _, m := range f.nodes {
		if log := m.proc.Output(); strings.Contains(log, "is above") {
			t.Errorf("%s has preempted:\n%s", m.Name(), log)
		}
	}
}

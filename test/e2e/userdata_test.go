package e2e

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/keepmesh/keepmesh/daemon/status"
)

// Machines with the same files form a cluster while each pushes the same text. A later machine runs that
// version, and says that its own file differs.
func TestMachinesBootFromTheSameFiles(t *testing.T) {
	t.Parallel()
	var first string
	f := newFleet(t, fleetOptions{nodes: 4, expect: 3, advert: fast,
		conf: func(n int, text string) string {
			if n == 1 {
				first = edit(t, text, "    priority 250\n", "    nopreempt\n")
			}
			return first
		},
		mesh: func(n int, text string) string {
			return edit(t, text, fmt.Sprint("bind 10.7.0.", n), []string{"bind eth0", "bind 10.7.0.0/16"}[n%2])
		},
	})
	pushed := edit(t, first, "nopreempt", "nopreempt\n    garp_master_refresh 60")
	var pushes sync.WaitGroup
	for _, m := range f.nodes[:3] {
		f.start(m)
		pushes.Go(func() {
			if code, out := f.push(m, pushed, "--now", "--wait", "20s"); code != 0 {
				t.Errorf("the push on %s exits with %d: %s", m.Name(), code, out)
			}
		})
	}
	pushes.Wait()
	f.start(f.node(4))
	const note = "keepalived.conf differs from the active version 1 (vrrp_instance VI_1 garp_master_refresh)"
	s := f.cluster(f.node(4), "say that its file differs", func(s *status.Status) bool {
		return s.Config.Version == 1 && len(s.Pending()) == 0 && contains(s.Warnings, note)
	})
	if len(s.Warnings) != 1 || s.Code() != 0 {
		t.Errorf("status exits with %d, and has the warnings\n%s", s.Code(), strings.Join(s.Warnings, "\n"))
	}
}

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab"
)

// A holder that renews its lease only over the LAN still hands over when a tracker lowers its priority.
func TestQuickHolderHandsOverWithoutTheMesh(t *testing.T) {
	t.Parallel()
	lab.Require(t, lab.Root, lab.RealTime)
	tracked := filepath.Join(t.TempDir(), "penalty")
	setPenalty := func(value string) {
		if err := os.WriteFile(tracked, []byte(value+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	setPenalty("0")
	f := newFleet(t, fleetOptions{
		apart: true,
		mesh:  underQuorum(""),
		conf: func(n int, text string) string {
			text = strings.Replace(text, "state BACKUP", "state BACKUP\n failover_speed quick", 1)
			if n != 1 {
				return text
			}
			text = strings.Replace(text, "state BACKUP", "state BACKUP\n track_file {\n penalty\n }", 1)
			return fmt.Sprintf("track_file penalty {\n file %s\n}\n%s", tracked, text)
		},
	})
	f.startAll()
	f.cluster(f.node(1), "have a short failover time", func(s *statusOf) bool {
		i := found(s)
		return i != nil && i.Replaced != nil && i.Replaced.WithinMS < 500
	})
	cut, err := f.node(1).Blackhole(deadline(t, waitTimeout), "eth1")
	if err != nil {
		t.Fatal(err)
	}
	f.pass(4 * time.Second) // earlier, longer leases have ended
	f.still(fleetVIP, "n1")
	f.measured("the holder's priority drops", func() {
		setPenalty("-120")
		f.holds(fleetVIP, "n2")
	})
	f.measured("the holder and its mesh port recover", func() {
		setPenalty("0")
		f.undo(cut)
		f.holds(fleetVIP, "n1")
	})
}

package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/lab"
)

// confirmationOfDirectors outlasts the time in which the directors confirm a difference, and act on it.
const confirmationOfDirectors = 7 * time.Second

// directors starts a fleet with three real servers and quick checks. lines returns the additions to a
// node's instance.
func directors(t *testing.T, nodes int, lines func(n int) string) *fleet {
	t.Helper()
	f, _ := shopsWith(t, 3, "", "", fleetOptions{nodes: nodes, ipvs: true, conf: func(n int, text string) string {
		return strings.NewReplacer(weightedTracking, lines(n), "    retry 1", "    retry 0").Replace(text)
	}})
	f.startAll()
	return f
}

func TestAddressGoesToTheDirectorThatReachesMost(t *testing.T) {
	t.Parallel()
	f := directors(t, 3, func(int) string { return "track_checks" })
	n1 := f.node(1)
	n2 := f.node(2)
	n3 := f.node(3)

	// n3 is the best, but the server that makes the difference is drained.
	f.mustCLI(n1, "lvs", "drain", "10.7.0.200:8003")
	since := lab.Now()
	f.blockShops(n1, "{ 8001, 8003 }")
	f.blockShops(n2, "{ 8002, 8003 }")
	f.blockShops(n3, "8001")
	f.alone(since, "n1", 2*confirmationOfDirectors) // the checks must fail first

	f.mustCLI(n1, "lvs", "undrain", "10.7.0.200:8003")
	f.holds(fleetVIP, "n3")
	f.prints(n2, "n3 reaches more real servers", "explain", fleetName)

	// The higher priorities do not preempt, although the restarts lose the comparison.
	moved := lab.Now()
	f.mustCLI(n1, "restart")
	f.mustCLI(n3, "restart")
	f.alone(moved, "n3", lab.Now()-moved+confirmationOfDirectors)
	if adverts := f.between(since, lab.Now(), "n2", fleetVRID); len(adverts) > 0 {
		t.Errorf("n2 has held the address, although it is no better than n1")
	}

	f.blockShops(n1, "8002")
	f.powerOff(n3)
	f.holds(fleetVIP, "n2")
}

func TestStatusNamesTheDirectorThatCouldServe(t *testing.T) {
	t.Parallel()
	for about, priority := range map[string]int{status.AboutDirector: 250, status.AboutOwner: 255} {
		t.Run(about, func(t *testing.T) {
			t.Parallel()
			f := directors(t, 2, func(n int) string { return phrase.Either(n == 1, fmt.Sprint("priority ", priority), "") })
			f.blockShops(f.node(1), "8001-8003")
			alarm := f.advises(f.node(2), about)
			f.still(fleetVIP, "n1")
			if code, text := f.typed(f.node(2), "20s", alarm.Try, ""); code != 0 {
				t.Fatalf("%s exits with %d and prints\n%s", alarm.Try, code, text)
			}
			f.holds(fleetVIP, "n2")
		})
	}
}

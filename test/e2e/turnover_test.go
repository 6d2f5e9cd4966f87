package e2e

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"testing"

	"github.com/keepmesh/keepmesh/daemon/status"
)

// turnover is one way in which a scaling group replaces machines.
type turnover struct {
	name string
	do   func(g *scalingGroup, old *member)
}

var turnovers = []turnover{
	{"old first", func(g *scalingGroup, old *member) {
		g.terminate(old)
		g.launch(1)
	}},
	{"new first", func(g *scalingGroup, old *member) {
		g.awaitStatus(g.launch(1), "be ready", isReady)
		g.terminate(old)
	}},
	{"all at once", func(g *scalingGroup, _ *member) {
		old := slices.Clone(g.live)
		g.launch(g.size)
		g.awaitReady()
		g.terminate(old...)
	}},
	{"by crash", func(g *scalingGroup, old *member) {
		g.crash(old)
		g.launch(1)
	}},
	{"during a push", func(g *scalingGroup, old *member) {
		g.signalStop(old)
		g.launch(1)
		g.mustPush(g.other(old))
		g.await(old.Name()+" to stop", func() string { return stillRuns(old) })
		g.crash(old)
	}},
	{"during a partition", func(g *scalingGroup, old *member) {
		fault := g.isolate(old)
		if g.size == 2 {
			g.awaitStatus(old, "lose its quorum", func(s *status.Status) bool { return !s.Quorum.Have })
			g.mustPush(old)
		}
		g.awaitStatus(g.launch(1), "be admitted", func(s *status.Status) bool { return s.Quorum.Have })
		g.undo(fault)
		g.awaitReady()
		g.verify()
		g.terminate(old)
	}},
}

// replace runs a turnover on a random machine, after a push, and checks the result.
func (g *scalingGroup) replace(x turnover) {
	g.t.Helper()
	old := g.live[g.rnd.IntN(len(g.live))]
	g.t.Logf("after %d machines: %s, %s", g.launched, x.name, old.Name())
	step := func() {
		x.do(g, old)
		g.awaitReady()
		g.verify()
	}
	if g.size == 2 {
		step()
	} else {
		g.measured(x.name, step)
	}
}

// Machines with new names replace the old ones, without an operator. No push is lost, no second
// cluster forms, a shutdown hardly interrupts the service, and under quorum no address has two holders.
// KEEPMESH_SOAK replaces 100 machines in the order of KEEPMESH_SEED.
func TestMachinesAreReplaced(t *testing.T) {
	t.Parallel()
	if os.Getenv("KEEPMESH_SOAK") != "" {
		soakTurnovers(t)
		return
	}
	for _, c := range []struct {
		provider, turnover string
		size               int
	}{{"hetzner", "during a partition", 2}, {"aws", "all at once", 3}} {
		t.Run(c.turnover, func(t *testing.T) {
			t.Parallel()
			g := newScalingGroup(t, c.provider, c.size, 1)
			g.replace(turnovers[slices.IndexFunc(turnovers, func(x turnover) bool { return x.name == c.turnover })])
		})
	}
}

func soakTurnovers(t *testing.T) {
	t.Helper()
	const machinesPerGroup = 25
	seed := uint64(1)
	if text := os.Getenv("KEEPMESH_SEED"); text != "" {
		var err error
		if seed, err = strconv.ParseUint(text, 10, 64); err != nil {
			t.Fatal(err)
		}
	}
	for n, provider := range []string{"hetzner", "aws"} {
		for _, size := range []int{2, 3} {
			t.Run(fmt.Sprintf("KEEPMESH_SEED=%d,%s,%d", seed, provider, size), func(t *testing.T) {
				t.Parallel()
				g := newScalingGroup(t, provider, size, 2*seed+uint64(n))
				for g.launched < size+machinesPerGroup {
					for _, at := range g.rnd.Perm(len(turnovers)) {
						g.replace(turnovers[at])
						g.mustPush(g.live[g.rnd.IntN(size)])
					}
				}
				g.verifyExpiry()
			})
		}
	}
}

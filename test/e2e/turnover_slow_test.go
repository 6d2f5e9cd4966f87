package e2e

import (
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"
)

// A host is busy while it shuts down, so a guardian may see the signal long after its children. Its
// address must not wait for that, and its vote must.
func TestVotersWithSlowGuardiansHandOnTheirVotes(t *testing.T) {
	t.Parallel()
	const delay = 3 * time.Second
	g := newScalingGroup(t, "aws", 3, 1)
	g.replace(turnover{"all at once, slowly", func(g *scalingGroup, _ *member) {
		old := slices.Clone(g.live)
		g.launch(g.size)
		g.awaitReady()
		var resumed sync.WaitGroup
		defer resumed.Wait()
		for _, m := range old {
			guardian := m.proc
			g.signal(guardian, syscall.SIGSTOP)
			resumed.Go(func() {
				time.Sleep(delay)
				if holders, err := g.Holders(vipOf(fleetVIP)); err != nil || slices.Contains(holders, m.Name()) {
					t.Errorf("%s has waited for its guardian: the holders are %v, %v", m.Name(), holders, err)
				}
				_ = guardian.Signal(syscall.SIGCONT) // terminate fails without it
			})
		}
		g.terminate(old...)
	}})
}

// A member's control process waits a few seconds for the guardian after a signal. A script that
// signals it until it is gone must not renew that wait.
func TestRepeatedSignalsEndAControlProcess(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{advert: fast})
	for _, m := range f.nodes {
		f.start(m)
	}
	f.joined()
	m := f.node(2)
	signalled := f.pid(m, pidMesh)
	if err := m.Signal(syscall.SIGTERM, signalled); err != nil {
		t.Fatal(err)
	}
	f.eventually("the control process to exit", func() bool { return m.Signal(syscall.SIGTERM, signalled) != nil }, m.proc.Output)
	f.joined()
}

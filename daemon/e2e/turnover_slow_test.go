package e2e

import (
	"slices"
	"syscall"
	"testing"
	"time"
)

// A host is busy while it shuts down, so a guardian may see the signal long after its children.
func TestVotersWithSlowGuardiansHandOnTheirVotes(t *testing.T) {
	t.Parallel()
	const delay = 1500 * time.Millisecond
	g := newScalingGroup(t, "aws", 3, 1)
	g.replace(turnover{"all at once, slowly", func(g *scalingGroup, _ *member) {
		old := slices.Clone(g.live)
		g.launch(g.size)
		g.awaitReady()
		for _, m := range old {
			guardian := m.proc
			g.signal(guardian, syscall.SIGSTOP)
			time.AfterFunc(delay, func() { _ = guardian.Signal(syscall.SIGCONT) }) // terminate fails without it
		}
		g.terminate(old...)
	}})
}

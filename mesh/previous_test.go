package mesh

import (
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab/virtual"
)

// afterReset returns three nodes, of which the third has just got a new identity. The others still take
// its previous one for alive.
func afterReset(t *testing.T) (nodes []*node) {
	t.Helper()
	l := newLAN()
	for n := 1; n <= 3; n++ {
		nodes = append(nodes, newHost(t, l, n, 1, 2, 3).start(t))
	}
	meet(t, nodes...)
	time.Sleep(time.Second)
	nodes[2].stop()
	nodes[2] = newHost(t, l, 3, 1, 2, 3).start(t)
	meet(t, nodes...)
	return nodes
}

func TestResetNodeIgnoresItsPreviousIdentity(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		if got := afterReset(t)[2].View().Nodes; len(got) != 3 {
			t.Errorf("it knows %d members, want 3", len(got))
		}
	})
}

// memberlist expects confirmations from the dead entry too.
func TestPreviousIdentityDoesNotProlongASuspicion(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		nodes := afterReset(t)
		eventually(t, "the previous identity is dead", func() bool {
			time.Sleep(time.Second)
			return nodes[0].list.NumMembers() == 3
		})
		nodes[1].stop()
		nodes[2].stop() // so that no confirmation arrives
		began := time.Now()
		eventually(t, "a death is noticed", func() bool { return nodes[0].Size() < 3 })
		if probes := int(time.Since(began) / nodes[0].cfg.ProbeInterval); probes > 20 {
			t.Errorf("it took %d probe intervals", probes)
		}
	})
}

func TestDeathOfOneMemberMakesNoOtherSuspect(t *testing.T) {
	now := time.Now()
	m := &Mesh{cfg: Config{ProbeInterval: time.Second}, members: map[string]*member{"a": {status: Alive}, "b": {status: Alive}, "c": {status: Dead, since: now}}}
	for after, want := range map[time.Duration]time.Duration{time.Second: 4 * time.Second, time.Minute: 2 * time.Second} {
		if got := m.suspectAfterLocked(now.Add(after)); got != want {
			t.Errorf("%v after the death, the limit is %v, want %v", after, got, want)
		}
	}
}

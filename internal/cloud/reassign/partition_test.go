package reassign

import (
	"strings"
	"testing"
	"time"
)

// partition separates a node from all others, and returns how often the address has moved so far.
func (w *world) partition(id int) (changes int) {
	for _, o := range w.nodes {
		if o.id != id {
			w.cut[[2]int{min(id, o.id), max(id, o.id)}] = true
		}
	}
	return w.changes
}

func (w *world) mustBeAt(t *testing.T, node, changes int) {
	t.Helper()
	if w.at != target(node) || w.changes != changes {
		t.Fatalf("the address is at %s after %d moves, want %s after %d\n%s", w.at, w.changes, target(node), changes, strings.Join(w.trace, "\n"))
	}
}

func TestPartitionOfAPairEndsWhereTheClientsAre(t *testing.T) {
	for name, c := range map[string]struct {
		hasClients  [2]bool // the holder and the backup
		node, moves int
	}{
		"the holder is cut off": {[2]bool{false, true}, 1, 1},
		"the backup is cut off": {[2]bool{true, false}, 0, 2},
		"clients reach both":    {[2]bool{true, true}, 0, 2},
		"there is no traffic":   {[2]bool{false, false}, 1, 1},
	} {
		t.Run(name, func(t *testing.T) {
			for _, confirms := range []bool{false, true} {
				w := begun(nil)
				w.cloud.confirms = confirms
				w.nodes[0].hasClients = true
				w.until(w.now + time.Minute)
				w.nodes[0].hasClients = c.hasClients[0]
				w.nodes[1].hasClients = c.hasClients[1]
				moves := w.partition(1) + c.moves
				w.until(w.now + 15*time.Second)
				w.mustBeAt(t, c.node, moves)
				w.until(w.now + 3*time.Hour)
				w.mustBeAt(t, c.node, moves)
				winner := w.on[c.node].machine.Assignment(w.now)
				loser := w.on[1-c.node].machine.Assignment(w.now)
				if winner != Here || loser != Elsewhere {
					t.Errorf("the assignments are %d and %d", winner, loser)
				}
			}
		})
	}
}

// The backup's slow move locks the address, so the holder's first attempts fail.
func TestLockedReclaimIsRetried(t *testing.T) {
	w := begun(nil)
	w.cloud.confirms = true
	w.nodes[0].hasClients = true
	moves := w.partition(1) + 2
	for w.at == target(0) {
		w.step()
	}
	w.busy = w.now + 11*time.Second
	w.until(w.busy + 3500*time.Millisecond)
	w.mustBeAt(t, 0, moves)
}

func TestEachPartitionStartsWithoutABackoff(t *testing.T) {
	w := begun(nil)
	w.nodes[0].hasClients = true
	for range 3 {
		moves := w.partition(1) + 2
		w.until(w.now + 15*time.Second)
		w.mustBeAt(t, 0, moves)
		clear(w.cut)
		w.until(w.now + 20*time.Second)
	}
}

// The survivor of a failover serves for a while, and the other node boots without a path to it.
func TestEstablishedSuccessorTakesTheAddressBack(t *testing.T) {
	w := begun(nil)
	w.nodes[1].hasClients = true
	w.die(w.nodes[0])
	w.until(w.now + 5*time.Minute)
	moves := w.partition(0) + 2
	w.boot(w.nodes[0])
	w.until(w.now + time.Hour)
	w.mustBeAt(t, 1, moves)
}

// Clients reached the holder early in the partition, but no longer when it loses the address.
func TestOldTrafficIsNoEvidence(t *testing.T) {
	w := begun(nil)
	w.nodes[0].hasClients = true
	w.die(w.nodes[1])
	w.until(w.now + 5*time.Minute)
	w.nodes[0].hasClients = false
	w.until(w.now + time.Minute)
	moves := w.partition(1) + 1
	w.boot(w.nodes[1])
	w.until(w.now + time.Hour)
	w.mustBeAt(t, 1, moves)
}

func TestQuorumIsEvidence(t *testing.T) {
	for cutOff, c := range map[int]struct{ node, moves int }{0: {1, 1}, 2: {0, 2}} {
		w := newWorld(1, 3, 1)
		w.until(2 * time.Minute)
		moves := w.partition(cutOff) + c.moves
		w.until(w.now + 15*time.Second)
		w.mustBeAt(t, c.node, moves)
		w.until(w.now + time.Hour)
		w.mustBeAt(t, c.node, moves)
	}
}

// A node that has met no peer cannot tell one from a foreign machine.
func TestLoneNodeDoesNotFightAnUnknownMachine(t *testing.T) {
	w := newWorld(1, 1, 1)
	w.until(20 * time.Second)
	w.assign(w.instance, foreignHost)
	w.until(time.Hour)
	if w.at != foreignHost || w.writes != 1 {
		t.Errorf("the address is at %s after %d writes", w.at, w.writes)
	}
}

// The pause after unconfirmed moves doubles, but must not outlast the rival that explains them.
func TestRecheckShortensTheQuietPeriod(t *testing.T) {
	w := begun(nil)
	m := w.on[0].machine
	m.wrote = w.now
	m.quiet = w.now + longSettling
	w.assign(w.instance, target(1))
	m.Recheck(w.now)
	w.until(w.now + settling + 5*time.Second)
	if err := w.settled(); err != nil {
		t.Error(err)
	}
}

func TestAssignmentOfANewHolder(t *testing.T) {
	w := begun(nil)
	w.cloud.deaf[1] = true
	w.partition(1)
	m := w.on[1].machine
	for m.write == nil {
		w.step()
	}
	if got := m.Assignment(w.now); got != Here {
		t.Errorf("during its first move the assignment is %d", got)
	}
	w.until(w.now + 10*time.Second)
	if got := m.Assignment(w.now); got != Elsewhere {
		t.Errorf("after failed moves the assignment is %d", got)
	}
}

// displaced returns a pair in which the provider has just given the holder's address to the backup. adjust
// changes what the holder knows before each of its decisions.
func displaced(adjust func(m *Machine)) *world {
	w := begun(nil)
	w.until(w.now + 2*established)
	m := w.on[0].machine
	w.injectBug = func(each *Machine) {
		if each == m {
			adjust(m)
		}
	}
	w.assign(w.instance, target(1))
	m.Recheck(w.now)
	return w
}

func TestAddressStaysWithAReachableHolder(t *testing.T) {
	w := displaced(func(m *Machine) {
		m.members[0].Holds = true
		m.Served(never)
	})
	moves := w.changes
	w.until(w.now + time.Hour)
	w.mustBeAt(t, 1, moves)
}

func TestLeaseIsEvidence(t *testing.T) {
	w := displaced(func(m *Machine) {
		m.cfg.Leased = true
		m.members[0].SilentSince = time.Second
	})
	moves := w.changes + 1
	w.until(w.now + 10*time.Second)
	w.mustBeAt(t, 0, moves)
}

// Without another node that may hold, a low priority would only confuse.
func TestSoleHolderKeepsItsPriority(t *testing.T) {
	w := displaced(func(m *Machine) { m.Pause(true) })
	w.until(w.now + 10*time.Second)
	if got := w.on[0].machine.Assignment(w.now); got != Undecided {
		t.Errorf("the assignment is %d", got)
	}
}

// A node of an earlier release takes the address again and again.
func TestRepeatedReclaimsBackOff(t *testing.T) {
	w := begun(nil)
	w.nodes[0].hasClients = true
	w.partition(1)
	before := w.writes
	for range 30 {
		w.until(w.now + time.Minute)
		w.assign(w.instance, target(1))
	}
	if n := w.writes - before; n < 3 || n > 7 {
		t.Errorf("%d writes in half an hour", n)
	}
}

// The backup must not mistake the holder's reclaim for a move of its own that had no effect.
func TestCutOffBackupDoesNotRepeatItsMove(t *testing.T) {
	for _, confirms := range []bool{false, true} {
		w := begun(nil)
		w.cloud.confirms = confirms
		w.cloud.switches = 0
		w.nodes[0].hasClients = true
		moves := w.partition(1) + 2
		backup := w.on[1].machine
		w.injectBug = func(m *Machine) {
			isSlow := confirms || w.now < backup.wrote+readTime-time.Second
			if m == backup && isSlow {
				m.seen = false // its first reads come too late
			}
			if m != backup {
				m.pollAt = min(m.pollAt, w.now)
			}
		}
		w.until(w.now + time.Hour)
		w.mustBeAt(t, 0, moves)
	}
}

// A provider that confirms its moves has no outdated reads to wait for.
func TestConfirmedMoveNeedsNoQuietPeriod(t *testing.T) {
	w := newWorld(1, 2, 1)
	w.cloud.confirms = true
	for !w.on[0].machine.seen {
		w.step()
	}
	w.assign(w.instance, target(1))
	moves := w.changes + 1
	w.until(w.now + settling/2)
	w.mustBeAt(t, 0, moves)
}

// successorDied returns a pair whose backup has died while the provider was switching the address to it.
func successorDied() *world {
	w := begun(nil)
	w.cloud.switches = 10 * time.Second
	w.order(w.nodes[0], w.nodes[1])
	w.until(w.now + 2*time.Second)
	w.die(w.nodes[1])
	return w
}

func TestAnAbortedMoveThatCompletesLaterIsUndone(t *testing.T) {
	for _, outage := range []time.Duration{0, 5 * time.Minute} {
		w := successorDied()
		w.until(w.now + 7*time.Second)
		w.cloud.down = true
		w.until(w.now + outage)
		w.cloud.down = false
		w.until(w.now + 30*time.Second)
		if err := w.settled(); err != nil {
			t.Errorf("after an API outage of %s: %v", outage, err)
		}
	}
}

func TestAnAbortedMoveGivesNoClaimInALaterPartition(t *testing.T) {
	for name, abort := range map[string]func() *world{
		"it was undone": func() *world {
			w := successorDied()
			w.until(w.now + 30*time.Second)
			return w
		},
		"it had no effect": func() *world {
			w := begun(nil)
			w.cloud.mute[0] = true
			w.order(w.nodes[0], w.nodes[1])
			w.until(w.now + 2*time.Second)
			w.die(w.nodes[1])
			w.until(w.now + 3*time.Minute)
			delete(w.cloud.mute, 0)
			return w
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := abort()
			w.cloud.switches = time.Second
			before := w.partition(0)
			w.boot(w.nodes[1])
			w.until(w.now + 5*time.Minute)
			w.mustBeAt(t, 1, before+1)
		})
	}
}

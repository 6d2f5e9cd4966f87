package e2e

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/versions"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/lab"
)

// pairOverlapper plays rounds of operations and faults on a pair under availability.
type pairOverlapper struct {
	*fleet
	rand   *rand.Rand
	pushes int

	mu       sync.Mutex
	attempts []pushAttempt // of this round
}

// pushAttempt is one run of config push. Its number is in its comment and in an address.
type pushAttempt struct {
	number       int
	node         *member
	acknowledged bool
}

func numberedVIP(number int) string { return fmt.Sprintf("10.7.0.%d", 110+number%80) }

// try runs a command that may fail, also because its host loses power.
func (o *pairOverlapper) try(m *member, args ...string) bool {
	result, err := m.Run(deadline(o.t, 2*time.Minute), append([]string{binary}, append(args, "--run-dir", lab.RunDir)...)...)
	o.t.Logf("  %s: %s: %v: %s", m.Name(), strings.Join(args, " "), err == nil, lastLine(result.Stdout+result.Stderr))
	return err == nil
}

// preparePush returns a function that pushes the next version from a node.
func (o *pairOverlapper) preparePush(m *member) func() bool {
	o.pushes++
	number, file := o.pushes, fmt.Sprintf("/run/push-%d.conf", o.pushes)
	o.write(m.Host, file, 0o600, pushText(fmt.Sprint("# ", number), numberedVIP(number)+"/24"))
	pace := []string{"--now", "--watch=200ms"}[o.rand.IntN(2)]
	return func() bool {
		ok := o.try(m, "config", "push", "--yes", "--allow-loss", pace, "--comment", strconv.Itoa(number), file)
		o.mu.Lock()
		defer o.mu.Unlock()
		o.attempts = append(o.attempts, pushAttempt{number, m, ok})
		return ok
	}
}

// overlap runs a push and another operation on running nodes, at about the time of an event.
func (o *pairOverlapper) overlap(event func()) {
	up := slices.DeleteFunc(slices.Clone(o.nodes), func(m *member) bool { return !m.running() })
	push := o.preparePush(up[o.rand.IntN(len(up))])
	m := up[o.rand.IntN(len(up))]
	other := [][]string{{"restart"}, {"reload"}, {"maintenance", "on", "--for=2s"}, {"failover", fleetName, "--hold=2s"}}[o.rand.IntN(4)]
	window := []int{100, 1000, 4000}[o.rand.IntN(3)] // ms
	delay := func() time.Duration { return time.Duration(o.rand.IntN(window)) * time.Millisecond }
	var running sync.WaitGroup
	defer running.Wait()
	for _, run := range []func() bool{push, func() bool { return o.try(m, other...) }} {
		after := delay()
		running.Go(func() {
			time.Sleep(after)
			run()
		})
	}
	time.Sleep(delay())
	event()
}

// pushAlone checks that a node accepts a push without its peer.
func (o *pairOverlapper) pushAlone(m *member) {
	o.cluster(m, "be alone and hold", func(s *statusOf) bool { return !s.Quorum.Have && found(s) != nil && found(s).State == "MASTER" })
	if !o.preparePush(m)() {
		o.t.Errorf("%s: got a failed push, want the survivor to accept it", m.Name())
	}
}

// fault plays one fault and its end, each among other operations.
func (o *pairOverlapper) fault() {
	n := o.rand.IntN(2)
	victim, survivor := o.nodes[n], o.nodes[1-n]
	kind := []string{"death", "reinstall", "partition", "both die in turn"}[o.rand.IntN(4)]
	o.t.Logf("%s, beginning with %s", kind, victim.Name())
	if kind == "partition" {
		var faults []*lab.Fault
		o.overlap(func() { faults = append(o.cutMesh(), o.drop(112)) })
		o.overlap(func() {})
		o.overlap(func() {
			for _, fault := range faults {
				o.undo(fault)
			}
		})
		return
	}
	o.overlap(func() { o.powerOff(victim) })
	if o.rand.IntN(3) > 0 {
		o.pushAlone(survivor)
	}
	switch kind {
	case "death":
		o.overlap(func() { o.powerOn(victim) })
	case "reinstall":
		o.overlap(func() { o.reinstall(victim) })
	default:
		o.overlap(func() { o.powerOff(survivor) })
		o.powerOn(victim)
		o.pushAlone(victim)
		o.overlap(func() { o.powerOn(survivor) })
	}
}

// settle waits until both nodes have the same history, and run what it says.
func (o *pairOverlapper) settle() versions.Head {
	var seen [2]client.Configs
	o.eventually("both nodes to agree on the history", func() bool {
		for n, m := range o.nodes {
			seen[n] = client.Configs{}
			c := &seen[n]
			s, err := o.ask(m)
			_, out := o.cli(m, "config", "pending", "--json")
			if err != nil || !s.Quorum.Have || s.Quorum.Alive != 2 || json.Unmarshal([]byte(out), c) != nil {
				return false
			}
			want, _ := c.Entry(phrase.Either(slices.Contains(c.Without, m.Name()), c.Conflict, c.Kept))
			if c.Push != nil || c.Runs.Hash != want.Hash || c.Runs.Trial != "" || hasConflict(&s) != (c.Conflict != 0) {
				return false
			}
		}
		return reflect.DeepEqual(seen[0].Head, seen[1].Head)
	}, func() string { return fmt.Sprintf("%+v", seen) })
	return seen[0].Head
}

func numberOf(h *versions.Head, version uint64) int {
	e, _ := h.Entry(version)
	number, _ := strconv.Atoi(e.Comment)
	return number
}

// checkNothingLost checks that every acknowledged push is in the history, and that it is active, in
// conflict, or replaced by a later push.
func (o *pairOverlapper) checkNothingLost(h *versions.Head) {
	newest := max(numberOf(h, h.Kept), numberOf(h, h.Conflict))
	for _, x := range o.attempts {
		isKept := func(e versions.Entry) bool { return e.Comment == strconv.Itoa(x.number) && e.Outcome == versions.Kept }
		if x.acknowledged && (x.number > newest || !slices.ContainsFunc(h.History, isKept)) {
			violated(o.t, "the acknowledged push %d from %s is lost: %+v", x.number, x.node.Name(), *h)
		}
	}
	o.attempts = nil
}

func (o *pairOverlapper) round() {
	o.fault()
	h := o.settle()
	o.checkNothingLost(&h)
	if h.Conflict != 0 {
		chosen := []uint64{h.Kept, h.Conflict}[o.pushes%2]
		o.t.Logf("versions %d and %d conflict", h.Kept, h.Conflict)
		o.exits(o.node(1), fmt.Sprintf("config rollback --yes --now --comment %d %d", numberOf(&h, chosen), chosen), 0)
		h = o.settle()
	}
	o.holds(fleetVIP, "n1")
	o.holds(numberedVIP(numberOf(&h, h.Kept)), "n1")
	o.withoutAlarms(o.node(1))
}

// Pushes and other operations overlap with deaths, partitions and reinstalls. No acknowledged push is
// lost, and afterwards each address of the newest version has one holder. KEEPMESH_SOAK and
// KEEPMESH_SEED work as for TestOverlappingOperations.
func TestOverlappingOperationsOnAPair(t *testing.T) {
	t.Parallel()
	const shortRun = 2 // rounds
	soak, seed := soakSettings(t)
	f, _, _ := newPushedPair(t, pushText("", numberedVIP(0)+"/24"))
	o := &pairOverlapper{fleet: f, rand: rand.New(rand.NewPCG(seed, 0))}
	end := time.Now().Add(soak)
	for round := 1; !t.Failed() && (round <= shortRun || time.Now().Before(end)); round++ {
		t.Logf("round %d", round)
		o.round()
	}
}

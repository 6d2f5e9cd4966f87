package e2e

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab"
)

// operation is one thing that an operator does during a round of overlapping operations.
type operation struct {
	name  string
	node  *member
	after time.Duration // since the start of the round
	reads bool          // it reads keys and mesh.conf, on at least one node
	moves bool          // it announces that the address moves, if its node is or becomes the holder
	run   func()
	undo  func() // called after the round; may be nil
}

// overlapper plays rounds of operations on a fleet under quorum. Nothing preempts, so the address
// moves only when an operation says so.
type overlapper struct {
	*fleet
	rand    *rand.Rand
	pushes  int
	stopped *member // the node that this round stops, whose commands may find no daemon
	restore func()  // undoes this round's edits of keys and mesh.conf
}

// overlapText returns the nth configuration. No difference between two of them requires a move.
func overlapText(n int) string {
	more := fmt.Sprintf("version 3\nnopreempt\nnotify %s root\nauth_hmac {\n key 1 file:%s\n active_key 1\n}\n# %d", noteScript, hmacKey, n)
	var vips []string
	if n%3 == 1 {
		vips = append(vips, second+"/24")
	}
	return pushText(more, vips...)
}

// command runs keepmesh, and checks its exit code. The daemon of a stopped node may be unreachable.
func (o *overlapper) command(m *member, allowed []int, args ...string) {
	code, out := o.cli(m, args...)
	o.t.Logf("  %s: %s exits with %d: %s", m.Name(), strings.Join(args, " "), code, lastLine(out))
	if allowed != nil && m != o.stopped && !slices.Contains(allowed, code) {
		o.t.Errorf("%q on %s exits with %d: %s", args, m.Name(), code, out)
	}
}

func lastLine(text string) string {
	text = strings.TrimSpace(text)
	return text[strings.LastIndexByte(text, '\n')+1:]
}

// draw returns a random operation.
func (o *overlapper) draw() operation {
	m := o.nodes[o.rand.IntN(len(o.nodes))]
	op := operation{node: m, after: time.Duration(o.rand.IntN(120)) * time.Millisecond}
	doneOrRefused := []int{0, 2}
	switch kind := o.rand.IntN(10); {
	case kind < 4:
		op.name, op.run = "restart", func() { o.command(m, doneOrRefused, "restart") }
	case kind == 4:
		op.name, op.reads, op.run = "reload", true, func() { o.command(m, doneOrRefused, "reload") }
	case kind < 7:
		o.pushes++
		file := fmt.Sprintf("/run/push-%d.conf", o.pushes%4)
		o.write(m.Host, file, 0o600, overlapText(o.pushes))
		pace := []string{"--now", "--watch=200ms"}[o.rand.IntN(2)]
		op.name, op.reads, op.run = "push "+pace, true, func() { o.command(m, nil, "config", "push", "--yes", "--allow-loss", pace, file) }
	case kind == 7:
		op.name, op.moves, op.run = "failover", true, func() { o.command(m, nil, "failover", fleetName) }
	case kind == 8:
		op.name, op.moves, op.run = "maintenance", true, func() { o.command(m, nil, "maintenance", "on") }
		op.undo = func() { o.mustCLI(m, "maintenance", "off") }
	default:
		op.name, op.moves, op.run = "stop", true, func() { o.stopAndStart(m) }
	}
	return op
}

// stopAndStart sends one SIGTERM, waits for the end of all processes, and starts the daemon again
// with intact files.
func (o *overlapper) stopAndStart(m *member) {
	if err := m.proc.Signal(syscall.SIGTERM); err != nil {
		o.t.Error(err)
	}
	if _, err := m.proc.Wait(deadline(o.t, 2*waitTimeout)); err != nil {
		o.t.Errorf("%s has lost a SIGTERM: %v", m.Name(), err)
	}
	o.eventually("the pid files of "+m.Name()+" to be removed", func() bool {
		return !strings.Contains(o.shell(m.Host, "ls "+lab.RunDir), ".pid")
	}, m.proc.Output)
	o.restore()
	o.start(m)
}

// plan returns the operations of a round. At most one node stops, so a majority remains.
func (o *overlapper) plan() (ops []operation) {
	o.stopped = nil
	for want := 2 + o.rand.IntN(3); len(ops) < want; {
		op := o.draw()
		if op.name == "stop" {
			if o.stopped != nil {
				continue
			}
			o.stopped = op.node
		}
		ops = append(ops, op)
	}
	return ops
}

// editFiles damages the files of a node that no operation of the round is meant to apply, and returns
// a function that restores them.
func (o *overlapper) editFiles(m *member, ops []operation) (restore func()) {
	// The node runs a pushed version, so a reload refuses an edited keepalived.conf.
	o.write(m.Host, lab.KeepalivedConf, 0o644, []string{"vrrp_instance X { interface\n", pushText("", "10.7.0.66/24")}[o.rand.IntN(2)])
	if !slices.ContainsFunc(ops, func(op operation) bool { return op.reads }) {
		o.write(m.Host, hmacKey, 0o600, strings.Repeat("b", 40))
		o.write(m.Host, gossipKey, 0o600, strings.Repeat("A", 43)+"=\n")
		o.write(m.Host, lab.MeshConf, 0o600, edit(o.t, m.mesh, "cluster_name edge", "cluster_name other"))
	}
	return func() {
		o.write(m.Host, hmacKey, 0o600, strings.Repeat("a", 40))
		o.write(m.Host, gossipKey, 0o600, keyText)
		o.write(m.Host, lab.MeshConf, 0o600, m.mesh)
	}
}

// settle waits until all nodes run one version, and one of them is both the holder and the primary.
func (o *overlapper) settle() (holder string) {
	o.t.Helper()
	o.joined()
	var versions []uint64
	o.eventually("all nodes to keep one version", func() bool {
		versions = nil
		for _, m := range o.nodes {
			s, err := o.ask(m)
			if err != nil || s.Config.Trial || found(&s) == nil {
				return false
			}
			versions, holder = append(versions, s.Config.Version), found(&s).Owner
		}
		return holder != "" && slices.Min(versions) == slices.Max(versions)
	}, func() string { return fmt.Sprint(versions) })
	o.holds(fleetVIP, holder)
	o.primary(holder)
	return holder
}

// round plays overlapping operations, and returns the holder afterwards.
func (o *overlapper) round(holder string) string {
	ops := o.plan()
	edited := o.nodes[o.rand.IntN(len(o.nodes))]
	mayMove := false
	for _, op := range ops {
		o.t.Logf("%s on %s after %s", op.name, op.node.Name(), op.after)
		mayMove = mayMove || op.name == "failover" || op.moves && op.node.Name() == holder
	}
	o.t.Logf("%s holds, and the files of %s are edited", holder, edited.Name())
	o.restore = o.editFiles(edited, ops)
	notesBefore := len(o.notes())
	next := holder
	report := o.measured("the round", func() {
		var running sync.WaitGroup
		for _, op := range ops {
			running.Go(func() {
				time.Sleep(op.after)
				op.run()
			})
		}
		running.Wait()
		o.restore()
		for _, m := range o.nodes {
			if !m.running() {
				o.t.Fatalf("the daemon of %s has exited", m.Name())
			}
		}
		o.undoAll(ops)
		next = o.settle()
	})
	notes := o.notes()
	if _, overlap := primaries(notes); overlap > scriptJitter {
		violated(o.t, "the scripts of two nodes were MASTER for %v: %v", overlap, notes[notesBefore:])
	}
	notified := slices.ContainsFunc(notes[notesBefore:], func(n note) bool { return n.node == holder || n.state == "MASTER" })
	if !mayMove && (next != holder || notified || report.NoneMS > 50) {
		o.t.Errorf("an address has moved unannounced: %s; the scripts got %v", report, notes[notesBefore:])
	}
	return next
}

// undoAll ends the lasting effects of the operations, once their nodes reply again.
func (o *overlapper) undoAll(ops []operation) {
	for _, op := range ops {
		if op.undo != nil {
			o.cluster(op.node, "reply", func(*statusOf) bool { return true })
			op.undo()
		}
	}
}

// Random operations overlap each other, while files and keys are edited. There is always a daemon on
// each node, at most one holder and one primary, and no move that an operation has not announced.
// KEEPMESH_SOAK sets a duration instead of a few rounds, and KEEPMESH_SEED repeats the operations.
func TestOverlappingOperations(t *testing.T) {
	t.Parallel()
	lab.Require(t, lab.Root, lab.RealTime)
	const shortRun = 10 // rounds
	soak, seed := soakSettings(t)
	f := newFleet(t, fleetOptions{mesh: underQuorum(""), conf: func(int, string) string { return overlapText(0) }})
	for _, m := range f.nodes {
		f.write(m.Host, noteScript, 0o755, noteText)
		f.write(m.Host, hmacKey, 0o600, strings.Repeat("a", 40))
		f.start(m)
	}
	o := &overlapper{fleet: f, rand: rand.New(rand.NewPCG(seed, 0))}
	o.settle()
	f.pushed(f.node(1), overlapText(0), "--now")
	holder := o.settle()
	end := time.Now().Add(soak)
	for round := 1; !t.Failed() && (round <= shortRun || time.Now().Before(end)); round++ {
		t.Logf("round %d", round)
		holder = o.round(holder)
	}
}

// soakSettings returns the values of KEEPMESH_SOAK and KEEPMESH_SEED. Only a soak has a random seed.
func soakSettings(t *testing.T) (time.Duration, uint64) {
	t.Helper()
	soak, err := time.ParseDuration(cmp.Or(os.Getenv("KEEPMESH_SOAK"), "0s"))
	if err != nil {
		t.Fatal(err)
	}
	seed := uint64(1)
	if soak > 0 {
		seed = rand.Uint64()
	}
	if text := os.Getenv("KEEPMESH_SEED"); text != "" {
		if seed, err = strconv.ParseUint(text, 10, 64); err != nil {
			t.Fatal(err)
		}
	}
	t.Logf("KEEPMESH_SEED=%d", seed)
	return soak, seed
}

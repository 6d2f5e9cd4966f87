package e2e

import (
	"cmp"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab"
)

const (
	notesFile  = "/run/notes"
	noteScript = "/etc/keepalived/note"
	// scriptJitter is how much later than its start a script may read the clock on a busy machine.
	// The simulator checks the exact order.
	scriptJitter = 250 * time.Millisecond
)

// note is one run of a node's notify script.
type note struct {
	at          time.Duration
	node, state string
}

// notifiedFleet returns a running fleet under quorum whose notify script records its states.
func notifiedFleet(t *testing.T, speed, script string) *fleet {
	t.Helper()
	f := newFleet(t, fleetOptions{advert: fast, mesh: underQuorum(""), conf: func(_ int, text string) string {
		return edit(t, text, "state BACKUP", "state BACKUP\n    failover_speed "+speed+"\n    notify "+noteScript+" root")
	}})
	for _, m := range f.nodes {
		f.write(m.Host, noteScript, 0o755, "#!/bin/sh\necho $(date +%s%N) $3 >>"+notesFile+"\n"+script)
	}
	f.startAll()
	f.primary("n1")
	return f
}

// notes returns the notes of all nodes, sorted by time.
func (f *fleet) notes() (all []note) {
	for _, m := range f.nodes {
		text, _ := m.ReadFile(notesFile) // it does not exist before the first script
		for line := range strings.Lines(string(text)) {
			nanos, state, _ := strings.Cut(strings.TrimSpace(line), " ")
			at, err := strconv.ParseInt(nanos, 10, 64)
			if err != nil {
				f.t.Fatalf("%s noted %q", m.Name(), line)
			}
			all = append(all, note{time.Duration(at), m.Name(), state})
		}
	}
	slices.SortFunc(all, func(a, b note) int { return cmp.Compare(a.at, b.at) })
	return all
}

// primaries returns the nodes whose last note is MASTER, and the longest time with several.
func primaries(notes []note) (last []string, overlap time.Duration) {
	var since time.Duration
	for _, n := range notes {
		if len(last) > 1 {
			overlap = max(overlap, n.at-since)
		} else {
			since = n.at
		}
		if last = slices.DeleteFunc(last, func(name string) bool { return name == n.node }); n.state == "MASTER" {
			last = append(last, n.node)
		}
	}
	return last, overlap
}

// primary waits until the scripts of this node alone are MASTER.
func (f *fleet) primary(name string) {
	f.t.Helper()
	var last []string
	f.eventually("the scripts of "+name+" alone to be MASTER", func() bool {
		last, _ = primaries(f.notes())
		return slices.Equal(last, []string{name})
	}, func() string { return strings.Join(last, ", ") })
}

// holderFaults each take the address from n1, wait for n2's scripts, and undo the fault.
var holderFaults = map[string]func(f *fleet, n1 *member){
	"cut off": func(f *fleet, n1 *member) {
		cut := f.isolate(n1)
		f.primary("n2")
		f.pass(2 * scriptJitter)
		f.undo(cut)
	},
	"vrrp process stalls": func(f *fleet, n1 *member) {
		pid := f.pid(n1, pidVRRP)
		f.freeze(n1, pid)
		f.primary("n2")
		f.thaw(n1, pid)
	},
	"vrrp process crashes while the guardian is slow": func(f *fleet, n1 *member) {
		_, guardian := n1.proc.PID()
		f.freeze(n1, guardian)
		f.killPID(n1, f.pid(n1, pidVRRP))
		f.primary("n2")
		f.thaw(n1, guardian)
	},
	"vrrp process crashes": func(f *fleet, n1 *member) {
		before := len(f.notes())
		f.killPID(n1, f.pid(n1, pidVRRP))
		f.eventually("a demotion", func() bool {
			return slices.ContainsFunc(f.notes()[before:], func(n note) bool { return n.node == "n1" && n.state == "BACKUP" })
		}, n1.proc.Output)
	},
	"maintenance": func(f *fleet, n1 *member) {
		f.mustCLI(n1, "maintenance", "on")
		f.primary("n2")
		f.mustCLI(n1, "maintenance", "off")
	},
	"daemon stops": func(f *fleet, n1 *member) {
		f.stop(n1.proc)
		f.primary("n2")
		f.start(n1)
	},
}

// Each fault comes once. With KEEPMESH_SOAK they come in random order until the time is over.
func TestScriptsOfTwoNodesAreNeverBothMaster(t *testing.T) {
	t.Parallel()
	lab.Require(t, lab.Root, lab.RealTime)
	var soak time.Duration
	if text := os.Getenv("KEEPMESH_SOAK"); text != "" {
		var err error
		if soak, err = time.ParseDuration(text); err != nil {
			t.Fatal(err)
		}
	}
	for _, speed := range []string{"quick", "auto"} {
		t.Run(speed, func(t *testing.T) {
			t.Parallel()
			f, until := notifiedFleet(t, speed, ""), time.Now().Add(soak)
			for again := true; again && !t.Failed(); again = time.Now().Before(until) {
				for name, fault := range holderFaults {
					t.Log(name)
					fault(f, f.node(1))
					f.holds(fleetVIP, "n1")
					f.primary("n1")
					f.joined()
					f.pass(time.Second + rand.N(500*time.Millisecond)) // the lease is short again
					if _, overlap := primaries(f.notes()); overlap > scriptJitter {
						violated(t, "%s: the scripts of two nodes were MASTER for %v: %v", name, overlap, f.notes())
						return
					}
				}
			}
		})
	}
}

// A stalled control process delays no planned move. When it dies during a script, the next one
// repeats that script, and a script that fails shows in status.
func TestNotificationsSurviveTheControlProcess(t *testing.T) {
	t.Parallel()
	f := notifiedFleet(t, "auto", "[ ! -e /run/hang ] || sleep 100\n[ ! -e /run/fail ]\n")
	n1, n2 := f.node(1), f.node(2)
	f.cluster(n2, "explain why auto is slow", func(s *statusOf) bool {
		i := found(s)
		return i != nil && i.Replaced != nil && i.Replaced.Why == "scripts"
	})
	count := func(node, state string) (runs int) {
		for _, n := range f.notes() {
			if n.node == node && n.state == state {
				runs++
			}
		}
		return runs
	}

	control, promotions := f.pid(n2, pidMesh), count("n2", "MASTER")
	f.freeze(n2, control)
	f.reload(n1.Host, n1.proc, edit(t, n1.conf, "priority 250", "priority 10"))
	f.holds(fleetVIP, "n2")
	f.reload(n1.Host, n1.proc, n1.conf)
	f.holds(fleetVIP, "n1")
	f.primary("n1")

	f.write(n2.Host, "/run/hang", 0o644, "")
	f.thaw(n2, control)
	f.joined()
	f.stop(n1.proc)
	f.primary("n2")
	if got := count("n2", "MASTER"); got != promotions+1 {
		t.Errorf("n2's scripts got MASTER %d times, want once: the first one was superseded", got-promotions)
	}

	f.run(n2.Host, "mv", "/run/hang", "/run/fail")
	f.killPID(n2, control)
	f.eventually("the unfinished script to run again", func() bool { return count("n2", "MASTER") == promotions+2 }, n2.proc.Output)
	f.cluster(n2, "warn of the failed script", func(s *statusOf) bool {
		return strings.Contains(strings.Join(s.Warnings, "\n"), "failed (exit 1)")
	})
}

package e2e

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/fencing/timing"
	"github.com/keepmesh/keepmesh/lab"
)

const (
	notesFile  = "/run/notes"
	noteScript = "/etc/keepalived/note"
	// noteText is the text of noteScript. A script may read the clock any time after its start, so it
	// notes when the kernel created its process (field 22 of its stat file), and its process ID.
	noteText = "#!/bin/sh\nstate=$3\nread -r stat </proc/$$/stat\nset -- $stat\necho ${22} $$ $state >>" + notesFile + "\n"
	// clockTick is the unit of that time.
	clockTick = 10 * time.Millisecond
	// scriptJitter is how late the control process of a busy machine may demote the scripts of a holder
	// that cannot hand over. The simulator checks the exact order in those cases.
	scriptJitter = 250 * time.Millisecond
)

// note is one run of a node's notify script.
type note struct {
	at          time.Duration // when its process was created, since the machine's boot
	pid         int           // orders the runs of one node within a clockTick
	node, state string
}

// notifiedFleet returns a running fleet under quorum whose notify script records its states.
func notifiedFleet(t *testing.T, speed, script string) *fleet {
	t.Helper()
	f := newFleet(t, fleetOptions{advert: fast, mesh: underQuorum(""), conf: func(_ int, text string) string {
		return edit(t, text, "state BACKUP", "state BACKUP\n    failover_speed "+speed+"\n    notify "+noteScript+" root")
	}})
	for _, m := range f.nodes {
		f.write(m.Host, noteScript, 0o755, noteText+script)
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
			n := note{node: m.Name()}
			if _, err := fmt.Sscan(line, &n.at, &n.pid, &n.state); err != nil {
				f.t.Fatalf("%s noted %q: %v", m.Name(), line, err)
			}
			n.at *= clockTick
			all = append(all, n)
		}
	}
	slices.SortFunc(all, func(a, b note) int { return cmp.Or(cmp.Compare(a.at, b.at), cmp.Compare(a.pid, b.pid)) })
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

// overlapSince returns the longest time with several primaries in the notes from index first on, before
// which n1 was the primary. It is 0 if each promotion began after the previous primary's demotion.
func (f *fleet) overlapSince(first int) time.Duration {
	_, overlap := primaries(append([]note{{node: "n1", state: "MASTER"}}, f.notes()[first:]...))
	return overlap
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

// handsOver has the holderFaults in which the holder keeps its lease until its scripts have started.
var handsOver = []string{"maintenance", "daemon stops"}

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
					before, limit := len(f.notes()), scriptJitter
					if slices.Contains(handsOver, name) {
						limit = 0
					}
					fault(f, f.node(1))
					f.holds(fleetVIP, "n1")
					f.primary("n1")
					f.joined()
					f.pass(time.Second + rand.N(500*time.Millisecond)) // the lease is short again
					if overlap := f.overlapSince(before); overlap > limit {
						violated(t, "%s: the scripts of two nodes were MASTER for %v: %v", name, overlap, f.notes())
						return
					}
				}
			}
		})
	}
}

// stalledHandovers make n1 give up the address without its control process, and undo that.
var stalledHandovers = []struct {
	name, state string
	begin, undo func(f *fleet, n1 *member)
}{
	{
		"failed interface", "FAULT",
		func(f *fleet, n1 *member) { f.run(n1.Host, "ip", "link", "set", "tracked", "down") },
		func(f *fleet, n1 *member) { f.run(n1.Host, "ip", "link", "set", "tracked", "up") },
	},
	{
		"preemption", "BACKUP",
		func(f *fleet, _ *member) {
			n2 := f.node(2)
			f.reload(n2.Host, n2.proc, edit(f.t, n2.conf, "priority 200", "priority 253"))
		},
		func(f *fleet, _ *member) { f.reload(f.node(2).Host, f.node(2).proc, f.node(2).conf) },
	},
	{
		"stop", "BACKUP",
		func(f *fleet, n1 *member) {
			_, guardian := n1.proc.PID()
			f.run(n1.Host, "kill", "-TERM", fmt.Sprint(guardian))
		},
		func(f *fleet, n1 *member) {
			f.eventually("n1 to exit", func() bool { return !n1.running() }, n1.proc.Output)
			f.start(n1)
		},
	},
}

const (
	alarmScript = "/etc/keepalived/alarm"
	alarmsFile  = "/run/alarms"
	overdueText = "did not start within"
)

// stallableFleet is notifiedFleet with an interface that n1 tracks, and with a program for notify_alarm.
func stallableFleet(t *testing.T, speed string) *fleet {
	t.Helper()
	f := newFleet(t, fleetOptions{advert: fast, mesh: underQuorum(""), conf: func(n int, text string) string {
		lines := "state BACKUP\n    failover_speed " + speed + "\n    notify " + noteScript + " root"
		if n == 1 {
			lines += "\n    track_interface {\n        tracked\n    }"
		}
		return "global_defs {\n    notify_alarm " + alarmScript + " root\n}\n" + edit(t, text, "state BACKUP", lines)
	}})
	for _, m := range f.nodes {
		f.write(m.Host, noteScript, 0o755, noteText)
		f.write(m.Host, alarmScript, 0o755, "#!/bin/sh\necho \"$*\" >>"+alarmsFile+"\n")
	}
	f.shell(f.node(1).Host, "ip link add tracked type veth peer name other && ip link set other up && ip link set tracked up")
	f.startAll()
	f.primary("n1")
	return f
}

// warnsOfOverdueScripts reports whether a node has raised the alarm about demotion scripts.
func warnsOfOverdueScripts(s *status.Status) bool {
	return slices.ContainsFunc(s.Alarms, func(a status.Alarm) bool {
		return a.Kind == status.OfNotify && a.Severity == status.Warning && strings.Contains(a.Text, overdueText)
	})
}

// The holder's control process is stopped for a second, which is several leases under quick.
// It must then start a script within two more seconds, so no other lab may saturate the CPUs.
func TestSuccessorWaitsForAStalledControlProcess(t *testing.T) {
	lab.Require(t, lab.Root, lab.RealTime)
	for _, speed := range []string{"quick", "vrrp"} {
		t.Run(speed, func(t *testing.T) {
			t.Parallel()
			f := stallableFleet(t, speed)
			n1 := f.node(1)
			for _, c := range stalledHandovers {
				f.allVote()
				before, control := len(f.notes()), f.pid(n1, pidMesh)
				f.freeze(n1, control)
				frozen := lab.Now()
				c.begin(f, n1)
				f.holds(fleetVIP)
				f.pass(time.Second)
				f.still(fleetVIP)
				f.thaw(n1, control)
				// After the limit, a takeover is correct, and its alarm would make the next case time out.
				if stopped := lab.Now() - frozen; t.Failed() && stopped > timing.DemotionTimeout {
					t.Fatalf("%s: the test stopped the control process for %v, but a successor waits only %v", c.name, stopped, timing.DemotionTimeout)
				}
				f.primary("n2")
				var got []string
				for _, n := range f.notes()[before:] {
					got = append(got, n.node+" "+n.state)
				}
				got = slices.DeleteFunc(got, func(note string) bool { return note == "n1 STOP" }) // it follows the demotion
				slices.Sort(got)
				if want := []string{"n1 " + c.state, "n2 MASTER"}; !slices.Equal(got, want) || f.overlapSince(before) > 0 {
					t.Errorf("%s: the scripts got %v, want %v in this order", c.name, f.notes()[before:], want)
				}
				if s, err := f.ask(f.node(2)); err != nil || warnsOfOverdueScripts(&s) {
					t.Errorf("%s: error %v, warnings %q", c.name, err, s.Warnings)
				}
				c.undo(f, n1)
				f.primary("n1")
			}
		})
	}
}

// blockScript keeps the kernel from executing a node's notify script until unblock is called, as a hung
// file system would. It takes a write lease on the file.
func (f *fleet) blockScript(m *member) (unblock func()) {
	f.t.Helper()
	guardian, _ := m.proc.PID()
	file, err := os.Open(fmt.Sprintf("/proc/%d/root%s", guardian, noteScript))
	if err != nil {
		f.t.Fatal(err)
	}
	unblock = func() { file.Close() }
	f.t.Cleanup(unblock)
	f.eventually("the script to be unused", func() bool {
		_, err = unix.FcntlInt(file.Fd(), unix.F_SETLEASE, unix.F_WRLCK)
		return err == nil
	}, func() string { return fmt.Sprint(err) })
	return unblock
}

// The holder's script starts two seconds late, which is longer than a push tolerates no holder otherwise.
func TestCommandsWaitForASlowDemotionScript(t *testing.T) {
	t.Parallel()
	lab.Require(t, lab.Root, lab.RealTime)
	f := notingFleet(t, fleetOptions{mesh: quorumAt("quick")})
	n1, n2 := f.node(1), f.node(2)
	lone := shaped(fleetName, fleetVRID, "notify "+noteScript+" root", fleetVIP)
	f.pushed(n2, shaped("X", 99, "", "10.7.0.109"), "--now") // scripts that a reload adds are not told the current state
	f.pushed(n2, lone, "--now")
	for _, c := range []struct{ command, undo []string }{
		{[]string{"maintenance", "on"}, []string{"maintenance", "off"}},
		{[]string{"failover", fleetName, "--to", "n2"}, []string{"failover", fleetName, "--to", "n1"}},
		{[]string{"config", "push", "--yes", "--now", pushFile}, nil},
	} {
		f.primary("n1")
		f.allVote()
		f.write(n1.Host, pushFile, 0o600, strings.NewReplacer("@n1 priority 250", "@n1 priority 100", fleetName, "DB", "id "+fmt.Sprint(fleetVRID), "id 70").Replace(lone))
		before, unblock := len(f.notes()), f.blockScript(n1)
		var running sync.WaitGroup
		running.Go(func() {
			if code, out := f.cli(n1, c.command...); code != 0 {
				t.Errorf("%v exits with %d:\n%s", c.command, code, out)
			}
		})
		f.holds(fleetVIP)
		f.pass(2 * time.Second)
		f.still(fleetVIP)
		unblock()
		running.Wait()
		f.primary("n2")
		if overlap := f.overlapSince(before); overlap > 0 {
			violated(t, "%v: two primaries for %v: %v", c.command, overlap, f.notes()[before:])
		}
		if c.undo != nil {
			f.mustCLI(n1, c.undo...)
		}
	}
}

// The control process of a stopping holder stays stopped, so only the successor can raise the alarm.
func TestDemotionScriptsThatDoNotStartRaiseAnAlarm(t *testing.T) {
	t.Parallel()
	lab.Require(t, lab.Root, lab.RealTime)
	f := stallableFleet(t, "quick")
	n1, n2 := f.node(1), f.node(2)
	f.allVote()
	_, guardian := n1.proc.PID()
	control := f.pid(n1, pidMesh)
	f.freeze(n1, control)
	began := time.Now()
	f.run(n1.Host, "kill", "-TERM", fmt.Sprint(guardian))
	f.holds(fleetVIP, "n2")
	if waited := time.Since(began); waited < timing.DemotionTimeout {
		t.Errorf("n2 took over after %v", waited)
	}
	f.says(n1.proc, "demotion scripts of "+fleetName+" "+overdueText+" 3s")
	f.cluster(f.node(3), "warn of the scripts of n1", warnsOfOverdueScripts)
	if _, out := f.cli(n2, "status"); !strings.Contains(out, "demotion scripts on n1") {
		t.Errorf("status does not show the alarm:\n%s", out)
	}
	f.happened(n2, "demotion scripts on n1 "+overdueText)
	f.withinAMinute("the message of notify_alarm", func() bool {
		return slices.ContainsFunc(f.nodes, func(m *member) bool {
			text, _ := m.ReadFile(alarmsFile) // it does not exist before the first message
			return strings.Contains(string(text), overdueText)
		})
	})
}

// A stalled control process on the successor delays no planned move. When it dies during a script, the next one
// repeats that script, and a script that fails shows in status.
func TestNotificationsSurviveTheControlProcess(t *testing.T) {
	t.Parallel()
	f := notifiedFleet(t, "auto", "[ ! -e /run/hang ] || { echo $state >>/run/hanging; sleep 100; }\n[ ! -e /run/fail ]\n")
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

	f.text(n2.Host, "/run/hanging", "MASTER") // the script notes its state before it tests the flag
	f.run(n2.Host, "mv", "/run/hang", "/run/fail")
	f.killPID(n2, control)
	f.eventually("the unfinished script to run again", func() bool { return count("n2", "MASTER") == promotions+2 }, n2.proc.Output)
	f.cluster(n2, "warn of the failed script", func(s *statusOf) bool {
		return strings.Contains(strings.Join(s.Warnings, "\n"), "failed (exit 1)")
	})
}

package e2e

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab"
)

// leader is the node that leads the cluster.
func (f *fleet) leader() *member {
	f.t.Helper()
	s := f.cluster(f.node(1), "know a leader", func(s *statusOf) bool { return s.Quorum.Have && s.Quorum.Leader != "" })
	for _, m := range f.nodes {
		if m.Name() == s.Quorum.Leader {
			return m
		}
	}
	f.t.Fatal("the leader is not one of the nodes")
	return nil
}

// Whichever process dies during a push, all nodes end up on one version, and the address always has
// one holder.
func TestProcessDiesDuringAPush(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{})
	f.startAll()
	f.pushed(f.node(1), pushText(""), "--now")
	for _, c := range []struct {
		name   string
		victim func(*fleet) *member
	}{
		{"the control process of the leader", (*fleet).leader},
		{"the control process of the canary", func(f *fleet) *member { return f.node(3) }},
	} {
		f.step(c.name, func(t *testing.T, f *fleet) {
			f.joined()
			before := f.kept(f.node(2))
			// The push command exits early, so no client is waiting for the result.
			pushed := f.pushAndInterrupt(f.node(2), pushText("", fmt.Sprintf("10.7.0.%d/24", 110+before)), "--watch", "4s")
			f.version(f.node(3), pushed)
			victim := c.victim(f)
			f.killPID(victim, f.pid(victim, pidMesh))
			f.eventually("the push to be over", func() bool {
				_, out := f.cli(f.node(1), "config", "pending", "--json")
				return strings.Contains(out, `"kept"`) && !strings.Contains(out, `"push":`)
			}, func() string { _, out := f.cli(f.node(1), "config", "pending", "--json"); return out })
			want := f.kept(f.node(1))
			for _, m := range f.nodes {
				f.version(m, want)
			}
			t.Logf("version %d was active, now %d is", before, want)
		})
	}
	f.alone(lab.Now(), "n1", 2*time.Second)
}

func TestLeaderDiesInEachStepOfAPush(t *testing.T) {
	t.Parallel()
	dieInEachStep(t, (*fleet).leader, "n2 has it")
}

func TestPushingNodeDiesInEachStepOfAPush(t *testing.T) {
	t.Parallel()
	dieInEachStep(t, func(f *fleet) *member { return f.node(2) }, "confirming")
}

func TestCanaryDiesInEachStepOfAPush(t *testing.T) {
	t.Parallel()
	dieInEachStep(t, func(f *fleet) *member { return f.node(3) }, "n3 has it")
}

// dieInEachStep lets a host lose power in each step of a push. The other nodes end up on one version,
// which the host also runs after it returns, and the address has one holder. In the step away the host
// returns after the push is over, and in the others during the rollback.
func dieInEachStep(t *testing.T, victim func(*fleet) *member, away string) {
	t.Helper()
	f := newFleet(t, fleetOptions{})
	f.startAll()
	f.pushed(f.node(1), pushText(""), "--now")
	for n, step := range []string{"n3 has it", "n2 has it", "n1 has it", "confirming", "undoing"} {
		f.step(step, func(_ *testing.T, f *fleet) {
			f.dies(victim(f), step, pushText("", fmt.Sprintf("10.7.0.%d/24", 110+n)), step != away)
		})
	}
}

// dies pushes a version from n2 and powers a host off in the given step. The host returns when the
// push is over or, if soon is set, when the rollback has started.
func (f *fleet) dies(victim *member, step, text string, soon bool) {
	f.t.Helper()
	witness := f.node(1)
	if victim == witness {
		witness = f.node(2)
	}
	limit, dual := time.Duration(0), 0
	if victim == f.node(1) {
		limit = f.down(2) + time.Second
	}
	var pending string
	reach := func(what string, ok func() bool) {
		f.t.Helper()
		f.eventually(what, func() bool {
			_, pending = f.cli(witness, "config", "pending", "--json")
			return ok()
		}, func() string { return pending })
	}
	p := f.prober()
	f.write(f.node(2).Host, pushFile, 0o600, text)
	command, err := f.node(2).Start(lab.Cmd{Argv: []string{binary, "config", "push", "--yes", "--allow-loss", "--watch", "3s", "--confirm", "1m", "--run-dir", lab.RunDir, pushFile}})
	if err != nil {
		f.t.Fatal(err)
	}
	f.says(command, `push \w+: version \d+ to n3, then n2, then n1`)
	if node, has := strings.CutSuffix(step, " has it"); has {
		reach(step, func() bool {
			return regexp.MustCompile(`"node": "` + node + `",\s+"runs": \{[^}]*\},\s+"on_trial": true`).MatchString(pending)
		})
	} else {
		reach("the push to wait for confirmation", func() bool { return strings.Contains(pending, `"state": "confirming"`) })
	}
	if step == "undoing" {
		if code, out := f.cli(witness, "config", "abort"); code != 0 {
			f.t.Errorf("abort exits with %d: %s", code, out)
		}
	}
	f.powerOff(victim)
	// The dead host's state is certain only after its own trial deadline has passed.
	off := true
	for end := deadline(f.t, 2*time.Minute); !strings.Contains(pending, `"kept"`) || strings.Contains(pending, `"push": {`); {
		if off && soon && strings.Contains(pending, `"state": "undoing"`) {
			dual = f.rejoin(victim)
			off = false
		}
		if end.Err() != nil {
			f.t.Fatalf("%s died in the step %s, and the push does not finish: %s", victim.Name(), step, pending)
		}
		f.pass(250 * time.Millisecond)      // a busy loop would starve the daemons of CPU
		f.cli(witness, "config", "confirm") // refused as long as there is nothing to confirm
		_, pending = f.cli(witness, "config", "pending", "--json")
	}
	if off {
		dual = f.rejoin(victim)
	}
	f.joined()
	want := f.kept(witness)
	for _, m := range f.nodes {
		f.version(m, want)
	}
	f.holds(fleetVIP, "n1")
	f.t.Logf("%s dies in the step %s: all end up on version %d", victim.Name(), step, want)
	f.unbrokenExcept(p, limit, dual)
}

// disputeTimeout is how long a successor stays MASTER beside the holder that it has replaced, if
// that node does not reply on the peer link, in ms (ADR 28).
const disputeTimeout = 300

// rejoin powers a host on and waits until it has joined. It returns for how many ms the host's return
// may cause two holders, which depends on whether it has joined before it preempts.
func (f *fleet) rejoin(m *member) (dual int) {
	f.t.Helper()
	f.powerOn(m)
	s := f.cluster(m, "be joined and hear the holder on the peer link", f.settled)
	switch {
	case m != f.node(1):
		return 0
	case found(&s).State == "BACKUP":
		return handover
	default:
		f.t.Logf("%s has preempted before it was seen on the peer link", m.Name())
		return disputeTimeout + handover
	}
}

package e2e

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab"
)

// together starts a command on all running nodes at once, and returns how many have succeeded. NEXT stands for
// the name of the following node.
func (f *fleet) together(command string) (successes int) {
	f.t.Helper()
	commands := map[*member]*lab.Proc{}
	for n, m := range f.nodes {
		if !m.running() {
			continue
		}
		args := strings.Fields(strings.Replace(command, "NEXT", f.nodes[(n+1)%len(f.nodes)].Name(), 1))
		p, err := m.Start(lab.Cmd{Argv: slices.Concat([]string{binary}, args, []string{"--run-dir", lab.RunDir})})
		if err != nil {
			f.t.Fatal(err)
		}
		commands[m] = p
	}
	for m, p := range commands {
		exit, err := p.Wait(deadline(f.t, 2*time.Minute))
		if err != nil || exit.Code < 0 || exit.Code > 1 {
			f.t.Fatalf("%s on %s: %v, %v\n%s", command, m.Name(), exit, err, p.Output())
		}
		f.t.Logf("%s on %s exits with %d:\n%s", command, m.Name(), exit.Code, p.Output())
		if exit.Code == 0 {
			successes++
		}
	}
	return successes
}

// Each command runs on all nodes at once, and then again. The result is that of the same commands in turn.
func TestCommandsOnAllNodesAtOnce(t *testing.T) {
	t.Parallel()
	const pair, fenced = 2, 3
	for _, c := range []struct {
		name, command string
		nodes         int
		first, second []int // how many commands may succeed in each round
		endsCluster   bool
	}{
		{"maintenance in a pair", "maintenance on --strict", pair, []int{1}, []int{1}, false},
		{"maintenance of three", "maintenance on --strict --yes", fenced, []int{2}, []int{2}, false},
		{"waiting maintenance of three", "maintenance on --wait 3s", fenced, []int{1}, []int{1}, false},
		{"leave in a pair", "cluster leave --yes", pair, []int{2}, []int{1}, true},
		{"leave of three", "cluster leave --yes", fenced, []int{3}, []int{1}, true},
		{"remove in a pair", "cluster remove --yes NEXT", pair, []int{1}, []int{0}, false},
		{"remove of three", "cluster remove --yes NEXT", fenced, []int{2}, []int{0}, false},
		// The second reset is refused unless the first node has the state again.
		{"reset in a pair", "cluster reset --yes", pair, []int{1, 2}, []int{1, 2}, false},
		{"reset of three", "cluster reset --yes", fenced, []int{3}, []int{3}, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			f := newFleet(t, fleetOptions{nodes: c.nodes})
			f.startAll()
			settings := "    nopreempt"
			if c.nodes == fenced {
				settings += "\n    fencing_policy quorum"
			}
			f.pushed(f.node(1), pushText(settings), "--now")
			f.mustCLI(f.node(1), "cluster", "put", "owner", "web-team")
			f.mustCLI(f.node(1), "status", "--wait", "20s")
			p := f.prober()
			for round, want := range [][]int{c.first, c.second} {
				if got := f.together(c.command); !slices.Contains(want, got) {
					t.Errorf("round %d: %d commands have succeeded, want %v", round+1, got, want)
				}
				if c.nodes == pair && strings.Contains(c.command, "reset") {
					f.joined() // until then, both would be refused
				}
			}
			f.pass(f.down(c.nodes))
			f.staysServed(p)
			if !c.endsCluster {
				f.eventually("a node to have the value and the version", func() bool { return slices.ContainsFunc(f.nodes, f.hasState) }, func() string { return "" })
			}
		})
	}
}

// staysServed allows each move VRRP's skew time, which is the cost of a fenced holder's reset.
func (f *fleet) staysServed(p *lab.Prober) {
	f.t.Helper()
	r, err := p.Stop()
	if err != nil {
		f.t.Fatal(err)
	}
	f.singleHolder(r, handover)
	atMost(f.t, longestOutage(r), time.Second, "the outage was too long: %s", r)
}

func (f *fleet) hasState(m *member) bool {
	_, value := f.cli(m, "cluster", "get", "owner")
	_, history := f.cli(m, "config", "history", "--json")
	return strings.Contains(value, "web-team") && strings.Contains(history, `"version": 1`)
}

// The commands take turns with a node of the previous release, and do not wait for a dead peer.
func TestTurnsBesideThePreviousReleaseAndOnASurvivor(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{nodes: 2})
	n1, n2 := f.node(1), f.node(2)
	old := previousRelease(t)
	f.start(n1)
	p, err := n2.Keepmesh(old, n2.conf, n2.mesh)
	n2.proc = f.started(n2.Host, p, err)
	f.joined()
	f.exits(n1, "maintenance on --wait 20s", 0, "n1 is in maintenance")
	f.holds(fleetVIP, "n2")
	f.exits(n1, "maintenance on n2 --wait 1s", 1, "n1 is in maintenance")
	f.exits(n1, "maintenance off", 0)
	f.holds(fleetVIP, "n1")
	f.powerOff(n2)
	f.exits(n1, "maintenance on --wait 1s", 1, "nothing was changed.*n2 is down")
	f.exits(n1, "maintenance", 3)
	f.exits(n1, "cluster remove n2 --force", 0, "n2 is removed")
	f.exits(n1, "cluster leave --yes", 0, "The cluster has ended")
	f.still(fleetVIP, "n1")
}

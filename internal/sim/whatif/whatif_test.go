package whatif

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/vrrp"
)

// question describes three nodes with count instances, each of which prefers the next node.
func question(policy string, count int, faults ...string) *Question {
	var b strings.Builder
	for n := range count {
		fmt.Fprintf(&b, "vrrp_instance VI_%d {\n    state BACKUP\n    interface eth0\n    virtual_router_id %d\n    advert_int 1\n", n+1, n+1)
		for k := range 3 {
			fmt.Fprintf(&b, "    @lb%d priority %d\n", k+1, 200-30*((k+n)%3))
		}
		fmt.Fprintf(&b, "    virtual_ipaddress {\n        10.0.%d.100/24\n    }\n}\n", n)
	}
	text := config.Bundle{Name: "k.conf", Files: []config.BundleFile{{Path: "k.conf", Text: b.String()}}}
	q := &Question{Faults: faults}
	for n := range 3 {
		q.Nodes = append(q.Nodes, Node{Name: fmt.Sprintf("lb%d", n+1), Text: text})
	}
	if policy != "" {
		q.Mesh = &config.Mesh{Fencing: config.MeshFencing{Policy: policy}}
	}
	return q
}

func TestWhoHoldsWhatAfterEachFault(t *testing.T) {
	for _, c := range []struct {
		policy, fault string
		want          [3]string // of VI_1, which lb1 prefers, and so on
	}{
		{"", "lb1 dies", [3]string{"lb2", "lb3", "lb2"}}, // VI_2 has the priorities 170, 140, 200
		{"", "lb1 cut off", [3]string{"lb1 lb2", "lb1 lb3", "lb1 lb2"}},
		{"availability", "lb1 adverts filtered", [3]string{"lb1", "lb3", "lb2"}},
		{"quorum", "lb1 cut off", [3]string{"lb2", "lb3", "lb2"}},
		{"quorum", "lb1,lb2 die", [3]string{"", "", ""}},
		{"quorum", "lb1,lb2 die for 10s", [3]string{"lb1", "lb3", "lb2"}},
	} {
		steps, err := Ask(question(c.policy, 3, c.fault))
		if err != nil {
			t.Fatal(err)
		}
		if len(steps) != 2 || steps[1].Fault != c.fault {
			t.Fatalf("%+v", steps)
		}
		for n, i := range steps[1].Instances {
			if got := strings.Join(i.Holders, " "); got != c.want[n] {
				t.Errorf("%s, %s: %s is held by %q, want %q", c.policy, c.fault, i.Name, got, c.want[n])
			}
			if before := steps[0].Instances[n].Holders; len(before) != 1 || !slices.Equal(before, i.Before) {
				t.Errorf("%s, %s: %s was held by %v, then by %v before", c.policy, c.fault, i.Name, before, i.Before)
			}
		}
	}
}

// A run starts from the current state: here, a node that is off, a failing check, and a node with a
// priority override.
func TestRunStartsFromTheCurrentState(t *testing.T) {
	q := question("availability", 1, "lb1 starts", "lb2 regains link:eth0")
	q.Nodes[0].Off = true
	q.Nodes[1].Down = map[vrrp.TrackerID]string{"link:eth0": "no carrier"}
	q.Nodes[2].Overrides = map[string]vrrp.Adjusted{"VI_1": {Amount: -254, Cause: "maintenance"}}
	steps, err := Ask(q)
	if err != nil {
		t.Fatal(err)
	}
	if want := []string{"lb1 is off", "on lb2, link:eth0 is down: no carrier", "VI_1 on lb3: maintenance"}; !slices.Equal(steps[0].Given, want) {
		t.Errorf("given %q, want %q", steps[0].Given, want)
	}
	for n, want := range []string{"lb3", "lb1", "lb1"} {
		if got := steps[n].Instances[0].Holders; !slices.Equal(got, []string{want}) {
			t.Errorf("step %d: %v holds, want %s", n, got, want)
		}
	}
}

func TestInvalidQuestions(t *testing.T) {
	broken := question("", 1)
	broken.Nodes[1].Text = config.Bundle{Name: "k.conf", Files: []config.BundleFile{{Path: "k.conf", Text: "vrrp_instance VI_1 {\n    virtual_router_id 300\n}\n"}}}
	for want, q := range map[string]*Question{
		"unknown node": question("", 1, "lb4 dies"), "unknown event": question("", 1, "lb1 melts"), "nothing to simulate": question("", 0), "configuration for lb2": broken,
	} {
		if _, err := Ask(q); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}

func BenchmarkHundredInstancesFiveFaults(b *testing.B) {
	for b.Loop() {
		if _, err := Ask(question("quorum", 100, "lb1 dies", "lb1 starts", "lb2 freezes", "lb2 thaws", "lb3 cut off")); err != nil {
			b.Fatal(err)
		}
	}
}

// The peer link drops a datagram that a later one has overtaken, so a shuffled burst would lose adverts.
func TestBurstOfUDPAdvertsLeavesOneHolder(t *testing.T) {
	q := question("availability", 30, "lb1 dies")
	file := &q.Nodes[0].Text.(config.Bundle).Files[0] // all nodes share it
	file.Text = strings.ReplaceAll(file.Text, "advert_int 1", "advert_transport udp")
	steps, err := Ask(q)
	if err != nil {
		t.Fatal(err)
	}
	for _, step := range steps {
		for _, i := range step.Instances {
			if len(i.Holders) != 1 || i.SeveralMS > 0 {
				t.Errorf("after %q: %+v", step.Fault, i)
			}
		}
	}
}

func TestWitnessNeedsNoLinesInAnInstance(t *testing.T) {
	const text = "vrrp_instance VI {\n@lb1 interface eth0\n@lb2 interface eth0\nvirtual_router_id 51\nvirtual_ipaddress {\n10.0.0.100\n}\n}\n"
	q := question(config.PolicyQuorum, 0, "lb1 dies")
	for n := range q.Nodes {
		q.Nodes[n].Text = config.Bundle{Name: "k.conf", Files: []config.BundleFile{{Path: "k.conf", Text: text}}}
	}
	if _, err := Ask(q); err == nil {
		t.Error("a router without an interface is accepted")
	}
	q.Nodes[2].Witness = true
	if steps, err := Ask(q); err != nil || !slices.Equal(steps[1].Instances[0].Holders, []string{"lb2"}) {
		t.Errorf("got %+v and %v, want lb2 as the holder", steps, err)
	}
}

func TestTwoPairsWithOneInstanceNameAreBothSimulated(t *testing.T) {
	const form = "vrrp_instance VI {\ninterface eth0\nvirtual_router_id %d\npriority %d\nvirtual_ipaddress {\n10.0.0.%[1]d\n}\n}\n"
	q := &Question{Faults: []string{"lb3 dies"}}
	for n := range 4 {
		text := config.Bundle{Name: "k.conf", Files: []config.BundleFile{{Path: "k.conf", Text: fmt.Sprintf(form, 51+n/2, 150-n)}}}
		q.Nodes = append(q.Nodes, Node{Name: fmt.Sprint("lb", n+1), Text: text})
	}
	steps, err := Ask(q)
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, i := range steps[1].Instances {
		got = slices.Concat(got, i.Before, i.Holders)
	}
	if want := []string{"lb1", "lb1", "lb3", "lb4"}; !slices.Equal(got, want) {
		t.Errorf("the holders before and after are %v, want %v", got, want)
	}
}

package sim

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// Short leases are renewed over the LAN while the cluster's own network is down. A holder whose
// weighted check fails must still hand over then, as it would under keepalived.
func TestPreemptionWithoutTheMesh(t *testing.T) {
	t.Parallel()
	configs := map[string]string{
		"priorities": strings.Replace(poolText(1, time.Second, "priority PRIORITY", tracksScript), "weight 20", "weight -60", 1),
		"a pool":     poolText(3, time.Second, "spread", "preempt_delay 2", tracksScript),
	}
	faults := []string{"lb1 cut from the mesh", "lb1 deaf on the mesh", "lb2 cut from the mesh", "all cut from the mesh"}
	for name, text := range configs {
		for _, fault := range faults {
			for _, delay := range []time.Duration{time.Second, 20 * time.Second} {
				t.Run(fmt.Sprintf("%s, %s %v earlier", name, fault, delay), func(t *testing.T) {
					testPreemptionWithoutTheMesh(t, text, fault, delay)
				})
			}
		}
	}
}

func testPreemptionWithoutTheMesh(t *testing.T, text, fault string, delay time.Duration) {
	c, err := New(nodes(t, 3, "quick", text), Options{Seed: 1, Gateways: true})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	pass(t, c, 25*time.Second)
	since := c.Now()
	changes := c.Changes()
	suffer(t, c, fault)
	pass(t, c, delay)
	if c.Changes() != changes || c.loads()["lb1"] != 1 {
		t.Fatalf("the healthy lb1 has not kept its address: %v", c.Shifts(since))
	}

	suffer(t, c, "lb1 loses "+checkID)
	pass(t, c, 5*time.Second)
	if c.loads()["lb1"] != 0 {
		t.Fatal("lb1 keeps its address although its check fails")
	}

	suffer(t, c, "lb1 regains "+checkID)
	pass(t, c, 30*time.Second)
	suffer(t, c, "all heal")
	pass(t, c, 20*time.Second)
	if got := c.Changes() - changes; got != 4 { // each move ends one tenure and begins one
		t.Errorf("%d changes of tenure, want 4 for an address that leaves and returns", got)
	}
	for _, x := range c.Shifts(since) {
		if len(x.Nodes) > 0 || x.To-x.From > maxHandover {
			t.Errorf("not a clean handover: %s", x.String())
		}
	}
}

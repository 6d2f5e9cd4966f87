package sim

import (
	"slices"
	"strings"
	"testing"
	"time"
)

// A seed must mean the same run every time, or a finding cannot be replayed. TestWireIsUnchanged shows
// that for the scenarios, none of which has two LANs.
func TestRunsAreDeterministic(t *testing.T) {
	twoLANs := one + strings.NewReplacer("VI_1", "VI_2", "eth0", "eth1", "10.0.0", "10.0.1").Replace(one)
	run := func() (records []string) {
		record := func(x Record) { records = append(records, x.String()) }
		c, err := New(nodes(t, 3, "quick", twoLANs), Options{Seed: 1, Loss: 5, Wire: record})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		for _, fault := range []string{"lb1 dies for 3s", "lb2 cut from the lan for 2s", "lb1 freezes for 1s", "all heals"} {
			pass(t, c, 8*time.Second)
			suffer(t, c, fault)
		}
		return records
	}
	if first, second := run(), run(); len(first) == 0 || !slices.Equal(first, second) {
		t.Errorf("the runs have %d and %d records, and %s", len(first), len(second), firstDifference(first, second))
	}
}

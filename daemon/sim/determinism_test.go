package sim

import (
	"strings"
	"testing"
	"time"
)

// A seed must mean the same run every time, or a finding cannot be replayed.
func TestRunsAreDeterministic(t *testing.T) {
	twoLANs := one + strings.NewReplacer("VI_1", "VI_2", "eth0", "eth1", "10.0.0", "10.0.1").Replace(one)
	runs := map[string]func(*testing.T, func(time.Duration, string)){
		"two LANs": func(t *testing.T, log func(time.Duration, string)) {
			c, err := New(nodes(t, 3, "quick", twoLANs), Options{Seed: 1, Loss: 5, Log: log})
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			for _, fault := range []string{"lb1 dies for 3s", "lb2 cut from the lan for 2s", "lb1 freezes for 1s", "all heals"} {
				pass(t, c, 8*time.Second)
				suffer(t, c, fault)
			}
		},
	}
	for k := range scenarios {
		runs[scenarios[k].name] = func(t *testing.T, log func(time.Duration, string)) { search(t, &scenarios[k], 1, log) }
	}
	for name, run := range runs {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var traces [2][]string
			for n := range traces {
				run(t, func(at time.Duration, text string) { traces[n] = append(traces[n], at.String()+" "+text) })
			}
			for n := range min(len(traces[0]), len(traces[1])) {
				if traces[0][n] != traces[1][n] {
					t.Fatalf("the runs differ:\n%s\n%s", traces[0][n], traces[1][n])
				}
			}
			if len(traces[0]) != len(traces[1]) || len(traces[0]) == 0 {
				t.Errorf("the runs have %d and %d events", len(traces[0]), len(traces[1]))
			}
		})
	}
}

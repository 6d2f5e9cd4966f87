package main

import (
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/versions"
)

func TestPlanWarnsOfEachLoss(t *testing.T) {
	losses := versions.Effects{Unchecked: []string{"A"}, Unfenced: []string{"B"}, Vanish: []string{"C"}}
	var out strings.Builder
	printEffects(&out, &client.ConfigAnswer{Checks: []client.ConfigCheck{{Node: "lb2", Effects: losses}, {Node: "lb1", Effects: losses}}})
	for _, want := range []string{
		"WARNING: A will have no check on lb1, lb2,",
		"WARNING: B will no longer be fenced on lb1, lb2,",
		"WARNING: lb1, lb2 will no longer have C\n",
	} {
		if strings.Count(out.String(), want) != 1 {
			t.Errorf("want %q once in\n%s", want, &out)
		}
	}
}

func TestPreviewWarnsOfLostProtection(t *testing.T) {
	losses := versions.Effects{Unchecked: []string{"A"}, Unfenced: []string{"B"}}
	var out strings.Builder
	writePreview(&out, &client.ConfigPreview{Kind: client.SwitchRelease, Checks: []client.ConfigCheck{{Node: "lb1", Effects: losses}}})
	for _, want := range []string{"WARNING: A will have no check on lb1,", "WARNING: B will no longer be fenced on lb1,"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("want %q in\n%s", want, &out)
		}
	}
}

package rollout

import (
	"strings"
	"testing"
)

func TestRollbackWithoutACanarySaysWhetherTheHolderServes(t *testing.T) {
	for want, nodes := range map[string][]Seen{
		"no other node can serve":   {said("a", true, "FAULT"), said("b", true, "FAULT")},
		"although a still holds it": {failingCheck("a", "MASTER", "web"), failingCheck("b", "BACKUP", "web")},
	} {
		j := Judge{Baseline: Before([]Seen{said("a", false, "MASTER"), said("b", false, "BACKUP")}, Answered{}), OnlyOutages: true}
		j.Look(0, nodes, Answered{})
		nodes[0].At, nodes[1].At = graceWrong, graceWrong
		if bad, _ := j.Look(graceWrong, nodes, Answered{}); !strings.Contains(bad.Why, want) {
			t.Errorf("got %q, want %q in it", bad.Why, want)
		}
	}
}

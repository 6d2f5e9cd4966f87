package rollout

import (
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/versions"
)

func TestNewAddressNeedsAHolderOnlyOnceAllNodesHaveIt(t *testing.T) {
	const old, added = "10.0.0.100", "10.0.0.101"
	node := func(name string, at time.Duration, state string, vips ...string) Seen {
		return Seen{Node: name, At: at, Runs: len(vips) > 1, Instances: []Instance{{Name: "VI_1", State: state, VIPs: vips}}}
	}
	j := Judge{Baseline: Before([]Seen{node("a", 0, "MASTER", old), node("b", 0, "BACKUP", old)}, Answered{})}
	j.Look(0, []Seen{node("a", 0, "MASTER", old, added), node("b", 0, "BACKUP", old)}, Answered{})
	for at := time.Second; at < 10*time.Second; at += time.Second {
		if bad, found := j.Look(at, []Seen{node("a", at, "BACKUP", old, added), node("b", at, "MASTER", old)}, Answered{}); found {
			t.Fatalf("got %q, want no rollback", bad.Why)
		}
	}
}

func TestReplyForANewAddressCountsOnlyIfItWasUnused(t *testing.T) {
	const added = "10.0.0.101"
	for _, unused := range [][]string{nil, {added}} {
		j := Judge{Baseline: versions.Baseline{Unused: unused}}
		found := false
		for at := time.Duration(0); at < 10*time.Second && !found; at += time.Second {
			holder := Seen{Node: "a", At: at, Runs: true, Instances: []Instance{{Name: "VI_1", State: "MASTER", VIPs: []string{added + "/24"}}}}
			_, found = j.Look(at, []Seen{holder}, Answered{At: at, Several: []string{added + "/24"}})
		}
		if want := unused != nil; found != want {
			t.Errorf("unused addresses %v: got a rollback: %t, want %t", unused, found, want)
		}
	}
}

package cluster

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/consensus"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/mesh"
)

func TestRaftWarningsAreMeshAlarms(t *testing.T) {
	if got := raftAlarms(&consensus.Status{Warnings: []string{"lb1 lags"}}, "/data"); len(got) != 1 || got[0].Kind != status.OfMesh {
		t.Errorf("got %+v", got)
	}
}

// An unreachable seed is only a warning on a node that has found no other member.
func TestUnreachableSeedIsOnlyAdviceWithOtherMembers(t *testing.T) {
	now := time.Now()
	view := mesh.View{
		Self:  "aa",
		Nodes: []mesh.Node{{UUID: "aa", Status: mesh.Alive}},
		Seeds: []mesh.SeedStatus{{Seed: "10.0.0.9:7946", Err: "reaching 10.0.0.9:7946: connect: no route to host", Unreachable: true, Since: now.Add(-time.Minute)}},
	}
	if a := SeedAlarms(view, now); len(a) != 1 || a[0].Severity != status.Warning || a[0].Try == "" {
		t.Errorf("alone: %+v", a)
	}
	if a := StatusSeedAlarms(view, true, true, now); len(a) != 0 {
		t.Errorf("alone after a recovery: %+v", a)
	}
	view.Nodes = append(view.Nodes, mesh.Node{UUID: "bb", Status: mesh.Alive})
	if a := SeedAlarms(view, now); len(a) != 1 || a[0].Severity != status.Advice || !strings.Contains(a[0].Text, "take it out of `join`") {
		t.Errorf("with another node: %+v", a)
	}
	view.Seeds[0].Err, view.Seeds[0].Unreachable = "it has another key", false
	if a := SeedAlarms(view, now); len(a) != 1 || a[0].Severity != status.Warning {
		t.Errorf("a seed that rejects this node: %+v", a)
	}
}

func TestSeedsWithTheSameFaultShareAnAlarm(t *testing.T) {
	now := time.Now()
	view := mesh.View{Self: "aa", Nodes: []mesh.Node{{UUID: "aa", Status: mesh.Alive, Addr: netip.MustParseAddrPort("10.0.0.1:8000")}}}
	for n := 2; n <= 254; n++ {
		seed := mesh.SeedStatus{Seed: fmt.Sprint("10.0.0.", n), Err: "i/o timeout", Unreachable: n > 3, Since: now.Add(-time.Minute)}
		if !seed.Unreachable {
			seed.Err = "another cluster key"
		}
		view.Seeds = append(view.Seeds, seed)
	}
	got := SeedAlarms(view, now)
	if len(got) != 2 || !strings.Contains(got[0].Text, "10.0.0.2, 10.0.0.3, which are") || !strings.HasSuffix(got[0].Text, "another cluster key") {
		t.Fatalf("got %+v, want one alarm for the wrong keys, and one for the silent seeds", got)
	}
	if want := "allow TCP 8000 and UDP 8000 and 8001 in the firewalls"; !strings.Contains(got[1].Text, want) {
		t.Errorf("got %q, want %q", got[1].Text, want)
	}
}

func TestStaleSeedsDoNotMakeAClusterUnhealthy(t *testing.T) {
	silent := mesh.SeedStatus{Seed: "10.0.0.7", Err: "i/o timeout", Unreachable: true}
	foreign := mesh.SeedStatus{Seed: "10.0.0.8", Err: "belongs to cluster db"}
	wrongKey := mesh.SeedStatus{Seed: "10.0.0.9", Err: "another cluster key", Conflicts: true}
	for name, c := range map[string]struct {
		hasPeer, hasFormed, isComplete bool
		seeds                          []mesh.SeedStatus
		want                           string
	}{
		"another cluster":          {true, true, false, []mesh.SeedStatus{silent, foreign}, "0 alarms, code 0, 0 awaited"},
		"a wrong key":              {true, true, false, []mesh.SeedStatus{silent, foreign, wrongKey}, "1 alarms, code 1, 0 awaited"},
		"a cluster of one":         {false, true, true, []mesh.SeedStatus{silent, foreign}, "0 alarms, code 0, 0 awaited"},
		"alone with a wrong key":   {false, true, true, []mesh.SeedStatus{wrongKey}, "1 alarms, code 1, 1 awaited"},
		"waiting for a third node": {true, false, false, []mesh.SeedStatus{silent}, "1 alarms, code 0, 0 awaited"},
		"looking for its cluster":  {false, true, false, []mesh.SeedStatus{silent, foreign}, "2 alarms, code 1, 2 awaited"},
	} {
		view := mesh.View{Self: "aa", Seeds: c.seeds}
		if c.hasPeer {
			view.Nodes = []mesh.Node{{UUID: "bb", Status: mesh.Alive}}
		}
		s := status.Status{Alarms: StatusSeedAlarms(view, c.hasFormed, c.isComplete, time.Now())}
		if got := fmt.Sprintf("%d alarms, code %d, %d awaited", len(s.Alarms), s.Code(), len(s.Pending())); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

// A node that restarts in place asks for admission while its previous start still seems alive. That
// must not lead to the advice to reset it.
func TestRestartedNodeIsNoCopy(t *testing.T) {
	c := claimant{name: "lb3", from: "10.0.0.3", original: "10.0.0.3:7946"}
	if c.isKeptOut(50*time.Millisecond, false) || !c.isKeptOut(time.Minute, false) {
		t.Error("only a claimant that keeps waiting is a copy")
	}
}

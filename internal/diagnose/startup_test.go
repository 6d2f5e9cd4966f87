package diagnose

import (
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// says checks that the warnings have all texts, and lack those that begin with "!".
func says(t *testing.T, in Input, texts ...string) {
	t.Helper()
	got := strings.Join(Assemble(in).Warnings, "\n")
	for _, text := range texts {
		if wanted, isNegated := strings.CutPrefix(text, "!"); strings.Contains(got, wanted) == isNegated {
			t.Errorf("want %q in:\n%s", text, got)
		}
	}
}

// booted returns the input of lb1, which has just started under fencing_policy quorum.
func booted() Input {
	own := inst("BACKUP", 150, "10.0.0.1")
	own.Policy, own.Since, own.Cause.Code = config.PolicyQuorum, now.Add(-2*time.Second), reasoncode.Startup
	return Input{
		Self: node("lb1", "aa", true, own), Cluster: "edge", Now: now, JustStarted: true,
		Quorum: status.Quorum{Voters: 3, Alive: 1}, Others: []status.Node{{Name: "lb2", Unheard: true}, {Name: "lb3", Unheard: true}},
	}
}

func TestABootingNodeSaysWhatItWaitsFor(t *testing.T) {
	in := booted()
	says(t, in, "holder unknown", "lb1 has just started and is still looking for lb2 and lb3", "!nobody", "!Bring back", "!missing")
	in.Quorum.Alive = 3
	says(t, in, "!Bring back", "!only 3 of 3")
	in.JustStarted, in.Others = false, nil
	says(t, in, "listen for a holder", "!only 3 of 3")
	in = booted()
	in.JustStarted = false
	says(t, in, "lb2 is missing", "reaches only 1 of 3")
}

func TestNewVotersExplainABlockedFailover(t *testing.T) {
	in := three()
	in.Voters = []string{"lb1", "lb2", "lb3"}
	for _, n := range []*status.Node{&in.Self, &in.Others[0], &in.Others[1]} {
		n.Live, n.Instances[0].Policy, n.Voters = true, config.PolicyQuorum, []ipc.VoterState{{Node: "lb1"}}
	}
	if got := Assemble(in).Instances[0].Failover.Blocked; !strings.HasPrefix(got, "lb2 and lb3 have just joined") {
		t.Error(got)
	}
}

package preemption

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/mesh"
)

const holderSource = "10.0.0.2"

// backup returns an instance of priority 150 that hears a holder.
func backup(name string, holderPriority int) ipc.InstanceStatus {
	return ipc.InstanceStatus{
		Name: name, State: "BACKUP", Priority: 150, Effective: 150, DownMS: 3000,
		Heard: []ipc.Heard{{Source: "10.0.0.9", Priority: 5, AgeMS: 2000}, {Source: holderSource, Priority: holderPriority}},
	}
}

// holding returns the gossip of a member that holds A.
func holding(x mesh.Instance) []mesh.Node {
	x.Name = "A"
	x.State = "MASTER"
	x.Source = netip.MustParseAddr(holderSource)
	return []mesh.Node{{Digest: mesh.Digest{Instances: []mesh.Instance{x}}}}
}

func peers(members []mesh.Node, priority int) Peers {
	return Peers{Members: func() []mesh.Node { return members }, Priority: func(string) int { return priority }}
}

func TestFailingHolder(t *testing.T) {
	for name, c := range map[string]struct {
		adverts    []int
		members    []mesh.Node
		configured int
		bonus      int
		want       bool
	}{
		"it reports a failure":                {[]int{100}, holding(mesh.Instance{Priority: 100, Effective: 100, CheckFails: true}), 0, 0, true},
		"a push has lowered its priority":     {[]int{100, 40}, holding(mesh.Instance{Priority: 40, Effective: 40}), 100, 0, false},
		"it reports only a lower priority":    {[]int{40}, holding(mesh.Instance{Priority: 100, Effective: 40}), 0, 0, true},
		"it is in maintenance":                {[]int{1}, holding(mesh.Instance{Priority: 100, Effective: 1}), 0, 0, false},
		"its pool has lowered it":             {[]int{40}, holding(mesh.Instance{Priority: 100, Effective: 40, Pool: mesh.Pool{Name: "p"}}), 0, 0, false},
		"no gossip, the usual priority":       {[]int{100, 100}, nil, 100, 0, false},
		"no gossip, the priority drops":       {[]int{100, 40, 40}, nil, 0, 0, true},
		"no gossip, the priority is back":     {[]int{100, 40, 100}, nil, 0, 0, false},
		"no gossip, it failed before":         {[]int{40}, nil, 100, 0, true},
		"no gossip, it lacks a bonus":         {[]int{100}, nil, 100, 20, true},
		"no gossip, nothing is known":         {[]int{10}, nil, 0, 20, false},
		"no gossip, it still outranks backup": {[]int{250, 200}, nil, 0, 0, false},
	} {
		var h Holders
		var got []string
		for _, priority := range c.adverts {
			i := backup("A", priority)
			i.Terms = []ipc.Term{{Tracker: "script:web", State: ipc.TrackerUp, Amount: c.bonus}}
			got = h.Failing(&ipc.Snapshot{Instances: []ipc.InstanceStatus{i}}, peers(c.members, c.configured))
		}
		if slices.Contains(got, "A") != c.want {
			t.Errorf("%s: got %q, want a failing holder: %t", name, got, c.want)
		}
	}
}

func TestNewHolderHasItsOwnPeak(t *testing.T) {
	var h Holders
	h.Failing(&ipc.Snapshot{Instances: []ipc.InstanceStatus{backup("A", 100)}}, peers(nil, 0))
	i := backup("A", 50)
	i.Heard[1].Source = "10.0.0.3"
	if got := h.Failing(&ipc.Snapshot{Instances: []ipc.InstanceStatus{i}}, peers(nil, 0)); len(got) > 0 {
		t.Errorf("got %q, want no failing holder", got)
	}
}

// grouped has the sync group of A and B, and C.
func grouped() *ipc.Snapshot {
	return &ipc.Snapshot{
		Instances: []ipc.InstanceStatus{backup("A", 40), backup("B", 100), backup("C", 100)},
		Groups:    []ipc.GroupStatus{{Members: []string{"A", "B"}}},
	}
}

func TestSyncGroupLeavesAFailingHolderTogether(t *testing.T) {
	if got := new(Holders).Failing(grouped(), peers(nil, 100)); !slices.Equal(got, []string{"A", "B"}) {
		t.Errorf("got %q, want A and B", got)
	}
}

func TestUnfitNodeIsTheLastResort(t *testing.T) {
	healthy, failing := holding(mesh.Instance{}), holding(mesh.Instance{CheckFails: true})
	faulty := holding(mesh.Instance{})
	faulty[0].Digest.Instances[0].State = "FAULT"
	for name, c := range map[string]struct {
		members []mesh.Node
		want    []string
	}{
		"no member is known yet":         {nil, []string{"A", "B"}},
		"a healthy member":               {healthy, []string{"A", "B"}},
		"a healthy and a failing one":    {slices.Concat(failing, healthy), []string{"A", "B"}},
		"only a failing one":             {failing, nil},
		"a failing one and one at FAULT": {slices.Concat(failing, faulty), nil},
	} {
		snap := grouped()
		override := Overrides([]string{"A"}, snap, c.members)
		var got []string
		for n := range snap.Instances {
			if o := override(&snap.Instances[n]); o.Leaves() {
				got = append(got, snap.Instances[n].Name)
			}
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: it leaves %q, want %q", name, got, c.want)
		}
	}
}

func TestFailingWeights(t *testing.T) {
	for name, c := range map[string]struct {
		term ipc.Term
		want bool
	}{
		"a negative weight applies":    {ipc.Term{Tracker: "script:web", State: ipc.TrackerDown, Amount: -60}, true},
		"a positive weight is missing": {ipc.Term{Tracker: "script:web", State: ipc.TrackerDown}, true},
		"a positive weight applies":    {ipc.Term{Tracker: "script:web", State: ipc.TrackerUp, Amount: 60}, false},
		"no result yet":                {ipc.Term{Tracker: "script:web", State: ipc.TrackerUnknown}, false},
		"it is meant to fail":          {ipc.Term{Tracker: "script:reversed", State: ipc.TrackerDown, Reverse: true}, false},
		"maintenance":                  {ipc.Term{Tracker: "operator", State: ipc.TrackerUp, Amount: -254}, false},
	} {
		i := ipc.InstanceStatus{Terms: []ipc.Term{c.term}}
		if got := i.HasFailingWeight(); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

package consensus

import (
	"maps"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// The other survivors rejoin with new identities, so all their previous identities are removed.
func TestRecoveredClusterHasNoOtherMembers(t *testing.T) {
	r := &replay{ledger: newLedger(userKey), cluster: Cluster{ID: "new"}, self: "a", lost: []string{"c", "unregistered"}}
	r.State = State{Revision: 7, Cluster: Cluster{ID: "old"}, Nodes: map[string]NodeRecord{"a": {UUID: "a"}, "b": {UUID: "b"}, "c": {UUID: "c"}}}
	s, err := r.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	got := s.(*snapshot).State
	if diff := cmp.Diff([]string{"a"}, slices.Collect(maps.Keys(got.Nodes))); diff != "" {
		t.Errorf("nodes (-want +got):\n%s", diff)
	}
	if diff := cmp.Diff([]string{"b", "c", "unregistered"}, slices.Sorted(maps.Keys(got.Removed))); diff != "" {
		t.Errorf("removed (-want +got):\n%s", diff)
	}
}

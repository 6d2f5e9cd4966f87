package cloud

import (
	"slices"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/cloud/provider"
	"github.com/keepmesh/keepmesh/lab/virtual"
	"github.com/keepmesh/keepmesh/mesh"
)

// holding is single, after this node has taken the address.
func holding(t *testing.T, p *faultyProvider) (*node, *Service) {
	t.Helper()
	n, s := single(t, p, func(*Instance) {})
	n.hold("MASTER", 0)
	n.eventually(t, "the takeover", func() bool { return n.at[outVIP] == "eni-1" })
	return n, s
}

// editMember changes the first instance of a member.
func (n *node) editMember(at int, edit func(*mesh.Instance)) {
	n.change(func() {
		n.members = slices.Clone(n.members)
		digest := &n.members[at].Digest
		digest.Instances = slices.Clone(digest.Instances)
		edit(&digest.Instances[0])
	})
}

func TestSuccessorIsChosenWithoutGossip(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		n, s := holding(t, &faultyProvider{})
		n.editMember(1, func(i *mesh.Instance) { i.Effective = 150 })
		n.change(func() { n.gossip = []mesh.Node{n.members[0], {Name: "lb3", Status: mesh.Alive}} })
		if err := s.Give(t.Context(), []string{"out"}, ""); err != nil {
			t.Fatal(err)
		}
		n.eventually(t, "lb3 to be the only nominee", func() bool {
			return n.at[outVIP] == "eni-3" && slices.Equal(n.nominees, []string{"lb3"})
		})
	})
}

func TestSuccessorsAreOrderedAsInVRRP(t *testing.T) {
	for name, edit := range map[string]func(*mesh.Instance){
		"lower priority": func(i *mesh.Instance) { i.Effective = 98 },
		"lower address":  func(i *mesh.Instance) { i.Effective, i.Source = 99, addr("10.0.0.2") },
		"in FAULT":       func(i *mesh.Instance) { i.State = "FAULT" },
		"vetoed":         func(i *mesh.Instance) { i.Verdict = "deaf" },
	} {
		virtual.Run(t, name, func(t *testing.T) {
			n, s := holding(t, &faultyProvider{})
			n.editMember(0, edit)
			n.editMember(1, func(i *mesh.Instance) { i.Source = addr("10.0.0.13") })
			if best, _ := s.bestSuccessor(t.Context(), s.units[0], nil); best == nil || best.Name != "lb3" {
				t.Errorf("the successor is %+v", best)
			}
		})
	}
}

func TestARefusedSuccessorLosesItsNomination(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		n, s := holding(t, &faultyProvider{rejects: "eni-2"})
		if err := s.Give(t.Context(), []string{"out"}, ""); err != nil {
			t.Fatal(err)
		}
		n.eventually(t, "lb3 to be the only nominee", func() bool { return slices.Equal(n.nominees, []string{"lb3"}) })
	})
}

func TestANominationRaisesTheWholeGroupForAWhile(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		n, s := begin(t)
		n.change(func() { n.snap.Groups = []ipc.GroupStatus{{Members: []string{"out", "in", "lan"}}} })
		isRaised := func(name, state string) bool {
			return s.successorOverride(&ipc.InstanceStatus{Name: name, State: state}).Amount > 0
		}
		if err := s.accept(&nominateOrder{Instance: "out"}); err != nil || !isRaised("lan", "BACKUP") {
			t.Errorf("a member of the group is not raised: %v", err)
		}
		if isRaised("other", "BACKUP") || isRaised("out", "MASTER") {
			t.Error("another instance or a holder is raised")
		}
		time.Sleep(nominationTime + 2*idle)
		if isRaised("out", "BACKUP") {
			t.Error("the nomination has not expired")
		}
		n.hold("FAULT", 0)
		if s.accept(&nominateOrder{Instance: "out"}) == nil {
			t.Error("a node in FAULT accepts")
		}
	})
}

func TestOneServerErrorBeforeAPlannedMoveIsRetried(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		p := &faultyProvider{}
		_, s := holding(t, p)
		named(t, s, 1)
		p.failsOnce.Store(true)
		if err := s.Give(t.Context(), []string{"out"}, ""); err != nil || p.failsOnce.Load() {
			t.Errorf("Give returned %v; the error is pending: %t", err, p.failsOnce.Load())
		}
	})
}

func TestAForcedMoveNeedsNoProvider(t *testing.T) {
	for name, c := range map[string]struct {
		err error
		at  provider.Target
	}{
		"it works":          {nil, "eni-2"},
		"it is unreachable": {&provider.Error{Kind: provider.Unreached}, "eni-1"},
		"it does not reply": {&provider.Error{Kind: provider.Uncertain}, "eni-1"},
		"it stays locked":   {&provider.Error{Kind: provider.Busy}, "eni-1"},
	} {
		virtual.Run(t, name, func(t *testing.T) {
			n, s := holding(t, &faultyProvider{})
			n.change(func() { n.refuse = c.err })
			began := time.Now()
			if err := s.Force(t.Context(), []string{"out"}, "lb2"); err != nil || time.Since(began) > switches/2 {
				t.Fatalf("after %s: %v", time.Since(began), err)
			}
			n.eventually(t, "the resignation", func() bool { return len(n.resigns) == 1 && n.at[outVIP] == c.at })
		})
	}
}

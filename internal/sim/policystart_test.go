package sim

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/lease"
)

// policyStart is a running cluster without leases, and the configurations that give it the policy quorum.
type policyStart struct {
	*Cluster
	t      *testing.T
	fenced []Node
}

// newPolicyStart returns three nodes, of which lb1 holds. from and to are policies as in nodes.
func newPolicyStart(t *testing.T, from, to string, hasWitness bool) *policyStart {
	t.Helper()
	list := nodes(t, 3, from, one)
	s := &policyStart{t: t, fenced: nodes(t, 3, to, one)}
	if hasWitness {
		list[2] = Node{Name: "lb3", Mesh: true, Witness: true}
		s.fenced[2] = list[2]
	}
	var err error
	if s.Cluster, err = New(list, Options{Seed: 1}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	pass(t, s.Cluster, 20*time.Second)
	return s
}

func (s *policyStart) adopt(n int) {
	s.t.Helper()
	if s.fenced[n].Witness {
		return
	}
	if err := s.Reload(s.fenced[n].Name, s.fenced[n].VRRP); err != nil {
		s.t.Fatal(err)
	}
}

// checkUnmoved fails unless lb1 has held alone and without a gap since the given time.
func (s *policyStart) checkUnmoved(since time.Duration) {
	s.t.Helper()
	pass(s.t, s.Cluster, 15*time.Second)
	for _, x := range s.Shifts(since) {
		if !slices.Equal(x.Nodes, []string{"lb1"}) {
			s.t.Errorf("held by %v from %v to %v", x.Nodes, x.From-since, x.To-since)
		}
	}
}

// checkUndisturbed also fails unless lb1 now has a lease.
func (s *policyStart) checkUndisturbed(since time.Duration) {
	s.t.Helper()
	s.checkUnmoved(since)
	p := s.nodes[0].process
	if _, ok := p.speaker.Quorum.Lease(p.clock(), p.ids[0]); !ok {
		s.t.Error("lb1 has no lease")
	}
}

func TestQuorumBeginsOnOneNodeAfterAnother(t *testing.T) {
	for _, policies := range [][2]string{{"availability", "quorum"}, {"pair", "quick"}} {
		for _, hasWitness := range []bool{false, true} {
			for _, order := range [][]int{{0, 1, 2}, {1, 2, 0}, {1, 0, 2}} {
				for _, apart := range []time.Duration{0, 200 * time.Millisecond, 2 * time.Second, 8 * time.Second} {
					t.Run(fmt.Sprint(policies, hasWitness, order, apart), func(t *testing.T) {
						s := newPolicyStart(t, policies[0], policies[1], hasWitness)
						since := s.Now()
						for _, n := range order {
							s.adopt(n)
							pass(t, s.Cluster, apart)
						}
						s.checkUndisturbed(since)
					})
				}
			}
		}
	}
}

func TestQuorumEndsOnOneNodeAfterAnother(t *testing.T) {
	for _, policies := range [][2]string{{"quorum", "availability"}, {"quick", "pair"}, {"quick", "availability"}} {
		for _, hasWitness := range []bool{false, true} {
			for _, order := range [][]int{{0, 1, 2}, {1, 2, 0}, {1, 0, 2}} {
				for _, apart := range []time.Duration{0, 200 * time.Millisecond, 8 * time.Second} {
					t.Run(fmt.Sprint(policies, hasWitness, order, apart), func(t *testing.T) {
						s := newPolicyStart(t, policies[0], policies[1], hasWitness)
						since := s.Now()
						for _, n := range order {
							s.adopt(n)
							pass(t, s.Cluster, apart)
						}
						s.checkUnmoved(since)
					})
				}
			}
		}
	}
}

// The voters are busy with the same reload, and the holder may get another one meanwhile.
func TestFirstClaimWaitsForBusyVoters(t *testing.T) {
	for _, policies := range [][2]string{{"availability", "quorum"}, {"pair", "quick"}} {
		for _, reloads := range []int{1, 2} {
			t.Run(fmt.Sprint(policies, reloads), func(t *testing.T) {
				s := newPolicyStart(t, policies[0], policies[1], false)
				since := s.Now()
				suffer(t, s.Cluster, "lb2,lb3 freeze for 3s")
				for range reloads {
					s.adopt(0)
					pass(t, s.Cluster, time.Second)
				}
				s.adopt(1)
				s.adopt(2)
				s.checkUndisturbed(since)
			})
		}
	}
}

func TestReloadsDoNotProlongTheFirstClaim(t *testing.T) {
	s := newPolicyStart(t, "availability", "quorum", false)
	suffer(t, s.Cluster, "lb2,lb3 die")
	for range lease.MaxDuration / time.Second {
		s.adopt(0)
		pass(t, s.Cluster, time.Second+10*time.Millisecond)
	}
	if got := s.answering(); len(got) > 0 {
		t.Errorf("%v hold without a majority", got)
	}
}

// Only a change of the cluster's policy is a reason to wait for the voters.
func TestEndOfStandaloneDoesNotWaitForTheVoters(t *testing.T) {
	c, play := standaloneCluster(t, 3, "quorum", "lb1", 1)
	play("REST die")
	play("WHO goes standalone")
	suffer(t, c, "lb1 ends standalone")
	pass(t, c, 2*lease.ClaimTimeout)
	if got := c.answering(); len(got) > 0 {
		t.Errorf("%v hold without a majority", got)
	}
}

package consensus

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/raft"
)

// shutdown is a cluster in which several nodes stop at about the same time. A node that was told that it
// may go can vanish at any moment, although gossip still shows it as alive.
type shutdown struct {
	*planInput
	released []string
	history  []string
}

// stepNode takes the next step of a stopping node: it announces its stop, is released, or leaves.
// As in the daemon, a node that has no vote to hand on announces nothing.
func (s *shutdown) stepNode(name string) {
	peer := s.peer("uuid-" + name)
	if !peer.Alive {
		return
	}
	stage := s.handover(peer.UUID)
	switch {
	case slices.Contains(s.released, peer.UUID):
		peer.Alive = false
		s.history = append(s.history, name+" leaves")
	case stage != HandoverNone && !s.roster.hasAnnouncedStop(peer):
		s.roster.announceStop(peer)
		s.history = append(s.history, name+" announces")
	case stage != HandoverNeeded:
		s.released = append(s.released, peer.UUID)
		s.history = append(s.history, name+" may go")
	}
}

// stepLeader lets the lease voters follow the last change of the voters, or makes the next change.
func (s *shutdown) stepLeader() {
	if !s.settled(s.voters()) {
		s.leaseVoters = s.voters()
		s.history = append(s.history, "the lease voters follow")
		return
	}
	c, _ := s.next()
	if c == nil {
		return
	}
	suffrage := raft.Nonvoter
	if c.verb == promote {
		suffrage = raft.Voter
	}
	s.now.Servers[s.at(string(c.id))].Suffrage = suffrage
	s.history = append(s.history, fmt.Sprint(c.verb, " ", c.name))
}

func (s *shutdown) keepsMajority(voters []string) bool {
	mayBeGone := func(uuid string) bool { return !s.isAlive(uuid) || slices.Contains(s.released, uuid) }
	return len(slices.DeleteFunc(slices.Clone(voters), mayBeGone)) >= majority(len(voters))
}

// run takes steps in a random order until all of the named nodes are released.
func (s *shutdown) run(rnd *rand.Rand, names []string) error {
	const maxSteps = 1000
	for range maxSteps {
		if at := rnd.IntN(len(names) + 1); at < len(names) {
			s.stepNode(names[at])
		} else {
			s.stepLeader()
		}
		if !s.keepsMajority(s.voters()) || !s.keepsMajority(s.leaseVoters) {
			return fmt.Errorf("no majority is left after %q", s.history)
		}
		if len(s.released) == len(names) {
			return nil
		}
	}
	return fmt.Errorf("a node still waits after %q", s.history)
}

func TestNodesThatStopTogetherLeaveAMajority(t *testing.T) {
	const seeds = 2000
	for _, c := range []struct {
		scene, stopping string
		expect          int
	}{
		{"a b c ~d", "a b", 3},
		{"a b c d e", "a b c", 3},
		{"a b c d e ~f", "a b c", 3},
		{"a b c d e ~f", "a b c f", 3},
		{"a b cx d e ~f", "a b", 3},
		{"wx a b c d", "a b", 3},
		{"w a b ~c", "w a", 3},
		{"w a b c d ~e", "w a b", 3},
		{"w a b v c", "w a b", 3},
		{"w a b v c ~d", "w a b", 3},
		{"a b c d e f g ~h ~i ~j", "a b c d e", 5},
	} {
		for seed := range uint64(seeds) {
			s := shutdown{planInput: scene(c.expect, c.scene)}
			s.leased = true
			if err := s.run(rand.New(rand.NewPCG(seed, 0)), strings.Fields(c.stopping)); err != nil {
				t.Errorf("%s stop in %s: %v", c.stopping, c.scene, err)
				break
			}
		}
	}
}

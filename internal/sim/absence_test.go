package sim

import (
	"testing"
	"time"
)

// A backup queries the voters periodically. Lost replies must not count as its own stalls, because
// those determine its failover time once it holds.
func TestLostRepliesAreNotStalls(t *testing.T) {
	s := started(t, "quick", Options{Seed: 5, Loss: 20})
	pass(t, s, 5*time.Second)
	backup := s.nodes[2].process.speaker
	pass(t, s, 10*time.Minute)
	if got := backup.TakeAbsences(); len(got) > 0 {
		t.Errorf("the backup reports stalls of %v", got)
	}
}

// When nodes start one after another, the wait for the last one does not count as a stall.
func TestStaggeredStartIsNotAStall(t *testing.T) {
	list := nodes(t, 3, "quick", one)
	list[1].Off, list[2].Off = true, true
	s, err := New(list, Options{Seed: 5})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	for _, name := range []string{"lb2", "lb3"} {
		pass(t, s, 2500*time.Millisecond)
		suffer(t, s, name+" starts")
	}
	pass(t, s, 20*time.Second)
	for _, n := range s.nodes {
		if got := n.process.speaker.TakeAbsences(); len(got) > 0 {
			t.Errorf("%s reports stalls of %v", n.Name, got)
		}
	}
}

// The holder asks a silent voter more often than the others. Its silence is no stall of the holder.
func TestSilentVoterIsNotAStall(t *testing.T) {
	for _, count := range []int{3, 5} {
		s := settled(t, nodes(t, count, "quick", one), 1)
		for _, fault := range []string{"lb3 dies for 5s", "lb2 freezes for 3s", "lb3 stops for 2s"} {
			suffer(t, s, fault)
			pass(t, s, 15*time.Second)
			if got := s.nodes[0].process.speaker.TakeAbsences(); len(got) > 0 {
				t.Errorf("%d nodes, %s: lb1 reports stalls of %v", count, fault, got)
			}
		}
	}
}

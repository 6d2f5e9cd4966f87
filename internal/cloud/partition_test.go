package cloud

import (
	"fmt"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab/virtual"
	"github.com/keepmesh/keepmesh/mesh"
)

func TestSilenceOfAMember(t *testing.T) {
	virtual.Test(t, testSilenceOfAMember)
}

func testSilenceOfAMember(t *testing.T) {
	suspect := func(contact time.Duration) *mesh.Node { return &mesh.Node{Status: mesh.Suspect, Contact: contact} }
	alive := &mesh.Node{Status: mesh.Alive}
	var s silence
	for _, step := range []struct {
		what      string
		now, want time.Duration
		node      *mesh.Node
	}{
		{"it misses one probe", 10 * time.Second, 0, suspect(minSilence - 1)},
		{"it is silent since its last reply", 12 * time.Second, 9 * time.Second, suspect(3 * time.Second)},
		{"gossip drops it", 20 * time.Second, 9 * time.Second, nil},
		{"it has just returned", 21 * time.Second, 9 * time.Second, alive},
		{"its gossip is current", 20*time.Second + returnTime, 0, alive},
		{"others relay its gossip", time.Minute, 0, suspect(maxSuspicion)},
		{"it is cut off before its first reply", 2 * time.Minute, 2*time.Minute - minSilence, &mesh.Node{Status: mesh.Suspect, Contact: -1, Heard: time.Now()}},
	} {
		if got := s.update(step.now, step.node); got != step.want {
			t.Errorf("%s: silent since %s, want %s", step.what, got, step.want)
		}
	}
}

func TestReplacedMembersAreForgotten(t *testing.T) {
	virtual.Test(t, testReplacedMembersAreForgotten)
}

func testReplacedMembersAreForgotten(t *testing.T) {
	n, s := begin(t)
	first := n.Members()[0]
	const machines = 50
	for k := range machines {
		next := first
		next.Name = fmt.Sprint("m", k)
		n.change(func() { n.members = []mesh.Node{next} })
		s.turn()
		time.Sleep(time.Millisecond) // so that the members are silent for different times
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	members := s.units[0].members
	if len(members) > maxAbsent+1 || members[fmt.Sprint("m", machines-2)] == nil {
		t.Errorf("the unit remembers %v", members)
	}
}

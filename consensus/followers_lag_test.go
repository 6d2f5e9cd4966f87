package consensus

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

func TestOutageOfAVoterIsNoLag(t *testing.T) {
	n, inst := &Node{}, &instance{trans: &transport{}}
	inst.trans.lags.Store(raft.ServerID("b"), lag{since: time.Now().Add(-time.Minute)})
	for step, c := range []struct {
		isAlive  bool
		warnings int
	}{{true, 1}, {false, 0}, {true, 0}} {
		s := &Status{CommitIndex: 9, Servers: []Server{{UUID: "b", Voter: true, Alive: c.isAlive}}}
		if got := n.lagging(inst, s); len(got) != c.warnings {
			t.Errorf("step %d: got %q", step, got)
		}
	}
}

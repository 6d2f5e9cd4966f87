package consensus

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/keepmesh/keepmesh/lab/virtual"
)

// A late heartbeat can leave Raft a candidate that names a leader. That normally takes a race. The
// test gets the same state from a heartbeat during a leadership transfer.
func TestCandidateNamesNoLeader(t *testing.T) { virtual.Test(t, testCandidateNamesNoLeader) }

func testCandidateNamesNoLeader(t *testing.T) {
	n, _ := alone(t)
	settle(t, n)
	inst, err := n.running()
	if err != nil {
		t.Fatal(err)
	}
	const dead = "00000000-0000-4000-8000-000000000002"
	addr := serverAddress(dead, "127.0.0.1:1")
	inst.raft.AddVoter(dead, addr, 0, 0) // takes effect without a commit
	within(t, n, "it has lost the quorum", func(s Status) bool { return s.State == StateCandidate })
	within(t, n, "Raft is a candidate that names a leader", func(Status) bool {
		inst.trans.campaign(inst.done)
		reply := make(chan raft.RPCResponse, 1)
		header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(dead), Addr: []byte(addr)}
		inst.trans.calls <- raft.RPC{Command: &raft.AppendEntriesRequest{RPCHeader: header, Term: inst.raft.CurrentTerm()}, RespChan: reply}
		<-reply
		_, leader := inst.raft.LeaderWithID()
		return leader == dead && inst.raft.State() == raft.Candidate
	})
	time.Sleep(time.Second) // several elections fail

	if s := n.Status(); s.State != StateCandidate || s.LeaderUUID != "" {
		t.Errorf("the node is a %s and names the leader %q, want a candidate without a leader", s.State, s.LeaderUUID)
	}
	if n.Led() {
		t.Error("Led is true for a candidate")
	}
}

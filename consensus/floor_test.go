package consensus

import (
	"errors"
	"testing"

	"github.com/hashicorp/raft"
)

// A voter whose disk was rolled back does not vote for a candidate that may lack entries which the
// voter had acknowledged, and does not vote again in a past term.
func TestFloorForbidsVotes(t *testing.T) {
	x := &transport{floor: Floor{Term: 5, Commit: Last{Term: 4, Index: 90}}}
	for _, c := range []struct {
		name    string
		term    uint64
		last    Last
		refused bool
	}{
		{"a past term", 5, Last{4, 95}, true},
		{"a candidate without the last committed entry", 6, Last{4, 89}, true},
		{"a candidate from an earlier term with more entries", 6, Last{3, 200}, true},
		{"a candidate with exactly that entry", 6, Last{4, 90}, false},
		{"a candidate from a later term", 6, Last{5, 80}, false},
	} {
		for _, command := range []any{
			&raft.RequestVoteRequest{Term: c.term, LastLogTerm: c.last.Term, LastLogIndex: c.last.Index},
			&raft.RequestPreVoteRequest{Term: c.term, LastLogTerm: c.last.Term, LastLogIndex: c.last.Index},
		} {
			answer := make(chan raft.RPCResponse, 1)
			if got := x.guard(raft.RPC{Command: command, RespChan: answer}); got != c.refused {
				t.Errorf("%s: refused %v", c.name, got)
			}
			if c.refused && len(answer) != 1 {
				t.Errorf("%s: the candidate is not answered", c.name)
			}
		}
	}
	if err := x.RequestVote("b", "", &raft.RequestVoteRequest{Term: 9, LastLogTerm: 4, LastLogIndex: 10}, nil); !errors.Is(err, errBehind) {
		t.Error("a node that lacks committed entries asks for votes")
	}
}

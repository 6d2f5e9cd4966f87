package consensus

import (
	"errors"

	"github.com/hashicorp/raft"
)

// Floor is the other members' log position when this node starts. It protects against a disk that
// was restored from a snapshot of the machine. Such a node has forgotten its votes and the entries
// that it acknowledged. It therefore votes only in later terms, and only for candidates that have
// all committed entries. Every electable candidate has those anyway, so the rule costs a healthy
// node nothing.
type Floor struct {
	Term   uint64 // do not vote in this term or an earlier one
	Commit Last
}

var errBehind = errors.New("this node's log is older than the cluster's; it votes again when a leader has sent the rest")

// refuses reports whether this node must deny a candidate its vote.
func (f *Floor) refuses(term uint64, last Last) bool { return term <= f.Term || f.Commit.After(last) }

// guard denies a vote on Raft's behalf if the floor forbids it.
func (t *transport) guard(call raft.RPC) (answered bool) {
	var answer any
	switch q := call.Command.(type) {
	case *raft.RequestVoteRequest:
		if t.floor.refuses(q.Term, Last{q.LastLogTerm, q.LastLogIndex}) {
			answer = &raft.RequestVoteResponse{RPCHeader: q.RPCHeader, Term: t.term()}
		}
	case *raft.RequestPreVoteRequest:
		if t.floor.refuses(q.Term, Last{q.LastLogTerm, q.LastLogIndex}) {
			answer = &raft.RequestPreVoteResponse{RPCHeader: q.RPCHeader, Term: t.term()}
		}
	}
	if answer == nil {
		return false
	}
	call.Respond(answer, nil)
	return true
}

// RequestVote sends no request while this node's log is behind the floor.
func (t *transport) RequestVote(id raft.ServerID, to raft.ServerAddress, q *raft.RequestVoteRequest, a *raft.RequestVoteResponse) error {
	if t.floor.Commit.After(Last{q.LastLogTerm, q.LastLogIndex}) {
		return errBehind
	}
	return t.NetworkTransport.RequestVote(id, to, q, a)
}

// Committed returns the floor for another node that starts now.
func (n *Node) Committed() Floor {
	inst, err := n.running()
	if err != nil {
		return Floor{}
	}
	f := Floor{Term: inst.raft.CurrentTerm(), Commit: Last{Index: inst.raft.CommitIndex()}}
	var entry raft.Log
	if inst.store.GetLog(f.Commit.Index, &entry) == nil {
		f.Commit.Term = entry.Term
		return f
	}
	snapshot := entryInStats(inst.raft.Stats(), "last_snapshot") // the entry has been compacted
	f.Commit.Term = snapshot.Term
	if snapshot.Index != f.Commit.Index {
		f.Commit = Last{}
	}
	return f
}

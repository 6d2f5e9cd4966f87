package consensus

import (
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// inbox is the receiving side of the transport. It passes every RPC to Raft's main loop, including
// the heartbeats.
//
// The library would handle a heartbeat on the connection's goroutine, and change the term and the state
// while its main loop relies on them. A deposed leader could then store a write under its successor's
// term, and the nodes would apply different commands (hashicorp/raft#695).
type inbox struct {
	*raft.NetworkTransport
	calls chan raft.RPC             // read by the main loop
	raft  atomic.Pointer[raft.Raft] // nil until Raft runs
	done  <-chan struct{}

	// acknowledged holds at most one heartbeat that has its reply, and is not in calls yet.
	acknowledged   chan raft.RPC
	acknowledgedAt atomic.Pointer[time.Time] // of the latest such heartbeat; nil before the first
}

// Consumer implements raft.Transport.
func (in *inbox) Consumer() <-chan raft.RPC { return in.calls }

// SetHeartbeatHandler implements raft.Transport. The library's handler is never called.
func (in *inbox) SetHeartbeatHandler(func(raft.RPC)) {
	in.NetworkTransport.SetHeartbeatHandler(in.handleHeartbeat)
}

// handleHeartbeat replies at once to the leader of a follower's current term. The main loop may be
// waiting for the disk, and a leader that gets no replies steps down. This reply changes no state.
func (in *inbox) handleHeartbeat(call raft.RPC) {
	q, ok := call.Command.(*raft.AppendEntriesRequest)
	r := in.raft.Load()
	isFromOwnLeader := ok && r != nil && r.State() == raft.Follower && r.CurrentTerm() == q.Term
	if !isFromOwnLeader {
		in.deliver(call)
		return
	}
	in.acknowledgedAt.Store(new(time.Now()))
	header := raft.RPCHeader{ProtocolVersion: q.ProtocolVersion}
	call.Respond(&raft.AppendEntriesResponse{RPCHeader: header, Term: q.Term, LastLog: r.LastIndex(), Success: true}, nil)

	// The main loop needs a copy to restart its election timer. Nobody reads its reply.
	select {
	case in.acknowledged <- raft.RPC{Command: q, RespChan: make(chan raft.RPCResponse, 1)}:
	default:
	}
}

// run passes RPCs to the main loop until Raft ends, except those to which guard has replied.
func (in *inbox) run(guard func(raft.RPC) (answered bool)) {
	for {
		select {
		case call := <-in.NetworkTransport.Consumer():
			if !guard(call) {
				in.deliver(call)
			}
		case call := <-in.acknowledged:
			in.deliver(call)
		case <-in.done:
			return
		}
	}
}

func (in *inbox) deliver(call raft.RPC) {
	select {
	case in.calls <- call:
	case <-in.done:
	}
}

// lastContact returns when this server last heard from a leader, or the zero time. Unlike Raft's own
// value, it advances while the main loop waits for the disk.
func (inst *instance) lastContact() time.Time {
	handled := inst.raft.LastContact()
	if at := inst.trans.acknowledgedAt.Load(); at != nil && at.After(handled) {
		return *at
	}
	return handled
}

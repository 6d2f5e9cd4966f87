package consensus

import (
	"errors"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// transport wraps Raft's network transport. It reduces traffic to non-voters, enforces the Floor,
// and lets this node send an RPC to itself.
type transport struct {
	inbox
	unreachable sync.Map // IDs of the servers whose last RPC failed
	floor       Floor
	lags        sync.Map // lag, by ID
}

// AppendEntries suppresses heartbeats to non-voters. They never start elections, the leader's
// commit messages keep them in contact, and with fifty nodes these heartbeats were half of all
// traffic. Only VerifyLeader would count the replies, and it is not used.
//
// An unreachable server still gets heartbeats. Replication to it backs off for up to ten seconds,
// and it should learn its leader sooner.
func (t *transport) AppendEntries(id raft.ServerID, to raft.ServerAddress, q *raft.AppendEntriesRequest, a *raft.AppendEntriesResponse) error {
	heartbeat := len(q.Entries) == 0 && q.PrevLogEntry == 0 && q.PrevLogTerm == 0 && q.LeaderCommitIndex == 0
	_, gone := t.unreachable.Load(id)
	if r := t.raft.Load(); heartbeat && !gone && r != nil && suffrage(r, id) == raft.Nonvoter {
		// Do not copy the header's slices. Raft decodes the next reply into this struct and reuses
		// the request's header for the next heartbeat.
		*a = raft.AppendEntriesResponse{ProtocolVersion: q.ProtocolVersion, Term: q.Term, Success: true}
		return nil
	}
	shorten(q)
	err := t.NetworkTransport.AppendEntries(id, to, q, a)
	t.recordProgress(id, q.Entries, err)
	if err != nil {
		t.unreachable.Store(id, true)
	} else if !heartbeat {
		t.unreachable.Delete(id)
		t.pauseReplication(id, q.Entries)
	}
	return err
}

// nonvoterBatchDelay is the pause between two batches for a non-voter in a large cluster. Each batch is a
// disk write that nobody waits for, so larger batches are cheaper.
const nonvoterBatchDelay = 250 * time.Millisecond

// configBatchDelay is the pause after a configuration change, which a non-voter does not need promptly.
const configBatchDelay = time.Second

const maxEntries = 64 // entries in one batch

// pauseReplication delays the replication goroutine after it has sent entries to a non-voter.
func (t *transport) pauseReplication(id raft.ServerID, sent []*raft.Log) {
	r := t.raft.Load()
	if len(sent) == 0 || len(sent) >= maxEntries || r == nil || len(r.GetConfiguration().Configuration().Servers) <= manyNodes || suffrage(r, id) != raft.Nonvoter {
		return
	}
	pause := nonvoterBatchDelay
	if slices.ContainsFunc(sent, func(l *raft.Log) bool { return l.Type == raft.LogConfiguration }) {
		pause = configBatchDelay
	}
	select {
	case <-time.After(pause):
	case <-t.done:
	}
}

// suffrage returns a server's suffrage in the latest configuration, or Voter if it is not listed.
func suffrage(r *raft.Raft, id raft.ServerID) raft.ServerSuffrage {
	for _, srv := range r.GetConfiguration().Configuration().Servers {
		if srv.ID == id {
			return srv.Suffrage
		}
	}
	return raft.Voter
}

func newTransport(t *raft.NetworkTransport, floor Floor, done <-chan struct{}) *transport {
	x := &transport{
		NetworkTransport: t, calls: make(chan raft.RPC), acknowledged: make(chan raft.RPC, 1), done: done,
		floor: floor,
	}
	go x.run(x.guard)
	return x
}

// campaign starts an election at once, as a leadership transfer does. A cluster that was just
// formed has no leader to wait for.
func (t *transport) campaign(done <-chan struct{}) {
	answer := make(chan raft.RPCResponse, 1)
	select {
	case t.calls <- raft.RPC{Command: &raft.TimeoutNowRequest{ProtocolVersion: raft.ProtocolVersionMax}, RespChan: answer}:
		select {
		case <-answer:
		case <-done:
		}
	case <-done:
	}
}

type serverAddr string

func (serverAddr) Network() string  { return "keepmesh" }
func (a serverAddr) String() string { return string(a) }

func (s *stream) Addr() net.Addr { return serverAddr(s.self) }

// addresses lets Raft reach a node at its new address before the configuration has it. Otherwise a
// cluster whose nodes all moved could never elect the leader that would record the change.
type addresses struct{ members func() []Peer }

func (a addresses) ServerAddr(id raft.ServerID) (raft.ServerAddress, error) {
	peers := a.members()
	n := slices.IndexFunc(peers, func(p Peer) bool { return p.UUID == string(id) && p.Addr != "" })
	if n < 0 {
		return "", errors.New("not known to gossip")
	}
	return serverAddress(peers[n].UUID, peers[n].Addr), nil
}

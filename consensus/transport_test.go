package consensus

import (
	"errors"
	"io"
	"net"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/keepmesh/keepmesh/internal/util/sockets"
	"github.com/keepmesh/keepmesh/lab/virtual"
)

// nobody is a network on which every dial fails.
type nobody struct{ net.Listener }

func (nobody) Dial(raft.ServerAddress, time.Duration) (net.Conn, error) {
	return nil, errors.New("no route")
}

// Heartbeats to a non-voter are skipped, except while it is unreachable. Raft retries its entries
// only after up to ten seconds, and the server should learn of its leader sooner.
func TestUnreachableObserverGetsHeartbeats(t *testing.T) {
	virtual.Test(t, testUnreachableObserverGetsHeartbeats)
}

func testUnreachableObserverGetsHeartbeats(t *testing.T) {
	l, err := sockets.Listen(t.Context(), new(net.ListenConfig), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	defer close(done)
	x := newTransport(raft.NewNetworkTransport(nobody{l}, 1, time.Second, io.Discard), Floor{}, done)
	defer x.Close()
	c := raft.DefaultConfig()
	c.LocalID, c.LogOutput = "a", io.Discard
	store, snaps := raft.NewInmemStore(), raft.NewInmemSnapshotStore()
	servers := raft.Configuration{Servers: []raft.Server{{ID: "a", Address: "a@a"}, {ID: "o", Address: "o@o", Suffrage: raft.Nonvoter}}}
	if err := raft.BootstrapCluster(c, store, store, snaps, x, servers); err != nil {
		t.Fatal(err)
	}
	r, err := raft.NewRaft(c, &fsm{}, store, store, snaps, x)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Shutdown()
	x.raft.Store(r)
	send := func(q raft.AppendEntriesRequest) error {
		return x.AppendEntries("o", "o@o", &q, new(raft.AppendEntriesResponse))
	}
	if err := send(raft.AppendEntriesRequest{}); err != nil {
		t.Errorf("a heartbeat was sent: %v", err)
	}
	// Raft decodes the next response into this one's memory and keeps using the request's header.
	// If the two shared memory, a server that later becomes a voter would be told that it is the
	// leader.
	q, a := raft.AppendEntriesRequest{ID: []byte("a"), Addr: []byte("a@a")}, raft.AppendEntriesResponse{}
	if err := x.AppendEntries("o", "o@o", &q, &a); err != nil {
		t.Error(err)
	}
	if a.ID, a.Addr = append(a.ID[:0], "o"...), append(a.Addr[:0], "o@o"...); string(q.ID) != "a" || string(q.Addr) != "a@a" {
		t.Errorf("the next heartbeat says that %s at %s leads", q.ID, q.Addr)
	}
	if err := send(raft.AppendEntriesRequest{LeaderCommitIndex: 1}); err == nil {
		t.Error("entries were left out")
	}
	if err := send(raft.AppendEntriesRequest{}); err == nil {
		t.Error("no heartbeat was sent to an unreachable server")
	}
}

// A pipeline can hang after a follower has rejected an entry. TestFollowerCatchesUpAfterARefusedEntry
// provokes that hang, but reliably only in real time.
func TestPipeliningIsOff(t *testing.T) { virtual.Test(t, testPipeliningIsOff) }

func testPipeliningIsOff(t *testing.T) {
	n, _ := alone(t)
	inst, err := n.running()
	if err != nil {
		t.Fatal(err)
	}
	_, err = inst.trans.AppendEntriesPipeline("other", serverAddress("other", "127.0.0.1:1"))
	if !errors.Is(err, raft.ErrPipelineReplicationNotSupported) {
		t.Errorf("opening a pipeline returned %v, want %v", err, raft.ErrPipelineReplicationNotSupported)
	}
}

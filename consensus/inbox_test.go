package consensus

import (
	"context"
	"io"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/keepmesh/keepmesh/internal/util/sockets"
	"github.com/keepmesh/keepmesh/lab/virtual"
)

// plainStream connects Raft servers without TLS.
type plainStream struct{ net.Listener }

func (plainStream) Dial(to raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	return sockets.Dial(context.Background(), &net.Dialer{Timeout: timeout}, "tcp", string(to))
}

// slowLog is a log whose writes take some time.
type slowLog struct {
	*raft.InmemStore
	delay     atomic.Int64 // in nanoseconds
	isWriting atomic.Bool
}

func (l *slowLog) StoreLogs(entries []*raft.Log) error {
	l.isWriting.Store(true)
	defer l.isWriting.Store(false)
	time.Sleep(time.Duration(l.delay.Load()))
	return l.InmemStore.StoreLogs(entries)
}

// bareServer is the library with our transport, and no Node around it.
type bareServer struct {
	instance
	log slowLog
}

const bareTimeout = time.Second // Raft's heartbeat timeout and leader lease

// barePair starts two voters, so that the leader depends on its only follower.
func barePair(t *testing.T) (leader, follower *bareServer) {
	t.Helper()
	leader, follower = new(bareServer), new(bareServer)
	pair := []*bareServer{leader, follower}
	var voters raft.Configuration
	for _, s := range pair {
		l, err := sockets.Listen(t.Context(), new(net.ListenConfig), "tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		network := raft.NewNetworkTransport(plainStream{l}, 3, time.Minute, io.Discard)
		s.trans = newTransport(network, Floor{}, t.Context().Done())
		voters.Servers = append(voters.Servers, raft.Server{ID: raft.ServerID(l.Addr().String()), Address: network.LocalAddr()})
	}
	for n, s := range pair {
		c := raft.DefaultConfig()
		c.LocalID, c.LogOutput = voters.Servers[n].ID, io.Discard
		c.HeartbeatTimeout, c.LeaderLeaseTimeout = bareTimeout, bareTimeout
		s.log.InmemStore = raft.NewInmemStore()
		snapshots := raft.NewInmemSnapshotStore()
		err := raft.BootstrapCluster(c, &s.log, &s.log, snapshots, s.trans, voters)
		if err == nil {
			s.raft, err = raft.NewRaft(c, new(raft.MockFSM), &s.log, &s.log, snapshots, s.trans)
		}
		if err != nil {
			t.Fatal(err)
		}
		s.trans.raft.Store(s.raft)
	}
	t.Cleanup(func() {
		for _, s := range pair {
			s.raft.Shutdown()
			s.trans.Close()
			s.trans.CloseStreams()
		}
	})
	leader.trans.campaign(t.Context().Done())
	<-leader.raft.LeaderCh()
	if err := leader.raft.Barrier(0).Error(); err != nil {
		t.Fatal(err)
	}
	return leader, follower
}

// The successor's heartbeat arrives while the leader's main loop is busy with a write. If that changed the
// term, the loop could store its next write as an entry of the successor.
func TestHeartbeatChangesTheTermOnlyInTheMainLoop(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		leader, successor := barePair(t)
		term := leader.raft.CurrentTerm()
		leader.log.delay.Store(int64(bareTimeout / 2))
		leader.raft.Apply([]byte("first"), 0)
		for !leader.log.isWriting.Load() {
			time.Sleep(time.Millisecond)
		}
		from, to := []byte(successor.trans.LocalAddr()), leader.trans.LocalAddr()
		heartbeat := raft.AppendEntriesRequest{ProtocolVersion: raft.ProtocolVersionMax, ID: from, Addr: from, Term: term + 1}
		var reply raft.AppendEntriesResponse
		if err := successor.trans.AppendEntries(raft.ServerID(to), to, &heartbeat, &reply); err != nil {
			t.Fatal(err)
		}
		if leader.log.isWriting.Load() {
			t.Error("the heartbeat was handled during the write")
		}
		if !reply.Success || leader.raft.CurrentTerm() != term+1 {
			t.Errorf("the heartbeat of term %d got %+v", term+1, reply)
		}
	})
}

func TestSlowDiskOfAFollowerCostsNoLeader(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		leader, follower := barePair(t)
		term := leader.raft.CurrentTerm()
		follower.log.delay.Store(int64(4 * bareTimeout))
		write := leader.raft.Apply([]byte("slow"), 0)
		time.Sleep(3 * bareTimeout)
		if silence := time.Since(follower.lastContact()); silence > bareTimeout {
			t.Errorf("the follower reports no contact for %v", silence)
		}
		if err := write.Error(); err != nil {
			t.Fatalf("the write failed: %v", err)
		}
		time.Sleep(2 * bareTimeout)
		if leader.raft.State() != raft.Leader || follower.raft.CurrentTerm() != term {
			t.Errorf("the leader of term %d is a %v in term %d", term, leader.raft.State(), follower.raft.CurrentTerm())
		}
	})
}

package consensus

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/raft"
	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/lab/virtual"
	"github.com/keepmesh/keepmesh/mesh/link"
)

// single starts a one-node cluster. If open is nil, it uses the real store in dir.
func single(t *testing.T, dir string, deadline time.Duration, open func(string) (disk, error), options ...func(*Config)) *Node {
	t.Helper()
	id, err := link.OpenIdentity(link.IdentityConfig{Cluster: "edge", Name: "lb1", DataDir: dir, Key: bytes.Repeat([]byte{1}, 32)})
	if err != nil {
		t.Fatal(err)
	}
	log := slog.New(slog.DiscardHandler)
	l, err := link.Listen(link.Config{Bind: []netip.Addr{netip.MustParseAddr("127.0.0.1")}, Identity: id, Logger: log})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	cfg := Config{ServerID: id.UUID(), Name: "lb1", Cluster: "edge", Addr: l.Addrs()[0].String(), DataDir: dir, BootstrapExpect: 1,
		Link: l, Logger: log, Members: func() []Peer { return nil }, Tick: 20 * time.Millisecond, StoreDeadline: deadline, Heartbeat: 100 * time.Millisecond, open: open}
	for _, set := range options {
		set(&cfg)
	}
	n, err := Start(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { n.Shutdown() })
	return n
}

// alone starts a one-node cluster on a faulty disk.
func alone(t *testing.T) (*Node, *faultyDisk) {
	t.Helper()
	d := newFaultyDisk()
	return single(t, t.TempDir(), 200*time.Millisecond, func(string) (disk, error) {
		d.mu.Lock()
		defer d.mu.Unlock()
		if d.hang != nil || d.err != nil {
			return nil, errors.New("the disk is still broken")
		}
		return d, nil
	}), d
}

func within(t *testing.T, n *Node, what string, ok func(Status) bool) {
	t.Helper()
	deadline := time.Now().Add(time.Minute)
	for !ok(n.Status()) {
		if time.Now().After(deadline) {
			t.Fatalf("not within a minute: %s: %+v", what, n.Status())
		}
		time.Sleep(5 * time.Millisecond)
	}
}

// settle waits until a new leader has made its own writes: the cluster's ID, and then its record.
// After that, only the test changes the state.
func settle(t *testing.T, n *Node) {
	t.Helper()
	within(t, n, "it leads and has recorded itself", func(s Status) bool {
		return s.State == "leader" && s.Quorum && len(n.State().Nodes) == 1
	})
}

func TestDiskThatHangsOrFailsStopsRaftNotTheProcess(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name    string
		hang    bool
		err     error
		unknown bool // whether the write's outcome is unknown
	}{
		{"hangs", true, nil, true},
		{"fails", false, errors.New("input/output error"), true},
		{"is full", false, &fs.PathError{Op: "write", Path: "raft.db", Err: unix.ENOSPC}, false},
	} {
		virtual.Run(t, c.name, func(t *testing.T) {
			n, d := alone(t)
			settle(t, n)
			if _, err := n.Put(t.Context(), "k", []byte("v")); err != nil {
				t.Fatal(err)
			}
			hang := make(chan struct{})
			if c.hang {
				d.breakAt("interrupted", hang, nil)
			} else {
				d.breakAt("interrupted", nil, c.err)
			}
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
			defer cancel()
			if _, err := n.Put(ctx, "interrupted", []byte("w")); err == nil || errors.Is(err, ErrUnknownOutcome) != c.unknown {
				t.Fatalf("write on a broken disk: got %v, want an error with unknown outcome: %t", err, c.unknown)
			}
			within(t, n, "the failure shows", func(s Status) bool { return s.State == "down" && strings.Contains(s.Failure, "disk") })
			ctx, cancel = context.WithTimeout(t.Context(), 50*time.Millisecond)
			defer cancel()
			if _, err := n.Put(ctx, "k", nil); !errors.Is(err, ErrNoLeader) || !strings.Contains(err.Error(), "raft is down on this node") {
				t.Errorf("write while down: %v", err)
			}
			if v, ok := n.Get("k"); !ok || string(v.Data) != "v" {
				t.Error("local reads need the disk")
			}
			if _, ok := n.Get("interrupted"); ok {
				t.Error("a value that is not on disk is visible")
			}
			d.set(nil, nil)
			close(hang)
			within(t, n, "it leads again", func(s Status) bool { return s.State == "leader" && s.Quorum && s.Failure == "" })
			if _, err := n.Put(t.Context(), "k", []byte("x")); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestWatchSignalsWrites(t *testing.T) { virtual.Test(t, testWatchSignalsWrites) }

func testWatchSignalsWrites(t *testing.T) {
	n, _ := alone(t)
	settle(t, n)
	watch := n.Watch()
	before := n.State().Revision
	if _, err := n.Put(t.Context(), "k", []byte("v")); err != nil {
		t.Fatal(err)
	}
	for deadline := time.After(10 * time.Second); n.State().Revision <= before; {
		select {
		case <-watch:
		case <-deadline:
			t.Fatal("no notification of the write")
		}
	}
}

func TestCommandOfANewerReleaseStopsTheStateInsteadOfForkingIt(t *testing.T) {
	virtual.Test(t, testCommandOfANewerReleaseStopsTheStateInsteadOfForkingIt)
}

func testCommandOfANewerReleaseStopsTheStateInsteadOfForkingIt(t *testing.T) {
	n, _ := alone(t)
	settle(t, n)
	inst, err := n.running()
	if err != nil {
		t.Fatal(err)
	}
	if err := inst.raft.Apply([]byte(`{"v":99,"op":"fence"}`), time.Second).Error(); err != nil {
		t.Fatal(err)
	}
	within(t, n, "the failure is reported", func(s Status) bool { return strings.Contains(s.Failure, "newer release") })
	before := n.State().Revision
	if _, err := n.Put(t.Context(), "k", []byte("v")); err == nil {
		t.Error("a write succeeded after the unknown command")
	}
	if n.State().Revision != before {
		t.Error("the state advanced")
	}
}

func TestConcurrentWritersEachCountOnce(t *testing.T) {
	virtual.Test(t, testConcurrentWritersEachCountOnce)
}

func testConcurrentWritersEachCountOnce(t *testing.T) {
	n, _ := alone(t)
	settle(t, n)
	if _, err := n.CompareAndSwap(t.Context(), "count", 0, []byte{0}); err != nil {
		t.Fatal(err)
	}
	var wg sync.WaitGroup
	for range 8 {
		wg.Go(func() {
			for {
				v, _ := n.Get("count")
				_, err := n.CompareAndSwap(t.Context(), "count", v.Revision, []byte{v.Data[0] + 1})
				if err == nil {
					return
				}
				if !errors.Is(err, ErrConflict) {
					t.Error(err)
					return
				}
			}
		})
	}
	wg.Wait()
	if v, _ := n.Get("count"); v.Data[0] != 8 {
		t.Errorf("counted %d", v.Data[0])
	}
}

// After a disk failure Raft replays its log, whose entries the state already contains.
func TestStateIsTheSameAfterADiskFailure(t *testing.T) {
	virtual.Test(t, testStateIsTheSameAfterADiskFailure)
}

func testStateIsTheSameAfterADiskFailure(t *testing.T) {
	n, d := alone(t)
	settle(t, n)
	if _, err := n.Put(t.Context(), "gone", []byte("v")); err != nil {
		t.Fatal(err)
	}
	revision, err := n.CompareAndSwap(t.Context(), "k", 0, []byte("v"))
	if err == nil {
		err = n.CompareAndDelete(t.Context(), "k", revision)
	}
	if err != nil {
		t.Fatal(err)
	}
	before := n.State()
	d.set(nil, errors.New("no space left on device"))
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
	defer cancel()
	_, _ = n.GetLinearizable(ctx, "k") // forces a disk access
	within(t, n, "the failure shows", func(s Status) bool { return s.State == "down" })
	d.set(nil, nil)
	within(t, n, "it leads again", func(s Status) bool { return s.State == "leader" && s.Quorum && s.Failure == "" })
	if _, err := n.GetLinearizable(t.Context(), "k"); err == nil {
		t.Error("a removed key is back")
	} else if !errors.Is(err, ErrNotFound) {
		t.Errorf("reading a removed key: %v", err)
	}
	if diff := cmp.Diff(before, n.State()); diff != "" {
		t.Errorf("the state differs from that of nodes whose disk has not failed (-before +after):\n%s", diff)
	}
}

// A Raft instance that shuts down late, for example because a snapshot hangs, must not close the
// port of the next instance.
func TestLateShutdownLeavesThePortOpen(t *testing.T) {
	virtual.Test(t, testLateShutdownLeavesThePortOpen)
}

func testLateShutdownLeavesThePortOpen(t *testing.T) {
	hanging, release := make(chan struct{}), make(chan struct{})
	hang := sync.OnceFunc(func() {
		close(hanging)
		<-release
	})
	n := single(t, t.TempDir(), 200*time.Millisecond, func(string) (disk, error) { return newFaultyDisk(), nil }, func(c *Config) {
		c.Bulk = func(key string) bool { // the state machine calls it
			if key == "hang" {
				hang()
			}
			return false
		}
	})
	settle(t, n)
	inst, err := n.running()
	if err != nil {
		t.Fatal(err)
	}
	n.mu.Lock()
	n.inst = nil
	n.failure = errors.New("it ends")
	n.retry = time.Now().Add(time.Hour)
	n.mu.Unlock()
	inst.raft.Apply([]byte(`{"v":1,"op":"put","k":"hang"}`), time.Second)
	<-hanging
	n.close(inst)
	next := n.cfg.Link.Protocol(link.Raft)
	defer next.Close()
	close(release)
	if err := inst.raft.Shutdown().Error(); err != nil {
		t.Fatal(err)
	}
	refused := make(chan error, 1)
	go func() {
		_, err := next.Accept()
		refused <- err
	}()
	select {
	case err := <-refused:
		t.Errorf("the next instance is unreachable: %v", err)
	case <-time.After(100 * time.Millisecond):
	}
}

// A stop closes the store while other services still read. If that ended their goroutine, one inside
// sync.OnceValues would panic.
func TestReadersSurviveAFailedStore(t *testing.T) {
	t.Parallel()
	for name, read := range map[string]func(*Node){
		"Logged":    func(n *Node) { _, _ = n.Logged() },
		"Committed": func(n *Node) { n.Committed() },
	} {
		virtual.Run(t, name, func(t *testing.T) {
			d := &unreadableDisk{faultyDisk: newFaultyDisk()}
			n := single(t, t.TempDir(), time.Second, func(string) (disk, error) { return d, nil })
			settle(t, n)
			virtual.Settle()
			// Logged reads only the entries that have not been applied.
			last, err := d.LastIndex()
			if err := errors.Join(err, d.StoreLog(&raft.Log{Index: last + 1})); err != nil {
				t.Fatal(err)
			}
			d.isBroken.Store(true)
			returned, ended := false, make(chan struct{})
			go func() {
				defer close(ended)
				read(n)
				returned = true
			}()
			<-ended
			if !returned || d.refused.Load() == 0 {
				t.Errorf("the caller returned: %t, after %d refused reads", returned, d.refused.Load())
			}
		})
	}
}

// unreadableDisk refuses to read log entries once isBroken is set.
type unreadableDisk struct {
	*faultyDisk
	isBroken atomic.Bool
	refused  atomic.Int32
}

func (d *unreadableDisk) GetLog(index uint64, log *raft.Log) error {
	if d.isBroken.Load() {
		d.refused.Add(1)
		return errors.New("database not open")
	}
	return d.faultyDisk.GetLog(index, log)
}

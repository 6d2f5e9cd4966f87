package mesh

import (
	"encoding/json"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab/virtual"
)

// Gossip may say that a node is alive for some seconds after it has stopped. If it was removed meanwhile,
// nobody needs to reset it.
func TestRemovedNodeIsReportedOnlyIfItHasNotLeft(t *testing.T) {
	virtual.Test(t, testRemovedNodeIsReportedOnlyIfItHasNotLeft)
}

func testRemovedNodeIsReportedOnlyIfItHasNotLeft(t *testing.T) {
	l := newLAN()
	var isRemoved atomic.Bool
	staying := newHost(t, l, 1, 2, 3)
	staying.tune = func(c *Config) { c.Removed = func(string) bool { return isRemoved.Load() } }
	member := staying.start(t)
	stopped := newHost(t, l, 2, 1).start(t)
	running := newHost(t, l, 3, 1).start(t)
	meet(t, member, stopped, running)

	member.receive([]piece{{Node: stopped.id.UUID(), Boot: stopped.id.Boot(), Seq: 1 << 30, Key: leftKey, Body: json.RawMessage(`true`)}}, false)
	isRemoved.Store(true)
	_ = (&delegate{member.Mesh}).NotifyAlive(running.list.LocalNode()) // checked below
	if strings.Contains(staying.logs.String(), "node lb3 (") {
		t.Error("lb3 is reported before it could end its session")
	}
	for _, n := range []*node{stopped, running} {
		// Not a wait, in which a missed probe could make lb1 forget the node that has only seemed to stop.
		member.mu.Lock()
		member.members[n.id.UUID()].refusedSince = time.Now().Add(-departureTime)
		member.mu.Unlock()
		if err := (&delegate{member.Mesh}).NotifyAlive(n.list.LocalNode()); err == nil {
			t.Errorf("%s is admitted after its removal", n.id.Name())
		}
	}
	log := staying.logs.String()
	if strings.Contains(log, "node lb2 (") || !strings.Contains(log, "node lb3 (") {
		t.Errorf("want a refusal of lb3 only, but the log is:\n%s", log)
	}
}

// A member that has missed a change learns it from the next refresh, which is marked as quiet.
func TestRefreshWakesWatchersOnlyIfItHasNews(t *testing.T) {
	virtual.Test(t, testRefreshWakesWatchersOnlyIfItHasNews)
}

func testRefreshWakesWatchersOnlyIfItHasNews(t *testing.T) {
	// It runs nothing by itself, so only receive can wake a watcher.
	member := &Mesh{id: newHost(t, newLAN(), 1).start(t).id, table: table{}, heard: map[string]time.Time{}}
	changes := member.Watch()
	for n, refresh := range []struct {
		what  string
		boot  uint64
		body  string
		wakes bool
	}{
		{"the first piece of a node", 1, `{"c":1}`, true},
		{"the same content", 1, `{"c":1}`, false},
		{"a missed change", 1, `{"c":2}`, true},
		{"a missed restart", 2, `{"c":2}`, true},
	} {
		select {
		case <-changes:
		default:
		}
		const other = "01234567-89ab-cdef-0123-456789abcdef"
		member.receive([]piece{{Node: other, Boot: refresh.boot, Seq: uint64(n + 1), Key: "w", Body: json.RawMessage(refresh.body), Quiet: true}}, false)
		if woke := len(changes) > 0; woke != refresh.wakes {
			t.Errorf("%s: the watchers were woken: %t, want %t", refresh.what, woke, refresh.wakes)
		}
	}
}

// memberlist refutes stale gossip about this node only if the delegate admits it.
func TestGossipAboutThisNodeIsAdmittedWhateverItsName(t *testing.T) {
	virtual.Test(t, testGossipAboutThisNodeIsAdmittedWhateverItsName)
}

func testGossipAboutThisNodeIsAdmittedWhateverItsName(t *testing.T) {
	l := newLAN()
	before := newHost(t, newLAN(), 3)
	before.name = "lb2"
	stale := before.start(t).list.LocalNode()
	after := newHost(t, l, 1, 2)
	after.dir = before.dir
	renamed := after.start(t)
	meet(t, renamed, newHost(t, l, 2, 1).start(t))
	if err := (&delegate{renamed.Mesh}).NotifyAlive(stale); err != nil {
		t.Error(err)
	}
}

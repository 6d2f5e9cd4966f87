package mesh

import (
	"encoding/json"
	"strings"
	"sync/atomic"
	"testing"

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
	for _, n := range []*node{stopped, running} {
		if err := (&delegate{member.Mesh}).NotifyAlive(n.list.LocalNode()); err == nil {
			t.Errorf("%s is admitted after its removal", n.id.Name())
		}
	}
	log := staying.logs.String()
	if strings.Contains(log, "node lb2 (") || !strings.Contains(log, "node lb3 (") {
		t.Errorf("want a refusal of lb3 only, but the log is:\n%s", log)
	}
}

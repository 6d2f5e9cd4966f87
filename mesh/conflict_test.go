package mesh

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab/virtual"
)

// After a move, gossip repeats the previous address. That is a conflict only if a copy still runs there.
func TestPreviousAddressIsReportedOnlyIfACopyAnswers(t *testing.T) {
	for name, c := range map[string]struct{ copyRuns, otherRuns bool }{
		"nothing runs there": {}, "another node runs there": {otherRuns: true}, "a copy runs there": {copyRuns: true},
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) { testPreviousAddress(t, c.copyRuns, c.otherRuns) })
		})
	}
}

func testPreviousAddress(t *testing.T, copyRuns, otherRuns bool) {
	l := newLAN()
	beforeHost := newHost(t, l, 1)
	before := beforeHost.start(t)
	previous := *before.list.LocalNode()
	movedHost, peerHost := newHost(t, l, 2, 3), newHost(t, l, 3)
	movedHost.name = "lb1"
	if err := os.CopyFS(movedHost.dir, os.DirFS(beforeHost.dir)); err != nil {
		t.Fatal(err)
	}
	if !copyRuns {
		before.stop()
	}
	if otherRuns {
		other := newHost(t, l, 1)
		other.name = "lb9"
		other.start(t)
	}
	peer, moved := peerHost.start(t), movedHost.start(t)
	meet(t, peer, moved)
	lateHost := newHost(t, l, 4)
	late := lateHost.start(t)

	for _, n := range []*node{moved, peer} {
		(&delegate{n.Mesh}).NotifyConflict(moved.list.LocalNode(), &previous)
	}
	(&delegate{late.Mesh}).NotifyConflict(&previous, moved.list.LocalNode()) // it has not heard of the move
	time.Sleep(time.Minute)
	for _, h := range []*host{movedHost, peerHost, lateHost} {
		if log := h.logs.String(); strings.Contains(log, "node refused") != copyRuns {
			t.Errorf("the log of %s is:\n%s", h.name, log)
		}
	}
}

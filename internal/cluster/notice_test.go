package cluster

import (
	"testing"

	"github.com/keepmesh/keepmesh/lab/virtual"
)

// A successor may have the address of the node that was removed.
func TestNoticeMustNameThisIdentity(t *testing.T) { virtual.Test(t, testNoticeMustNameThisIdentity) }

func testNoticeMustNameThisIdentity(t *testing.T) {
	w := newWorld(t, "voter", "voter")
	sender, receiver := w.nodes[0].mgr.Member(), w.nodes[1].mgr.Member()
	addr := receiver.port.Addrs()[0].String()
	if err := sender.sendNotice(t.Context(), "a predecessor", addr); err == nil || WasRemoved(receiver.cfg.DataDir) {
		t.Fatalf("the notice for another identity was accepted: %v", err)
	}
	if err := sender.sendNotice(t.Context(), receiver.UUID(), addr); err != nil || !WasRemoved(receiver.cfg.DataDir) {
		t.Errorf("its own notice was not recorded: %v", err)
	}
}

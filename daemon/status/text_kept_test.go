package status

import (
	"testing"

	"github.com/keepmesh/keepmesh/daemon/ipc"
)

func TestKeptConnectionsTexts(t *testing.T) {
	i := Instance{Name: "VI", Kept: &ipc.KeptConnections{Open: 10, Copies: []ipc.ConnectionCopy{
		{Node: "lb2", Copied: 10, Complete: true}, {Node: "lb3", Copied: 4}, {Node: "lb4", Copied: 7, Problem: "it is unreachable"},
	}}}
	const line = "Balanced connections of VI: 10. lb3 has copied 4 so far. lb4 has a copy of 7 (it is unreachable). lb2 has a complete copy."
	if got := i.keptConnectionsText(); got != line {
		t.Errorf("status says %q", got)
	}
	const of = " of 10 connections through the virtual servers of VI; "
	for to, want := range map[string]string{
		"lb2": "expected to lose 0" + of + "lb2 has a complete copy",
		"lb3": "expected to lose up to 6" + of + "lb3 is still copying them",
		"lb4": "expected to lose up to 3" + of + "the copy on lb4 is incomplete (it is unreachable)",
		"lb5": "expected to lose up to 10" + of + "the copy on lb5 is incomplete (the holder does not know it)",
	} {
		if got := i.KeptConnectionsNote(to); got != want {
			t.Errorf("a failover to %s says %q, want %q", to, got, want)
		}
	}
}

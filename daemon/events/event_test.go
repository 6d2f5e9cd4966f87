package events

import (
	"net/netip"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/reasoncode"
)

func TestDisplayNamesEachNodeOnce(t *testing.T) {
	for _, c := range []struct{ text, peerName, predecessor, want string }{
		{"10.0.0.1 resigned (after lb1)", "lb1", "lb1", "lb1 resigned"},
		{"10.0.0.1 resigned (after 10.0.0.1)", "", "10.0.0.1", "10.0.0.1 resigned"},
		{"10.0.0.1 resigned (after lb1)", "lb10", "lb1", "lb10 resigned (after lb1)"},
		{"10.0.0.1 has priority 200, ours is 100", "lb1", "", "lb1 has priority 200, ours is 100"},
		{"no answer from the holder (after lb1)", "", "lb1", "no answer from the holder (after lb1)"},
	} {
		e := Event{Text: c.text, Peer: netip.MustParseAddr("10.0.0.1"), PeerName: c.peerName, Predecessor: c.predecessor}
		if got := e.Display(); got != c.want {
			t.Errorf("%q is displayed as %q, want %q", c.text, got, c.want)
		}
	}
}

// The control process may not have seen the holder's adverts yet, as right after a partition.
func TestPreemptionFollowsNoVacancy(t *testing.T) {
	state := &ipc.State{Kind: ipc.Instance, From: ipc.Backup, To: ipc.Master, Cause: ipc.Cause{Code: reasoncode.Preempted}}
	if e := StateChange(state, "", 21*time.Second); e.SilenceMS != 0 || e.Text != "BACKUP -> MASTER" {
		t.Errorf("got %+v, want no silence", e)
	}
}

package events

import (
	"net/netip"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/reasoncode"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/vrrptest"
)

// In a mixed cluster, nodes of release 4c10602d parse our texts the way FillLegacy does. They must
// arrive at the fields that we send.
func TestEarlierReleasesCanReadOurTexts(t *testing.T) {
	sent := []Event{
		Isolated("lb1", "eth0, eth1", 3210*time.Millisecond),
		Reconnected("lb1"),
		MemberChange(reasoncode.MemberAlive, "lb2"),
		MemberChange(reasoncode.MemberSuspect, "lb2"),
		MemberChange(reasoncode.MemberDead, "lb2"),
		MemberChange(reasoncode.MemberLeft, "lb2"),
	}
	for _, priorities := range [][]uint8{nil, {200}, {200, 0}, {50, 50, 50}} {
		change := vrrptest.Takeover(netip.MustParseAddr("10.0.0.9"), priorities...)
		state := &ipc.State{
			Kind: ipc.Instance, Name: "VI_1", From: ipc.StateOf(change.From), To: ipc.StateOf(vrrp.Active),
			Reason: change.Reason, Cause: ipc.CauseOf(change.Cause),
		}
		sent = append(sent, StateChange(state, "", 0), StateChange(state, "lb3", 0), StateChange(state, "", 21*time.Second))
	}
	for _, want := range sent {
		got := Event{Kind: want.Kind, Instance: want.Instance, Text: want.Text}
		got.FillLegacy()
		if got != want {
			t.Errorf("read %+v\nsent %+v", got, want)
		}
	}
}

func TestUnknownLegacyTextHasAReason(t *testing.T) {
	e := Event{Kind: reasoncode.KindState, Text: "MASTER -> FAULT: link:eth0 is down"}
	e.FillLegacy()
	if e.Reason != reasoncode.Unspecified || e.From != ipc.Master || e.To != ipc.Fault || e.Explanation() != "link:eth0 is down" {
		t.Errorf("got %+v, explained as %q", e, e.Explanation())
	}
}

package fencing

import (
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/veto"
	"github.com/keepmesh/keepmesh/vrrp"
)

func TestVerdictNamesTheDirectionOfTheLoss(t *testing.T) {
	const common = "no advert on the LAN for 3.6s, lb1 holds it (the address answers on the LAN)"
	for direction, want := range map[veto.Direction]string{
		veto.OneWay:            common,
		veto.UnheardHere:       common + "; other nodes do receive its adverts",
		veto.UnheardEverywhere: common + "; no node receives its adverts on the LAN",
	} {
		d := veto.Detail{Holder: veto.NodeID{1}, LANSilent: 3609 * time.Millisecond, Evidence: veto.VIPAnswers, Direction: direction}
		if got := lanSilentText(&d, func(veto.NodeID) string { return "lb1" }); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestLiftedVerdictIsNamed(t *testing.T) {
	for state, want := range map[vrrp.State]string{
		vrrp.Backup: "adverts arrive on the LAN again (previous verdict: vetoed)",
		vrrp.Fault:  "this node no longer waits for the holder (previous verdict: vetoed)",
	} {
		if got := liftedText(veto.Vetoed, state); got != want {
			t.Errorf("%s: got %q, want %q", state, got, want)
		}
	}
}

package vrrpd

import (
	"log/slog"
	"net/netip"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/checks/bfd"
	"github.com/keepmesh/keepmesh/vrrp/meshspeaker"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

// After a stall, the process finds the neighbour's packets in its socket, and they keep the session
// up.
func TestSessionSurvivesAStall(t *testing.T) {
	loop, err := speaker.NewLoop()
	if err != nil {
		t.Fatal(err)
	}
	log := slog.New(slog.DiscardHandler)
	p := &process{log: log}
	b := &sessions{log: log, event: p.event, send: p.send, loop: loop, speaker: meshspeaker.New(loop, p, log), senders: map[path]*sender{}}
	neighbour := netip.MustParseAddr("192.0.2.1")
	hear := func(state bfd.State) {
		b.receive(neighbour, false, 255, bfd.Append(nil, &bfd.Packet{
			State: state, Multiplier: 1, Mine: 7, Yours: 9, DesiredMinTx: time.Millisecond, RequiredMinRx: time.Millisecond,
		}))
	}
	b.names = []string{"peer"}
	b.listeners = map[port]*listener{{}: {read: func() { hear(bfd.Up) }}}
	b.set.Configure(bfd.Instant(speaker.Now()), []bfd.Peer{{
		Name: "peer", Neighbor: neighbour, Source: netip.MustParseAddr("192.0.2.2"), // not a local address, so nothing is sent
		Session: bfd.Config{Discriminator: 9, MinTx: time.Millisecond, MinRx: time.Millisecond, IdleTx: time.Millisecond, Multiplier: 1},
	}})
	hear(bfd.Init)
	if state, _, _ := b.set.State("peer"); state != bfd.Up {
		t.Fatalf("the session is %s", state)
	}
	time.Sleep(10 * time.Millisecond)
	(&loopTimers{bfd: b}).Due(speaker.Now())
	if state, diag, _ := b.set.State("peer"); state != bfd.Up || diag != bfd.NoDiag {
		t.Errorf("the session is %s: %s", state, diag)
	}
}

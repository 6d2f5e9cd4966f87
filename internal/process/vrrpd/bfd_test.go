package vrrpd

import (
	"log/slog"
	"net/netip"
	"path/filepath"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/checks/bfd"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/fencing"
	"github.com/keepmesh/keepmesh/internal/settings"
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
	b := &sessions{log: log, event: p.event, send: p.send, loop: loop, speaker: fencing.New(loop, p, log), senders: map[path]*sender{}}
	neighbour := netip.MustParseAddr("192.0.2.1")
	hear := func(state bfd.State) {
		b.receive(bfd.Envelope{From: neighbour, TTL: 255}, bfd.Append(nil, &bfd.Packet{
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

// The neighbour sends AdminDown once, so the next process must learn it from the record.
func TestSuspendedSessionCountsAsUpAfterAStop(t *testing.T) {
	file, neighbour := filepath.Join(t.TempDir(), "bfd"), netip.MustParseAddr("192.0.2.1")
	var last *ipc.BFDStatus
	start := func() *sessions {
		loop, err := speaker.NewLoop()
		if err != nil {
			t.Fatal(err)
		}
		log := slog.New(slog.DiscardHandler)
		p := &process{log: log}
		b := &sessions{
			log: log, event: p.event, send: func(m *ipc.Message) { last = m.BFD }, loop: loop, speaker: fencing.New(loop, p, log),
			senders: map[path]*sender{}, listeners: map[port]*listener{{}: {}},
		}
		b.configure([]settings.BFD{{
			Name: "peer", Neighbor: neighbour, Source: netip.MustParseAddr("192.0.2.2"), // not a local address, so nothing is sent
			MinTx: time.Second, MinRx: time.Second, IdleTx: time.Second, Multiplier: 3,
		}}, file)
		return b
	}
	hear := func(b *sessions, state bfd.State) {
		p := &bfd.Packet{State: state, Multiplier: 3, Mine: 7, Yours: b.set.Save()[0].Discriminator}
		b.receive(bfd.Envelope{From: neighbour, TTL: 255}, bfd.Append(nil, p))
		b.record.flush()
	}
	expect := func(when string, isUp, isSuspended bool) {
		t.Helper()
		if last.Up != isUp || last.Suspended != isSuspended {
			t.Errorf("%s: got %+v, want up %t and suspended %t", when, last, isUp, isSuspended)
		}
	}
	b := start()
	hear(b, bfd.Init)
	hear(b, bfd.AdminDown)
	expect("after AdminDown", true, true)
	b = start()
	expect("after a stop", true, true)
	hear(b, bfd.Init)
	expect("when it is Up again", true, false)
	start()
	expect("after another stop", false, false)
}

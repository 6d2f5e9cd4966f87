package fencing

import (
	"slices"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/veto"
	"github.com/keepmesh/keepmesh/internal/fencing/wire"
	"github.com/keepmesh/keepmesh/vrrp"
)

// listener is a node whose peers' adverts arrive every second, some of them late.
type listener struct {
	absences
	real   time.Duration // wall-clock time
	paused time.Duration // how long this node's clock was paused
	ahead  map[byte]time.Duration
	boot   uint64
}

func (h *listener) hear(peer byte, slow time.Duration) {
	sent := h.real - slow + h.ahead[peer]
	h.observeClock(vrrp.Instant(h.real-h.paused), veto.NodeID{peer}, &wire.Header{Boot: h.boot, Sent: uint64(sent)})
}

func (h *listener) seconds(n int, peers ...byte) {
	for i := range n {
		h.real += time.Second
		for _, p := range peers {
			// The peer link adds up to 80 ms, and an occasional datagram is later still.
			h.hear(p, time.Duration((i*37+int(p)*11)%80)*time.Millisecond)
			if i%20 == int(p) {
				h.hear(p, 400*time.Millisecond)
			}
		}
	}
}

func TestPausedMachineDetectsThePauseFromItsPeersClocks(t *testing.T) {
	const pause = 700 * time.Millisecond
	for _, c := range []struct {
		name  string
		peers []byte
		after func(h *listener)
		want  time.Duration
	}{
		{"nothing", []byte{1, 2}, func(*listener) {}, 0},
		{"a pause", []byte{1, 2}, func(h *listener) { h.real += pause; h.paused += pause }, pause},
		{"a pause, and one peer", []byte{1}, func(h *listener) { h.real += pause; h.paused += pause }, pause},
		{"datagrams were queued during the pause", []byte{1, 2}, func(h *listener) {
			h.real += pause
			h.paused += pause
			for wait := pause; wait > 0; wait -= pause / 20 {
				h.hear(1, wait)
				h.hear(2, wait)
			}
		}, pause},
		{"the clock of one peer is corrected", []byte{1, 2}, func(h *listener) { h.ahead[1] += pause }, 0},
		{"a peer was paused", []byte{1}, func(h *listener) { h.ahead[1] -= pause }, 0},
		{"a peer is restarted", []byte{1}, func(h *listener) { h.boot, h.ahead[1] = 2, time.Hour }, 0},
		{"a pause too short to count", []byte{1, 2}, func(h *listener) { h.real += 60 * time.Millisecond; h.paused += 60 * time.Millisecond }, 0},
	} {
		h := &listener{ahead: map[byte]time.Duration{1: time.Hour, 2: 0}, real: time.Minute}
		h.seconds(200, c.peers...)
		c.after(h)
		h.seconds(200, c.peers...)
		longest := time.Duration(0)
		if len(h.found) > 0 {
			longest = slices.Max(h.found)
		}
		if longest < c.want-80*time.Millisecond || longest > c.want+80*time.Millisecond || len(h.found) > 1 || c.want == 0 && longest > 0 {
			t.Errorf("%s: found %v, want %s", c.name, h.found, c.want)
		}
	}
}

// Clocks drift apart by at most half a second in 1,000 seconds.
func TestClockDriftIsNotAPause(t *testing.T) {
	for _, drift := range []time.Duration{500 * time.Microsecond, -500 * time.Microsecond} {
		h := &listener{ahead: map[byte]time.Duration{}, real: time.Minute}
		for range 5000 {
			h.seconds(1, 1)
			h.ahead[1] += drift
		}
		if len(h.found) > 0 {
			t.Errorf("drift of %s: %v", drift, h.found)
		}
		h.real, h.paused = h.real+time.Second, h.paused+time.Second
		if h.seconds(10, 1); len(h.found) != 1 || h.found[0] < 900*time.Millisecond {
			t.Errorf("drift of %s, and a pause of 1 s: %v", drift, h.found)
		}
	}
}

func TestRequestsWithoutAMajorityOfRepliesCountAsAnAbsence(t *testing.T) {
	for _, c := range []struct {
		name string
		lost func(ms int, voter byte) bool
		boot func(ms int, voter byte) uint64
		want time.Duration
	}{
		{"nothing", func(int, byte) bool { return false }, nil, 0},
		{"one of two is silent", func(_ int, v byte) bool { return v == 1 }, nil, 0},
		{"both, for 600 ms", func(ms int, _ byte) bool { return ms >= 1000 && ms < 1600 }, nil, 600 * time.Millisecond},
		{"both, in turn", func(ms int, v byte) bool {
			return ms >= 1000 && ms < 1600 && v == 1 || ms >= 1600 && ms < 2200 && v == 2
		}, nil, 0},
		{"both were restarted", func(ms int, _ byte) bool { return ms >= 1000 && ms < 1600 }, func(ms int, _ byte) uint64 {
			return uint64(ms / 1300)
		}, 0},
	} {
		a := absences{others: 1}
		for ms := 0; ms < 5000; ms += 100 {
			now := vrrp.Instant(time.Hour + time.Duration(ms)*time.Millisecond)
			a.requestSent(now, veto.NodeID{1})
			a.requestSent(now, veto.NodeID{2})
			for v := byte(1); v <= 2; v++ {
				if c.lost(ms, v) {
					continue
				}
				boot := uint64(1)
				if c.boot != nil {
					boot = c.boot(ms, v)
				}
				a.observeClock(now, veto.NodeID{v}, &wire.Header{Boot: boot, Sent: uint64(now)})
				a.replyReceived(now, veto.NodeID{v}, time.Millisecond)
			}
		}
		if got := a.found; len(got) > 1 || c.want == 0 && len(got) > 0 || c.want > 0 && (len(got) == 0 || got[0] < c.want-10*time.Millisecond || got[0] > c.want) {
			t.Errorf("%s: %v, want %s", c.name, got, c.want)
		}
	}
}

func TestTimeAfterAnAbandonedClaimIsNoAbsence(t *testing.T) {
	a := absences{others: 1}
	voter := veto.NodeID{1}
	claimed := vrrp.Instant(time.Hour)
	a.observeClock(claimed, voter, &wire.Header{Boot: 1})
	a.requestSent(claimed, voter)
	a.replyReceived(claimed.Add(2*time.Second), voter, time.Millisecond)
	if len(a.found) > 0 {
		t.Errorf("got absences of %v, want none", a.found)
	}
}

func TestPartOfALongOutageIsNoAbsence(t *testing.T) {
	const outageMS = 6000
	for name, asks := range map[string]func(ms int) bool{
		"a holder that gives up":        func(ms int) bool { return ms < 2500 },
		"a backup that starts to claim": func(ms int) bool { return ms > 3600 },
	} {
		a, voter := absences{others: 1}, veto.NodeID{1}
		at := func(ms int) vrrp.Instant { return vrrp.Instant(time.Hour + time.Duration(ms)*time.Millisecond) }
		a.observeClock(at(0), voter, &wire.Header{Boot: 1})
		a.replyReceived(at(0), voter, time.Millisecond)
		for ms := 100; ms <= outageMS; ms += 100 {
			if asks(ms) {
				a.requestSent(at(ms), voter)
			}
		}
		a.replyReceived(at(outageMS), voter, time.Millisecond)
		if len(a.found) > 0 {
			t.Errorf("%s: got absences of %v, want none", name, a.found)
		}
	}
}

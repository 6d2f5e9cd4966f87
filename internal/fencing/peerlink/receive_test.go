package peerlink

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/lab/damage"
	"github.com/keepmesh/keepmesh/lab/testlog"
)

// intercepted returns an end, and a genuine datagram that it has not seen.
func intercepted(t testing.TB) (end, []byte) {
	t.Helper()
	sender, receiver := connected(t, "127.0.0.1")
	deliver(t, sender, receiver)
	datagram := make([]byte, len(receiver.rx))
	n, err := unix.Read(receiver.paths[0].fd, datagram)
	if err != nil {
		t.Fatal(err)
	}
	return receiver, datagram[:n]
}

func TestEveryFlippedBitOnThePeerLinkIsDroppedQuietly(t *testing.T) {
	receiver, genuine := intercepted(t)
	var log testlog.Log
	receiver.log = slog.New(slog.NewTextHandler(&log, nil))
	receiver.heard = func() { t.Error("a damaged datagram counts as a sign of life") }
	for range 10 {
		for datagram := range damage.Copies(genuine) {
			receiver.handleDatagram(receiver.paths[0], datagram)
		}
	}
	if receiver.messages > 0 || strings.Count(log.String(), "\n") > 1 {
		t.Errorf("got %d messages, and the log:\n%s", receiver.messages, &log)
	}
}

func TestLateReplayIsNoSignOfLife(t *testing.T) {
	receiver, genuine := intercepted(t)
	receiver.handleDatagram(receiver.paths[0], genuine)
	peer := receiver.Peer([16]byte{1})
	peer.openedAt = peer.openedAt.Add(-2 * maxCopyDelay)
	receiver.heard = func() { t.Error("the replay counts as a sign of life") }
	receiver.handleDatagram(receiver.paths[0], genuine)
	if receiver.messages != 1 {
		t.Errorf("got %d messages, want 1", receiver.messages)
	}
}

// The input is the difference from a genuine datagram.
func FuzzPeerLinkPort(f *testing.F) {
	f.Add([]byte{0, 1})
	f.Add(make([]byte, 200))
	receiver, genuine := intercepted(f)
	f.Fuzz(func(t *testing.T, mask []byte) {
		datagram := make([]byte, max(len(mask), len(genuine)))
		copy(datagram, genuine)
		for n, bits := range mask {
			datagram[n] ^= bits
		}
		if bytes.Equal(datagram, genuine) {
			return
		}
		receiver.handleDatagram(receiver.paths[0], datagram)
		if receiver.messages > 0 {
			t.Errorf("%x is accepted", datagram)
		}
	})
}

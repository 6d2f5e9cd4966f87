package vrrpd

import (
	"errors"
	"log/slog"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/fencing"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

// Queued snapshot requests get one reply. Otherwise a process with many instances would do nothing
// but reply, and never read the guardian's messages.
func TestQueuedSnapshotRequestsGetOneReply(t *testing.T) {
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_SEQPACKET|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	ours, err := ipc.New(pair[0], true)
	if err != nil {
		t.Fatal(err)
	}
	defer ours.Close()
	theirs, err := ipc.New(pair[1], true)
	if err != nil {
		t.Fatal(err)
	}
	defer theirs.Close()
	loop, err := speaker.NewLoop()
	if err != nil {
		t.Fatal(err)
	}
	log := slog.New(slog.DiscardHandler)
	p := &process{log: log, events: ours, virtuals: newVirtuals(nil), debounce: newDebounce(log), linkbeat: newLinkbeat(nil)}
	p.speaker = fencing.New(loop, p, log)
	for seq := range uint64(5) {
		if err := theirs.Send(&ipc.Message{SnapshotRequest: &ipc.SnapshotRequest{Seq: seq + 1}}, nil); err != nil {
			t.Fatal(err)
		}
	}
	p.readEvents()
	p.catchUp(0, false)
	var answers []uint64
	for {
		m, _, err := theirs.Receive()
		if errors.Is(err, unix.EAGAIN) {
			break
		}
		if err != nil {
			t.Fatal(err)
		}
		if m.Snapshot != nil {
			answers = append(answers, m.Snapshot.Seq)
		}
	}
	if len(answers) != 1 || answers[0] != 5 {
		t.Errorf("the replies are to the requests %d", answers)
	}
}

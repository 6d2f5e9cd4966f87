package moves

import (
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmesh/keepmesh/daemon/events"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/diagnose/history"
	"github.com/keepmesh/keepmesh/internal/service/host"
)

// receiveLast delivers one release as the last half of a node that stops, and whose clock is ahead by skew.
// The request has no peer, so the receiver takes it for one from a node of which it has no halves.
func (n *node) receiveLast(t *testing.T, after uint64, skew time.Duration) {
	t.Helper()
	theirNow := time.Now().Add(skew)
	release := history.Half{Seq: after + 1, Node: "lb1", At: theirNow, Instances: []string{"A"}, From: ipc.Master, To: ipc.Stopped}
	req, err := host.NewRequest(t.Context(), "peer", lastPath, delivery{After: after, Entries: []entry{{Half: release, Origin: "uuid-lb1"}}})
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set(host.ClockHeader, theirNow.Format(time.RFC3339Nano))
	n.serveLast(httptest.NewRecorder(), req)
	synctest.Wait()
}

// A fetch asks only for the halves after the newest one, so it would never fill the gap.
func TestLastHalvesAfterAGapAreIgnored(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		n := start(t, "lb2", t.TempDir(), events.NewLog())
		n.receiveLast(t, 5, 0)
		if got := n.halves(t); len(got) != 0 {
			t.Errorf("after a gap, got %+v", got[0])
		}
		n.receiveLast(t, 0, 0)
		if got := n.halves(t); len(got) != 1 {
			t.Errorf("without a gap, got %d halves, want 1", len(got))
		}
	})
}

func TestCopiedTimesUseThisNodesClock(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		for _, skew := range []time.Duration{-time.Hour, time.Hour} {
			n := start(t, "lb2", t.TempDir(), events.NewLog())
			want := time.Now()
			n.receiveLast(t, 0, skew)
			if got := n.halves(t)[0].At; !got.Equal(want) {
				t.Errorf("with a skew of %s, got %s, want %s", skew, got, want)
			}
		}
	})
}

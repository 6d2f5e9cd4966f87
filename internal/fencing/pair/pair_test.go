package pair

import (
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/timing"
	"github.com/keepmesh/keepmesh/vrrp"
)

const (
	start = vrrp.Instant(time.Hour)
	quick = 250 * time.Millisecond
)

// answered returns a Watch whose first poll has got a reply with these flags.
func answered(flags Nonce) *Watch {
	w := &Watch{Timeout: quick}
	w.Start(start)
	w.Replied(start, w.Poll(start)|flags)
	return w
}

// suspicion polls in vain until the holder is suspected, and returns when that is, or 0 after 5 s.
func suspicion(w *Watch) vrrp.Instant {
	for end := w.Deadline().Add(5 * time.Second); w.Deadline() < end; {
		now := w.Deadline()
		w.Poll(now)
		if w.Suspects(now) {
			return now
		}
	}
	return 0
}

func TestSilentHolderIsSuspectedInTimeForTheProbes(t *testing.T) {
	got, want := suspicion(answered(Agreed)).Sub(start), quick-ProbeTime
	if got < want-10*time.Millisecond || got > want {
		t.Errorf("suspected after %v, want %v", got, want)
	}
}

func TestBrakesOfAWatch(t *testing.T) {
	unanswered := &Watch{Timeout: quick}
	unanswered.Start(start)
	for want, w := range map[timing.Brake]*Watch{
		timing.BrakeNoReply:     unanswered,
		timing.BrakeUnscheduled: answered(Agreed | Unscheduled),
		timing.BrakePeer:        answered(0),
	} {
		if got := w.Brake(start); got != want {
			t.Errorf("got the brake %q, want %q", got, want)
		}
		if at := suspicion(w); at != 0 {
			t.Errorf("%s: suspected after %v, want never", want, at.Sub(start))
		}
	}
}

func TestALongSilenceIsLeftToVRRP(t *testing.T) {
	w := answered(Agreed)
	suspicion(w)
	if late := start.Add(quick + armedFor + time.Millisecond); w.Suspects(late) {
		t.Error("still suspected when VRRP's timer is near")
	}
}

func TestAStallOfTheBackupIsOneMiss(t *testing.T) {
	w, resumed := answered(Agreed), start.Add(time.Second)
	w.Poll(resumed)
	if w.Suspects(resumed) {
		t.Error("suspected after one unanswered poll")
	}
}

func TestAnySignOfLifeRestartsTheCount(t *testing.T) {
	w := answered(Agreed)
	first := suspicion(w)
	w.Heard()
	if got := suspicion(w).Sub(first); got < quick-ProbeTime-PollEvery(quick) {
		t.Errorf("suspected again after %v", got)
	}
}

func TestTheLANIsCheckedOnceASecond(t *testing.T) {
	w := answered(Agreed)
	first := suspicion(w)
	w.Checked(first)
	if got := suspicion(w).Sub(first); got < recheckAfter {
		t.Errorf("the next check is due after %v, want %v", got, recheckAfter)
	}
}

func TestHolderSendsHeartbeatsOnlyWhileItMissesPolls(t *testing.T) {
	var h Heartbeat
	h.Polled(start, (&Watch{Timeout: quick}).Poll(start))
	if got, want := h.Deadline().Sub(start), HeartbeatAfter(quick); got != want {
		t.Errorf("the first heartbeat is due after %v, want %v", got, want)
	}
	var last vrrp.Instant
	var lost []time.Duration
	for ; h.Deadline() != 0 && last < start.Add(time.Minute); h.Beat(last) {
		last = h.Deadline()
		if h.LostBackup(last) {
			lost = append(lost, last.Sub(start))
		}
	}
	if got := last.Sub(start); got < quick+armedFor || got > 4*time.Second {
		t.Errorf("the heartbeats end after %v, want them to outlast the backup's suspicion", got)
	}
	if len(lost) != 1 || lost[0] < quick-ProbeTime || lost[0] > quick-ProbeTime*3/4 {
		t.Errorf("the backup is lost after %v, want once, when it begins to probe", lost)
	}
}

package reassign

import (
	"fmt"
	"net/netip"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/internal/cloud/provider"
)

var vip = netip.MustParseAddr("10.0.0.100")

// drive runs a holder for a while, and returns its actions. moved answers each move.
func drive(pace, length time.Duration, give bool, moved func(*Move) error) (out []Action) {
	m := New(Config{Addresses: []netip.Addr{vip}, Pace: pace, Steady: time.Second, Switch: 90 * time.Second})
	m.Self("here")
	m.Members([]Member{{Name: "lb2", Target: "there", Heard: true, Ready: true, Able: true}})
	m.Hold(time.Second, true, false)
	if give {
		m.Give(time.Second, &m.members[0])
	}
	at := provider.Target("here")
	for now := time.Second; now < length; now += tick {
		for _, a := range m.Flush(now) {
			out = append(out, a)
			switch a := a.(type) {
			case *Move:
				err := moved(a)
				if m.Moved(now, a.ID, err); err == nil {
					at = a.To
				}
			case *Read:
				m.Found(now, a.ID, []provider.Place{{Address: vip, At: at, Known: true}}, nil)
			case *Yield:
				m.Hold(now, false, true)
			}
		}
	}
	return out
}

func count[T any](actions []Action) (n int) {
	for _, a := range actions {
		if _, ok := a.(*T); ok {
			n++
		}
	}
	return n
}

func TestAPlannedMoveRetriesUntilItsDeadline(t *testing.T) {
	for _, c := range []struct {
		err      provider.Error
		failures int
		want     string
	}{
		{provider.Error{Kind: provider.Throttled}, 5, "6 moves, 0 back, 1 yields, 0 kept"},
		{provider.Error{Kind: provider.Busy, Partly: true}, 2, "3 moves, 0 back, 1 yields, 0 kept"},
		{provider.Error{Kind: provider.Busy, Partly: true}, 999, "20 moves, 1 back, 0 yields, 1 kept"},
		{provider.Error{Kind: provider.Throttled, Pause: 2 * time.Minute}, 1, "1 moves, 0 back, 0 yields, 1 kept"},
		{provider.Error{Kind: provider.Uncertain, IsServerError: true}, 4, "5 moves, 0 back, 1 yields, 0 kept"},
		{provider.Error{Kind: provider.Unreached, IsServerError: true}, 1, "2 moves, 0 back, 1 yields, 0 kept"},
		{provider.Error{Kind: provider.Uncertain, IsServerError: true}, 999, "20 moves, 1 back, 0 yields, 1 kept"},
		{provider.Error{Kind: provider.Uncertain, IsServerError: true, Partly: true}, 2, "3 moves, 0 back, 1 yields, 0 kept"},
		{provider.Error{Kind: provider.Uncertain, IsServerError: true, Partly: true}, 999, "3 moves, 1 back, 0 yields, 1 kept"},
		{provider.Error{Kind: provider.Uncertain}, 1, "1 moves, 1 back, 0 yields, 1 kept"},
		{provider.Error{Kind: provider.Refused}, 1, "1 moves, 0 back, 0 yields, 1 kept"},
	} {
		moves, back := 0, 0
		actions := drive(usualPace, 2*time.Minute, true, func(w *Move) error {
			if w.Member == "" {
				back++
			} else if moves++; moves <= c.failures {
				return &c.err
			}
			return nil
		})
		if got := fmt.Sprintf("%d moves, %d back, %d yields, %d kept", moves, back, count[Yield](actions), count[Kept](actions)); got != c.want {
			t.Errorf("%s %d times: %s, want %s", c.err.Kind, c.failures, got, c.want)
		}
	}
}

func TestReadsDecideAfterAServerError(t *testing.T) {
	for at, want := range map[provider.Target]string{"there": "1 moves, 1 yields, 0 kept", "": "3 moves, 0 yields, 1 kept"} {
		m := New(Config{Addresses: []netip.Addr{vip}, Pace: usualPace, Switch: 90 * time.Second})
		m.Self("here")
		m.Members([]Member{{Name: "lb2", Target: "there", Heard: true, Ready: true, Able: true}})
		m.Hold(time.Second, true, false)
		m.Give(time.Second, &m.members[0])
		var actions []Action
		for now := time.Second; now < 10*time.Second && count[Kept](actions) == 0; now += tick {
			for _, a := range m.Flush(now) {
				switch a := a.(type) {
				case *Move:
					m.Moved(now, a.ID, &provider.Error{Kind: provider.Uncertain, IsServerError: true})
					if a.Member == "" {
						continue
					}
				case *Read:
					m.Found(now, a.ID, []provider.Place{{Address: vip, At: at, Known: true}}, nil)
				}
				actions = append(actions, a)
			}
		}
		if got := fmt.Sprintf("%d moves, %d yields, %d kept", count[Move](actions), count[Yield](actions), count[Kept](actions)); got != want {
			t.Errorf("at %q: %s, want %s", at, got, want)
		}
	}
}

func TestALongIntervalSlowsAllPolls(t *testing.T) {
	if n := count[Read](drive(5*time.Minute, time.Hour, false, func(*Move) error { return nil })); n < 12 || n > 15 {
		t.Errorf("%d reads in the first hour", n)
	}
}

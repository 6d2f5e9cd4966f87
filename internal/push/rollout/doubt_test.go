package rollout

import (
	"testing"
	"time"
)

// A problem that appears just before the end of the watch extends it until it is known whether the
// problem lasts. An intermittent problem does not delay the push forever.
func TestPendingProblemExtendsTheWatch(t *testing.T) {
	for name, c := range map[string]struct {
		until time.Duration // doubts are reported until then
		kept  time.Duration // when the version should be kept, approximately
	}{
		"nothing is wrong":  {0, 5 * time.Second},
		"it is over soon":   {6 * time.Second, 7 * time.Second},
		"it comes and goes": {time.Hour, 5*time.Second + Silence},
	} {
		m := New(Plan{Steps: [][]string{{"a"}}, Watch: 5 * time.Second}, Trying, "", 0)
		runs, kept := false, time.Duration(0)
		for now := time.Duration(0); kept == 0 && now < time.Minute; now += 100 * time.Millisecond {
			events := []Event{Report{Node: "a", Asked: now, Runs: runs}, Tick{}}
			if now > 4*time.Second && now < c.until {
				events = append(events, Doubt{})
			}
			for _, e := range events {
				for _, a := range m.Step(now, e) {
					switch a := a.(type) {
					case ToApply:
						runs = true
					case ToWrite:
						if a.Phase == Keeping && kept == 0 {
							kept = now
						}
					case ToGoBack:
					}
				}
			}
		}
		if kept < c.kept-300*time.Millisecond || kept > c.kept+600*time.Millisecond {
			t.Errorf("%s: it is kept after %s, not %s", name, kept, c.kept)
		}
	}
}

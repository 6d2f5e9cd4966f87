package e2e

import (
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab"
)

// needsIdleMachine fails a test that .ci/test runs among the labs that only wait for events.
func needsIdleMachine(t *testing.T) {
	t.Helper()
	if os.Getenv("KEEPMESH_BUSY") != "" {
		t.Fatal("this test measures time, but runs on a busy machine; tag it idle in .ci/labs")
	}
}

// measurement is a duration that a lab has observed.
type measurement struct {
	value time.Duration
	// periods are the times that make up value, on the lab's clock. Only a stall in one of them can lengthen it.
	periods []lab.Interval
	// isLongest means that value is the longest of the periods, so that each of them must meet the limit.
	isLongest bool
}

// elapsed measures the time between two readings of the lab's clock.
func elapsed(from, to time.Duration) measurement {
	return measurement{value: to - from, periods: []lab.Interval{{From: from, To: to}}}
}

// unheld measures the total time in which a prober found no holder.
func unheld(r lab.Report) measurement {
	hasHolder := func(i lab.Interval) bool { return len(i.Hosts) > 0 }
	return measurement{value: time.Duration(r.NoneMS) * time.Millisecond, periods: slices.DeleteFunc(slices.Clone(r.Intervals), hasHolder)}
}

// longestOutage measures the longest time in which a prober's client reached nobody.
func longestOutage(r lab.Report) measurement { return longestOf(r.Outages) }

func longestOf(periods []lab.Interval) measurement {
	m := measurement{periods: periods, isLongest: true}
	for _, p := range periods {
		m.value = max(m.value, p.Length())
	}
	return m
}

// atMost fails a test if a measurement exceeds its limit. If stalls of the machine explain the excess, it
// marks the test for one repeat. It then ends the test, so that the repeat can hide no other failure.
func atMost(t *testing.T, m measurement, limit time.Duration, format string, args ...any) {
	t.Helper()
	needsIdleMachine(t)
	if m.value <= limit {
		return
	}
	isFirstFailure := !t.Failed()
	t.Errorf("%s, want at most %s: %s", m.value, limit, fmt.Sprintf(format, args...))
	time.Sleep(2 * stallPoll) // the monitor records a stall after its end
	if stalled := machineStalls().excuse(m, limit); stalled > 0 && isFirstFailure {
		markForRepeat(t, stalled)
		t.FailNow()
	}
}

// neverUnheld fails the test if a prober has found no holder at some time.
func (w *world) neverUnheld(r lab.Report, what string) {
	w.t.Helper()
	atMost(w.t, unheld(r), 0, "%s:\n%s", what, r)
}

func TestOnlyAStallThatExplainsTheExcessExcusesIt(t *testing.T) {
	const ms = time.Millisecond
	var monitor stallMonitor
	monitor.record(5000*ms, 200*ms)
	monitor.record(6000*ms, 100*ms)
	elsewhere := lab.Report{NoneMS: 60, Intervals: []lab.Interval{{Hosts: []string{"n1"}, To: 9000 * ms}, {From: 9000 * ms, To: 9060 * ms}}}
	twoGaps := longestOf([]lab.Interval{{From: 4500 * ms, To: 5500 * ms}, {From: 7000 * ms, To: 7900 * ms}})
	for name, c := range map[string]struct {
		measured    measurement
		limit, want time.Duration
	}{
		"it covers the excess":          {elapsed(4500*ms, 5500*ms), 800 * ms, 200 * ms},
		"it is too short":               {elapsed(4500*ms, 5500*ms), 799 * ms, 0},
		"two stalls add up":             {elapsed(4500*ms, 6500*ms), 1700 * ms, 300 * ms},
		"it was earlier":                {elapsed(7000*ms, 8000*ms), 990 * ms, 0},
		"it was later":                  {elapsed(3000*ms, 4000*ms), 990 * ms, 0},
		"it explains the only long gap": {twoGaps, 900 * ms, 200 * ms},
		"another gap is too long":       {twoGaps, 850 * ms, 0},
		"the address was held in it":    {unheld(elsewhere), 50 * ms, 0},
	} {
		if got := monitor.excuse(c.measured, c.limit); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

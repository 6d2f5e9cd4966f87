package e2e

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmesh/keepmesh/lab"
)

// stallPoll is how often the machine is checked for a stall.
const stallPoll = 20 * time.Millisecond

// timingMargin is how much longer than expected an outage may last in a lab. A longer delay of the
// machine can fail that lab by itself.
const timingMargin = 50 * time.Millisecond

// machineStall is a period of more than timingMargin in which this process or a processor did not run.
type machineStall struct {
	end    time.Duration // on the lab's clock
	length time.Duration
}

// stallMonitor records the stalls of this machine.
type stallMonitor struct {
	mu     sync.Mutex
	stalls []machineStall
}

// machineStalls returns the monitor, which runs from the first call until the process exits.
var machineStalls = sync.OnceValue(func() *stallMonitor {
	m := &stallMonitor{}
	go m.run()
	return m
})

func (m *stallMonitor) run() {
	last := lab.Now()
	lastStolen := readStolenTimes()
	for {
		time.Sleep(stallPoll)
		now := lab.Now()
		stolen := readStolenTimes()
		m.record(now, max(now-last-stallPoll, largestIncrease(lastStolen, stolen)))
		last, lastStolen = now, stolen
	}
}

// record notes a delay that has just ended, if it is long enough to count as a stall.
func (m *stallMonitor) record(now, delay time.Duration) {
	if delay <= timingMargin {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.stalls = append(m.stalls, machineStall{end: now, length: delay})
}

// longestSince returns the longest stall that ended after the given time, or 0.
func (m *stallMonitor) longestSince(begin time.Duration) (longest time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, s := range m.stalls {
		if s.end > begin {
			longest = max(longest, s.length)
		}
	}
	return longest
}

// excuse returns the length of the stalls that overlap a measurement, or 0 if that is less than its excess.
func (m *stallMonitor) excuse(measured measurement, limit time.Duration) (stalled time.Duration) {
	isUnexplained := func(p lab.Interval) bool { return p.Length() > limit && m.excuse(elapsed(p.From, p.To), limit) == 0 }
	if measured.isLongest && slices.ContainsFunc(measured.periods, isUnexplained) {
		return 0
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, s := range m.stalls {
		// The monitor knows the time of a stall only to within one poll.
		overlaps := func(p lab.Interval) bool { return s.end-s.length-stallPoll < p.To && s.end+stallPoll > p.From }
		if slices.ContainsFunc(measured.periods, overlaps) {
			stalled += s.length
		}
	}
	if stalled < measured.value-limit {
		return 0
	}
	return stalled
}

// markForRepeat makes .ci/test run a failed test once more.
func markForRepeat(t *testing.T, stalled time.Duration) {
	t.Attr("stall", fmt.Sprintf("%d ms", stalled.Milliseconds()))
}

// noteStalls marks a lab for a repeat if it fails by a timeout, and the machine has a long stall from now on.
func noteStalls(t *testing.T) {
	monitor, begin := machineStalls(), lab.Now()
	t.Cleanup(func() {
		if stall := monitor.longestSince(begin); t.Failed() && excusesTimeout(stall, t) {
			markForRepeat(t, stall)
		}
	})
}

// timedOut has the names of the tests in which a wait of many seconds has expired before
// any other failure.
var timedOut sync.Map

func noteTimeout(t *testing.T) {
	if !t.Failed() {
		timedOut.Store(t.Name(), true)
	}
}

// excusesTimeout reports whether a wait of a test or of its steps has expired, and a stall is long enough
// to explain that.
func excusesTimeout(stall time.Duration, t *testing.T) bool {
	for name := range timedOut.Range {
		if strings.HasPrefix(fmt.Sprint(name, "/"), t.Name()+"/") {
			return stall >= 2*time.Second
		}
	}
	return false
}

// watchedDeadline notes a timeout when a wait sees it. Most deadlines expire unseen, after their wait.
type watchedDeadline struct {
	context.Context
	t *testing.T
}

func (d watchedDeadline) Err() error {
	err := d.Context.Err()
	if errors.Is(err, context.DeadlineExceeded) {
		noteTimeout(d.t)
	}
	return err
}

func readStolenTimes() []time.Duration {
	text, _ := os.ReadFile("/proc/stat") // without it, only the delays of this process count
	return stolenTimes(string(text))
}

// stolenTimes returns how long a hypervisor has withheld each processor, from the text of /proc/stat.
func stolenTimes(stat string) (times []time.Duration) {
	const stealField = 8
	const tick = 10 * time.Millisecond
	for line := range strings.Lines(stat) {
		if !strings.HasPrefix(line, "cpu") {
			break
		}
		fields := strings.Fields(line)
		if fields[0] == "cpu" || len(fields) <= stealField {
			continue
		}
		ticks, _ := strconv.ParseInt(fields[stealField], 10, 64) // the kernel writes a number
		times = append(times, time.Duration(ticks)*tick)
	}
	return times
}

func largestIncrease(before, after []time.Duration) (largest time.Duration) {
	for n := range min(len(before), len(after)) {
		largest = max(largest, after[n]-before[n])
	}
	return largest
}

func TestOnlyLongAndRecentDelaysAreStalls(t *testing.T) {
	before := stolenTimes("cpu  9 0 9 9 0 0 0 30 0 0\ncpu0 9 0 9 9 0 0 0 10 0 0\ncpu1 9 0 9 9 0 0 0 20 0 0\nintr 1 2 3 4 5 6 7 8 9\n")
	if want := []time.Duration{100 * time.Millisecond, 200 * time.Millisecond}; !slices.Equal(before, want) {
		t.Fatalf("got the stolen times %v, want %v", before, want)
	}
	var m stallMonitor
	m.record(1*time.Second, time.Second)
	m.record(3*time.Second, largestIncrease(before, []time.Duration{110 * time.Millisecond, 350 * time.Millisecond}))
	m.record(5*time.Second, timingMargin)
	for begin, want := range map[time.Duration]time.Duration{0: time.Second, 2 * time.Second: 150 * time.Millisecond, 4 * time.Second: 0} {
		if got := m.longestSince(begin); got != want {
			t.Errorf("got a stall of %s since %s, want %s", got, begin, want)
		}
	}
}

func TestOnlyALongStallExcusesATimeout(t *testing.T) {
	defer timedOut.Delete(t.Name())
	synctest.Test(t, func(t *testing.T) {
		const short, long = 1900 * time.Millisecond, 2 * time.Second
		ctx := deadline(t, waitTimeout)
		<-ctx.Done()
		if excusesTimeout(long, t) {
			t.Error("an unused deadline counts as a timeout")
		}
		if ctx.Err() == nil || excusesTimeout(short, t) || !excusesTimeout(long, t) {
			t.Error("after a timeout, a long stall must be the only excuse")
		}
	})
}

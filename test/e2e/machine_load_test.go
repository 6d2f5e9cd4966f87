package e2e

import (
	"os"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// Labs differ tenfold in their use of the CPUs, and expensive ones often start together. A fixed
// number of parallel labs therefore saturates the machine at times, which delays the daemons of all.
const (
	// minSpareCPU is the share of the processors' time that must be unused before a lab starts.
	minSpareCPU = 0.25
	// loadWindow is how long that share is measured.
	loadWindow = 250 * time.Millisecond
	// maxAdmissionWait bounds the wait of the lab that is next, because a running lab may itself wait
	// for a second one.
	maxAdmissionWait = 30 * time.Second
)

// admission delays the start of labs while the machine is busy.
type admission struct {
	// spareCPU measures the unused share of the processors' time for loadWindow.
	spareCPU func() float64
	// minLabs run whatever the load is, so that other work on the machine cannot stop the tests.
	minLabs int32

	turn    sync.Mutex // labs wait one at a time, so that each measurement includes the previous lab
	running atomic.Int32
}

var labAdmission = &admission{spareCPU: measureSpareCPU, minLabs: int32(2 * runtime.GOMAXPROCS(0))}

// admit waits until another lab may start. The caller calls leave when that lab has ended.
func (a *admission) admit() (leave func()) {
	a.turn.Lock()
	defer a.turn.Unlock()
	for began := time.Now(); time.Since(began) < maxAdmissionWait; {
		if a.running.Load() < a.minLabs || a.spareCPU() >= minSpareCPU {
			break
		}
	}
	a.running.Add(1)
	return func() { a.running.Add(-1) }
}

func measureSpareCPU() float64 {
	before, _ := os.ReadFile("/proc/stat") // without it, the machine counts as idle
	time.Sleep(loadWindow)
	after, _ := os.ReadFile("/proc/stat")
	return spareShare(string(before), string(after))
}

// spareShare returns the share of the time between two texts of /proc/stat that a lab could have used.
func spareShare(before, after string) float64 {
	spareBefore, totalBefore := cpuTicks(before)
	spareAfter, totalAfter := cpuTicks(after)
	if totalAfter <= totalBefore {
		return 1
	}
	return float64(spareAfter-spareBefore) / float64(totalAfter-totalBefore)
}

// cpuTicks sums up the first line of /proc/stat. Niced work is spare, because it yields to the labs.
func cpuTicks(stat string) (spare, total int64) {
	const niceField, idleField, iowaitField, stealField = 2, 4, 5, 8
	line, _, _ := strings.Cut(stat, "\n")
	for n, field := range strings.Fields(line) {
		if n == 0 || n > stealField {
			continue // the name, and the time of guests, which the other fields include
		}
		ticks, _ := strconv.ParseInt(field, 10, 64) // the kernel writes a number
		total += ticks
		if n == niceField || n == idleField || n == iowaitField {
			spare += ticks
		}
	}
	return spare, total
}

func TestIdleAndNicedTimeAreSpare(t *testing.T) {
	const before = "cpu  10 10 10 10 10 10 10 10 10 10\ncpu0 1 1 1 1 1 1 1 1 1 1\n"
	const after = "cpu  50 20 30 20 15 10 20 15 40 10\ncpu0 2 2 2 2 2 2 2 2 2 2\n"
	if got := spareShare(before, after); got != 0.25 {
		t.Errorf("got a spare share of %v, want 0.25", got)
	}
}

func TestLabsWaitWhileTheMachineIsBusy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var busyUntil time.Time
		a := &admission{minLabs: 1, spareCPU: func() float64 {
			time.Sleep(loadWindow)
			if time.Now().Before(busyUntil) {
				return 0
			}
			return 1
		}}
		for _, c := range []struct {
			name       string
			busy, want time.Duration
		}{
			{"the first lab", time.Hour, 0},
			{"a lab on a busy machine", 3 * time.Second, 3 * time.Second},
			{"a lab on a machine that stays busy", time.Hour, maxAdmissionWait},
		} {
			began := time.Now()
			busyUntil = began.Add(c.busy)
			defer a.admit()()
			if got := time.Since(began); got != c.want {
				t.Errorf("%s waits for %s, want %s", c.name, got, c.want)
			}
		}
	})
}

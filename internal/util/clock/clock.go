// Package clock provides deadlines that changes of the wall clock do not affect. They use
// CLOCK_BOOTTIME, which never jumps and keeps running while the machine is suspended. That clock
// restarts at boot, so a deadline from an earlier boot falls back to the wall clock.
//
// Clocks are not comparable between nodes, so nodes exchange remaining durations instead.
package clock

import (
	"context"
	"os"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// Time is an instant on both the boot clock and the wall clock.
type Time struct {
	Boot  string        // the kernel's boot ID
	Since time.Duration // time since boot
	Wall  time.Time
}

// Now reads the boot ID, the time since boot and the wall clock.
func Now() Time { return Time{Boot: bootID(), Since: SinceBoot(), Wall: time.Now().Round(0)} }

// SinceBoot reads CLOCK_BOOTTIME. It is a variable because that clock does not follow virtual time
// in tests. Only tests and package lab/virtual assign it.
var SinceBoot = func() time.Duration {
	var ts unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_BOOTTIME, &ts) // always exists
	return time.Duration(ts.Nano())
}

// Wait sleeps for d, and returns false if the context ends first.
func Wait(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}

var bootID = sync.OnceValue(func() string {
	id, _ := os.ReadFile("/proc/sys/kernel/random/boot_id")
	return strings.TrimSpace(string(id))
})

// Deadline is a point in time that can be stored. Within one boot it ignores changes of the wall
// clock.
type Deadline struct {
	Boot    string        `json:"boot"`
	Since   time.Duration `json:"since_boot_ns"`
	Wall    time.Time     `json:"at"`
	Written time.Time     `json:"written"` // when it was set: a wall clock that is earlier cannot be trusted
}

// In returns the deadline that is wait after t.
func (t Time) In(wait time.Duration) Deadline {
	return Deadline{Boot: t.Boot, Since: t.Since + wait, Wall: t.Wall.Add(wait), Written: t.Wall}
}

// Left returns the time until the deadline. After a reboot it uses the wall clock, and returns 0 if
// that is evidently wrong.
func (d Deadline) Left(now Time) time.Duration {
	if d.Boot == now.Boot {
		return d.Since - now.Since
	}
	if now.Wall.Before(d.Written) {
		return 0
	}
	return d.Wall.Sub(now.Wall)
}

// Passed reports whether the deadline has been reached.
func (d Deadline) Passed(now Time) bool { return d.Left(now) <= 0 }

// LeftAnew is like Left, for periods that must not end early. If the wall clock is wrong after a
// reboot, the period starts again.
func (d Deadline) LeftAnew(now Time) time.Duration {
	if d.Boot != now.Boot && now.Wall.Before(d.Written) {
		return d.Wall.Sub(d.Written)
	}
	return d.Left(now)
}

const unsteady = time.Second // a smaller shift between the two clocks is measurement noise

// At returns the deadline on the current wall clock. The result is stable until that clock is set.
func (d Deadline) At(now Time) time.Time {
	at := now.Wall.Add(d.LeftAnew(now))
	if at.Sub(d.Wall).Abs() < unsteady {
		return d.Wall
	}
	return at.Round(unsteady)
}

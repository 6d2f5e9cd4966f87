package speaker

import (
	"math"
	"time"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/vrrp"
)

// clockOrigin ties the runtime's monotonic clock, which is read without a system call, to
// CLOCK_MONOTONIC.
type clockOrigin struct {
	at   vrrp.Instant
	time time.Time
}

var origin = readOrigin(monotonic)

// originReadings is enough for one of them to be undisturbed on a busy host.
const originReadings = 16

// readOrigin reads both clocks several times, and keeps the quickest reading. A pause between the two
// would put Now behind the kernel's timers for the life of the process, and the loop would spin
// before each deadline.
func readOrigin(kernel func() vrrp.Instant) (best clockOrigin) {
	shortest := time.Duration(math.MaxInt64)
	for range originReadings {
		began := time.Now()
		reading := clockOrigin{at: kernel(), time: time.Now()}
		if took := reading.time.Sub(began); took < shortest {
			best, shortest = reading, took
		}
	}
	return best
}

func monotonic() vrrp.Instant {
	var ts unix.Timespec
	// Cannot fail: the clock exists on every kernel that Go supports.
	_ = unix.ClockGettime(unix.CLOCK_MONOTONIC, &ts)
	return vrrp.Instant(ts.Nano())
}

// Now is CLOCK_MONOTONIC, to within a microsecond.
func Now() vrrp.Instant { return origin.at.Add(time.Since(origin.time)) }

package speaker

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
)

func TestPauseAtStartupDoesNotShiftTheClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		boot := time.Now()
		readings := 0
		got := readOrigin(func() vrrp.Instant {
			at := vrrp.Instant(time.Since(boot))
			readings++
			if readings != 3 {
				time.Sleep(4 * time.Millisecond)
			}
			return at
		})
		if lag := got.time.Sub(boot) - time.Duration(got.at); lag != 0 {
			t.Errorf("the clock is %s behind the kernel's", lag)
		}
	})
}

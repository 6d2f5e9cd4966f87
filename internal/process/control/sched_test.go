package control

import (
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/internal/lan/hostprobe"
)

// Otherwise each probe of a silent host would be repeated, as after a stall.
func TestTimerSlackIsNotTakenForAStall(t *testing.T) {
	const runtimeSlack = time.Millisecond
	if late := relaxedSlack + runtimeSlack; late >= hostprobe.MaxLateness {
		t.Errorf("a timer may be %s late, but a probe allows only %s", late, hostprobe.MaxLateness)
	}
}

package operator

import (
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/client"
)

func TestMaintenanceFlagFollowsTheState(t *testing.T) {
	play(t, []int{200, 100}, func(w *world) {
		lb1 := w.node("lb1")
		expect := func(step string, want bool) {
			if got := lb1.op.set.Maintenance.IsOn(w.clock()); got != want {
				t.Errorf("%s: the flag is %v", step, got)
			}
		}
		expect("at first", false)
		if _, err := lb1.maintenance(client.Maintenance{On: true, For: time.Minute}); err != nil {
			t.Fatal(err)
		}
		expect("in maintenance", true)
		lb1.op.Close()
		lb1.start()
		expect("after a restart", true)
		time.Sleep(time.Minute)
		expect("after its expiry", false)
	})
}

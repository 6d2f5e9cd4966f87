package vrrpd

import (
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
)

func TestScriptThatCausesRepairsBacksOff(t *testing.T) {
	var r rerun
	began := vrrp.Instant(time.Hour)
	now, runs := began, 0
	for ; now.Sub(began) < 10*time.Minute; now = now.Add(rerunDelay / 2) {
		r.schedule(now)
		if r.isDue(now) {
			runs++
		}
	}
	if runs < 20 || runs > 30 {
		t.Errorf("%d runs in ten minutes", runs)
	}
	now = r.at
	r.isDue(now)
	for range 2 {
		now = now.Add(2 * repairWindow)
		r.schedule(now)
		if r.isDue(now) || !r.isDue(now.Add(rerunDelay)) || r.count != 1 {
			t.Errorf("after a quiet time: %+v", r)
		}
	}
}

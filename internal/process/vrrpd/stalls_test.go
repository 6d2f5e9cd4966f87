package vrrpd

import (
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/settings"
	"github.com/keepmesh/keepmesh/vrrp"
)

func TestStallIsDetectedBetweenTwoAdverts(t *testing.T) {
	var reportedStalls []ipc.Stall
	w := stallWatch{send: func(m *ipc.Message) { reportedStalls = append(reportedStalls, *m.Stall) }}
	cfg := settings.VRRP{Mesh: true, Instances: []*settings.Instance{{Policy: config.PolicyQuorum}}}
	cfg.Router.Instances = []vrrp.InstanceConfig{{AdvertInterval: time.Second, DownTimerAdverts: 3}}
	now := vrrp.Instant(time.Hour)
	w.update(now, &cfg)
	after := func(d time.Duration) {
		now = now.Add(d)
		w.observe(now, 0)
	}
	for range 10 {
		after(stallCheckInterval + 20*time.Millisecond) // as late as on any busy machine
	}
	after(stallCheckInterval + 700*time.Millisecond)
	after(stallCheckInterval + 5*time.Second)
	w.excuse(now)
	after(stallCheckInterval + 600*time.Millisecond) // caused by a drill
	if len(reportedStalls) != 2 || reportedStalls[0].For != 700*time.Millisecond || reportedStalls[0].Over || reportedStalls[1].For != 5*time.Second || !reportedStalls[1].Over {
		t.Errorf("reported %+v", reportedStalls)
	}
	// Stalls need no monitoring where VRRP's timers decide.
	cfg.Instances[0] = &settings.Instance{Policy: config.PolicyAvailability}
	if w.update(now, &cfg); w.next != 0 {
		t.Error("stalls are still monitored")
	}
}

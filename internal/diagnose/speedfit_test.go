package diagnose

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
)

func TestSpeedThatDoesNotFitIsReported(t *testing.T) {
	for speed, want := range map[string]bool{"0.1": true, "2": false} {
		in, lb1, _, _ := leasedCluster()
		lb1.Instances[0].Speed = speed
		lb1.Pace = &status.Pace{Cause: &status.Standstill{MS: 220}}
		lb1.Voters[2].TripMS = 30
		got := fmt.Sprint(Assemble(*in).Alarms)
		for _, text := range []string{"lb1 has stalled for 0.22 s", "Use at least 0.5", "lb3 is too far from lb1"} {
			if strings.Contains(got, text) != want {
				t.Errorf("failover_speed %s: got the alarms %s, want %q among them: %t", speed, got, text, want)
			}
		}
	}
}

func TestAdviceAboutAStallCoversIt(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct {
		stall, interval time.Duration
		leased          bool
		want            string
	}{
		{1200 * ms, time.Second, true, "Use at least 2.4"},
		{1900 * ms, time.Second, true, "Use failover_speed vrrp"},
		{1900 * ms, time.Second, false, "Use failover_speed vrrp"},
		{2500 * ms, time.Second, true, "Use advert_int 2 with failover_speed vrrp"},
		{4000 * ms, 4 * time.Second, true, "Use failover_speed vrrp"},
		{5500 * ms, 4 * time.Second, true, "no setting covers"},
		{5500 * ms, 4 * time.Second, false, "Use at least 11.0"},
		{5500 * ms, time.Second, false, "Use advert_int 3 with failover_speed vrrp"},
	} {
		n := &status.Node{Pace: &status.Pace{Cause: &status.Standstill{MS: c.stall.Milliseconds()}}}
		if got := fmt.Sprint(SpeedMisfits(n, "2", c.interval, 3*c.interval, c.leased)); !strings.Contains(got, c.want) {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}

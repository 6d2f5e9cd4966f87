package diagnose

import (
	"fmt"
	"strings"
	"testing"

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

func TestAdvisedSpeedIsOneThatTheParserAccepts(t *testing.T) {
	in, lb1, _, _ := leasedCluster()
	lb1.Instances[0].Speed = "2"
	lb1.Pace = &status.Pace{Cause: &status.Standstill{MS: 2500}}
	if got := fmt.Sprint(Assemble(*in).Alarms); !strings.Contains(got, "Use failover_speed vrrp") {
		t.Errorf("got %s", got)
	}
}

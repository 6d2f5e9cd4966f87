package meshspeaker

import (
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/succession"
)

func TestRecoveredBackupWaitsOnlyForAnOlderVacancy(t *testing.T) {
	recovered := vrrp.Instant(time.Minute)
	v := vacancy{recoveredAt: recovered, since: recovered.Add(100 * time.Millisecond)}
	if got, want := v.begin(recovered.Add(-time.Second)), recovered.Add(succession.RecoveryGrace); got != want {
		t.Errorf("the holder resigned before the recovery: got %v, want %v", got, want)
	}
	if got := v.begin(recovered.Add(90 * time.Millisecond)); got != v.since {
		t.Errorf("the holder resigned after the recovery: got %v, want %v", got, v.since)
	}
}

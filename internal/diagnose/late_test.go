package diagnose

import (
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
)

func TestFrozenHolderIsNotMerelyLate(t *testing.T) {
	for name, c := range map[string]struct {
		state     string        // of the queried node, for the last second
		priority  int           // of the last advert of lb1
		advertAge time.Duration // of that advert
		reportAge time.Duration // of the last gossip of lb1
		staysLate bool
	}{
		"it fell silent and was replaced": {"MASTER", 150, 4 * time.Second, 5 * time.Second, false},
		"it has not been replaced":        {"BACKUP", 150, 2 * time.Second, 5 * time.Second, true},
		"it resigned":                     {"MASTER", 0, 2 * time.Second, 5 * time.Second, true},
		"it still advertises":             {"MASTER", 150, time.Second / 2, 5 * time.Second, true},
		"it has gossiped since":           {"MASTER", 150, 4 * time.Second, time.Second / 2, true},
	} {
		in := three()
		own, lb1 := &in.Self.Instances[0], &in.Others[1]
		in.Now, in.Self.AsOf = now, now
		own.State, own.Since = c.state, now.Add(-time.Second)
		own.Heard = []ipc.Heard{{Source: "10.0.0.1", Wire: "lan", Priority: c.priority, AgeMS: c.advertAge.Milliseconds()}}
		lb1.Live, lb1.Late, lb1.AsOf, lb1.Signs.Port = false, true, now.Add(-c.reportAge), status.Answers
		if in.DiscountReplacedHolders(); lb1.Late != c.staysLate {
			t.Errorf("%s: Late = %v, want %v", name, lb1.Late, c.staysLate)
		}
	}
}

package diagnose

import (
	"fmt"
	"math"
	"slices"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/vrrp/lease"
	"github.com/keepmesh/keepmesh/vrrp/timing"
)

// SpeedMisfits returns what speaks against a failover_speed in seconds on a node: its recorded stalls
// and, if the instance needs a lease, its distance from the voters.
func SpeedMisfits(n *status.Node, speed timing.Speed, leased bool) (out []string) {
	if !speed.IsTimed() || speed == timing.SpeedQuick {
		return nil
	}
	if n.Pace != nil && n.Pace.Cause != nil && n.Pace.Cause.MS > speed.Tolerance().Milliseconds() {
		stall := float64(n.Pace.Cause.MS) / 1000
		out = append(out, fmt.Sprintf("%s has stalled for %.2f s, which is too long for failover_speed %s. Use at least %.1f to avoid needless failovers.",
			n.Name, stall, speed, math.Ceil(stall*20)/10))
	}
	// A claim has the time that is left when the promises have ended.
	maxTrip := speed.Time() - lease.Promise(speed.Lease())
	for _, v := range n.Voters {
		if leased && v.TripMS > maxTrip.Milliseconds() {
			out = append(out, fmt.Sprintf("Voter %s is too far from %s for failover_speed %s, which allows a round trip of %v. Failovers will take longer.",
				v.Node, n.Name, speed, maxTrip))
		}
	}
	return out
}

// speedMisfits reports the SpeedMisfits of all nodes. They are only advice, because a stall stays on
// record for months.
func (c *alarmList) speedMisfits(in *Input) {
	for _, n := range append([]status.Node{in.Self}, in.Others...) {
		var texts []string
		for k := range n.Instances {
			i := &n.Instances[k]
			texts = append(texts, SpeedMisfits(&n, timing.Speed(i.Speed), i.TermMS > 0)...)
		}
		slices.Sort(texts)
		for _, text := range slices.Compact(texts) {
			c.add(status.OfMesh, "", "%s", text).because(status.CauseSpeedMisfit).as(status.Advice)
		}
	}
}

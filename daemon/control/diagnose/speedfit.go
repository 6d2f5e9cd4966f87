package diagnose

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/vrrp/lease"
	"github.com/keepmesh/keepmesh/vrrp/timing"
)

// SpeedMisfits returns what speaks against a failover_speed in seconds on a node: its recorded stalls
// and, if the instance needs a lease, its distance from the voters. limit is a time that the parser accepts for it.
func SpeedMisfits(n *status.Node, speed timing.Speed, limit time.Duration, leased bool) (out []string) {
	if !speed.IsTimed() || speed == timing.SpeedQuick {
		return nil
	}
	if n.Pace != nil && n.Pace.Cause != nil && n.Pace.Cause.MS > speed.Tolerance().Milliseconds() {
		stall := float64(n.Pace.Cause.MS) / 1000
		needed, advice := math.Ceil(stall*20)/10, "failover_speed vrrp"
		if needed <= limit.Seconds() {
			advice = fmt.Sprintf("at least %.1f", needed)
		}
		out = append(out, fmt.Sprintf("%s has stalled for %.2f s, or was cut off for that time. That is too long for failover_speed %s. Use %s to avoid needless failovers.",
			n.Name, stall, speed, advice))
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
			texts = append(texts, SpeedMisfits(&n, timing.Speed(i.Speed), speedLimit(i), i.TermMS > 0)...)
		}
		slices.Sort(texts)
		for _, text := range slices.Compact(texts) {
			c.add(status.OfMesh, "", "%s", text).because(status.CauseSpeedMisfit).as(status.Advice)
		}
	}
}

// speedLimit returns a failover_speed that the parser accepts for an instance at any priority: its
// timeout without the skew.
func speedLimit(i *ipc.InstanceStatus) time.Duration {
	adverts := i.DownMS / max(cmp.Or(i.LearntMS, i.AdvertMS), 1)
	return time.Duration(adverts*i.AdvertMS) * time.Millisecond
}

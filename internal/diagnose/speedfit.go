package diagnose

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/fencing/lease"
	"github.com/keepmesh/keepmesh/internal/fencing/timing"
)

// SpeedMisfits returns what speaks against a failover_speed in seconds on a node: its recorded stalls
// and, if the instance needs a lease, its distance from the voters. interval is the instance's advert_int,
// and limit a time that the parser accepts for it.
func SpeedMisfits(n *status.Node, speed timing.Speed, interval, limit time.Duration, leased bool) (out []string) {
	if !speed.IsTimed() || speed == timing.SpeedQuick {
		return nil
	}
	if n.Pace != nil && n.Pace.Cause != nil && n.Pace.Cause.MS > speed.Tolerance().Milliseconds() {
		stall := time.Duration(n.Pace.Cause.MS) * time.Millisecond
		out = append(out, fmt.Sprintf("%s has stalled for %.2f s, or was cut off for that time. That is too long for failover_speed %s. %s",
			n.Name, stall.Seconds(), speed, stallAdvice(stall, interval, limit, leased)))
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

// stallAdvice names a setting under which a stall moves nothing, or says that there is none.
func stallAdvice(stall, interval, limit time.Duration, leased bool) string {
	const purpose = " to avoid needless failovers."
	// A stall may begin just before a renewal, or just before an advert.
	isWithinLease := func(duration time.Duration) bool { return stall < duration-duration/lease.Renewals }
	isWithinTimer := stall < limit-interval
	long := timing.LongDuration(interval)
	needed := math.Ceil(float64(stall.Milliseconds())/50) / 10 // in seconds; see timing.Speed.Tolerance
	switch {
	case needed <= limit.Seconds() && (!leased || isWithinLease(timing.MaxShortDuration(long))):
		return fmt.Sprintf("Use at least %.1f", needed) + purpose
	case (leased && isWithinLease(long)) || (!leased && isWithinTimer):
		return "Use failover_speed vrrp" + purpose
	case leased && !isWithinLease(lease.MaxDuration):
		return "Under fencing_policy quorum no setting covers such a stall. Remove its cause, or use fencing_policy availability with a longer advert_int."
	}
	// The stall then takes less than two intervals, which both VRRP's timer and a lease outlast.
	seconds := int(stall/(2*time.Second)) + 1
	return fmt.Sprintf("Use advert_int %d with failover_speed vrrp", seconds) + purpose
}

// speedMisfits reports the SpeedMisfits of all nodes. They are only advice, because a stall stays on
// record for months.
func (c *alarmList) speedMisfits(in *Input) {
	for _, n := range append([]status.Node{in.Self}, in.Others...) {
		var texts []string
		for k := range n.Instances {
			i := &n.Instances[k]
			texts = append(texts, SpeedMisfits(&n, timing.Speed(i.Speed), time.Duration(i.AdvertMS)*time.Millisecond, speedLimit(i), i.TermMS > 0)...)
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

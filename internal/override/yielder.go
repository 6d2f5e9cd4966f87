package override

import "time"

// SettleTime is how long a holder waits before it yields a sync group. When the operator edits the group
// on all nodes at once, the gossip and the stored definition are outdated for a few seconds.
const SettleTime = 5 * time.Second

// Yielder delays the result of [Yields] for the instances that a node holds. A backup yields at once,
// which moves nothing. The zero value is ready.
type Yielder struct {
	from map[string]time.Duration // by instance, when it begins to yield
}

// Step takes the current result of Yields for self, and returns the part that applies now. The wait
// does not pass without a quorum, because the stored definition cannot be corrected then.
func (y *Yielder) Step(now time.Duration, self *Node, reasons map[string]string, hasQuorum bool) map[string]string {
	previous, out := y.from, map[string]string{}
	y.from = map[string]time.Duration{}
	for _, i := range self.Instances {
		reason, yields := reasons[i.Name]
		if !yields {
			continue
		}
		from, isKnown := previous[i.Name]
		switch {
		case !i.IsMaster:
			from = now
		case !isKnown, !hasQuorum && now < from:
			from = now + SettleTime
		}
		y.from[i.Name] = from
		if now >= from {
			out[i.Name] = reason
		}
	}
	return out
}

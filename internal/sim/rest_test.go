package sim

import (
	"fmt"
	"slices"
	"time"
)

// It comes to rest: after the last change of the faults, each address moves a few times at most, and then stays.

const (
	// maxMoves is how often a node may begin to answer for an address in one lull.
	maxMoves = 3
	// restWatch is how long an address must stay in the last lull.
	restWatch = time.Minute
)

// restTime is how long after the last change of the faults an address may still move.
func (s *site) restTime() time.Duration { return 30*time.Second + 10*s.timeout() }

// movesByEdit counts the moves of the first address from the edit until the end of its lull.
func (x *story) movesByEdit(c *Cluster) (moves int) {
	first := x.lulls[0]
	for _, t := range c.Tenures() {
		if t.Address == first.addresses[0] && t.From > x.editedAt && t.From < first.to {
			moves++
		}
	}
	return moves
}

// hasBlindLastResort reports the one exception to rest. A last resort whose port only sends, and that is cut from
// the holder in the cluster too, takes itself for the only holder. It gives the address back again and again.
func (x *story) hasBlindLastResort() bool {
	return !x.site.hasLeases() && isCut(x.cluster.routes.mesh) && slices.ContainsFunc(x.control.controllers, func(k *controller) bool {
		winner := k.requests.Combine()
		return k.portOn(x.site.advertLAN) == portFault{deaf: true} && (winner.Leaves() || len(k.yields) > 0)
	})
}

// checkYields records a router that yields its sync group at rest although it has all of it.
func (x *story) checkYields() {
	for router, k := range x.control.controllers {
		if reason, yields := k.yields["VI_1"]; yields && k.isRunning() && router != x.site.missingOn {
			x.wrongYields = []string{fmt.Sprintf("needless demotion: %s yields at %.1f s, because %s", k.Name, x.cluster.now.Seconds(), reason)}
		}
	}
}

// restless describes the first lull in which an address moved too often or too late.
func (x *story) restless(plain *Cluster) (findings []string) {
	if x.editedAt != 0 {
		if got, want := x.movesByEdit(x.cluster), x.movesByEdit(plain); got > want {
			return []string{fmt.Sprintf("no rest: an edit of the group at %.1f s causes %d moves instead of %d", x.editedAt.Seconds(), got, want)}
		}
	}
	tenures := x.cluster.Tenures()
	for _, l := range x.lulls {
		if l.mayNotRest {
			continue
		}
		for _, a := range l.addresses {
			var holders []string
			var last time.Duration
			for _, t := range tenures {
				if t.Address == a && t.From >= l.from && t.From < l.to {
					holders, last = append(holders, t.Node), t.From-l.from
				}
			}
			if len(holders) > maxMoves || last > x.site.restTime() {
				return []string{fmt.Sprintf("no rest: from %.1f s, %s moves %d times, last after %.1f s, to %v (%s)",
					l.from.Seconds(), a, len(holders), last.Seconds(), holders[:min(len(holders), 2*maxMoves)], l.faults)}
			}
		}
	}
	return nil
}

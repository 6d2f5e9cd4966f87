package override

import "time"

// GiveBackInterval is how long a last resort holds an instance before it gives it back, and the
// shortest time between two such handovers on one node.
const GiveBackInterval = 10 * time.Second

// Held is an instance that this node holds.
type Held struct {
	Name     string
	For      time.Duration // since it became MASTER
	IsRouted bool          // a cloud provider has to move its addresses before it may resign
	Requests Requests
}

// Peer is another live node's instance of the same virtual router, as gossip reports it.
type Peer struct {
	IsBackup   bool
	Priority   int  // the effective one
	HasVerdict bool // it has a fencing verdict, such as "deaf"
}

// CanTakeOver reports whether the peer is ready to hold the instance, and is no last resort itself.
func (p Peer) CanTakeOver() bool { return p.IsBackup && p.Priority > 1 && !p.HasVerdict }

// GiveBack hands over the instances that a node holds only as a last resort, as soon as another node
// can take them. With nopreempt that node would never take them by itself. The zero value is ready.
type GiveBack struct {
	next time.Duration // no handover is proposed before then
}

// Step returns the instances that should resign now, and the cause. hasBackup reports whether a [Peer]
// can take over the named instance. If a resignation fails, a later Step proposes it again.
func (g *GiveBack) Step(now time.Duration, held []Held, hasBackup func(instance string) bool) (resign []string, cause string) {
	if now < g.next {
		return nil, ""
	}
	for n := range held {
		h := &held[n]
		if h.IsRouted || h.For < h.Requests.minHold() {
			continue
		}
		if winner := h.Requests.Combine(); winner.Leaves() && hasBackup(h.Name) {
			resign = append(resign, h.Name)
			cause = winner.Cause
		}
	}
	if len(resign) > 0 {
		g.next = now + GiveBackInterval
	}
	return resign, cause
}

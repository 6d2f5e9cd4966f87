package history

import (
	"net/netip"
	"slices"
	"time"
)

// Holding is a period in which one router held an instance.
type Holding struct {
	Node string // a node's name, or the address of a router outside the cluster
	// Takeover is nil if only other evidence shows that the router held. End is nil if it has not
	// recorded an end.
	Takeover, End *Half
	// From is the time of the takeover or, without one, the best estimate. It is zero for a holding
	// that began before the record.
	From time.Time
}

// Present is the current holder according to the status. The zero value means that none is known.
type Present struct {
	Node  string
	Since time.Time // zero if unknown
	AsOf  time.Time
	// Reachable has the nodes with the instance that have not vanished. Their halves will reach the record.
	Reachable []string
}

// Join returns the successive holders of an instance, given its halves in the order of a Record.
//
// A release is paired with the same node's takeover, so the order of a release and another node's
// takeover never depends on clocks. Holders without a half are inferred from the halves of others.
func Join(halves []*Half, now Present) []Holding {
	recorded := pair(halves)
	order(recorded)
	j := joiner{out: make([]Holding, 0, len(recorded)+1)}
	for n := range recorded {
		j.inferUntil(recorded[n].Takeover)
		j.out = append(j.out, recorded[n])
	}
	j.inferUntil(nil)
	j.addPresent(now)
	return j.out
}

// sameTransition is how far apart the times in two records of one transition can be.
const sameTransition = 100 * time.Millisecond

// pair matches each node's takeovers with its releases.
func pair(halves []*Half) (out []Holding) {
	last := map[string]int{} // by node, an index of out
	for _, h := range halves {
		at, hasHeld := last[h.Node]
		isOpen := hasHeld && out[at].End == nil
		switch {
		case h.IsTakeover() && isOpen && h.At.Sub(out[at].From).Abs() <= sameTransition:
			// It was read both from the node's events and from its record.
		case h.IsTakeover():
			last[h.Node] = len(out)
			out = append(out, Holding{Node: h.Node, Takeover: h, From: h.At})
		case isOpen:
			out[at].End = h
		case !hasHeld && h.isRelease():
			last[h.Node] = len(out)
			out = append(out, Holding{Node: h.Node, End: h})
		}
	}
	return out
}

// order sorts holdings by their start. Where the clocks cannot tell two takeovers apart, the one that
// names the other as its predecessor comes second.
func order(list []Holding) {
	slices.SortStableFunc(list, func(a, b Holding) int {
		if a.From.IsZero() && b.From.IsZero() {
			return a.End.At.Compare(b.End.At)
		}
		return a.From.Compare(b.From)
	})
	for n := 1; n < len(list); n++ {
		a, b := list[n-1], list[n]
		if a.Takeover == nil || a.Node == b.Node || b.From.Sub(a.From) > margin {
			continue
		}
		followsPrevious := n > 1 && list[n-2].Node == a.Takeover.Peer
		if a.Takeover.Peer == b.Node && b.Takeover.Peer != a.Node && !followsPrevious {
			list[n-1], list[n] = b, a
		}
	}
}

// joiner adds the holders that have no takeover on record: a router outside the cluster, a node that
// died before its half was copied, and a node that was cut off and never stopped holding.
type joiner struct{ out []Holding }

// inferUntil adds the holders between the last one and the next takeover, which is nil after the last.
func (j *joiner) inferUntil(next *Half) {
	for len(j.out) > 0 {
		end := j.out[len(j.out)-1].End
		hasYielded := end != nil && end.yields() && end.Peer != ""
		if !hasYielded || (next != nil && next.At.Sub(end.At) <= margin) || !j.resume(end.Peer, end.At) {
			break
		}
	}
	if next == nil || next.Peer == "" || next.Peer == next.Node {
		return
	}
	if len(j.out) == 0 {
		j.out = append(j.out, Holding{Node: next.Peer})
		return
	}
	if since, ok := j.out[len(j.out)-1].wasFollowedBy(next); ok {
		j.resume(next.Peer, since)
	}
}

// wasFollowedBy reports whether the predecessor that a takeover names held after h, and since when.
func (h *Holding) wasFollowedBy(next *Half) (since time.Time, ok bool) {
	heard, isKnown := next.Sign()
	if !isKnown {
		heard = next.At.Add(-millis(next.SilenceMS))
	}
	switch {
	case h.Node == next.Peer:
		return since, false
	case h.End != nil && h.End.isRelease():
		return h.End.At, heard.Sub(h.End.At) > margin
	case h.Takeover != nil && h.End == nil && isAddress(next.Peer):
		return since, false // it is h's own address, whose name the successor did not know
	}
	return heard, heard.Sub(h.From) > margin
}

func isAddress(node string) bool {
	_, err := netip.ParseAddr(node)
	return err == nil
}

// resume adds a holding without a takeover. If the node's previous holding has lasted until then, its
// end belongs to the new one. It reports whether it has added one.
func (j *joiner) resume(node string, since time.Time) bool {
	if j.out[len(j.out)-1].Node == node {
		return false
	}
	next := Holding{Node: node, From: since}
	for n := len(j.out) - 1; n >= 0; n-- {
		previous := &j.out[n]
		if previous.Node != node {
			continue
		}
		if previous.End != nil && previous.End.At.After(since) {
			next.End, previous.End = previous.End, nil
		}
		break
	}
	j.out = append(j.out, next)
	return true
}

// addPresent adds the current holder, if the record does not end with it.
func (j *joiner) addPresent(now Present) {
	if now.Node == "" {
		return
	}
	if len(j.out) == 0 {
		j.out = append(j.out, Holding{Node: now.Node})
		return
	}
	last := j.out[len(j.out)-1]
	known := last.From
	if last.End != nil {
		known = last.End.At
	}
	switch {
	case now.Since.After(known) && last.Node != now.Node:
		j.resume(now.Node, now.Since)
	case now.Since.Sub(known) > margin && last.End != nil:
		j.out = append(j.out, Holding{Node: now.Node, From: now.Since})
	case last.End != nil && now.AsOf.Sub(known) > margin: // an earlier status may be out of date
		j.resume(now.Node, known)
	case last.End == nil && last.Takeover != nil && now.AsOf.Sub(known) > margin && !slices.Contains(now.Reachable, last.Node):
		j.resume(now.Node, known) // a second holder has vanished, and the first has never stopped
	}
}

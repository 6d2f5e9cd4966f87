package diagnose

import (
	"cmp"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/diagnose/history"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
	"github.com/keepmesh/keepmesh/reasoncode"
)

const brief = time.Second // a gap without a holder that is part of any failover

// Courses returns the timeline of each instance since from. It uses the history of moves and the current
// status. Periods without evidence are left out.
func Courses(s *status.Status, from time.Time, record *history.Record) []status.Course {
	instances := slices.Collect(xslices.Refs(s.Instances))
	halves, _ := halvesOf(s, record, instances, func(string) bool { return false })
	ofNodes := record.OfNodes()
	out := make([]status.Course, len(instances))
	for n, i := range instances {
		// Halves that are newer than the status would contradict it.
		known := slices.DeleteFunc(halves[n], func(h *history.Half) bool { return h.At.After(s.AsOf) })
		c := timeline{instance: i, reachable: reachableNodes(s, i), from: later(from, record.LostUntil), now: s.AsOf, ofNodes: ofNodes}
		c.build(history.Join(known, presentHolder(s, i)))
		out[n] = status.Course{Instance: i.Name, Stretches: c.within()}
	}
	return out
}

// timeline builds a Course from the holders of an instance.
type timeline struct {
	instance  *status.Instance
	reachable []string
	from, now time.Time
	ofNodes   []*history.Half
	done      []status.Stretch
}

// lastHeld returns a stretch for each unreachable node whose last report says that it holds. The
// stretch ends with that report, or with the last advert that the queried node received from it.
func (r *router) lastHeld(in *Input) (out []status.Stretch) {
	for _, v := range r.views {
		if v.node.Live || v.inst.RouterState() != ipc.Master || v.inst.Since.IsZero() {
			continue
		}
		x := status.Stretch{Node: v.node.Name, From: localTime(v.node, v.inst.Since, in.Now), To: v.node.AsOf, Why: v.inst.Reason}
		if r.self != nil {
			for _, h := range r.self.Heard {
				if h.Priority > 0 && r.sender(h) == v {
					x.To = later(x.To, in.Self.AsOf.Add(-time.Duration(h.AgeMS)*time.Millisecond))
				}
			}
		}
		out = append(out, x)
	}
	return out
}

// longestDown is the longest Active_Down_Interval of the nodes that have the instance.
func longestDown(i *status.Instance) time.Duration {
	down := i.DownMS
	for _, p := range i.Peers {
		down = max(down, p.DownMS)
	}
	return time.Duration(down) * time.Millisecond
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

// unansweredCodes are the takeovers after a query to the holder. They do not say when it failed.
var unansweredCodes = []reasoncode.Code{reasoncode.HolderUnreachable, reasoncode.HolderSilentOnLAN, reasoncode.HolderStalled}

func earlier(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}

func (c *timeline) build(holders []history.Holding) {
	for n := range holders {
		h, next := &holders[n], &history.Holding{}
		if n+1 < len(holders) {
			next = &holders[n+1]
		}
		x := status.Stretch{Node: h.Node, To: c.end(h, next)}
		x.From, x.Why = c.start(h, next, x.To)
		c.addHeld(x)
		c.addVacancy(h, next, x.To)
	}
	if held := c.instance.Held; held == status.ByNobody || held == status.ByUnknown {
		// The takeover of an unreachable holder may be missing, so that only its last report names it.
		for _, x := range c.instance.LastHeld {
			x.From = later(x.From, c.knownUntil())
			c.addHeld(x)
		}
	}
	if last := len(c.done) - 1; c.instance.Held == status.ByNobody && last >= 0 && c.now.Sub(c.done[last].To) > brief {
		c.done = append(c.done, status.Stretch{From: c.done[last].To, To: c.now})
	}
}

// knownUntil returns the end of the last stretch.
func (c *timeline) knownUntil() time.Time {
	if len(c.done) == 0 {
		return c.from
	}
	return c.done[len(c.done)-1].To
}

// start returns since when a router is known to have held, and why. until is the end of its holding.
func (c *timeline) start(h, next *history.Holding, until time.Time) (time.Time, string) {
	i, known := c.instance, c.knownUntil()
	switch {
	case h.Takeover != nil:
		return later(h.From, known), h.Takeover.Text
	case h.From.IsZero() && h.End != nil:
		return known, "held it already"
	case next.Node == "" && h.Node == i.Owner:
		if i.OwnerSince.IsZero() {
			return until, ""
		}
		return later(later(h.From, i.OwnerSince), known), i.OwnerReason
	case next.Node == "" && h.Node == i.Master:
		return later(later(h.From, i.Since), known), "its adverts are heard"
	}
	for _, x := range i.LastHeld {
		if x.Node == h.Node && x.From.Before(until) {
			return later(known, x.From), cmp.Or(x.Why, "its last report says so")
		}
	}
	if h.End != nil {
		return later(h.From, known), "it kept holding"
	}
	// A backup would have taken over from nobody, unless it needs a lease.
	t := next.Takeover
	if t == nil || i.Fencing.Policy == config.PolicyQuorum || (t.BackupMS == 0 && h.From.IsZero()) {
		return until, ""
	}
	since := h.From
	if t.BackupMS > 0 {
		since = t.At.Add(-time.Duration(t.BackupMS) * time.Millisecond)
	}
	return later(since, known), "as heard by " + t.Node
}

// end returns until when a router is known to have held. next is empty for the last one.
func (c *timeline) end(h, next *history.Holding) time.Time {
	until := c.now
	switch t := next.Takeover; {
	case t != nil && isUnanswered(t):
		until = t.At.Add(-longestDown(c.instance) - brief)
	case t != nil:
		until = t.At.Add(-time.Duration(t.SilenceMS) * time.Millisecond)
	case next.Node != "":
		until = next.From
	case h.End == nil:
		until = c.lastEvidence(h)
	}
	if h.End == nil {
		return later(until, h.From)
	}
	ended, isKnown := h.End.Sign()
	switch isRestart := h.End.From != ipc.Master; {
	case isRestart && next.Takeover != nil && (next.Takeover.Peer == h.Node || next.From.Before(h.End.At)):
		ended = h.End.At // the successor has heard it for longer than its own events show
	case isRestart && !isKnown:
		ended = h.From
	case !isKnown:
		ended = h.End.At
	}
	if h.End.From == ipc.Master && next.Takeover != nil && next.Takeover.Peer != h.Node {
		until = next.From // that silence says nothing about this holder
	}
	return later(earlier(until, ended), h.From)
}

// isUnanswered reports whether a takeover followed a query to the holder. It does not say when that failed.
func isUnanswered(takeover *history.Half) bool {
	return takeover.SilenceMS == 0 && slices.Contains(unansweredCodes, takeover.Reason)
}

// lastEvidence returns until when the status confirms the last holder, which has recorded no release.
func (c *timeline) lastEvidence(h *history.Holding) time.Time {
	i := c.instance
	if i.Held == status.ByTwo || (i.Held == status.ByOne && i.Doubt == "" && h.Node == cmp.Or(i.Owner, i.Master)) {
		return c.now
	}
	at := h.From
	for _, p := range i.Peers {
		if (p.Node == h.Node && !p.Live) || i.Doubt != "" { // a node in doubt held until the last reply of another
			at = later(at, p.AsOf)
		}
	}
	for _, x := range i.LastHeld {
		if x.Node == h.Node {
			at = later(at, x.To)
		}
	}
	if i.Doubt == "" && h.Takeover != nil && slices.Contains(c.reachable, h.Node) {
		return c.now // its release has not arrived yet
	}
	return at
}

// addVacancy adds the period without a holder after h, which has held until since, if there is evidence of one.
func (c *timeline) addVacancy(h, next *history.Holding, since time.Time) {
	if next.Takeover == nil || isUnanswered(next.Takeover) {
		return
	}
	// A node that was cut off does not know who held the address in the meantime.
	wasFenced := h.End != nil && (h.End.Reason == reasoncode.LeaseExpired || h.End.Reason == reasoncode.LeaseLost)
	hasSilentPeer := slices.ContainsFunc(c.instance.Peers, func(p status.Peer) bool { return !p.Live })
	isUnwitnessed := wasFenced && next.Node == h.Node && hasSilentPeer
	// The last event before a restart may be much older than the crash.
	if h.End != nil && h.End.From != ipc.Master && next.Takeover.Peer != h.Node && h.End.At.Before(next.From) {
		since = h.End.At
	}
	if !isUnwitnessed && next.From.Sub(since) > brief {
		c.done = append(c.done, status.Stretch{From: since, To: next.From})
	}
}

// addHeld adds a stretch without the periods in which its node was isolated. Another node may have held
// the address for the clients then.
func (c *timeline) addHeld(x status.Stretch) {
	isIsolated := false
	for _, h := range c.ofNodes {
		if h.Node != x.Node || h.At.Before(x.From) || h.At.After(x.To) {
			continue
		}
		switch {
		case h.Reason == reasoncode.NodeIsolated && !isIsolated:
			before := x
			before.To = later(h.At.Add(-time.Duration(h.SilenceMS)*time.Millisecond), x.From)
			c.done = append(c.done, before)
			isIsolated = true
		case h.Reason == reasoncode.NodeReconnected && isIsolated:
			x.From, x.Why = h.At, ""
			isIsolated = false
		}
	}
	if !isIsolated && !x.To.Before(x.From) {
		c.done = append(c.done, x)
	}
}

func (c *timeline) within() []status.Stretch {
	out := []status.Stretch{}
	for _, x := range c.done {
		x.From, x.To = later(x.From, c.from), earlier(x.To, c.now)
		if x.To.After(x.From) {
			out = append(out, x)
		}
	}
	return out
}

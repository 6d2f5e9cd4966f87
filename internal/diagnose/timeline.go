package diagnose

import (
	"cmp"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/events"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/reasoncode"
)

const brief = time.Second // a gap without a holder that is part of any failover

// Courses returns the timeline of each instance since from. It uses the nodes' events, in
// chronological order, and the current status. Periods without evidence are left out. An instance
// has no timeline if one of its nodes is in incomplete, which lists the reachable nodes that did
// not deliver all their events: such a node may have held it.
func Courses(s *status.Status, from time.Time, log []events.Event, incomplete []string) []status.Course {
	out := []status.Course{}
	for n := range s.Instances {
		if slices.ContainsFunc(s.Instances[n].Peers, func(p status.Peer) bool { return slices.Contains(incomplete, p.Node) }) {
			out = append(out, status.Course{Instance: s.Instances[n].Name, Stretches: []status.Stretch{}})
			continue
		}
		c := timeline{
			from: from, quorum: s.Instances[n].Fencing.Policy == config.PolicyQuorum, noMesh: len(s.Members) == 0, down: longestDown(&s.Instances[n]),
			lost: map[string]time.Time{}, last: map[string]time.Time{}, backupSince: map[string]time.Time{},
			releasedAt:    map[string]time.Time{},
			lastHeld:      s.Instances[n].LastHeld,
			hasSilentPeer: slices.ContainsFunc(s.Instances[n].Peers, func(p status.Peer) bool { return !p.Live }),
		}
		namesakeNodes := s.NamesakeNodes(&s.Instances[n])
		for _, e := range log {
			isOfNamesake := e.Kind == reasoncode.KindState && slices.Contains(namesakeNodes, e.Node)
			// Each node's events were read at another time, so they are complete only up to the status.
			if !e.At.After(s.AsOf) && !isOfNamesake {
				c.add(&e, s.Instances[n].Name)
			}
		}
		c.end(&s.Instances[n], s.AsOf)
		out = append(out, status.Course{Instance: s.Instances[n].Name, Stretches: c.within(s.AsOf)})
	}
	return out
}

// timeline builds a Course from events.
type timeline struct {
	from time.Time
	done []status.Stretch
	open *status.Stretch      // the current holder's stretch
	lost map[string]time.Time // when each node was first suspected or declared dead
	last map[string]time.Time // the time of each node's last event
	// backupSince is when each node became a backup. Under fencing_policy quorum a node may be a
	// backup although nobody holds.
	backupSince map[string]time.Time
	releasedAt  map[string]time.Time // when each node last stopped being MASTER
	quorum      bool
	noMesh      bool             // there is no mesh
	down        time.Duration    // the longest Active_Down_Interval
	isolated    string           // the node that was holding when it became isolated
	lastHeld    []status.Stretch // replaces the events of unreachable nodes; see Instance.LastHeld

	fenced        string // the last holder, if it released the address for lack of a lease
	hasSilentPeer bool   // the events of a node with this instance may be missing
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

func (c *timeline) add(e *events.Event, instance string) {
	defer func() { c.last[e.Node] = e.At }()
	switch e.Reason {
	case reasoncode.MemberSuspect, reasoncode.MemberDead:
		if at := c.lost[e.Member]; at.IsZero() || at.Before(c.last[e.Member]) {
			c.lost[e.Member] = e.At
		}
	case reasoncode.NodeIsolated:
		if c.open != nil && c.open.Node == e.Node {
			c.close(e.At.Add(-e.Silence()))
			c.isolated = e.Node
		}
	case reasoncode.NodeReconnected:
		if c.open == nil && c.isolated == e.Node {
			c.open = &status.Stretch{Node: e.Node, From: e.At}
			c.isolated = ""
		}
	default:
		if e.Kind == reasoncode.KindState && e.Instance == instance {
			c.stateChanged(e)
		}
	}
}

func (c *timeline) stateChanged(e *events.Event) {
	c.isolated = ""
	if e.To == ipc.Backup {
		c.backupSince[e.Node] = e.At
	}
	switch {
	case e.To == ipc.Master:
		c.takeover(e)
	case e.From == ipc.Master:
		c.releasedAt[e.Node] = e.At
		if c.open == nil && len(c.done) == 0 {
			c.open = &status.Stretch{Node: e.Node, From: c.from, Why: "held it already"}
		}
		if c.open != nil && c.open.Node == e.Node {
			c.close(e.At)
		}
		if e.Reason == reasoncode.LeaseExpired || e.Reason == reasoncode.LeaseLost {
			c.fenced = e.Node
		}
	case c.open != nil && c.open.Node == e.Node:
		// The node restarted without recording when it stopped.
		c.close(later(c.last[e.Node], c.lost[e.Node]))
	}
}

func (c *timeline) close(at time.Time) {
	c.open.To = later(at, c.open.From)
	c.done = append(c.done, *c.open)
	c.open = nil
}

// knownUntil returns the end of the last finished stretch.
func (c *timeline) knownUntil() time.Time {
	if len(c.done) == 0 {
		return c.from
	}
	return c.done[len(c.done)-1].To
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

// unansweredCodes are the takeovers after a query to the holder. They do not say when it failed.
var unansweredCodes = []reasoncode.Code{reasoncode.HolderUnreachable, reasoncode.HolderSilentOnLAN, reasoncode.HolderStalled}

func (c *timeline) takeover(e *events.Event) {
	silent, previous := e.Silence(), e.Predecessor
	if previous == "" && c.noMesh && e.Peer.IsValid() {
		previous = e.Peer.String() // without a mesh only the address is known
	}
	unanswered := silent == 0 && slices.Contains(unansweredCodes, e.Reason)
	if unanswered {
		silent = c.down + brief
	}
	until := e.At.Add(-silent)
	switch {
	case c.open != nil && c.open.Node == e.Node: // a duplicate event
		return
	case c.open != nil:
		c.close(until)
	case previous != "" && previous != e.Node && (len(c.done) == 0 || c.done[len(c.done)-1].Node != previous):
		// The predecessor's events are missing. Infer its stretch from its successor, which was a
		// backup in the meantime.
		since := later(c.knownUntil(), c.backupSince[e.Node])
		if c.quorum {
			since = later(since, until.Add(-brief))
		}
		reason := "as heard by " + e.Node
		for _, x := range c.lastHeld {
			if x.Node == previous && x.From.Before(until) {
				since, reason = later(c.knownUntil(), x.From), cmp.Or(x.Why, reason)
			}
		}
		if since.Before(until) {
			c.done = append(c.done, status.Stretch{Node: previous, From: since, To: until, Why: reason})
		}
	}
	// A node that was cut off does not know who held the address in the meantime.
	isUnwitnessed := c.fenced == e.Node && c.hasSilentPeer
	if !unanswered && !isUnwitnessed {
		c.vacant(e.At)
	}
	c.fenced = ""
	c.open = &status.Stretch{Node: e.Node, From: e.At, Why: e.Explanation()}
}

func (c *timeline) vacant(until time.Time) {
	if len(c.done) == 0 {
		return
	}
	if last := c.done[len(c.done)-1]; last.Node != "" && until.Sub(last.To) > brief {
		c.done = append(c.done, status.Stretch{From: last.To, To: until})
	}
}

// end completes the timeline with the current status.
func (c *timeline) end(i *status.Instance, now time.Time) {
	holds := i.Held == status.ByOne && i.Owner != "" && i.Doubt == ""
	if c.open != nil && (!holds || c.open.Node != i.Owner) && i.Held != status.ByTwo {
		// An unreachable holder is known to have held until its last report.
		at := now
		if n := slices.IndexFunc(i.Peers, func(p status.Peer) bool { return p.Node == c.open.Node && !p.Live }); n >= 0 {
			at = i.Peers[n].AsOf
		} else if i.Doubt != "" {
			at = c.open.From // or until the last reply from another node
			for _, p := range i.Peers {
				at = later(at, p.AsOf)
			}
		}
		// An owner that was cut off may have held since before this stretch began.
		isSuccessor := holds && i.OwnerSince.After(c.open.From)
		if isSuccessor && i.OwnerSince.Before(at) {
			at = i.OwnerSince
		}
		c.close(at)
	}
	if c.open == nil && (i.Held == status.ByNobody || i.Held == status.ByUnknown) {
		// No successor has recorded the last holder, so only that node's last report names it.
		for _, x := range c.lastHeld {
			if x.From = later(x.From, c.knownUntil()); x.From.Before(x.To) {
				c.done = append(c.done, x)
			}
		}
	}
	switch {
	case c.open != nil:
		c.close(now)
	case holds:
		since := i.OwnerSince
		// The owner's report is from the start of the status's collection, and may be out of date.
		hasReleased := c.releasedAt[i.Owner].After(since)
		if since.IsZero() || c.isolated == i.Owner || hasReleased {
			since = now
		}
		// A node that was cut off claims to have held since before its successor did.
		c.open = &status.Stretch{Node: i.Owner, From: later(since, c.knownUntil()), Why: i.OwnerReason}
		c.close(now)
	case i.Held == status.ByOne && i.Master != "":
		// A foreign router has held since the last member released or became a backup.
		since := c.knownUntil()
		for _, at := range c.backupSince {
			since = later(since, at)
		}
		c.open = &status.Stretch{Node: i.Master, From: since, Why: "its adverts are heard"}
		c.close(now)
	case i.Held == status.ByNobody:
		c.vacant(now)
	}
}

func (c *timeline) within(now time.Time) []status.Stretch {
	out := []status.Stretch{}
	for _, x := range c.done {
		x.From = later(x.From, c.from)
		if x.To.After(now) {
			x.To = now
		}
		if x.To.After(x.From) {
			out = append(out, x)
		}
	}
	return out
}

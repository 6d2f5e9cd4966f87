package fencing

import (
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/veto"
	"github.com/keepmesh/keepmesh/vrrp"
)

// joining keeps an instance with advert_transport udp from taking over before it could have heard
// anybody. Its mesh tracker stays unknown until the members have replied.
type joining struct {
	waiting bool
	until   vrrp.Instant // when to stop waiting for members that have not replied
	next    vrrp.Instant // when the next query is due; 0 unless waiting
	replied []veto.NodeID
	tracker string // the ID of the tracker that was reported as up; empty before that
}

// joinTimeout is how long a node waits for a first reply before it serves alone. joinRetry is how
// often it asks.
const (
	joinTimeout = 5 * time.Second
	joinRetry   = 100 * time.Millisecond
)

func meshTracker(in *instance) vrrp.TrackerID { return vrrp.TrackerID("mesh:" + in.Config.Name) }

// startJoining begins the wait if it is needed, or faults the instance if the peer link is down.
func (vs *Vetoes) startJoining(now vrrp.Instant, in *instance) {
	j := &in.join
	id := string(meshTracker(in))
	switch {
	case !in.settings.UDP || !in.Config.AskPermit:
		*j = joining{}
		return
	case !vs.link.Serves(in.settings.UDPPort):
		*j = joining{}
		if vs.link.Err() != nil || vs.link.IsOpen() {
			vs.setMeshTracker(in, vrrp.Down, "the peer link is down, and advert_transport udp needs it")
		}
		return
	case j.tracker == id || j.waiting:
		return
	case j.tracker != "":
		vs.joined(in) // a reload has renamed it
		return
	}
	*j = joining{waiting: true, until: now.Add(joinTimeout), next: now}
}

func (vs *Vetoes) setMeshTracker(in *instance, state vrrp.TrackerState, cause string) {
	vs.router.Enqueue(&vrrp.TrackerChanged{ID: meshTracker(in), State: state, Cause: cause})
}

// joinDue repeats the query, or ends the wait at its timeout.
func (vs *Vetoes) joinDue(now vrrp.Instant, in *instance) {
	j := &in.join
	if !j.waiting || j.next > now {
		return
	}
	if now >= j.until {
		vs.joined(in)
		return
	}
	j.next = min(now.Add(joinRetry), j.until)
	for _, p := range vs.link.Routers() {
		_ = vs.link.SendQuery(p, in.settings.UDPPort, in.tag, uint64(now), veto.NodeID{})
	}
}

// joinReplied records a message from a member. The instance starts once all have replied. After the
// first reply, the others get one advert interval, but at least a second.
func (vs *Vetoes) joinReplied(now vrrp.Instant, in *instance, p *peer) {
	j := &in.join
	if slices.Contains(j.replied, p.Node) {
		return
	}
	j.replied = append(j.replied, p.Node)
	if len(j.replied) >= len(vs.link.Routers()) {
		vs.joined(in)
		return
	}
	j.until = min(j.until, now.Add(max(in.Config.AdvertInterval, time.Second)))
	j.next = min(j.next, j.until)
}

func (vs *Vetoes) joined(in *instance) {
	in.join = joining{tracker: string(meshTracker(in))}
	vs.setMeshTracker(in, vrrp.Up, "")
}

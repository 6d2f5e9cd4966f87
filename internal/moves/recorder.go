package moves

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/daemon/events"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/diagnose"
	"github.com/keepmesh/keepmesh/internal/diagnose/history"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/internal/util/scriptoutput"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
	"github.com/keepmesh/keepmesh/reasoncode"
)

const (
	// batchTime is the time within which equal transitions share a line.
	batchTime = 100 * time.Millisecond
	// maxBatch and maxText bound a line, in instances and in bytes of text.
	maxBatch = 1024
	maxText  = 1024
	// The kernel is allowed baseLag, and instanceLag for each transition of the same moment, to apply one.
	baseLag     = 100 * time.Millisecond
	instanceLag = time.Millisecond
)

// transition is a half with at most one instance.
type transition struct {
	history.Half
	// released is when this node last released the instance before a takeover. Adverts from before
	// then say nothing about the takeover.
	released time.Time
}

// fromEvent returns the transition that an event stands for, if it may belong in the record.
func fromEvent(e *events.Event) (t transition, ok bool) {
	t.Half = history.Half{Seq: e.Seq, Node: e.Node, At: e.At, Reason: e.Reason, Text: e.Text, SilenceMS: e.SilenceMS}
	if e.Kind != reasoncode.KindState {
		return t, e.Reason == reasoncode.NodeIsolated || e.Reason == reasoncode.NodeReconnected || e.Reason == reasoncode.Drill
	}
	t.Instances, t.Text = []string{e.Instance}, e.Explanation()
	t.From, t.To = e.From, e.To
	if e.Peer.IsValid() {
		t.Peer = cmp.Or(e.PeerName, e.Peer.String())
	}
	if t.IsTakeover() && t.From == ipc.Init && strings.HasPrefix(t.Text, "renamed from ") { // stored before capability 16
		t.Reason = reasoncode.ReplacedOnReload
	}
	if t.IsTakeover() && e.Reason == reasoncode.AdvertTimeout && e.Peer.IsValid() {
		t.SignMS = new(e.SilenceMS)
	}
	return t, true
}

// recorder turns this node's transitions into halves.
type recorder struct {
	pending   []transition
	instances map[string]*instanceState
}

// instanceState is what the recorder remembers about an instance between transitions.
type instanceState struct {
	lowered  ipc.Cause // the tracker that has lowered the holder's priority, until that rises again
	priority int       // after the last change
	silenced time.Time // since when the gate has silenced the holder; zero if it has not
	changed  time.Time // the last transition
	released time.Time
}

func (r *recorder) instance(name string) *instanceState {
	if r.instances == nil {
		r.instances = map[string]*instanceState{}
	}
	if r.instances[name] == nil {
		r.instances[name] = &instanceState{}
	}
	return r.instances[name]
}

// priorityChanged remembers a weighted tracker, because the release that follows does not name it.
func (r *recorder) priorityChanged(s *ipc.State) {
	i := r.instance(s.Name)
	switch {
	case s.To == ipc.MasterPriority && s.Cause.Code == reasoncode.TrackerFailed:
		i.lowered = s.Cause
	case s.Priority > i.priority: // the failure may also end a priority override, which lowers it further
		i.lowered = ipc.Cause{}
	}
	i.priority = s.Priority
}

// event takes any event but a state change.
func (r *recorder) event(e *events.Event) {
	switch {
	case e.Reason == reasoncode.AddressesSilenced:
		r.instance(e.Instance).silenced = e.At
	case e.Reason == reasoncode.AddressesResumed:
		r.instance(e.Instance).silenced = time.Time{}
	case e.Kind != reasoncode.KindState:
		if t, ok := fromEvent(e); ok {
			r.pending = append(r.pending, t)
		}
	}
}

// stateChanged takes a transition of an instance, and its event.
func (r *recorder) stateChanged(s *ipc.State, e *events.Event) {
	t, _ := fromEvent(e)
	i := r.instance(s.Name)
	t.Text = diagnose.PlainReason(s.Name, s.Cause, s.Reason)
	if e.PeerName != "" {
		t.Text = strings.Replace(t.Text, e.Peer.String(), e.PeerName, 1)
	}
	t.released = i.released
	next := instanceState{changed: s.At, released: i.released}
	switch {
	case s.To == ipc.Master && s.From == ipc.Backup && !i.changed.IsZero():
		t.BackupMS = s.At.Sub(i.changed).Milliseconds()
	case s.From == ipc.Master:
		next.released = s.At
		t.describeRelease(s, i)
	}
	*i = next
	if s.Deleted {
		delete(r.instances, s.Name)
	}
	r.pending = append(r.pending, t)
}

func (t *transition) describeRelease(s *ipc.State, i *instanceState) {
	t.Tracker = s.Cause.Tracker
	if _, isBuiltin := phrase.BuiltinTracker(t.Tracker); isBuiltin {
		t.Tracker, _, _ = strings.Cut(t.Tracker, ":") // without the instance's name, so that instances share a line
	}
	if s.Cause.Code == reasoncode.HigherPriority && i.lowered.Tracker != "" {
		t.Tracker, t.Text = i.lowered.Tracker, i.lowered.Detail+"; "+t.Text
	}
	switch {
	case s.Successor != (ipc.Successor{}):
		t.Reason = reasoncode.ReplacedOnReload // the addresses stay on this node
		if s.Successor.Kind == ipc.Instance {
			t.NewName = s.Successor.Name
		}
	case s.Deleted && t.Text == "":
		t.Reason, t.Text = reasoncode.Removed, "removed from the configuration"
	}
	if !i.silenced.IsZero() {
		t.SignMS = new(max(s.At.Sub(i.silenced).Milliseconds(), 0))
	}
}

// addAdverts completes the takeovers with the last advert before each, according to a snapshot.
// memberAt returns the name of the member with a source address, or "".
func addAdverts(list []transition, snap *ipc.Snapshot, memberAt func(netip.Addr) string) {
	heard := make(map[string][]ipc.Heard, len(snap.Instances))
	for i := range xslices.Refs(snap.Instances) {
		heard[i.Name] = i.Heard
	}
	names := map[string]string{}
	for t := range xslices.Refs(list) {
		if !t.IsTakeover() {
			continue
		}
		if t.Reason == reasoncode.Preempted {
			t.SignMS = new(int64(0)) // the previous holder serves until it hears this node
			continue
		}
		source, at := t.lastAdvert(heard[t.Instances[0]], snap.At)
		if source == "" || t.SignMS != nil {
			continue
		}
		t.SignMS = new(t.At.Sub(at).Milliseconds() + 1)
		if _, isNamed := names[source]; !isNamed {
			address, _ := netip.ParseAddr(source) // an invalid address matches no member
			names[source] = cmp.Or(memberAt(address), source)
		}
		t.Peer = cmp.Or(t.Peer, names[source])
	}
}

// lanReasons are the takeovers from a holder that may still advertise on the peer link.
var lanReasons = []reasoncode.Code{reasoncode.HolderSilentOnLAN, reasoncode.HolderYielded, reasoncode.HolderAcrossSplit, reasoncode.LANRestored}

// lastAdvert returns the newest advert before a takeover. source is empty if there is none.
func (t *transition) lastAdvert(heard []ipc.Heard, asOf time.Time) (source string, at time.Time) {
	at = t.released
	for _, h := range heard {
		arrived := asOf.Add(-time.Duration(h.AgeMS) * time.Millisecond)
		isOnItsWire := h.Wire == ipc.WireLAN || !slices.Contains(lanReasons, t.Reason)
		isBefore := !arrived.After(t.At.Add(time.Millisecond)) // ages are rounded down
		if h.Source != "" && !h.Foreign && isOnItsWire && isBefore && arrived.After(at) {
			source, at = h.Source, arrived
		}
	}
	return source, at
}

// batchKey is equal for the transitions that can share a line.
type batchKey struct {
	from, to            ipc.RouterState
	reason              reasoncode.Code
	peer, tracker, text string
	newName             string
	hasSign             bool
}

func (t *transition) key() batchKey {
	k := batchKey{t.From, t.To, t.Reason, t.Peer, t.Tracker, t.Text, t.NewName, t.SignMS != nil}
	if t.Reason == reasoncode.AdvertTimeout {
		k.text = "" // it differs only in milliseconds
	}
	return k
}

// batch merges the equal transitions of one node that happen together. Each instance's transitions keep
// their order. A half gets the Seq of its last transition, and the halves are sorted by it.
func batch(list []transition) (out []*history.Half) {
	for len(list) > 0 {
		open, seen := map[batchKey]*history.Half{}, map[string]bool{}
		var halves []*history.Half
		n := 0
		for ; n < min(len(list), maxBatch); n++ {
			t := &list[n]
			name := strings.Join(t.Instances, "")
			if seen[name] || t.At.Sub(list[0].At).Abs() > batchTime {
				break
			}
			seen[name] = true
			if h := open[t.key()]; h != nil {
				merge(h, t)
				continue
			}
			h := new(t.Half)
			h.Text = scriptoutput.Hide(h.Text)
			h.Text = strings.ToValidUTF8(h.Text[:min(len(h.Text), maxText)], "")
			open[t.key()], halves = h, append(halves, h)
		}
		slices.SortStableFunc(halves, func(a, b *history.Half) int { return cmp.Compare(a.Seq, b.Seq) })
		out, list = append(out, halves...), list[n:]
	}
	addLags(out)
	return out
}

// merge adds a transition to a half. Its figures remain bounds for all of its instances.
func merge(h *history.Half, t *transition) {
	after := t.At.Sub(h.At).Milliseconds()
	h.Seq, h.Instances = t.Seq, append(h.Instances, t.Instances...)
	h.SpanMS = max(h.SpanMS, after+1)
	h.SilenceMS = max(h.SilenceMS, t.SilenceMS)
	h.BackupMS = min(h.BackupMS, t.BackupMS)
	if t.SignMS != nil {
		h.SignMS = new(max(*h.SignMS, *t.SignMS-after))
	}
}

// addLags sets Half.LagMS of the takeovers. The kernel applies the changes one after the other.
func addLags(halves []*history.Half) {
	queued := 0
	for n, h := range halves {
		if n > 0 && h.At.Sub(halves[n-1].At) > time.Second {
			queued = 0
		}
		queued += len(h.Instances)
		if h.IsTakeover() {
			h.LagMS = (baseLag + time.Duration(queued)*instanceLag).Milliseconds()
		}
	}
}

// holdings has the instances that one node holds according to its halves.
type holdings map[string]bool

// keep drops the transitions that neither start nor end a holding. An instance that changes between
// other states while it counts as held has restarted, at some time after lastAlive.
func (held holdings) keep(list []transition, lastAlive time.Time) (out []transition) {
	for _, t := range list {
		if len(t.Instances) > 0 {
			name := t.Instances[0]
			isMove := t.From == ipc.Master || t.To == ipc.Master
			if t.From == t.To || (!isMove && !held[name]) {
				continue
			}
			if !isMove && !lastAlive.IsZero() && lastAlive.Before(t.At) {
				t.SignMS = new(t.At.Sub(lastAlive).Milliseconds())
			}
			held.note(&t.Half)
		}
		out = append(out, t)
	}
	return out
}

func (held holdings) note(h *history.Half) {
	for _, name := range h.Instances {
		if h.IsTakeover() {
			held[name] = true
		} else {
			delete(held, name)
		}
	}
}

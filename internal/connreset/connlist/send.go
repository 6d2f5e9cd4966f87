package connlist

import (
	"maps"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/internal/util/backoff"
)

const (
	// heartbeat is the longest pause between Updates. It bounds how long a restarted backup lacks
	// its copy.
	heartbeat = 3 * time.Second
	// silence is the time without an Update after which a copy is no longer current.
	silence = 10 * time.Second
	// updateSize limits the connections in an Update, which must fit into a request of 1 MiB. A List
	// counts as listCost connections.
	updateSize = 20_000
	listCost   = 10
	// The pause before a failed Update is repeated doubles between these bounds.
	minBackoff, maxBackoff = 50 * time.Millisecond, 5 * time.Second
)

// receiver is a node that gets copies of this node's lists. It has at most one unconfirmed Update,
// which is repeated unchanged until it is confirmed.
type receiver struct {
	addresses   map[Address]bool // whose lists it gets
	ignored     map[Address]bool // see Reply.Ignored
	pending     map[Address]*delta
	unconfirmed *Update
	inFlight    bool
	seq         uint64 // of the last confirmed Update; 0 to start over
	confirmedAt time.Duration
	failures    int // in a row
	retryAt     time.Duration
}

// delta is what a receiver has not been sent about one address.
type delta struct {
	replace bool
	conns   map[Conn]bool // true to add, false to remove
}

// SetBackups sets the nodes that get the list of an address that this node holds or has lost.
func (l *Ledger) SetBackups(a Address, nodes []string) {
	if l.own[a] == nil {
		return
	}
	for name, r := range l.receivers {
		if r.addresses[a] && !slices.Contains(nodes, name) {
			delete(r.addresses, a)
			delete(r.ignored, a)
			r.pending[a] = &delta{replace: true}
		}
	}
	for _, name := range nodes {
		r := l.receivers[name]
		if r == nil {
			r = &receiver{addresses: map[Address]bool{}, ignored: map[Address]bool{}, pending: map[Address]*delta{}, confirmedAt: -silence}
			l.receivers[name] = r
		}
		if !r.addresses[a] {
			r.addresses[a], r.pending[a] = true, l.wholeList(a)
		}
	}
}

func (l *Ledger) wholeList(a Address) *delta {
	d := &delta{replace: true, conns: make(map[Conn]bool, len(l.own[a].conns))}
	for c := range l.own[a].conns {
		d.conns[c] = true
	}
	return d
}

func (r *receiver) delta(a Address) *delta {
	if r.pending[a] == nil {
		r.pending[a] = &delta{conns: map[Conn]bool{}}
	}
	return r.pending[a]
}

// touch makes the receivers of an address learn at once that it was gained or lost.
func (l *Ledger) touch(a Address) {
	for _, r := range l.receivers {
		if r.addresses[a] {
			r.delta(a)
			r.retryAt = 0
		}
	}
}

func (l *Ledger) changed(a Address, c Conn, added bool) {
	for _, r := range l.receivers {
		if !r.addresses[a] {
			continue
		}
		d := r.delta(a)
		if _, undone := d.conns[c]; undone {
			delete(d.conns, c) // so the backlog of an unreachable node stays bounded
		} else {
			d.conns[c] = added
		}
	}
}

func (r *receiver) sendAt() time.Duration {
	switch {
	case r.inFlight:
		return Never
	case r.unconfirmed != nil || len(r.pending) > 0:
		return r.retryAt
	}
	return r.confirmedAt + heartbeat
}

func (l *Ledger) nextSend(now time.Duration) (Send, bool) {
	for _, name := range slices.Sorted(maps.Keys(l.receivers)) {
		r := l.receivers[name]
		if r.sendAt() > now {
			continue
		}
		if r.unconfirmed == nil {
			r.unconfirmed = l.nextUpdate(r)
		}
		r.inFlight = true
		return Send{name, r.unconfirmed}, true
	}
	return Send{}, false
}

// nextUpdate moves as much as fits from a receiver's backlog into a new Update.
func (l *Ledger) nextUpdate(r *receiver) *Update {
	l.seq++
	u, room := &Update{Boot: l.boot, Seq: l.seq, Prev: r.seq}, updateSize
	for _, a := range sorted(r.pending) {
		if room -= listCost; room <= 0 {
			break
		}
		d := r.pending[a]
		list := List{Address: a, Replace: d.replace, Released: l.IsLost(a)}
		for c, added := range d.conns {
			if room == 0 {
				break
			}
			room--
			if added {
				list.Add = append(list.Add, c)
			} else {
				list.Remove = append(list.Remove, c)
			}
			delete(d.conns, c)
		}
		d.replace = false
		if len(d.conns) == 0 {
			delete(r.pending, a)
		}
		u.Lists = append(u.Lists, list)
	}
	return u
}

// Delivered records a node's reply to a Send.
func (l *Ledger) Delivered(now time.Duration, node string, reply Reply) {
	r := l.receivers[node]
	u := r.unconfirmed
	r.inFlight, r.unconfirmed = false, nil
	if reply.Resync {
		if u.Prev == 0 {
			r.backOff(now) // it refuses even a fresh start
		}
		r.seq, r.confirmedAt = 0, -silence
		clear(r.ignored)
		for a := range r.addresses {
			r.pending[a] = l.wholeList(a)
		}
	} else {
		r.seq, r.confirmedAt, r.failures, r.retryAt = u.Seq, now, 0, 0
		for _, a := range reply.Ignored {
			if r.addresses[a] {
				r.ignored[a] = true
			}
		}
		for a := range r.addresses {
			if !r.ignored[a] {
				l.own[a].sharedAt = now
			}
		}
	}
	if len(r.addresses) == 0 && (len(r.pending) == 0 || r.failures > 0) {
		delete(l.receivers, node)
	}
}

// Failed records that a Send got no reply.
func (l *Ledger) Failed(now time.Duration, node string) {
	r := l.receivers[node]
	r.inFlight = false
	r.backOff(now)
	if len(r.addresses) == 0 {
		delete(l.receivers, node) // its copies expire
	}
}

func (r *receiver) backOff(now time.Duration) {
	r.retryAt = now + backoff.Delay(minBackoff, maxBackoff, r.failures)
	r.failures++
}

// Flushed reports whether every reachable backup has confirmed all changes.
func (l *Ledger) Flushed() bool {
	for _, r := range l.receivers {
		if r.failures == 0 && (r.unconfirmed != nil || len(r.pending) > 0) {
			return false
		}
	}
	return true
}

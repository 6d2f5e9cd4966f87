// Package connlist decides which TCP connections a node lists, shares, closes and notifies for
// end_connections.
//
//	holder ── Update: connections added and removed ──▶ the next backups in line
//	old holder ── its last list ──▶ new holder ── Notify ──▶ client
//	     └─ Close
//
// It works on addresses and not on instances, so a reload that moves an address to another instance
// is no loss. It guarantees that:
//
//   - Close names only addresses that this node has held and lost. No Update causes one.
//   - Notify names only addresses that this node holds, and no connection that had a socket here at
//     the last poll.
//
// The package is pure. Events are method calls, Next returns the actions one by one, and Deadline
// says when to call Next again. Times are monotonic, from any origin.
package connlist

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/internal/util/backoff"
)

const (
	// MaxConns limits the connections that a node lists, over all addresses.
	MaxConns = 100_000
	// CloseTimeout is how long the sockets of a lost address stay open if no other router is known
	// to hold it.
	CloseTimeout = 10 * time.Second
	// Never is the deadline of a Ledger that has nothing to do.
	Never = time.Duration(math.MaxInt64)

	pollInterval = time.Second
	// pollSpacing is the least ratio of the pause after a poll to the poll's cost. It keeps polling
	// and sharing below 2 % of a core.
	pollSpacing = 70
	// minRetry is the first pause when the kernel has not yet caught up with a state change.
	minRetry = 2 * time.Millisecond
	// handoverTime is how long a last list is still shared once there is a successor.
	handoverTime = 30 * time.Second
	// maxAge is how long a list is kept for a successor that does not appear.
	maxAge = time.Hour
)

// Action is work for the caller: a Poll, Close, Notify, Send or Fetch.
type Action interface{ action() }

// Poll asks for the sockets of the addresses. Report them with Polled before calling Next again.
type Poll struct{ Addresses []Address }

// Close asks to close the sockets of the addresses, for as long as IsLost is true. Call StillLocal
// for an address that the host still has.
type Close struct{ Addresses []Address }

// Notify asks to send the ACK segments for connections. Call Postpone if the clients cannot reach
// the address on this node yet, and Withhold if only some may be notified.
type Notify struct {
	Address Address
	Conns   []Conn
	Round   int // 0 for the first attempt
}

// Send asks to deliver an Update. Report the result with Delivered or Failed.
type Send struct {
	To     string
	Update *Update
}

// Fetch asks for the other nodes' Known lists of the addresses. Report them with Fetched.
type Fetch struct{ Addresses []Address }

func (Poll) action()   {}
func (Close) action()  {}
func (Notify) action() {}
func (Send) action()   {}
func (Fetch) action()  {}

// Ledger is the state of one node. It is not safe for concurrent use.
type Ledger struct {
	boot       uint64
	configured map[Address]bool
	own        map[Address]*ownList // the addresses that this node holds or has lost
	listed     int                  // connections in all own lists
	polls      uint32               // the number of the last poll
	nextPoll   time.Duration
	stopping   bool

	seq       uint64 // of the last Update to any node
	receivers map[string]*receiver
	senders   map[string]*sender

	notices    map[Address]*notices // only for held addresses
	nextNotify time.Duration        // the rate limit
	toFetch    []Address
}

// ownList is the list of an address that this node holds or has lost.
type ownList struct {
	conns    map[Conn]uint32 // with the number of the last poll that saw each
	unlisted int             // connections beyond MaxConns at the last poll
	stale    bool            // not polled since the last gain or loss
	polledAt time.Duration
	since    time.Duration // of the last gain or loss
	sharedAt time.Duration // when a backup last confirmed the whole list; at least since

	lost      bool
	successor bool          // another router is known to hold the lost address
	closeAt   time.Duration // Never while held, and after the Close
	closeWait time.Duration // the last pause after StillLocal
	forgetAt  time.Duration // Never while held
}

// New returns an empty Ledger. boot must differ from that of the node's earlier ledgers.
func New(boot uint64) *Ledger {
	return &Ledger{
		boot: boot, own: map[Address]*ownList{}, notices: map[Address]*notices{},
		receivers: map[string]*receiver{}, senders: map[string]*sender{},
	}
}

// Configure sets the addresses that have end_connections. The sockets of a dropped address are
// closed if removed reports that no instance has it any more.
func (l *Ledger) Configure(now time.Duration, addresses []Address, removed func(Address) bool) {
	previous := l.configured
	l.configured = make(map[Address]bool, len(addresses))
	for _, a := range addresses {
		l.configured[a] = true
	}
	if slices.ContainsFunc(addresses, func(a Address) bool { return !previous[a] }) {
		for _, s := range l.senders {
			s.seq = 0 // their lists for the new addresses have been ignored so far
		}
	}
	for a := range previous {
		if l.configured[a] {
			continue
		}
		for _, s := range l.senders {
			s.drop(a)
		}
		if l.own[a] == nil || !removed(a) {
			l.forget(a)
			continue
		}
		l.Lose(now, a)
		l.Succeeded(now, a)
		l.SetBackups(a, nil)
	}
}

// Gain records that this node has taken over an address.
func (l *Ledger) Gain(now time.Duration, a Address) {
	if !l.configured[a] || l.holds(a) {
		return
	}
	if !slices.ContainsFunc(slices.Collect(maps.Values(l.senders)), func(s *sender) bool { return s.isCurrent(now, a) }) {
		l.toFetch = append(l.toFetch, a)
	}
	l.Resume(now, a)
}

// Resume is Gain for an address that this node has held for a while, as after a restart of the
// process. The other nodes' lists are then its own old ones, so it does not fetch them.
func (l *Ledger) Resume(now time.Duration, a Address) {
	o := l.own[a]
	if !l.configured[a] || l.holds(a) {
		return
	}
	if o == nil {
		o = &ownList{conns: map[Conn]uint32{}}
		l.own[a] = o
	}
	vacant := !o.successor
	*o = ownList{conns: o.conns, stale: true, since: now, sharedAt: now, closeAt: Never, forgetAt: Never}
	l.touch(a)
	if vacant {
		l.enqueue(now, a, maps.Keys(o.conns)) // this node may have closed them meanwhile
	}
	for _, s := range l.senders {
		l.consume(now, s, a)
	}
}

// Lose records that this node no longer holds an address.
func (l *Ledger) Lose(now time.Duration, a Address) {
	if !l.holds(a) {
		return
	}
	o := l.own[a]
	o.lost, o.stale, o.since, o.closeAt, o.forgetAt = true, true, now, now+CloseTimeout, now+maxAge
	if l.stopping {
		o.closeAt = now
	}
	delete(l.notices, a)
	l.touch(a)
	for _, s := range l.senders {
		if s.consumed {
			s.seq = 0 // the copy is incomplete, and this node is a backup again
		}
	}
}

// Succeeded records that another router holds an address that this node has lost.
func (l *Ledger) Succeeded(now time.Duration, a Address) {
	if !l.AwaitsSuccessor(a) {
		return
	}
	o := l.own[a]
	o.successor, o.forgetAt = true, now+handoverTime
	if o.closeAt != Never {
		o.closeAt = now
	}
}

// Spare keeps the sockets of a lost address open, unless a successor is known. It is for a stop after
// which no node could notify the clients. They would hang, although their connections can continue when
// this node starts again.
func (l *Ledger) Spare(a Address) {
	if l.AwaitsSuccessor(a) {
		l.own[a].closeAt = Never
	}
}

// Stop makes every pending Close due, because the daemon stops.
func (l *Ledger) Stop(now time.Duration) {
	l.stopping = true
	for _, o := range l.own {
		if o.closeAt != Never {
			o.closeAt = now
		}
	}
}

// StillLocal records that a Close found the address on the host. The Close is repeated for a while,
// because the kernel may be late; an address that stays keeps its sockets.
func (l *Ledger) StillLocal(now time.Duration, a Address) {
	if o := l.own[a]; l.IsLost(a) && !l.stopping && o.closeWait < CloseTimeout/2 {
		o.closeWait = backoff.Next(o.closeWait, minRetry, CloseTimeout)
		o.closeAt = now + o.closeWait
	}
}

// Polled records the connections of the polled addresses, and the CPU time that finding them took.
// The list of a lost address only grows, because its clients cannot have seen a socket close.
func (l *Ledger) Polled(now, cost time.Duration, found map[Address][]Conn) {
	l.polls++
	l.nextPoll = now + max(pollInterval, pollSpacing*cost)
	fresh := map[Address][]Conn{}
	for a, conns := range found {
		o := l.own[a]
		if o == nil {
			continue
		}
		o.stale, o.polledAt, o.unlisted = false, now, 0
		for _, c := range conns {
			if _, known := o.conns[c]; known {
				o.conns[c] = l.polls
			} else if c.validFor(a) {
				fresh[a] = append(fresh[a], c)
			}
		}
		for c, poll := range o.conns {
			if poll != l.polls && !o.lost {
				delete(o.conns, c)
				l.listed--
				l.changed(a, c, false)
			}
		}
	}
	// New connections come last, so that the oldest ones stay listed.
	for _, a := range sorted(fresh) {
		o := l.own[a]
		for _, c := range fresh[a] {
			if _, duplicate := o.conns[c]; duplicate {
				continue // the kernel's dump is not atomic
			}
			if l.listed >= MaxConns {
				o.unlisted++
				continue
			}
			o.conns[c] = l.polls
			l.listed++
			l.changed(a, c, true)
		}
	}
}

// PollFailed records that the kernel could not list sockets. The lists stay as they are.
func (l *Ledger) PollFailed(now time.Duration) {
	l.nextPoll = now + pollInterval
	for _, o := range l.own {
		o.stale = false
	}
}

// Next returns the most urgent action that is due, or nil.
func (l *Ledger) Next(now time.Duration) Action {
	l.expire(now)
	if len(l.toFetch) > 0 {
		fetch := Fetch{l.toFetch}
		l.toFetch = nil
		return fetch
	}
	if l.pollAt() <= now {
		return Poll{l.ownWhere(func(o *ownList) bool { return o.stale || !o.lost })}
	}
	if send, ok := l.nextSend(now); ok {
		return send
	}
	if notify, ok := l.nextNotice(now); ok {
		return notify
	}
	due := l.ownWhere(func(o *ownList) bool { return o.closeAt <= now })
	if len(due) == 0 {
		return nil
	}
	for _, a := range due {
		l.own[a].closeAt = Never
	}
	return Close{due}
}

// Deadline returns when Next has work again, unless an event comes first.
func (l *Ledger) Deadline() time.Duration {
	at := min(l.pollAt(), l.noticeAt())
	for _, o := range l.own {
		at = min(at, o.closeAt, o.forgetAt)
	}
	for _, r := range l.receivers {
		at = min(at, r.sendAt())
	}
	for _, s := range l.senders {
		at = min(at, s.heardAt+maxAge)
	}
	return at
}

func (l *Ledger) pollAt() time.Duration {
	at := Never
	for _, o := range l.own {
		if o.stale {
			return 0
		}
		if !o.lost {
			at = l.nextPoll
		}
	}
	return at
}

func (l *Ledger) expire(now time.Duration) {
	for a, o := range l.own {
		if o.forgetAt <= now && o.closeAt == Never {
			l.forget(a)
		}
	}
	maps.DeleteFunc(l.senders, func(_ string, s *sender) bool { return s.heardAt+maxAge <= now })
}

func (l *Ledger) forget(a Address) {
	if o := l.own[a]; o != nil {
		l.SetBackups(a, nil)
		l.listed -= len(o.conns)
		delete(l.own, a)
		delete(l.notices, a)
	}
}

func (l *Ledger) holds(a Address) bool { return l.own[a] != nil && !l.own[a].lost }

// IsLost reports whether this node has held an address and lost it.
func (l *Ledger) IsLost(a Address) bool { return l.own[a] != nil && l.own[a].lost }

// AwaitsSuccessor reports whether an address is lost and no other router is known to hold it.
func (l *Ledger) AwaitsSuccessor(a Address) bool { return l.IsLost(a) && !l.own[a].successor }

// Has reports whether this node has a list of its own for an address.
func (l *Ledger) Has(a Address) bool { return l.own[a] != nil }

// Summary describes the list of a held address.
type Summary struct {
	Listed   int
	Unlisted int           // connections beyond MaxConns
	PolledAt time.Duration // when the list was made
	Backups  []string      // the nodes that have confirmed their copy recently, sorted
	SharedAt time.Duration // when a backup last confirmed its copy, or else when the address was gained
}

// Summary describes the list of an address, if this node holds it.
func (l *Ledger) Summary(now time.Duration, a Address) (Summary, bool) {
	if !l.holds(a) {
		return Summary{}, false
	}
	o := l.own[a]
	out := Summary{Listed: len(o.conns), Unlisted: o.unlisted, PolledAt: max(o.polledAt, o.since), SharedAt: o.sharedAt}
	for name, r := range l.receivers {
		if r.addresses[a] && !r.ignored[a] && r.failures == 0 && now-r.confirmedAt < silence {
			out.Backups = append(out.Backups, name)
		}
	}
	slices.Sort(out.Backups)
	return out, true
}

func (l *Ledger) ownWhere(match func(*ownList) bool) (out []Address) {
	for a, o := range l.own {
		if match(o) {
			out = append(out, a)
		}
	}
	slices.SortFunc(out, Address.compare)
	return out
}

func sorted[V any](m map[Address]V) []Address {
	return slices.SortedFunc(maps.Keys(m), Address.compare)
}

func (a Address) compare(b Address) int {
	return cmp.Or(a.IP.Compare(b.IP), cmp.Compare(a.Scope, b.Scope))
}

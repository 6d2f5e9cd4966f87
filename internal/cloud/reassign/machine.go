package reassign

import (
	"math"
	"net/netip"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/internal/cloud/provider"
	"github.com/keepmesh/keepmesh/internal/util/backoff"
)

const never = time.Duration(math.MaxInt64)

const (
	usualPace = 30 * time.Second // the Config.Pace up to which the following intervals apply unchanged
	// A new holder polls every fastPoll, for fastPollPeriod.
	fastPoll       = 2 * time.Second
	fastPollPeriod = 30 * time.Second
	// slowPoll is the interval while the addresses stay elsewhere. At Hetzner, all nodes of a
	// project share one request a second.
	slowPoll = 10 * time.Second
	// settling is how long a provider may report the old state after a move. It doubles with each
	// move that no read confirms.
	settling     = 10 * time.Second
	longSettling = 2 * time.Minute
	// blind is how many reads may fail before a holder moves an address whose location it does not
	// know.
	blind = 3
	// quickRetries is how often a locked move is retried without a backoff.
	quickRetries = 10
)

// Config holds the addresses of one instance and the timing of provider calls.
type Config struct {
	Addresses []netip.Addr
	Pace      time.Duration // interval between reads when all is well
	Steady    time.Duration // how long another member must be better before it gets the addresses
	Switch    time.Duration // timeout for the provider to switch
	Leased    bool          // a lease ensures that no other node holds; see SetLeased
}

// Machine decides when to query the provider and when to move the addresses of one instance. It
// does no I/O and is not safe for concurrent use.
type Machine struct {
	cfg     Config
	self    provider.Target
	members []Member
	paused  bool

	standing      Standing
	standingSince time.Duration
	confirms      bool          // the provider reports an accepted move that it does not carry out
	servedAt      time.Duration // when a client last reached this node while a member was silent

	holds     bool
	since     time.Duration  // when holds last changed
	addresses []addressState // parallel to cfg.Addresses

	confirmed Confirmation
	overdue   int           // how often this node has handed back after waiting for its move in vain
	overdueAt time.Duration // when it last did
	doubt     doubt
	// beganHere is set if the addresses were confirmed here when this node became the holder, and no
	// member has reported them elsewhere since.
	beganHere bool
	attempted time.Duration // start of the first of the consecutive failed writes
	failedAt  time.Duration // end of the last of them

	serial  int
	write   *Move
	sent    time.Duration // when write began
	cut     bool          // write was cancelled
	wrote   time.Duration // end of the last write that may have changed something
	had     bool          // since this node holds, an address was here or a write succeeded
	seen    bool          // since this node holds, a read has shown an address here
	retry   time.Duration // no write starts earlier
	misses  int           // consecutive failed writes
	missed  time.Duration // time of the first of them
	unable  time.Duration // when a write last showed that this node cannot move them; 0 if it may
	quiet   time.Duration // until then, reads may show the state before the last write
	settles time.Duration // length of the next quiet period

	reading     int           // ID of the running read, or 0
	asked       time.Duration // when the last read began
	pollAt      time.Duration
	wary        time.Duration // poll fast until then
	failedReads int           // consecutive failed reads
	read        time.Duration // time of the last successful read

	err      error
	errSince time.Duration
	losses   []loss

	handover  *handover
	better    rival
	inherited inheritedRival

	out  []Action
	next time.Duration
}

type addressState struct {
	place provider.Place  // from the last read
	lost  time.Duration   // since when it is elsewhere, or never
	due   time.Duration   // when to move it here
	cause cause           // why it is due
	left  provider.Target // the foreign machine that keeps it, or empty
	// the first and the last read of its latest stay here; 0 if there was none in this term
	hereSince, hereUntil time.Duration
	// aborted is the last planned move that has not been undone; zero if there is none.
	aborted abortedMove
}

// New returns a Machine that does not hold the instance and does not know where the addresses are.
func New(cfg Config) *Machine {
	m := &Machine{cfg: cfg, addresses: make([]addressState, len(cfg.Addresses)), settles: settling}
	m.forget()
	return m
}

func (m *Machine) forget() {
	for n := range m.addresses {
		m.addresses[n] = addressState{place: provider.Place{Address: m.cfg.Addresses[n]}, lost: never, due: never}
	}
}

// Self sets this node's ID at the provider.
func (m *Machine) Self(t provider.Target) { m.self = t }

// Pace changes the interval between reads when all is well.
func (m *Machine) Pace(d time.Duration) { m.cfg.Pace = d }

// paced stretches a shorter poll interval in proportion, for a provider with a tight request limit.
func (m *Machine) paced(d time.Duration) time.Duration {
	return min(max(d, d*(m.cfg.Pace/time.Second)/(usualPace/time.Second)), max(m.cfg.Pace, fastPoll))
}

// Members sets the state of the other nodes.
func (m *Machine) Members(all []Member) {
	m.members = all
	mayHold := func(o Member) bool { return o.Holds || o.isSilent() }
	isReunited := slices.ContainsFunc(all, func(o Member) bool { return o.Heard && !mayHold(o) })
	if isReunited && !slices.ContainsFunc(all, mayHold) { // the next partition starts without a backoff
		m.losses = slices.DeleteFunc(m.losses, func(l loss) bool { return l.cause == silent })
	}
}

// SetLeased follows a change of the fencing policy.
func (m *Machine) SetLeased(on bool) { m.cfg.Leased = on }

// Pause keeps the Machine from taking addresses back during maintenance. Afterwards it tries again
// for those that it left with a foreign machine.
func (m *Machine) Pause(on bool) {
	if m.paused && !on {
		m.losses = nil
		for n := range m.addresses {
			m.addresses[n].left = ""
		}
	}
	m.paused = on
}

// Hold sets whether this node is the VRRP holder. began is false if it already was before this
// Machine existed, so the address may be here already.
func (m *Machine) Hold(now time.Duration, holds, began bool) {
	if holds == m.holds {
		return
	}
	m.holds, m.since, m.handover, m.better.name = holds, now, nil, ""
	m.seen, m.beganHere = false, m.isConfirmedHere()
	m.had, m.retry, m.misses, m.quiet, m.settles, m.failedReads = false, 0, 0, 0, settling, 0
	m.err, m.pollAt, m.unable = nil, now, 0
	m.forget()
	m.cancelWrite()
	if holds && began {
		m.want(now, taken)
	}
}

func (m *Machine) cancelWrite() {
	if m.write != nil && !m.cut {
		m.cut = true
		m.out = append(m.out, &Stop{ID: m.write.ID})
	}
}

func (m *Machine) want(at time.Duration, reason cause) {
	for n := range m.addresses {
		m.addresses[n].due, m.addresses[n].cause = at, reason
	}
}

// Flush returns the actions that are due. Call it after every other method, and at the Deadline.
func (m *Machine) Flush(now time.Duration) []Action {
	m.next = never
	if m.holds && m.self != "" {
		m.expire(now)
		m.giveWay(now)
		m.plan(now)
		m.take(now)
		m.poll(now)
	}
	out := m.out
	m.out = nil
	return out
}

// Deadline returns when to call Flush next, and false if only an event requires it.
func (m *Machine) Deadline() (time.Duration, bool) { return m.next, m.next != never }

func (m *Machine) sooner(at time.Duration) { m.next = min(m.next, at) }

func (m *Machine) take(now time.Duration) {
	if m.write != nil || m.handover != nil {
		return
	}
	w := &Move{To: m.self}
	var reason cause
	for n := range m.addresses {
		s := &m.addresses[n]
		if s.due == never {
			continue
		}
		if at := max(s.due, m.retry); at > now {
			m.sooner(at)
			continue
		}
		w.Addresses, reason = append(w.Addresses, s.place.Address), s.cause
	}
	if len(w.Addresses) > 0 {
		w.Why, w.Sure = causeTexts[reason], m.misses == 0 && now-m.since < fastPoll
		if reason != taken && reason != retried && m.misses == 0 {
			m.losses = append(m.losses, loss{now, reason})
		}
		if m.misses == 0 {
			m.attempted = now
		}
		m.send(now, w)
	}
}

func (m *Machine) send(now time.Duration, w *Move) {
	m.serial++
	w.ID, m.write = m.serial, w
	m.sent = now
	m.out = append(m.out, w)
}

// poll starts a read if one is due and no call is running.
func (m *Machine) poll(now time.Duration) {
	switch {
	case m.reading != 0 || m.write != nil:
	case m.pollAt > now:
		m.sooner(m.pollAt)
	default:
		m.serial++
		m.reading, m.asked = m.serial, now
		m.out = append(m.out, &Read{ID: m.reading})
	}
}

// Moved reports the result of the move with the given ID.
func (m *Machine) Moved(now time.Duration, id int, err error) {
	if m.write == nil || m.write.ID != id {
		return
	}
	w, useless := m.write, m.cut
	m.write, m.cut = nil, false
	e := provider.As(err, true)
	changed := e == nil || e.Kind == provider.Uncertain || e.Partly
	if changed {
		m.wrote, m.reading = now, 0 // an earlier read is outdated, and may hang
		m.noteResult(now, w, e == nil)
	}
	if e == nil {
		m.confirmByMove(now, w.To, useless)
	}
	switch {
	case useless:
	case m.handover != nil && m.handover.sent:
		m.given(now, e)
	case w.Member != "": // its planned move was aborted, so the addresses have to come back
		m.pollAt = now
	case e != nil:
		if m.misses++; m.misses == 1 {
			m.missed = now
		}
		m.failedAt = now
		m.failed(now, e)
		m.retry, m.unable = now+pause(e, m.misses), 0
		if e.Kind == provider.Busy && m.confirms && m.misses <= quickRetries {
			m.retry = now + pause(e, 1) // another node's move holds the lock, and clients may be waiting
		}
		// An uncertain write would have shown within the provider's switching time.
		if e.Unable() || changed && now-m.missed >= m.cfg.Switch {
			m.unable = now
		}
		if changed || m.unable > 0 {
			m.pollAt = now
		}
	default:
		m.misses, m.had, m.retry, m.unable, m.err = 0, true, 0, 0, nil
		m.quiet = now + m.settles
		m.settles = backoff.Double(m.settles, longSettling)
		m.pollAt = now + fastPoll/4
		for n := range m.addresses {
			if s := &m.addresses[n]; slices.Contains(w.Addresses, s.place.Address) {
				s.due, s.lost, s.left = never, never, ""
				s.aborted = abortedMove{}
			}
		}
	}
}

func (m *Machine) failed(now time.Duration, err error) {
	if m.err == nil {
		m.errSince = now
	}
	m.err = err
}

// Found reports the result of the query with the given ID.
func (m *Machine) Found(now time.Duration, id int, places []provider.Place, err error) {
	if m.reading == 0 || m.reading != id {
		return
	}
	m.reading = 0
	if !m.holds {
		return
	}
	if e := provider.As(err, false); e != nil {
		if e.Undone {
			m.undone(now, e)
			return
		}
		m.failedReads++
		m.failed(now, e)
		m.pollAt = now + pause(e, m.failedReads)
		if m.had && m.handover == nil && m.cfg.Pace > usualPace {
			m.pollAt = max(m.pollAt, now+m.paced(slowPoll))
		}
		isDue := m.failedReads == blind || (m.misses == 0 && m.isConfirmedElsewhere())
		if isDue && !m.had && m.read <= m.since {
			m.want(now, unseen)
		}
		return
	}
	m.failedReads, m.read = 0, now
	if m.misses == 0 {
		m.err = nil
	}
	m.pollAt = now + m.paced(fastPoll)
	here := m.judge(now, places)
	keepsPollingFast := m.handover != nil || now < m.quiet || now < max(m.wary, m.doubtEnd()) || now-m.since <= fastPollPeriod
	if keepsPollingFast {
		return
	}
	switch {
	case here:
		m.pollAt = now + m.cfg.Pace
	case now-m.wrote > fastPollPeriod:
		m.pollAt = now + m.paced(slowPoll)
	}
}

// undone handles a write that the provider accepted, but that failed later.
func (m *Machine) undone(now time.Duration, e *provider.Error) {
	m.pollAt = now + fastPoll
	if m.handover != nil {
		if m.handover.sent && !m.handover.done {
			m.given(now, e)
		}
		return
	}
	m.misses++
	m.failedAt = now
	m.failed(now, e)
	m.want(now, taken)
	m.retry = now + pause(e, m.misses)
}

// Unable reports whether the last write showed that the addresses cannot be moved to this node.
func (m *Machine) Unable() bool { return m.unable != 0 }

// Again retries a failed write at once, because its cause may be gone.
func (m *Machine) Again() { m.retry = 0 }

// Reassert moves addresses that are already here to this node again. That changes nothing, but
// shows whether a failed write would succeed now.
func (m *Machine) Reassert(now time.Duration) {
	away := func(s addressState) bool { return !s.place.Known || s.place.At != m.self }
	if m.holds && m.handover == nil && m.write == nil && !slices.ContainsFunc(m.addresses, away) {
		m.want(now, retried)
	}
}

// Recheck polls the provider at once, and fast for a while. Another node may have held briefly and
// moved the addresses.
func (m *Machine) Recheck(now time.Duration) {
	m.wary = now + fastPollPeriod
	m.PollSoon(now)
}

// PollSoon brings the next read forward, because another node may be moving the addresses.
func (m *Machine) PollSoon(now time.Duration) {
	m.quiet = min(m.quiet, m.wrote+settling) // that node, and not a slow provider, may explain the last reads
	if m.failedReads == 0 {                  // otherwise keep the backoff
		m.pollAt = min(m.pollAt, max(now, m.asked+m.paced(fastPoll)))
	}
}

// View returns the current state, for status.
func (m *Machine) View() View {
	v := View{Read: m.read, Err: m.err, Since: m.errSince, Held: m.since, Seen: m.seen, Unconfirmed: m.isUnconfirmed()}
	if v.Better = m.better.name; v.Better == m.better.tried {
		v.Kept = m.better.reason
	}
	if m.handover != nil {
		v.Successor = m.handover.to
	}
	if m.write != nil {
		v.Moving = m.write.To
	}
	for n := range m.addresses {
		v.Places = append(v.Places, m.addresses[n].place)
		v.Left = v.Left || m.addresses[n].left != ""
		if lost := m.addresses[n].lost; lost != never && (v.Away == 0 || lost < v.Away) {
			v.Away = lost
		}
	}
	return v
}

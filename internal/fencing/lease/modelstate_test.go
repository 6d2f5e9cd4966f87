package lease

import (
	"cmp"
	"math/bits"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
)

// This file has the state of the exhaustive check in model_test.go. A state is a comparable value.
// Times are relative, and rounds and sessions are renumbered, so the number of states is finite
// although time and the number of requests are not.

const (
	modelVoters    = 3
	modelHolders   = 2
	modelAddresses = 2
	modelProcesses = 2 * modelHolders // each holder may crash once
	maxInFlight    = 2
)

// millis is a time in milliseconds on one node's clock.
type millis int16

const (
	longLease  = millis(MaxDuration / time.Millisecond)
	shortLease = longLease / 2
)

func (m millis) duration() time.Duration { return time.Duration(m) * time.Millisecond }

// instant converts a remaining time. The real code always runs at the instant begin.
func (m millis) instant() vrrp.Instant { return begin.Add(m.duration()) }

func toMillis(d time.Duration) millis { return millis(max(d, 0) / time.Millisecond) }

func remaining(at vrrp.Instant) millis { return toMillis(at.Sub(begin)) }

// ageOf stops counting at MaxDuration, after which no reply extends a lease.
func ageOf(at vrrp.Instant) millis { return toMillis(min(begin.Sub(at), MaxDuration)) }

// bothMillis has a time for urgent addresses and one for the rest.
type bothMillis struct{ urgent, rest millis }

// world is one state.
type world struct {
	shared
	columns [modelVoters]column
	log     string // the current step in words, while a counterexample is printed; not a part of the state
}

// shared is the state that belongs to no single voter.
type shared struct {
	holders [modelHolders]holderState
	wait    millis // until the next voter set may take effect, once isKnown
	set     uint8  // the voter set in effect
	isKnown bool   // a majority of that set has heard of it
}

// column is one voter, what the holders know about it, and the datagrams to and from it.
type column struct {
	voter   voterState
	views   [modelHolders]view
	network [maxInFlight]datagram
}

// holderState is a grants.Tracker without its voters, and the gate of its node.
type holderState struct {
	gate    [modelAddresses]millis // how long the node uses each address
	oldGate [modelAddresses]millis // the same for a process that has crashed
	claims  [modelAddresses]claimState
	boot    uint8
	round   uint8
	set     uint8
}

func (h *holderState) uses(address int) bool { return h.gate[address] > 0 || h.oldGate[address] > 0 }

type claimState struct {
	kept           bothMillis
	exists, urgent bool
	since          uint8
}

// view is a grants.Voter.
type view struct {
	until                     bothMillis
	age                       millis
	pending                   [maxInFlight + 1]pendingState
	granted                   [modelAddresses]bool
	isMember                  bool
	session, round, limitedAt uint8
}

type pendingState struct {
	until  bothMillis
	age    millis
	round  uint8 // 0: the slot is free
	claims uint8 // a mask of addresses
}

// voterState is a Voter.
type voterState struct {
	silent  millis
	records [modelProcesses]recordState
	grants  [modelAddresses]grantState
	set     uint8
}

type recordState struct {
	until, urgentUntil, minUntil millis
	round, session               uint8 // session is 0 if the voter does not know the process
	alias                        uint8 // 0 if the session has no urgent addresses
}

type grantState struct {
	minUntil       millis
	owner, urgency uint8 // the index of a record plus one; 0: none, or one of an ended session
}

type datagramKind uint8

const (
	noDatagram datagramKind = iota
	requestDatagram
	replyDatagram
	leavingDatagram
)

// datagram is a Request or an Answer. The masks have one bit for each address.
type datagram struct {
	durations                         bothMillis
	kind                              datagramKind
	holder, boot, round, set, session uint8
	claims, urgent, releases, refused uint8
	shorten                           bool
}

func (w *world) inFlight() (count int) {
	for n := range w.columns {
		for _, d := range w.columns[n].network {
			if d.kind != noDatagram {
				count++
			}
		}
	}
	return count
}

func (m *millis) elapse(d millis) { *m = max(*m-d, 0) }

func (b *bothMillis) elapse(d millis) {
	b.urgent.elapse(d)
	b.rest.elapse(d)
}

// advanceHolder moves the clock of holder h.
func (w *world) advanceHolder(h int, d millis) {
	s := &w.holders[h]
	for a := range modelAddresses {
		s.gate[a].elapse(d)
		s.claims[a].kept.elapse(d)
	}
	for n := range w.columns {
		v := &w.columns[n].views[h]
		v.until.elapse(d)
		v.age = min(v.age+d, longLease)
		for i := range v.pending {
			p := &v.pending[i]
			p.until.elapse(d)
			p.age = min(p.age+d, longLease)
		}
	}
}

// advance moves the voter's clock.
func (v *voterState) advance(d millis) {
	v.silent.elapse(d)
	for i := range v.records {
		r := &v.records[i]
		r.until.elapse(d)
		r.urgentUntil.elapse(d)
		r.minUntil.elapse(d)
	}
	for a := range v.grants {
		v.grants[a].minUntil.elapse(d)
	}
}

// normalize gives one form to states that no later step can tell apart. leaving is the mask of the
// voters that may send a Leaving answer.
func (w *world) normalize(leaving uint8) {
	for h := range w.holders {
		for n := range w.columns {
			w.columns[n].forgetLostRequests(h, w.holders[h].boot)
		}
		firstRounds := w.renumberClaims(h)
		for n := range w.columns {
			w.columns[n].renumberRounds(h, firstRounds, has(leaving, n))
		}
	}
	for n := range w.columns {
		c := &w.columns[n]
		if compareDatagrams(&c.network[0], &c.network[1]) < 0 {
			c.network[0], c.network[1] = c.network[1], c.network[0]
		}
		c.renumberSessions()
	}
}

func has(mask uint8, bit int) bool { return mask&(1<<bit) != 0 }

// compareDatagrams orders the slots of a column. A free slot is the least.
func compareDatagrams(a, b *datagram) int {
	return cmp.Or(cmp.Compare(a.kind, b.kind), cmp.Compare(a.holder, b.holder), cmp.Compare(a.round, b.round))
}

// forgetLostRequests drops the pending requests for which no datagram is in flight, as Tracker.Forget does.
func (c *column) forgetLostRequests(h int, boot uint8) {
	var kept [maxInFlight + 1]pendingState
	count := 0
	for _, p := range c.views[h].pending {
		isFor := func(d datagram) bool { return int(d.holder) == h && d.boot == boot && d.round == p.round }
		if p.round != 0 && slices.ContainsFunc(c.network[:], isFor) {
			kept[count] = p
			count++
		}
	}
	c.views[h].pending = kept
}

// Rounds are only compared with others of the same holder and voter, and with the first round of a
// claim. So a round becomes its rank among the former, plus roundsPerClaim for each claim that it is in.
const (
	roundsPerClaim = 16
	lastRound      = (modelAddresses + 1) * roundsPerClaim
)

// renumberClaims renumbers the first round of each claim, and returns the previous values. It is 0 if it
// precedes all pending requests.
func (w *world) renumberClaims(h int) (firstRounds [modelAddresses]uint8) {
	s := &w.holders[h]
	s.round = lastRound
	for n := range w.columns {
		oldest := w.columns[n].views[h].pending[0].round
		for a, c := range s.claims {
			if oldest != 0 && oldest < c.since {
				firstRounds[a] = c.since
			}
		}
	}
	for a := range s.claims {
		s.claims[a].since = roundBase(firstRounds, firstRounds[a])
	}
	return firstRounds
}

func roundBase(firstRounds [modelAddresses]uint8, round uint8) (base uint8) {
	for _, first := range firstRounds {
		if first != 0 && first <= round {
			base += roundsPerClaim
		}
	}
	return base
}

func (c *column) renumberRounds(h int, firstRounds [modelAddresses]uint8, mayLeave bool) {
	v := &c.views[h]
	var buffer [4 + 2*maxInFlight]*uint8
	rounds := append(buffer[:0], &v.round, &v.limitedAt, &c.voter.records[h].round, &c.voter.records[h+modelHolders].round)
	isQuiet := true
	for i := range c.network {
		if d := &c.network[i]; d.kind != noDatagram && int(d.holder) == h {
			rounds = append(rounds, &d.round)
			isQuiet = false
		}
		rounds = append(rounds, &v.pending[i].round)
	}
	if !mayLeave { // only a Leaving answer depends on these
		v.limitedAt, v.age = 0, 0
		for i := range v.pending {
			v.pending[i].age = 0
		}
	}
	var used uint64 // stays empty if all later rounds will exceed these
	for _, r := range rounds {
		if mayLeave || !isQuiet {
			used |= 1 << *r
		}
	}
	for _, r := range rounds {
		if rank := uint8(bits.OnesCount64(used & (2<<*r - 2))); rank == 0 {
			*r = 0
		} else {
			*r = roundBase(firstRounds, *r) + rank
		}
	}
}

// renumberSessions numbers the sessions in order of appearance. They are only tested for equality.
func (c *column) renumberSessions() {
	var buffer [2*modelProcesses + modelHolders + maxInFlight]uint8
	seen := buffer[:0]
	renumber := func(session uint8) uint8 {
		if session != 0 && !slices.Contains(seen, session) {
			seen = append(seen, session)
		}
		return uint8(slices.Index(seen, session) + 1)
	}
	for i := range c.voter.records {
		r := &c.voter.records[i]
		r.session = renumber(r.session)
		r.alias = renumber(r.alias)
	}
	for h := range c.views {
		c.views[h].session = renumber(c.views[h].session)
	}
	for i := range c.network {
		c.network[i].session = renumber(c.network[i].session)
	}
}

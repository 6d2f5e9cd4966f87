package lease

import (
	"cmp"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/lease/internal/grants"
	"github.com/keepmesh/keepmesh/vrrp"
)

// ID identifies a group, which is the addresses of an instance or sync group. They are held
// together.
type ID int32

// MaxVoters is the maximum size of a voter set.
const MaxVoters = grants.MaxVoters

// Timing of claims and renewals.
const (
	// Renewals is the number of requests to each voter per lease duration.
	Renewals = 8
	// RetryInterval is the time between two requests that a failover waits for. See [Retry].
	RetryInterval = 20 * time.Millisecond
	// retriesPerLease is the least number of retries that fit into a lease.
	retriesPerLease = 15
	// ClaimTimeout is how long a claim waits for nearby voters.
	ClaimTimeout = 100 * time.Millisecond
	// handoverFactor multiplies the timeout of a claim that waits for the owner to release an
	// address. It also bounds the wait after a refusal, even if the owner's lease lasts longer,
	// because claimants that split the votes all give up.
	handoverFactor = 5
)

// Retry returns RetryInterval, or a shorter time if fifteen of those do not fit into a lease of
// duration d. The other timers of a failover are multiples of it. 0 stands for a long lease.
func Retry(d time.Duration) time.Duration {
	if d == 0 {
		return RetryInterval
	}
	return min(max(d/retriesPerLease, time.Millisecond), RetryInterval)
}

// Retry returns the function Retry of this node's shortest lease.
func (h *Holder) Retry() time.Duration { return Retry(h.short.shortest) }

// Holder claims groups and renews their leases. Its methods only change its state. Flush returns the
// resulting actions.
//
// A Holder is policy: it decides what to request, when to repeat it and what to report. The end of
// every lease that it reports comes from its grants.Tracker.
type Holder struct {
	grants  *grants.Tracker
	scratch []*grants.Claim // reused by support

	self   NodeID
	voters []*voter // in the Tracker's order; a voter's index is its bit in every mask

	groups []*group          // sorted by ID
	parts  map[Address]*part // the parts of all groups, and those in freed
	freed  []*part           // released, but not yet confirmed by all voters

	next vrrp.Instant // see Deadline
	out  []Action     // the result of Flush, reused by the next call

	measuring     bool         // see Measure
	pingRequested bool         // see Ping
	seekUntil     vrrp.Instant // see Seek

	// See deaf.go.
	deaf        bool
	promisesEnd vrrp.Instant // when the heirs have had their turn, if this node stays deaf
	giveBackAt  vrrp.Instant // when its urgent leases expire; 0 once they have been given back
	stopping    bool         // the next Flush is the last chance to send the releases

	longDuration  time.Duration  // see SetDuration
	short         groupDurations // see SetGroupDurations
	prolongNext   bool           // see Prolong
	prolongUrgent bool           // see ProlongGroup
	keepUntil     vrrp.Instant   // others may rely on the long leases until then; see giveBackTails
	urgent, rest  choice         // the durations of the next requests; urgent is never the longer

	// steady caches steadyMask. Anything that changes a group resets it to 0, so that the next Flush
	// evaluates every group.
	steady uint32
	// While steady, these are the Stay last reported by Won and the expiry last reported by Renewed.
	reportedStay vrrp.Instant
	reportedEnd  grants.Expiry
}

// voter is what a Holder knows about one voter, apart from its grants.
type voter struct {
	id NodeID
	// reserved is when its promises expire, which is later than its grants. It is only reported.
	reserved grants.Expiry
	// refusedUntil is when the last promise to another node ends that it has named. It is only reported.
	refusedUntil vrrp.Instant
	votesAt      vrrp.Instant // it has said that it does not vote before this; 0 if it votes
	freeAt       vrrp.Instant // when the first promise ends for which it has refused a claim; 0 if none
	open         []batch      // unanswered requests, oldest first

	// These describe the latest request that it has answered, and are zero before that.
	round    uint64
	roundAt  vrrp.Instant  // when the request was sent
	duration time.Duration // the shortest duration in it
	consent  Consent
	tail     Tail

	shortenNext bool // the request of the current Flush has Shorten; see shorten.go

	lastRequest    vrrp.Instant // 0 makes the next Flush send a request
	lastRepeat     vrrp.Instant // when it was last sent everything that it has not confirmed
	lastAnswer     vrrp.Instant
	waitingSince   vrrp.Instant // when the oldest unanswered request after round was sent; 0 if none
	answeringSince vrrp.Instant // since when its answers have been at most MaxAnswerGap apart
	rtt            roundTrips
	minRTT         time.Duration // the shortest round trip so far; 0: none
	contact        contact
	loss           Loss
}

// batch is a request that was sent to a voter.
type batch struct {
	round    uint64
	at       vrrp.Instant // when it was sent
	duration time.Duration
	urgent   time.Duration // the duration for urgent addresses
	shorten  bool
	claims   []*part
	freed    []*part
}

// part is one address of a group. The masks have one bit for each voter.
type part struct {
	address Address
	group   *group        // nil once released
	claim   *grants.Claim // nil once released
	refused uint32        // the voters that have promised it to another node
	held    bool          // a majority has granted it at some time

	releasedIn uint64       // the first round of its release
	pending    uint32       // the voters that have not confirmed its release
	forgetAt   vrrp.Instant // after a release, when every promise must have expired

	retryUntil vrrp.Instant // its owner has released it, so it is claimed more often until then
	seen       bool         // scratch flag of Claim
}

// since returns the first round of the current claim or release.
func (p *part) since() uint64 {
	if p.claim == nil {
		return p.releasedIn
	}
	return p.claim.Since()
}

// group is a set of addresses that are claimed and held together.
type group struct {
	id      ID
	parts   []*part
	epoch   uint64
	rank    uint8
	preempt bool
	urgent  bool
	begun   vrrp.Instant // when the first claim began

	openUntil vrrp.Instant // see KeepOpen

	held        bool         // at least one part is held
	until, stay vrrp.Instant // as last reported by Won

	// reclaimed is set when Claim is called for a held group, until the next Won with New. That Won
	// needs a majority to have answered round since or a later one.
	reclaimed bool
	since     uint64

	handoverAsked vrrp.Instant // when RequestHandover was last emitted; 0: never
	denied        bool         // Denied has been emitted for addresses added to the held group
	hopeless      bool         // no majority has been reachable since the claim
	clash         bool         // another group of this node has one of the addresses

	refused   uint32        // the voters that have refused this claim
	owner     NodeID        // the owner named by the latest refusal
	contested bool          // the refusals have named different owners
	freeAt    vrrp.Instant  // when the first promise ends that a refusal has named; 0 if none
	queued    time.Duration // how long after begun the claim stays open for the first such promise to end
	queuedAt  []NodeID      // the voters that have refused it for an earlier lease; only on a node without a vote
}

// grantedHeld returns the voters that have granted all held addresses of the group.
func (e *group) grantedHeld() uint32 {
	granted := ^uint32(0)
	for _, p := range e.parts {
		if p.held {
			granted &= p.claim.Granted()
		}
	}
	return granted
}

// isWhole reports whether every address of the group is held.
func (e *group) isWhole() bool {
	return !e.clash && !slices.ContainsFunc(e.parts, func(p *part) bool { return !p.held })
}

// NewHolder returns a Holder that holds nothing. The value of boot must differ from that of every
// other process that this node has run.
func NewHolder(boot uint64) *Holder {
	long := choice{MaxDuration, NotRequested}
	return &Holder{grants: grants.New(boot), longDuration: MaxDuration, urgent: long, rest: long, parts: map[Address]*part{}}
}

// Boot returns the process identifier in the Holder's requests.
func (h *Holder) Boot() uint64 { return h.grants.Boot() }

// Set returns the version of the voter set in use.
func (h *Holder) Set() uint64 { return h.grants.Set() }

// SetDuration sets the long lease duration, which applies whenever a group's own does not. It is capped
// at MaxDuration.
func (h *Holder) SetDuration(d time.Duration) { h.longDuration = min(d, MaxDuration) }

// SetVoters sets the voters to ask. It ignores a set that is older than the current one or too
// large.
func (h *Holder) SetVoters(set uint64, ids []NodeID) {
	if !h.grants.SetVoters(set, ids) {
		return
	}
	next := make([]*voter, len(ids))
	moved := map[int]int{}
	for to, id := range ids {
		if from := h.index(id); from >= 0 {
			next[to], moved[from] = h.voters[from], to
		} else {
			next[to] = &voter{id: id}
		}
	}
	for _, p := range h.parts {
		p.refused, p.pending = grants.Permute(p.refused, moved), grants.Permute(p.pending, moved)
	}
	for _, e := range h.groups {
		e.refused = grants.Permute(e.refused, moved)
	}
	h.voters, h.steady = next, 0
}

// ForgetSet makes SetVoters accept any version, because this node has joined another cluster.
func (h *Holder) ForgetSet() { h.grants.ForgetSet() }

func (h *Holder) index(id NodeID) int {
	return slices.IndexFunc(h.voters, func(v *voter) bool { return v.id == id })
}

// IsVoter reports whether a node is in the voter set.
func (h *Holder) IsVoter(id NodeID) bool { return h.index(id) >= 0 }

func (h *Holder) majority() int { return h.grants.Majority() }

// majorityIs reports whether a condition holds for a majority of the voters.
func (h *Holder) majorityIs(is func(*voter) bool) bool {
	count := 0
	for _, v := range h.voters {
		if is(v) {
			count++
		}
	}
	return count >= h.majority()
}

// IsMajority reports whether a condition holds for a majority of the voters.
func (h *Holder) IsMajority(is func(NodeID) bool) bool {
	return h.majorityIs(func(v *voter) bool { return is(v.id) })
}

func (h *Holder) find(id ID) (int, bool) {
	return slices.BinarySearchFunc(h.groups, id, func(e *group, id ID) int { return cmp.Compare(e.id, id) })
}

// Has reports whether the group is claimed or held.
func (h *Holder) Has(id ID) bool {
	_, ok := h.find(id)
	return ok
}

// holdsAny reports whether any group is held.
func (h *Holder) holdsAny() bool {
	return slices.ContainsFunc(h.groups, func(e *group) bool { return e.held })
}

// Idle reports whether no group is claimed or held.
func (h *Holder) Idle() bool { return len(h.groups) == 0 }

// Claim starts or updates the claim of a group. Addresses that are no longer listed are released,
// so the caller must have stopped using them. The epoch must exceed every known epoch of the
// addresses. With preempt, the current owner is asked to hand over. If the group is already held,
// another Won with New follows once a majority has granted all of it.
func (h *Holder) Claim(now vrrp.Instant, id ID, addresses []Address, epoch uint64, rank uint8, preempt bool) {
	at, ok := h.find(id)
	if !ok {
		h.groups = slices.Insert(h.groups, at, &group{id: id, begun: now, epoch: epoch, preempt: preempt})
	}
	e := h.groups[at]
	h.steady, h.short.classified = 0, false
	e.clash = false
	e.rank = rank
	e.hopeless = !h.reachesMajority(now)
	e.reclaimed, e.since = e.held, h.nextRound()
	for _, a := range addresses {
		p := h.parts[a]
		switch {
		case p != nil && p.group == e:
		case p != nil && p.group != nil:
			e.clash = true
			continue
		default:
			p = &part{address: a, group: e, claim: h.grants.Claim(uint64(a))}
			if old := h.parts[a]; old != nil {
				h.freed = slices.DeleteFunc(h.freed, func(p *part) bool { return p == old })
			}
			h.parts[a] = p
			e.parts = append(e.parts, p)
		}
		p.seen = true
	}
	e.parts = slices.DeleteFunc(e.parts, func(p *part) bool {
		stays := p.seen
		p.seen = false
		if !stays {
			h.free(now, p)
		}
		return !stays
	})
}

// KeepOpen keeps the claim of a group from timing out before the given time, unless a voter refuses it.
func (h *Holder) KeepOpen(id ID, until vrrp.Instant) {
	if at, ok := h.find(id); ok {
		h.groups[at].openUntil = until
	}
}

// Release gives up a group. Its addresses must already be silent on this node.
func (h *Holder) Release(now vrrp.Instant, id ID) {
	if at, ok := h.find(id); ok {
		for _, p := range h.groups[at].parts {
			h.free(now, p)
		}
		h.groups = slices.Delete(h.groups, at, at+1)
		h.short.classified = false
	}
}

// Abandon gives up a group whose addresses stay on this node without a lease. The voters are not told, because
// a release would invite the backups to take over. Their promises expire.
func (h *Holder) Abandon(now vrrp.Instant, id ID) {
	earlier := len(h.freed)
	h.Release(now, id)
	for _, p := range h.freed[earlier:] {
		p.pending = 0
	}
}

func (h *Holder) free(now vrrp.Instant, p *part) {
	h.steady = 0
	h.grants.Release(uint64(p.address))
	p.group, p.claim = nil, nil
	p.held = false
	p.releasedIn = h.nextRound()
	p.pending = 1<<len(h.voters) - 1
	p.forgetAt = now.Add(Promise(MaxDuration))
	h.freed = append(h.freed, p)
}

// Invalidate discards all promises after the clock has stopped, as in a suspension. Held groups
// must have been released first.
func (h *Holder) Invalidate() {
	h.steady = 0
	h.grants.Invalidate()
	for _, v := range h.voters {
		v.open = nil
	}
}

// Answered processes a voter's answer.
func (h *Holder) Answered(now vrrp.Instant, from NodeID, a *Answer) {
	n := h.index(from)
	if n < 0 || a.Boot != h.Boot() {
		return
	}
	v := h.voters[n]
	v.loss.Replied(v.contact.unanswered)
	v.contact.noteAnswer(now, a, h.Set())
	if a.Consent == Leaving {
		if sentAt, counts := h.grants.ReceiveLeaving(n, a.reply()); counts {
			v.noteLeaving(sentAt)
		}
		return
	}
	at := slices.IndexFunc(v.open, func(b batch) bool { return b.round == a.Round })
	if at < 0 {
		return
	}
	outcome := h.grants.Receive(n, a.reply())
	if outcome == grants.Ignored {
		return
	}
	b := v.open[at]
	v.open = slices.Delete(v.open, at, at+1)
	if now.Sub(v.lastAnswer) > MaxAnswerGap(h.Retry()) {
		v.answeringSince = now
	}
	v.noteAnswer(now, &b, a)
	if outcome == grants.Declined {
		v.votesAt = now.Add(max(a.Wait, RetryInterval))
		return
	}
	bit := uint32(1) << n
	if outcome == grants.NewSession || len(b.claims)+len(b.freed) > 0 {
		h.steady = 0
	}
	v.votesAt = 0
	if a.Tail == NoTail && a.Round == v.round {
		v.reserved = grants.Expiry{}
	}
	v.reserved.Raise(grants.ExpiryAfter(b.at, Promise(b.urgent), Promise(b.duration)))
	for _, p := range b.freed {
		if p.group == nil {
			p.pending &^= bit
		}
	}
	claims := slices.DeleteFunc(b.claims, func(p *part) bool { return p.group == nil || p.since() > a.Round })
	for _, p := range claims {
		p.refused &^= bit
		p.group.refused &^= bit
	}
	for i := range a.Refused {
		r := &a.Refused[i]
		for _, p := range claims {
			if p.address == r.Address {
				if r.Left > 0 {
					p.refused |= bit
					v.freeAt = nextEnd(now, v.freeAt, r)
					v.refusedUntil = max(v.refusedUntil, now.Add(r.Left))
				}
				h.noteRefusal(now, p.group, bit, r)
			}
		}
	}
}

// noteAnswer records the timing of the answer to b, and its content unless a later round has been
// answered.
func (v *voter) noteAnswer(now vrrp.Instant, b *batch, a *Answer) {
	v.lastAnswer = now
	trip := max(now.Sub(b.at), 1)
	v.rtt.add(trip)
	v.minRTT = min(cmp.Or(v.minRTT, trip), trip)
	if a.Round < v.round {
		return
	}
	v.round, v.roundAt = a.Round, b.at
	v.duration = b.urgent
	if !b.shorten { // if that has failed, the next renewal is soon enough for another attempt
		v.tail = a.Tail
	}
	if a.Session != 0 { // only a promise carries the consent
		v.consent = a.Consent
	}
	v.waitingSince = 0
	if later := slices.IndexFunc(v.open, func(b batch) bool { return b.round > a.Round }); later >= 0 {
		v.waitingSince = v.open[later].at
	}
}

// noteLeaving records that a voter has extended its promises before stopping. sentAt is the time of
// the last request that it has applied.
func (v *voter) noteLeaving(sentAt vrrp.Instant) {
	v.consent, v.tail = Leaving, TailUnknown
	v.reserved.Raise(grants.ExpiryAfter(sentAt, Promise(MaxDuration), Promise(MaxDuration)))
}

// nextEnd returns the end of the promise in a refusal, or known if that is sooner and has not passed.
func nextEnd(now, known vrrp.Instant, r *Refusal) vrrp.Instant {
	if known <= now {
		return now.Add(r.Left)
	}
	return min(known, now.Add(r.Left))
}

func (h *Holder) noteRefusal(now vrrp.Instant, e *group, bit uint32, r *Refusal) {
	if r.Left > 0 {
		if e.freeAt == 0 && !e.preempt && r.Left <= handoverFactor*h.baseTimeout() {
			e.queued = now.Add(r.Left).Sub(e.begun)
		}
		e.refused |= bit
		e.contested = e.contested || e.owner != (NodeID{}) && e.owner != r.Owner
		e.owner, e.freeAt = r.Owner, nextEnd(now, e.freeAt, r)
		return
	}
	// Only the epoch was too low. Ask all voters again with a higher one.
	if r.Epoch >= e.epoch {
		e.epoch = r.Epoch + 1
		for _, p := range e.parts {
			h.grants.Reset(p.claim)
		}
	}
}

// Flush returns the actions that are due. Call it after any method that changes the Holder, and at
// the Deadline. The result is valid until the next call.
func (h *Holder) Flush(now vrrp.Instant) []Action {
	h.out, h.next = h.out[:0], 0
	if !h.short.classified {
		h.classifyGroups()
	}
	h.updateDeaf(now)
	if !h.deaf && !h.mayBeDeaf(now) {
		h.chooseDurations(now)
		h.giveBackTails(now)
	}
	if !h.reportRenewal() {
		h.evaluateGroups(now)
	}
	if len(h.parts) > 0 || h.seekUntil > now {
		for n := range h.voters {
			h.ask(now, n)
		}
	} else {
		if h.measuring {
			h.measure(now)
		}
		h.ping(now, h.pingRequested)
	}
	for _, v := range h.voters {
		v.shortenNext = false
	}
	h.pingRequested = false
	return h.out
}

// evaluateGroups evaluates every group and forgets the releases that are confirmed or have expired.
func (h *Holder) evaluateGroups(now vrrp.Instant) {
	for n := 0; n < len(h.groups); n++ {
		e := h.groups[n]
		h.restoreRank(now, e)
		if !h.evaluate(now, e) {
			h.Release(now, e.id)
			n--
		}
	}
	h.freed = slices.DeleteFunc(h.freed, func(p *part) bool {
		known := p.pending == 0 || p.forgetAt <= now
		if known && h.parts[p.address] == p {
			delete(h.parts, p.address)
		}
		return known
	})
	for _, e := range h.groups {
		if !e.held {
			h.wakeAt(e.begun.Add(h.claimTimeout(e)))
		}
	}
	if h.steady = h.steadyMask(); h.steady != 0 {
		h.reportedStay, h.reportedEnd = h.stay(h.steady, true), h.grants.CommonSupport()
	}
}

// Deadline returns when Flush must be called next, or 0 if no timer is running.
func (h *Holder) Deadline() vrrp.Instant { return h.next }

func (h *Holder) wakeAt(at vrrp.Instant) { h.next = vrrp.Earliest(h.next, at) }

// RetryNow makes the next Flush repeat a refused claim, because the owner has released the
// addresses.
func (h *Holder) RetryNow(id ID) {
	if at, ok := h.find(id); ok && !h.groups[at].held {
		for _, p := range h.groups[at].parts {
			h.grants.Retry(p.claim)
		}
	}
}

// RepeatReleases makes the next Flush send the unconfirmed releases again at once. It returns false
// if there are none.
func (h *Holder) RepeatReleases() (pending bool) {
	for _, p := range h.freed {
		if p.pending != 0 {
			p.releasedIn, pending = h.nextRound(), true
		}
	}
	h.stopping = pending
	return pending
}

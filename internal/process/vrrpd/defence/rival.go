package defence

import (
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/lanprobe"
	"github.com/keepmesh/keepmesh/vrrp"
)

// While two hosts have an address, both reply to ARP, so any client may have learnt the wrong one. A router
// that returns to BACKUP sends nothing. The holder therefore follows a rival with probes, and announces once
// it has gone. The end of its adverts is an earlier sign. It is no proof, because a keepalived that rejects our
// adverts sends none of its own.

const (
	// probeDelay is the time from a rival's first claim to the first probe. An ordinary move is over by then.
	probeDelay = time.Second
	// recheckRounds is how many silent rounds of probes in a row end a conflict with a rival that has replied.
	// Each uses another address, because the rival may have released only some.
	recheckRounds = 4
	// farewellEcho is the time in which a claim counts as the answer to the announcement after a rival has gone.
	farewellEcho = 500 * time.Millisecond
	// hiddenFor is how long after its last claim a master that probes cannot reach counts as present.
	hiddenFor = 10 * time.Minute
)

// presence is what is known about whether a rival has the addresses.
type presence uint8

const (
	unconfirmed presence = iota // it has not replied, or has stopped
	replying                    // it replies to probes
	hidden                      // it does not reply, but has answered an announcement afterwards
)

// rival is a host that has claimed addresses of the instance.
type rival struct {
	mac MAC
	// isShared marks the entry for all claimants that have found no other. It is never probed.
	isShared bool
	// isIntruder marks a host outside the cluster that claims a leased address. It cannot be a rightful master, so
	// it is answered even if it keeps the address.
	isIntruder bool

	exchanges map[Address]*exchange
	addresses []Address // the keys of exchanges, in the order of their first claims

	began, claimedAt vrrp.Instant // the first and the last claim
	quietUntil       vrrp.Instant // the latest of the exchanges'
	dueAt            vrrp.Instant // no planned answer is earlier; 0: there is none
	noticeAt         vrrp.Instant // when HearOwner and Report are due; 0: they are not
	noticed          Address      // the claim that they are about
	isReported       bool

	presence    presence
	pollAt      vrrp.Instant // the next call of follow
	target      Address      // of the running or next round of probes
	isProbing   bool         // a round is running
	roundsLeft  int          // silent rounds until the probes stop, including the running one
	repliedAt   vrrp.Instant // the last reply; 0: none
	missedAt    vrrp.Instant // the last silent round that followed a reply or ended the conflict; 0: none
	isLossy     bool         // it has replied again after a silent round, so that one proves nothing
	goneAt      vrrp.Instant // when it was last taken for gone; 0: never
	hadDefended bool         // it had answered our answers then
	announcedAt vrrp.Instant // when the end of its adverts was last answered; 0: never
}

func newRival(now vrrp.Instant, mac MAC, first Address) *rival {
	return &rival{mac: mac, exchanges: map[Address]*exchange{}, began: now, pollAt: now.Add(probeDelay), target: first, roundsLeft: 1}
}

// exchangeOf returns the exchange for an address, which is new if the previous one has ended.
func (r *rival) exchangeOf(now vrrp.Instant, a Address) *exchange {
	x := r.exchanges[a]
	if x == nil {
		x = &exchange{}
		r.exchanges[a] = x
		r.addresses = append(r.addresses, a)
	}
	hasEnded := (r.presence == unconfirmed && now > x.quietUntil()) || (r.isIntruder && x.isAtRest(now))
	if hasEnded && !x.isDefended {
		*x = exchange{}
	}
	return x
}

func (r *rival) noteClaim(now vrrp.Instant) {
	if r.presence == unconfirmed && r.hadDefended && now.Sub(r.goneAt) <= farewellEcho {
		r.presence, r.isReported = hidden, true
	}
	r.claimedAt = now
}

// probeAgain makes sure that another round of probes follows. A running one may have missed the rival already.
func (r *rival) probeAgain() {
	rounds := 1
	if r.isProbing {
		rounds++
	}
	r.roundsLeft = max(r.roundsLeft, rounds)
}

// retain drops the exchanges for the addresses that keeps rejects.
func (r *rival) retain(keeps func(Address) bool) {
	r.addresses = slices.DeleteFunc(r.addresses, func(a Address) bool {
		if keeps(a) {
			return false
		}
		delete(r.exchanges, a)
		return true
	})
	if len(r.addresses) == 0 {
		return
	}
	if r.exchanges[r.target] == nil {
		r.target, r.isProbing = r.addresses[0], false
	}
	if r.exchanges[r.noticed] == nil {
		r.noticed = r.addresses[0]
	}
}

// hasLastWord reports whether the rival has a claim that will not be answered.
func (r *rival) hasLastWord() bool {
	return slices.ContainsFunc(r.addresses, func(a Address) bool { return r.exchanges[a].isOpen && r.exchanges[a].dueAt == 0 })
}

// depart takes the rival for gone. Its next claim begins a new conflict, unless that is an echo.
func (r *rival) depart(now vrrp.Instant) {
	r.hadDefended = r.presence == hidden
	for _, x := range r.exchanges {
		r.hadDefended = r.hadDefended || (r.presence == unconfirmed && x.isDefended)
		*x = exchange{dueAt: x.dueAt}
	}
	r.presence = unconfirmed
	r.goneAt = now
	r.quietUntil = now.Add(farewellEcho)
	r.isReported = false
}

func (r *rival) noteReply(now vrrp.Instant) {
	if r.presence == unconfirmed && r.repliedAt != 0 && r.claimedAt < r.goneAt {
		r.resume()
	}
	r.presence = replying
	r.repliedAt = now
	r.roundsLeft = recheckRounds
}

// resume undoes depart, because the probes were lost or the rival has released only some addresses.
func (r *rival) resume() {
	r.isLossy, r.isReported = true, true
	for _, x := range r.exchanges {
		x.began = r.began
	}
}

// noteSilence ends a round of probes, and reports whether the addresses must be announced.
func (r *rival) noteSilence(now vrrp.Instant) (announces bool) {
	followsReply := r.presence == replying && r.roundsLeft == recheckRounds
	r.isProbing = false
	r.roundsLeft--
	r.target = r.addresses[(slices.Index(r.addresses, r.target)+1)%len(r.addresses)]
	switch r.presence {
	case replying:
		announces = !r.isLossy || r.roundsLeft == 0
	case unconfirmed:
		announces = r.hasLastWord()
	case hidden:
	}
	if followsReply || announces {
		r.missedAt = now
	}
	if announces {
		r.depart(now)
	}
	return announces
}

// haveAdvertsEnded reports whether there were adverts during the conflict or just before it, whose end has not
// been answered yet.
func (r *rival) haveAdvertsEnded(now vrrp.Instant, adverts Adverts) bool {
	isNews := adverts.Last != 0 && adverts.Last > max(r.began.Add(-adverts.Timeout), r.announcedAt)
	return isNews && now.Sub(max(r.claimedAt, adverts.Last)) >= adverts.Timeout
}

// hasEnded reports whether the rival can be forgotten.
func (r *rival) hasEnded(now vrrp.Instant, adverts Adverts) bool {
	if r.presence == hidden {
		return now.Sub(r.claimedAt) > hiddenFor
	}
	isIdle := r.roundsLeft == 0 && r.dueAt == 0 && r.noticeAt == 0
	isEvidence := r.missedAt != 0 && now.Sub(r.missedAt) < silenceKeptFor
	return isIdle && !isEvidence && now > r.quietUntil && now.Sub(max(r.claimedAt, adverts.Last)) >= adverts.Timeout
}

// follow polls the probes for a rival, and watches its adverts.
func (m *Machine) follow(now vrrp.Instant, r *rival, adverts Adverts) {
	r.pollAt = now.Add(lanprobe.ClaimantPoll)
	if r.haveAdvertsEnded(now, adverts) {
		r.announcedAt = now
		if r.presence == hidden {
			r.depart(now)
		}
		m.emit(Announce, r, r.target)
	}
	switch {
	case r.roundsLeft == 0:
	case r.isShared:
		if r.noteSilence(now) {
			m.emit(Announce, r, r.target)
		}
	case r.isProbing:
		m.emit(PollProbe, r, r.target)
	default:
		r.isProbing = true
		m.emit(StartProbe, r, r.target)
	}
}

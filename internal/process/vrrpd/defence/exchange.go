package defence

import (
	"time"

	"github.com/keepmesh/keepmesh/internal/util/backoff"
	"github.com/keepmesh/keepmesh/vrrp"
)

const (
	// answerDelay lets an answer follow a whole burst of claims. The claimant may also be the successor, whose
	// announcement has overtaken its advert or a push. This node then releases the address meanwhile.
	answerDelay = 50 * time.Millisecond
	// answerGap is the minimum time between two answers for an address. After promptAnswers, which cover
	// keepalived's two sets of five, it doubles with each answer, up to maxAnswerGap.
	answerGap     = 250 * time.Millisecond
	promptAnswers = 10
	maxAnswerGap  = 32 * time.Second
	// quietTime without a claim, or twice the gap if that is longer, ends an exchange with a host that does not
	// reply to probes.
	quietTime = 10 * time.Second
	// settleTime is how long a claimant is answered although it keeps the address. It covers the repeat of an
	// announcement after keepalived's default garp_master_delay.
	settleTime = 8 * time.Second
	// restTime after an answer, an intruder's next claim begins a new exchange, and so gets no backoff. It is
	// longer than another master needs to answer, unless that one has backed off and will recognise the echo.
	restTime = 2 * answerGap

	// A claim is an echo if it alone follows an answer, after answerDelay to maxEchoDelay. A host that announces
	// periodically cannot match that twice in a row, unless answers and claims slowly drift past each other.
	maxEchoDelay   = 120 * time.Millisecond
	defenderEchoes = 2
)

// exchange is the state of the claims of one rival for one address. Its zero value means that there are none.
type exchange struct {
	began, claimedAt vrrp.Instant // the first and the last claim
	answeredAt       vrrp.Instant // the last answer; 0: none
	dueAt            vrrp.Instant // the next answer; 0: none is planned
	answers          int          // that count for the backoff
	echoes           int          // answers in a row that were echoed
	isOpen           bool         // the last claim is later than the last answer
	hasOwnClaims     bool         // a claim after the first answer was no echo
	isDefended       bool         // the rival answers our answers
}

// gap returns the current minimum time between two answers.
func (x *exchange) gap() time.Duration {
	return backoff.Delay(answerGap, maxAnswerGap, x.answers-promptAnswers)
}

// quietUntil returns when the exchange ends unless the rival claims again or replies to probes.
func (x *exchange) quietUntil() vrrp.Instant { return x.claimedAt.Add(max(quietTime, 2*x.gap())) }

// isAtRest reports whether no answer is planned, and the last one is too old to have caused a claim.
func (x *exchange) isAtRest(now vrrp.Instant) bool {
	return x.dueAt == 0 && now.Sub(x.answeredAt) > restTime
}

func (x *exchange) noteClaim(now vrrp.Instant) {
	if x.began == 0 {
		x.began = now
	}
	if x.isEcho(now) {
		x.echoes++
	} else {
		x.echoes = 0
		x.hasOwnClaims = x.answeredAt != 0
	}
	// Drift is ruled out if all answers were echoed, or if the gap has doubled in between.
	hasBackedOff := x.answers >= promptAnswers+defenderEchoes
	if x.echoes >= defenderEchoes && (!x.hasOwnClaims || hasBackedOff) {
		x.isDefended = true
	}
	x.claimedAt = now
	x.isOpen = true
}

// isEcho reports whether a claim looks like an answer to our last one. A long gap leaves room for a slow LAN.
func (x *exchange) isEcho(now vrrp.Instant) bool {
	delay := now.Sub(x.answeredAt)
	return !x.isOpen && x.answeredAt != 0 && delay >= answerDelay && delay <= max(maxEchoDelay, x.gap()/5)
}

// hasSettled reports whether the time for answers to a rival that keeps the address is over.
func (x *exchange) hasSettled(now vrrp.Instant) bool { return now > x.began.Add(settleTime) }

// nextAnswer returns when a claim that arrives now is answered.
func (x *exchange) nextAnswer(now vrrp.Instant) vrrp.Instant {
	var paced vrrp.Instant
	isRestOfBurst := x.answers == 1 && x.echoes == 0
	if x.answeredAt != 0 && !isRestOfBurst {
		paced = x.answeredAt.Add(x.gap())
	}
	if !x.hasSettled(now) {
		paced = min(paced, x.began.Add(settleTime))
	}
	return max(now.Add(answerDelay), paced)
}

package connlist

import (
	"iter"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/internal/util/backoff"
)

const (
	// notifyGap is the time that one connection counts against the rate limit of 5,000 a second,
	// which also spreads the clients' new logins.
	notifyGap = time.Second / 5000
	// burst is how much unused time the rate limit saves up, so that 500 clients wait for no timer.
	burst = 100 * time.Millisecond
	// batchSize is the largest number of connections in one Notify.
	batchSize = 100
	// maxPostpone is the longest pause while the clients cannot reach the address.
	maxPostpone = 50 * time.Millisecond
)

// repeats are the pauses between the rounds, which start after 0, 1, 3 and 7 s. A router may still
// send a client's reply to the old holder. Linux replies to such segments at most twice a second, so
// faster repeats would gain nothing.
var repeats = [...]time.Duration{time.Second, 2 * time.Second, 4 * time.Second}

// notices are the connections of one address whose clients are being notified.
type notices struct {
	queued    map[Conn]struct{}         // all that have been queued, so none is queued twice
	rounds    [len(repeats) + 1][]batch // each in the order of its due times
	wait      time.Duration             // the last pause after Postpone
	notBefore time.Duration
}

type batch struct {
	due   time.Duration
	conns []Conn
}

func (l *Ledger) enqueue(now time.Duration, a Address, conns iter.Seq[Conn]) {
	n := l.notices[a]
	if n == nil {
		n = &notices{queued: map[Conn]struct{}{}}
	}
	var fresh []Conn
	for c := range conns {
		if _, queued := n.queued[c]; !queued && c.validFor(a) && len(n.queued) < maxCopied {
			n.queued[c] = struct{}{}
			fresh = append(fresh, c)
		}
	}
	for part := range slices.Chunk(fresh, batchSize) {
		n.schedule(batch{now, part})
		l.notices[a] = n
	}
}

// schedule adds a batch to the first round.
func (n *notices) schedule(b batch) {
	at := len(n.rounds[0])
	for at > 0 && n.rounds[0][at-1].due > b.due {
		at--
	}
	n.rounds[0] = slices.Insert(n.rounds[0], at, b)
}

func (n *notices) dueAt(round int) time.Duration {
	if len(n.rounds[round]) == 0 {
		return Never
	}
	return max(n.rounds[round][0].due, n.notBefore)
}

func (l *Ledger) noticeAt() time.Duration {
	at := Never
	for _, n := range l.notices {
		for round := range n.rounds {
			at = min(at, n.dueAt(round))
		}
	}
	return max(at, l.nextNotify)
}

// nextNotice returns a batch that is due. Earlier rounds go first, so that repeats delay no client.
func (l *Ledger) nextNotice(now time.Duration) (Notify, bool) {
	if l.noticeAt() > now {
		return Notify{}, false
	}
	addresses := sorted(l.notices)
	for round := range len(repeats) + 1 {
		for _, a := range addresses {
			if conns := l.takeBatch(now, a, round); len(conns) > 0 {
				l.nextNotify = max(l.nextNotify, now-burst) + time.Duration(len(conns))*notifyGap
				return Notify{a, conns, round}, true
			}
		}
	}
	return Notify{}, false
}

// takeBatch returns the next due connections of a round that have no socket on this node, and
// schedules their next round.
func (l *Ledger) takeBatch(now time.Duration, a Address, round int) (conns []Conn) {
	n := l.notices[a]
	if n == nil {
		return nil
	}
	for len(conns) == 0 && n.dueAt(round) <= now {
		conns = slices.DeleteFunc(slices.Clone(n.rounds[round][0].conns), func(c Conn) bool {
			_, alive := l.own[a].conns[c]
			return alive
		})
		n.rounds[round] = n.rounds[round][1:]
	}
	if len(conns) > 0 && round < len(repeats) {
		n.rounds[round+1] = append(n.rounds[round+1], batch{now + repeats[round], conns})
	}
	if !slices.ContainsFunc(n.rounds[:], func(q []batch) bool { return len(q) > 0 }) {
		delete(l.notices, a)
	}
	return conns
}

// Postpone takes back the last Notify, because the clients cannot reach the address on this node
// yet. The rounds count from the first Notify that is not postponed; later rounds are not retried.
func (l *Ledger) Postpone(now time.Duration, last Notify) {
	n := l.notices[last.Address]
	if n == nil || last.Round > 0 || len(n.rounds[1]) == 0 {
		return
	}
	n.rounds[1] = n.rounds[1][:len(n.rounds[1])-1]
	n.rounds[0] = slices.Insert(n.rounds[0], 0, batch{now, last.Conns})
	n.wait = backoff.Next(n.wait, minRetry, maxPostpone)
	n.notBefore = now + n.wait
	l.nextNotify -= time.Duration(len(last.Conns)) * notifyGap
}

// Withhold corrects the last Notify, of which only the connections in sent are notified. Those in
// withheld get another first round after wait, and the others none. Later rounds are not retried.
func (l *Ledger) Withhold(now time.Duration, last Notify, sent, withheld []Conn, wait time.Duration) {
	n := l.notices[last.Address]
	if n == nil || last.Round > 0 || len(n.rounds[1]) == 0 || len(sent) == len(last.Conns) {
		return
	}
	n.rounds[1][len(n.rounds[1])-1].conns = sent
	if len(withheld) > 0 {
		n.schedule(batch{now + wait, withheld})
	}
	l.nextNotify -= time.Duration(len(last.Conns)-len(sent)) * notifyGap
}

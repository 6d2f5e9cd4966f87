package defence

import (
	"fmt"
	"testing"
	"time"
)

// withDuplicate returns a holder, and a machine that has just been given its addresses by mistake.
func (l *lan) withDuplicate(list []Address, isLeased bool) (holder, other *host) {
	holder, other = l.add(keepmesh), l.add(keepalived)
	holder.isLeased = isLeased
	holder.takeOver(list)
	l.run(time.Minute)
	other.takeOver(list)
	return holder, other
}

func TestLeasedHolderAnswersEachLaterClaim(t *testing.T) {
	simulate(t, func(l *lan) {
		list := addresses(oneOf(l, 1, 4))
		holder, other := l.withDuplicate(list, true)
		l.run(settleTime + time.Second)
		period := 700*time.Millisecond + l.upTo(oneOf(l, time.Second, 10*time.Second, time.Minute))
		for claim := range 40 {
			other.send(request, list...)
			prompt := answerDelay + l.maxDelay
			l.run(prompt)
			l.expectLastWord(holder, list, fmt.Sprintf("after claim %d of those every %s", claim, period))
			l.run(period - prompt)
		}
		if got := holder.machine.Duplicates(); len(got) != 1 || holder.reports != 1 {
			l.Fatalf("%d reports, and the duplicates %v", holder.reports, got)
		}
	})
}

func TestHolderGivesUpWithoutALeaseOrToAMember(t *testing.T) {
	for _, isMember := range []bool{false, true} {
		simulate(t, func(l *lan) {
			_, other := l.withDuplicate(addresses(2), isMember)
			other.isMember = isMember
			other.chatter()
			settled := l.now.Add(10 * time.Second)
			l.run(3 * time.Minute)
			l.expectSilence(settled)
		})
	}
}

func TestLeasedHolderBacksOffFromAFlood(t *testing.T) {
	simulate(t, func(l *lan) {
		_, other := l.withDuplicate(addresses(1), true)
		other.every(20*time.Millisecond+l.upTo(300*time.Millisecond), func() { other.send(request, other.held...) })
		l.run(time.Minute)
		if got := len(l.sent(answered, 0)); got > 40 {
			l.Fatalf("%d answers", got)
		}
	})
}

// Each of two fenced clusters has a lease on the same address, and takes the other's holder for a duplicate IP.
func TestFencedClustersStopAnsweringEachOther(t *testing.T) {
	for name, isLeased := range map[string][]bool{"two": {true, true}, "one is unfenced": {true, false}} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(l *lan) {
				l.dropsProbes = l.random.IntN(4) == 0
				limit := 10 * time.Second
				if l.maxDelay > 30*time.Millisecond {
					limit = time.Minute // echoes are recognised only after some backoff
				}
				list := addresses(oneOf(l, 1, 2, 20))
				for _, leased := range isLeased {
					l.run(l.upTo(oneOf(l, 100*time.Millisecond, 4*time.Second, time.Minute)))
					h := l.add(keepmesh)
					h.isLeased = leased
					h.takeOver(list)
				}
				settled := l.now.Add(limit)
				l.run(5 * time.Minute)
				l.expectSilence(settled)

				// A later claim gets an answer at most, and starts no new exchange.
				for _, h := range l.hosts {
					claimed := l.now
					h.send(request, list...)
					l.run(2 * time.Minute)
					l.expectSilence(claimed.Add(limit))
					if got := len(l.sent(answered, claimed)); !l.dropsProbes && got > len(list) {
						l.Fatalf("%d answers to a claim of %d addresses", got, len(list))
					}
				}
			})
		})
	}
}

// The answers of two other holders hide each other's echoes.
func TestThreeFencedClustersBackOff(t *testing.T) {
	simulate(t, func(l *lan) {
		for range 3 {
			l.run(l.upTo(4 * time.Second))
			h := l.add(keepmesh)
			h.isLeased = true
			h.takeOver(addresses(1))
		}
		l.run(2 * time.Minute)
		since := l.now
		l.run(10 * maxAnswerGap)
		if got := len(l.sent(answered, since)); got > 100 {
			l.Fatalf("%d answers in %s", got, l.now.Sub(since))
		}
	})
}

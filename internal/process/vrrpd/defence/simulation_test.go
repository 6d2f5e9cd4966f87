package defence

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
)

// departureTime is how long probes may take to show that a host has gone.
const departureTime = 3 * time.Second

// startMasters lets hosts take the same addresses over, at once or one after the other.
func (l *lan) startMasters(list []Address, programs ...program) {
	l.random.Shuffle(len(programs), func(a, b int) { programs[a], programs[b] = programs[b], programs[a] })
	for _, p := range programs {
		l.run(l.upTo(oneOf(l, 100*time.Millisecond, 4*time.Second, time.Minute)))
		l.add(p).takeOver(list)
	}
}

func (l *lan) first(p program) *host {
	return l.hosts[slices.IndexFunc(l.hosts, func(h *host) bool { return h.program == p })]
}

// expectSilence checks that no Machine has sent anything of its own accord since an instant.
func (l *lan) expectSilence(since vrrp.Instant) {
	l.Helper()
	for _, f := range slices.Concat(l.sent(answered, since), l.sent(survived, since)) {
		if f.from.program == keepmesh {
			l.Fatalf("host %d has sent an %s for %s, %s after it should have stopped", f.from.mac[5], f.cause, f.address.IP, f.at.Sub(since))
		}
	}
}

func TestMastersStopAnsweringEachOther(t *testing.T) {
	for _, programs := range [][]program{
		{keepmesh, keepmesh},
		{keepmesh, keepmesh, keepmesh},
		{keepmesh, keepalived},
		{keepmesh, keepmesh, keepalived},
		{keepmesh, previous},
	} {
		t.Run(fmt.Sprint(programs), func(t *testing.T) {
			simulate(t, func(l *lan) {
				list := l.someAddresses()
				l.startMasters(list, slices.Clone(programs)...)
				for _, h := range l.hosts {
					h.chatter()
					h.send(configured, list...) // a keepalived that was first is unknown until then
				}
				settled := l.now.Add(10 * time.Second)
				l.run(3 * time.Minute)
				l.expectSilence(settled)

				survivor := l.first(keepmesh)
				if got := survivor.machine.Duplicates(); len(got) != len(l.hosts)-1 || survivor.reports != len(got) {
					l.Fatalf("%d reports, and the duplicates %v", survivor.reports, got)
				}
				for _, h := range l.hosts {
					if h != survivor {
						h.send(request, list...)
						h.resign()
					}
				}
				l.run(departureTime)
				l.expectLastWord(survivor, list, "after the other masters have gone")
				if got := survivor.machine.Duplicates(); len(got) > 0 {
					l.Fatalf("the duplicates %v remain", got)
				}
			})
		})
	}
}

// Each change of the last announcement breaks the clients' connections.
func TestEarlierMasterAnswersALaterOneTwice(t *testing.T) {
	simulate(t, func(l *lan) {
		l.maxDelay = min(l.maxDelay, 30*time.Millisecond)
		list := l.someAddresses()
		l.add(keepmesh).takeOver(list)
		l.run(2*time.Second + l.upTo(time.Minute))
		l.add(keepmesh).takeOver(list)
		l.run(time.Minute)
		answers := slices.DeleteFunc(l.sent(answered, 0), func(f frame) bool { return f.from != l.hosts[0] })
		if len(answers) != defenderEchoes*len(list) {
			l.Fatalf("%d answers for %d addresses", len(answers), len(list))
		}
	})
}

func TestMastersStopAnsweringEachOtherWithoutProbes(t *testing.T) {
	simulate(t, func(l *lan) {
		l.dropsProbes, l.maxDelay = true, min(l.maxDelay, 30*time.Millisecond)
		l.startMasters(l.someAddresses(), keepmesh, keepmesh)
		settled := l.now.Add(10 * time.Second)
		l.run(30 * time.Minute)
		l.expectSilence(settled)
	})
}

// On a slow LAN the echoes are hard to recognise, so the exchange may outlast the backoff's first steps.
func TestExchangeEndsOnASlowLANWithoutProbes(t *testing.T) {
	simulate(t, func(l *lan) {
		l.dropsProbes, l.maxDelay = true, oneOf(l, 80*time.Millisecond, 200*time.Millisecond)
		l.startMasters(l.someAddresses(), keepmesh, keepmesh)
		settled := l.now.Add(time.Minute)
		l.run(30 * time.Minute)
		l.expectSilence(settled)
	})
}

func TestLostProbesDoNotKeepMovingTheClients(t *testing.T) {
	simulate(t, func(l *lan) {
		l.startMasters(l.someAddresses(), keepmesh, keepmesh)
		l.run(10 * time.Second)
		l.probeLoss = 0.1
		lossy := l.now
		l.run(5 * time.Minute)
		for _, h := range l.hosts {
			sets := slices.DeleteFunc(l.sent(survived, lossy), func(f frame) bool { return f.from != h || f.address != h.held[0] })
			if len(sets) > 2*2 { // a set has two rounds, and both hosts may miss their probes at once
				l.Fatalf("host %d has taken the other for gone %d times", h.mac[5], len(sets)/2)
			}
		}
	})
}

func TestNewHolderAnnouncesLast(t *testing.T) {
	for _, programs := range [][]program{
		{keepmesh, keepmesh},
		{keepmesh, keepmesh, keepmesh},
		{keepmesh, keepalived},
		{keepmesh, keepmesh, previous},
	} {
		t.Run(fmt.Sprint(programs), func(t *testing.T) {
			simulate(t, func(l *lan) {
				l.dropsProbes = l.random.IntN(4) == 0
				for _, p := range programs {
					l.add(p)
				}
				list, holder, isReload := l.someAddresses(), oneOf(l, l.hosts...), l.random.IntN(3) > 0
				holder.takeOver(list)
				for move := range 8 {
					l.run(l.upTo(oneOf(l, time.Second, 10*time.Second, 40*time.Second)))
					next := oneOf(l, slices.DeleteFunc(slices.Clone(l.hosts), func(h *host) bool { return h == holder })...)
					l.move(list, holder, next, isReload)
					if holder = next; holder.program == keepmesh {
						l.expectLastWord(holder, list, fmt.Sprint("after move ", move))
					}
				}
			})
		})
	}
}

// move gives addresses to a new holder. The previous one uses them in ARP requests, and releases them up to 5 s late.
func (l *lan) move(list []Address, from, to *host, isReload bool) {
	if isReload {
		to.gain(list)
	} else {
		to.takeOver(list)
	}
	for range 3 {
		l.run(l.upTo(oneOf(l, 10*time.Millisecond, 200*time.Millisecond, 5*time.Second/3)))
		if l.random.IntN(3) == 0 {
			from.send(request, oneOf(l, list...))
		}
	}
	if isReload {
		from.lose(list)
	} else {
		from.resign()
	}
	l.run(answerGap + l.maxDelay)
}

// answerTimes lets another machine announce twice, 5 s apart. It returns how long after each set the last address was
// won back.
func answerTimes(t *testing.T, seed uint64, p program) (waits [2]time.Duration) {
	t.Helper()
	l := newLAN(t, seed)
	l.maxDelay = time.Microsecond
	list, holder, other := l.someAddresses(), l.add(p), l.add(keepalived)
	holder.takeOver(list)
	l.run(time.Minute)
	if l.random.IntN(2) == 0 {
		other.held = list
	}
	rounds, pace := oneOf(l, 1, 2, 3, 5), l.upTo(oneOf(l, time.Millisecond, 400*time.Millisecond))
	for set := range waits {
		next := l.now.Add(5 * time.Second)
		for range rounds {
			l.run(pace)
			other.send(configured, list...)
		}
		claimed := l.now
		l.run(next.Sub(l.now))
		if p == keepmesh {
			l.expectLastWord(holder, list, fmt.Sprintf("after set %d of %d rounds that are %s apart", set, rounds, pace))
		}
		waits[set] = l.frames[len(l.frames)-1].at.Sub(claimed)
		if pace < time.Millisecond && p == keepmesh && waits[set] > answerDelay+time.Millisecond {
			t.Fatalf("seed %d: a burst is answered after %s", seed, waits[set])
		}
	}
	return waits
}

func TestAnotherMachineIsAnsweredForEveryAddress(t *testing.T) {
	for seed := range uint64(1000) {
		if waits := answerTimes(t, seed, keepmesh); slices.Max(waits[:]) > answerGap {
			t.Fatalf("seed %d: answered after %v, and by the previous release after %v", seed, waits, answerTimes(t, seed, previous))
		}
	}
}

func TestAnswersToAPersistentMachineAreBounded(t *testing.T) {
	simulate(t, func(l *lan) {
		list, holder, other := addresses(2), l.add(keepmesh), l.add(keepalived)
		holder.takeOver(list)
		hasAddress, period := l.random.IntN(2) == 0, 20*time.Millisecond+l.upTo(oneOf(l, 400*time.Millisecond, 5*time.Second))
		limit := 60 // the backoff, and then one every 32 s
		if hasAddress {
			other.held, limit = list, 40
		}
		for end := l.now.Add(10 * time.Minute); l.now < end; l.run(period) {
			other.send(configured, list...)
		}
		if got := len(l.sent(answered, 0)) + len(l.sent(survived, 0)); got > limit*len(list) {
			l.Fatalf("%d announcements for claims every %s", got, period)
		}
		other.resign()
		l.run(maxAnswerGap)
		l.expectLastWord(holder, list, "after the machine has gone")
	})
}

func TestEndedConflictLeavesNothing(t *testing.T) {
	simulate(t, func(l *lan) {
		list, holder, other := l.someAddresses(), l.add(keepmesh), l.add(oneOf(l, keepmesh, keepalived, previous))
		holder.takeOver(list)
		l.run(time.Minute)
		for turn := 1; turn <= 4; turn++ {
			began := l.now
			other.takeOver(list)
			l.run(answerDelay + l.maxDelay)
			if got := l.sent(answered, began); len(got) < len(list) || holder.heardOwnerAt < began || holder.reports != turn {
				l.Fatalf("conflict %d: %d answers for %d addresses, %d reports", turn, len(got), len(list), holder.reports)
			}
			l.run(2*time.Second + l.upTo(oneOf(l, 10*time.Second, 2*time.Minute)))
			other.resign()
			l.run(departureTime + farewellEcho + l.upTo(10*time.Second))
			l.expectLastWord(holder, list, fmt.Sprint("after conflict ", turn))
		}
		l.run(2 * quietTime)
		if len(holder.machine.rivals) > 0 || holder.machine.Deadline() != 0 {
			l.Fatalf("%d rivals remain", len(holder.machine.rivals))
		}
	})
}

// The owner's kernel keeps its own address, and the backup resigns only when it can hear the owner's adverts.
func TestReturningOwnerIsHeard(t *testing.T) {
	simulate(t, func(l *lan) {
		list, backup, owner := l.someAddresses(), l.add(keepmesh), l.add(oneOf(l, keepmesh, keepalived, previous))
		for turn := range 5 {
			owner.resign()
			owner.held = list[:1:1]
			backup.takeOver(list)
			for range l.random.IntN(30) {
				l.run(l.upTo(time.Second))
				owner.send(request, list[0])
			}
			l.run(time.Second)
			returned := l.now
			owner.takeOver(list)
			l.run(answerDelay + l.maxDelay)
			if backup.heardOwnerAt < returned {
				l.Fatalf("return %d of the owner is not heard", turn)
			}
			l.run(l.upTo(time.Second))
			backup.resign()
			l.run(l.upTo(10 * time.Second))
		}
	})
}

// The other master is gone before the first probe, and has had the last word.
func TestSurvivorAnnouncesAfterAShortConflict(t *testing.T) {
	simulate(t, func(l *lan) {
		l.dropsProbes = l.random.IntN(2) == 0
		list, holder, other := l.someAddresses(), l.add(keepmesh), l.add(keepmesh)
		holder.takeOver(list)
		l.run(time.Minute)
		other.takeOver(list)
		l.run(l.upTo(probeDelay))
		other.resign()
		l.run(departureTime)
		l.expectLastWord(holder, list, "after the conflict")
	})
}

func TestEndOfAdvertsIsAnsweredOnce(t *testing.T) {
	l := newLAN(t, 0)
	list, holder, other := addresses(1), l.add(keepmesh), l.add(keepalived)
	holder.takeOver(list)
	l.run(time.Minute)
	other.takeOver(list)
	for range 20 {
		holder.advertAt = l.now
		l.run(time.Second)
	}
	l.expectSilence(l.now.Add(-10 * time.Second))
	l.run(time.Minute)
	if got := l.sent(survived, 0); len(got) != 2 || got[0].at.Sub(holder.advertAt) > departureTime {
		t.Errorf("got %d rounds, want one set right after the last advert", len(got))
	}
}

func TestDuplicateRemainsWhileItRepliesForOneAddress(t *testing.T) {
	l := newLAN(t, 0)
	list, holder, other := addresses(3), l.add(keepmesh), l.add(keepalived)
	holder.takeOver(list)
	other.takeOver(list)
	l.run(time.Minute)
	other.lose(list[:2])
	l.run(2 * departureTime)
	l.expectLastWord(holder, list[:2], "after the release")
	if got := holder.machine.Duplicates(); len(got) != 1 || got[0].Address != list[2] {
		t.Errorf("got the duplicates %v", got)
	}
}

func TestConflictOutlastsARestart(t *testing.T) {
	l := newLAN(t, 0)
	list := addresses(1)
	l.startMasters(list, keepmesh, keepalived)
	holder, other := l.first(keepmesh), l.first(keepalived)
	other.chatter()
	l.run(2 * time.Minute)
	saved, restarted := holder.machine.Duplicates(), l.now
	holder.machine = Machine{}
	holder.machine.Inherit(l.now, saved[0])
	holder.schedule()
	l.run(2 * time.Minute)
	l.expectSilence(restarted)
	if got := holder.machine.Duplicates(); len(got) != 1 || got[0].Began != saved[0].Began {
		t.Errorf("got the duplicates %v, want %v", got, saved)
	}
}

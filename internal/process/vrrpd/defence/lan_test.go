package defence

import (
	"container/heap"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/internal/util/backoff"
	"github.com/keepmesh/keepmesh/vrrp"
)

// This file simulates a LAN whose hosts run a Machine, keepalived, or the rules of the previous release.

const epoch = vrrp.Instant(time.Hour)

type event struct {
	at    vrrp.Instant
	order int
	run   func()
}

type events []event

func (e events) Len() int      { return len(e) }
func (e events) Swap(a, b int) { e[a], e[b] = e[b], e[a] }
func (e *events) Push(x any)   { *e = append(*e, x.(event)) }

func (e events) Less(a, b int) bool {
	return e[a].at < e[b].at || (e[a].at == e[b].at && e[a].order < e[b].order)
}

func (e *events) Pop() any {
	last := (*e)[len(*e)-1]
	*e = (*e)[:len(*e)-1]
	return last
}

// cause says why a host has sent a claim.
type cause string

const (
	configured cause = "configured announcement"
	request    cause = "ARP request"
	answered   cause = "answer"
	survived   cause = "announcement of a survivor"
)

type frame struct {
	at      vrrp.Instant
	from    *host
	address Address
	cause   cause
}

type lan struct {
	*testing.T
	random      *rand.Rand
	now         vrrp.Instant
	queue       events
	scheduled   int
	hosts       []*host
	frames      []frame
	maxDelay    time.Duration // of a frame, including the time until the receiver runs
	dropsProbes bool
	probeLoss   float64
}

// simulate runs a scenario with many seeds.
func simulate(t *testing.T, scenario func(l *lan)) {
	t.Helper()
	for seed := range uint64(100) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) { scenario(newLAN(t, seed)) })
		if t.Failed() {
			return
		}
	}
}

func newLAN(t *testing.T, seed uint64) *lan {
	l := &lan{T: t, random: rand.New(rand.NewPCG(seed, 1)), now: epoch}
	l.maxDelay = oneOf(l, 200*time.Microsecond, 5*time.Millisecond, 30*time.Millisecond, 80*time.Millisecond)
	return l
}

func oneOf[T any](l *lan, choices ...T) T { return choices[l.random.IntN(len(choices))] }

func (l *lan) upTo(limit time.Duration) time.Duration {
	return time.Duration(l.random.Int64N(int64(limit)))
}

// someAddresses returns 1 to 100 addresses.
func (l *lan) someAddresses() []Address { return addresses(oneOf(l, 1, 1, 2, 4, 8, 20, 100)) }

func addresses(count int) (list []Address) {
	for n := range count {
		list = append(list, Address{Dev: "eth0", IP: netip.AddrFrom4([4]byte{10, 0, byte(n >> 8), byte(n)})})
	}
	return list
}

func (l *lan) at(at vrrp.Instant, run func()) {
	l.scheduled++
	heap.Push(&l.queue, event{at, l.scheduled, run})
}

func (l *lan) after(d time.Duration, run func()) { l.at(l.now.Add(d), run) }

func (l *lan) run(d time.Duration) {
	end := l.now.Add(d)
	for len(l.queue) > 0 && l.queue[0].at <= end {
		e := heap.Pop(&l.queue).(event)
		l.now = max(l.now, e.at)
		e.run()
	}
	l.now = end
}

// sent returns the frames with a cause since an instant.
func (l *lan) sent(c cause, since vrrp.Instant) []frame {
	return slices.DeleteFunc(slices.Clone(l.frames), func(f frame) bool { return f.cause != c || f.at < since })
}

// expectLastWord checks that the ARP caches point to a host.
func (l *lan) expectLastWord(h *host, list []Address, when string) {
	l.Helper()
	last := map[Address]frame{}
	for _, f := range l.frames {
		last[f.address] = f
	}
	for _, a := range list {
		if f := last[a]; f.from != h {
			l.Fatalf("%s: the last claim of %s is the %s of host %d, %s ago; want host %d", when, a.IP, f.cause, f.from.mac[5], l.now.Sub(f.at), h.mac[5])
		}
	}
}

type program string

const (
	keepmesh   program = "keepmesh"
	keepalived program = "keepalived"       // never answers
	previous   program = "previous release" // answers all claims, with one backoff for the instance
)

type host struct {
	*lan
	program program
	mac     MAC
	held    []Address
	tenure  int // counts the changes of held, which cancel the delayed announcements
	inboxAt vrrp.Instant

	isLeased bool // it holds under a lease
	isMember bool // the other hosts count it as a member of their cluster

	machine      Machine
	wakeAt       vrrp.Instant
	advertAt     vrrp.Instant // the last advert of another router that it has received
	polls        map[MAC]*probes
	heardOwnerAt vrrp.Instant
	reports      int

	old oldRules
}

// probes imitates lanprobe.Claimant.
type probes struct {
	isOpen, hasReply bool
	misses           int
}

func (l *lan) add(p program) *host {
	h := &host{lan: l, program: p, mac: MAC{2, 5: byte(len(l.hosts) + 1)}, polls: map[MAC]*probes{}}
	l.hosts = append(l.hosts, h)
	return h
}

func (h *host) send(c cause, list ...Address) {
	for _, a := range list {
		h.frames = append(h.frames, frame{h.now, h, a, c})
	}
	list = slices.Clone(list)
	for _, to := range h.hosts {
		if to == h {
			continue
		}
		to.inboxAt = max(to.inboxAt, h.now.Add(h.upTo(h.maxDelay)))
		h.at(to.inboxAt, func() { to.receive(h, list) })
	}
}

func (h *host) receive(from *host, list []Address) {
	for _, a := range list {
		switch {
		case !slices.Contains(h.held, a):
		case h.program == keepmesh:
			h.machine.Claimed(h.now, &Claim{Address: a, MAC: from.mac, IsLeased: h.isLeased, IsMember: from.isMember})
		case h.program == previous:
			h.old.claimed(h, a)
		}
	}
	h.schedule()
}

func (h *host) schedule() {
	at := h.machine.Deadline()
	if at == 0 || (h.wakeAt != 0 && h.wakeAt <= at) {
		return
	}
	h.wakeAt = at
	h.at(at, func() {
		if h.wakeAt == at {
			h.wakeAt = 0
			h.wake()
		}
	})
}

func (h *host) wake() {
	var answers []Address
	announces := false
	for _, a := range h.machine.Due(h.now, Adverts{Last: h.advertAt, Timeout: 1500 * time.Millisecond}) {
		if !slices.Contains(h.held, a.Address) {
			h.Fatalf("action %d for %s, which is not held", a.Kind, a.Address.IP)
		}
		switch a.Kind {
		case Answer:
			answers = append(answers, a.Address)
		case Announce:
			announces = true
		case HearOwner:
			h.heardOwnerAt = h.now
		case Report:
			h.reports++
		case StartProbe, PollProbe:
			announces = h.machine.Probed(h.now, a.MAC, h.probe(a)) || announces
		}
	}
	if len(answers) > 0 {
		h.send(answered, answers...)
	}
	if announces {
		h.announce(survived, h.held)
	}
	h.schedule()
}

// probe sends a probe at every other poll, and at once after a miss.
func (h *host) probe(a Action) ProbeResult {
	if a.Kind == StartProbe {
		h.polls[a.MAC] = &probes{}
	}
	p := h.polls[a.MAC]
	if p.isOpen && p.hasReply {
		*p = probes{}
		return Replied
	}
	if p.isOpen {
		p.misses++
	}
	if p.misses == 2 {
		return Silent
	}
	p.isOpen = true
	p.hasReply = !h.dropsProbes && h.random.Float64() >= h.probeLoss && slices.Contains(h.hosts[a.MAC[5]-1].held, a.Address)
	return Pending
}

// announce sends a set of announcements. Two rounds stand for keepalived's five.
func (h *host) announce(c cause, list []Address) { h.send(c, slices.Concat(list, list)...) }

// takeOver makes the host a master.
func (h *host) takeOver(list []Address) {
	h.held = nil
	h.machine.TookOver(h.now)
	h.acquire(list)
}

// gain adds addresses by a reload.
func (h *host) gain(list []Address) {
	h.machine.Gained(h.now)
	h.old.answers, h.old.conflictAt = -oldPromptAnswers*len(list), h.now
	h.acquire(list)
}

func (h *host) acquire(list []Address) {
	h.held = append(h.held, list...)
	h.tenure++
	tenure := h.tenure
	h.announce(configured, list)
	h.after(5*time.Second, func() {
		if h.tenure == tenure {
			h.announce(configured, list)
		}
	})
}

// resign ends the host's time as master.
func (h *host) resign() {
	h.held = nil
	h.tenure++
	h.machine.Released()
}

// lose removes addresses by a reload.
func (h *host) lose(list []Address) {
	h.held = slices.DeleteFunc(h.held, func(a Address) bool { return slices.Contains(list, a) })
	h.tenure++
	h.machine.Retain(func(a Address) bool { return slices.Contains(h.held, a) })
}

// every repeats something while the host is master.
func (h *host) every(period time.Duration, run func()) {
	h.after(period, func() {
		if len(h.held) > 0 {
			run()
			h.every(period, run)
		}
	})
}

// chatter makes the host send refreshes and ARP requests, at random periods.
func (h *host) chatter() {
	h.every(time.Second+h.upTo(time.Minute), func() { h.send(configured, h.held...) })
	h.every(200*time.Millisecond+h.upTo(15*time.Second), func() { h.send(request, oneOf(h.lan, h.held...)) })
}

const oldPromptAnswers = 8

// oldRules is how the previous release answers.
type oldRules struct {
	claimedAt, conflictAt, defendedAt vrrp.Instant
	answers                           int
	waiting                           map[Address]int
}

func (o *oldRules) gap() time.Duration {
	return backoff.Delay(answerGap, maxAnswerGap, o.answers-oldPromptAnswers)
}

func (o *oldRules) claimed(h *host, a Address) {
	if h.now.Sub(o.conflictAt) > max(quietTime, 2*o.gap()) {
		o.answers = 0
	}
	o.conflictAt = h.now
	at, isFirst := h.now.Add(answerDelay), h.now.Sub(o.claimedAt) >= o.gap()
	switch {
	case isFirst:
		o.claimedAt = h.now
	case o.waiting[a] > 0:
		return
	default:
		at = max(at, o.defendedAt.Add(o.gap()))
	}
	if o.waiting == nil {
		o.waiting = map[Address]int{}
	}
	o.waiting[a]++
	h.at(at, func() {
		o.waiting[a]--
		if !slices.Contains(h.held, a) {
			return
		}
		o.answers++
		if !isFirst {
			o.defendedAt = h.now
		}
		h.send(answered, a)
	})
}

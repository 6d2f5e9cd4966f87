package lanprobe

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
)

// This file enforces the vrrp process's share of the ARP and ND budget (ADR 20). A probe is sent at
// once or not at all, and a probe that was not sent is never counted as unanswered.

const (
	// reserve is how many probes a physical port may send within budgetWindow.
	reserve = 4
	// budgetWindow is a second, with a margin for the jitter between this loop and the switch.
	budgetWindow = 1050 * time.Millisecond
	// maxAnswered is how much of the reserve may go to probes that will probably get a reply.
	maxAnswered = 2
	// minMisses unanswered probes in a row count as silence. After maxMisses the silence is certain,
	// and is checked only every silentGap, which leaves half of the reserve for other faults.
	minMisses, maxMisses = 2, 8
	silentGap            = budgetWindow / 2
	// silenceLasts is how long silence counts after the last probe.
	silenceLasts = 1500 * time.Millisecond
	// turnTimeout removes a waiter from the queue of routine probes that has stopped asking.
	turnTimeout = 2500 * time.Millisecond
	// maxTargets bounds how many probed addresses are remembered on a LAN.
	maxTargets = 1024
)

// ProbeSupport says which probes a LAN carries, as the control process has found out.
type ProbeSupport uint8

// The levels of support.
const (
	ProbesUntested ProbeSupport = iota
	ProbesWork
	ZeroProbesDropped // ARP from 0.0.0.0 gets no reply, ordinary ARP does
	AllProbesDropped  // no probe gets a reply, although the LAN carries the mesh
)

// SetProbeSupport records which probes of a family the LAN of dev carries.
func (m *Machine) SetProbeSupport(dev string, family uint8, support ProbeSupport) {
	m.lanOf(dev).of(family).support = support
}

// Port returns the physical port whose budget the probes on dev count against.
func (m *Machine) Port(dev string) string {
	link := m.link(dev)
	return cmp.Or(link.Port, link.Base, dev)
}

// probeHistory tracks the probes for one address, one LAN or one port.
type probeHistory struct {
	sent, replied vrrp.Instant // the last probe and the last reply; 0: none
	misses        int          // probes in the current series that have no reply yet
	firstMiss     vrrp.Instant // when that series began
}

func (h *probeHistory) probed(now vrrp.Instant) {
	if !h.missing(now) {
		h.misses, h.firstMiss = 0, now
	}
	h.sent = now
	h.misses++
}

func (h *probeHistory) reply(now vrrp.Instant) { h.replied, h.misses = now, 0 }

// missing reports whether a recent probe has no reply yet.
func (h *probeHistory) missing(now vrrp.Instant) bool {
	return h.misses > 0 && now.Sub(h.sent) <= silenceLasts
}

// unanswered counts the probes of the current series that have waited for at least timeout.
func (h *probeHistory) unanswered(now vrrp.Instant, timeout time.Duration) int {
	switch {
	case !h.missing(now):
		return 0
	case now.Sub(h.sent) < timeout:
		return h.misses - 1
	}
	return h.misses
}

// repliedSince reports whether the last probe was answered, at or after since.
func (h *probeHistory) repliedSince(since vrrp.Instant) bool {
	return h.misses == 0 && h.replied != 0 && h.replied >= since
}

// resting reports whether the silence is certain and was checked a moment ago.
func (h *probeHistory) resting(now vrrp.Instant) bool {
	return h.misses >= maxMisses && now.Sub(h.sent) < silentGap
}

// port is the budget of one physical port.
type port struct {
	sent       [reserve]vrrp.Instant // the last probes, oldest first
	neighbours probeHistory          // the probes of neighbours on all of its LANs
	resumed    vrrp.Instant          // when an outage last ended; see PortResumed

	waiting   []*turn      // for a routine probe, in order
	routineAt vrrp.Instant // when the next routine probe may leave
	wantedAt  vrrp.Instant // when somebody last asked for one

	verifyAt   vrrp.Instant // when a member may next be asked to verify a takeover
	alertUntil vrrp.Instant // until then the checks of own addresses do not wait for a turn
	sighted    vrrp.Instant // when another host last replied for an address of this node
	occupied   bool         // that host has not turned out to be a peer or a proxy
}

func (m *Machine) portOf(dev string) *port {
	name := m.Port(dev)
	if m.ports[name] == nil {
		m.ports[name] = &port{}
	}
	return m.ports[name]
}

// spent counts the probes of the last budgetWindow.
func (p *port) spent(now vrrp.Instant) (n int) {
	for _, at := range p.sent {
		if at != 0 && now.Sub(at) < budgetWindow {
			n++
		}
	}
	return n
}

// open reports whether the reserve has room, and the last probe is at least gap old. The gap keeps
// many instances from spending the reserve before the first reply arrives.
func (p *port) open(now vrrp.Instant, gap time.Duration) bool {
	last := p.sent[reserve-1]
	return p.spent(now) < reserve && (last == 0 || now.Sub(last) >= gap)
}

// satisfied reports whether the port has had its share of replies from neighbours.
func (p *port) satisfied(now vrrp.Instant) bool {
	return p.spent(now) >= maxAnswered && p.neighbours.repliedSince(now.Add(-budgetWindow))
}

// turn is a place in a port's queue for routine probes.
type turn struct {
	wanted vrrp.Instant // when its owner last asked
}

// takeTurn grants one routine probe per period, to the owners in the order in which they asked.
// After an idle time the first one waits for delay.
func (p *port) takeTurn(now vrrp.Instant, t *turn, period, delay time.Duration) bool {
	if p.wantedAt == 0 || now.Sub(max(p.wantedAt, p.routineAt)) > period+turnTimeout {
		p.routineAt = now.Add(delay)
	}
	if t.wanted == 0 {
		p.waiting = append(p.waiting, t)
	}
	p.wantedAt, t.wanted = now, now
	for len(p.waiting) > 0 && now.Sub(p.waiting[0].wanted) > turnTimeout {
		p.waiting[0].wanted, p.waiting = 0, p.waiting[1:]
	}
	if len(p.waiting) == 0 { // t is queued on the port that its interface had before
		p.waiting = append(p.waiting, t)
	}
	if p.waiting[0] != t || now < p.routineAt || !p.open(now, 0) {
		return false
	}
	t.wanted = 0
	p.waiting = p.waiting[1:]
	p.routineAt = now.Add(period)
	return true
}

// target is what is known about one probed address.
type target struct {
	probeHistory
	fromZero   bool         // the last probe came from 0.0.0.0
	floating   bool         // it was probed as a floating address
	heard      vrrp.Instant // its last packet of any kind
	sentBefore vrrp.Instant // the probe before the last one; 0: none
	macs       [][6]byte    // that have replied to the last answered probe
}

func (l *lan) target(now vrrp.Instant, a netip.Addr) *target {
	if l.targets[a] == nil {
		if len(l.targets) >= maxTargets {
			maps.DeleteFunc(l.targets, func(_ netip.Addr, t *target) bool { return now.Sub(t.sent) > time.Minute })
		}
		l.targets[a] = &target{}
	}
	return l.targets[a]
}

// peek returns what is known about an address without remembering it.
func (l *lan) peek(a netip.Addr) *target { return cmp.Or(l.targets[a], &neverProbed) }

var neverProbed target // read only

// sender selects the source address of an ARP probe.
type sender bool

const (
	// fromZero is only for floating addresses and for members that are known to be alive: a host
	// that is booting would take the probe for a duplicate IP.
	fromZero sender = true
	fromOwn  sender = false
)

// sendProbe sends one probe if the reserve has room, and reports whether it did.
func (m *Machine) sendProbe(now vrrp.Instant, dev string, from sender, to netip.Addr) bool {
	p := m.portOf(dev)
	if !p.open(now, 0) {
		return false
	}
	var source netip.Addr
	if from == fromOwn && to.Is4() {
		if source = m.sourceFor(dev, to); !source.IsValid() {
			return false
		}
	}
	at, sent := m.host.Send(dev, source, to)
	if !sent {
		return false
	}
	copy(p.sent[:], p.sent[1:])
	p.sent[reserve-1] = at // now may be older
	t := m.lanOf(dev).target(now, to)
	t.sentBefore = t.sent
	t.probed(now)
	t.fromZero = from == fromZero && to.Is4()
	t.floating = from == fromZero && !m.isMemberSource(to)
	return true
}

// sourceFor returns an IPv4 address of this host on dev, in the subnet of to if there is one. A
// floating address would announce itself, so it qualifies only if adverts come from it.
func (m *Machine) sourceFor(dev string, to netip.Addr) (source netip.Addr) {
	for _, p := range m.link(dev).Prefixes {
		a := p.Addr()
		if !a.Is4() || source.IsValid() && !p.Contains(to) {
			continue
		}
		sendsAdverts := slices.ContainsFunc(m.instances, func(in *Instance) bool { return in.router.Source() == a })
		if !sendsAdverts && m.isVirtual(a) {
			continue
		}
		source = a
		if p.Contains(to) {
			break
		}
	}
	return source
}

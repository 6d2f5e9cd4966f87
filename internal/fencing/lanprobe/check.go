package lanprobe

import (
	"bytes"
	"cmp"
	"net/netip"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/veto"
	"github.com/keepmesh/keepmesh/vrrp"
)

// checkKind is the purpose of a lanCheck. An instance runs at most one check of each kind.
type checkKind uint8

const (
	forVeto  checkKind = iota // a backup checks whether the silent master's address still replies
	forTest                   // this node tests whether its own LAN works
	forOther                  // another node has taken over, and asks whether we reach it
)

// lanCheck is a running check of the LAN. It has probeSteps steps, and sends at most one probe in
// each, as far as the budget allows.
type lanCheck struct {
	kind    checkKind
	round   uint64
	targets []netip.Addr // candidate neighbours
	hosts   []netip.Addr // of forTest: hosts that another node reaches, and that each need a result
	canary  netip.Addr
	usable  bool
	found   veto.ProbeResult
	step    time.Duration
	left    int          // steps
	start   vrrp.Instant // of the check
	next    vrrp.Instant // of the next step, or of the end; 0: not running
	end     vrrp.Instant
	late    bool // it was given time to read replies

	isThorough bool // of forTest: see veto.TestLAN

	addressProbes int  // sent for the floating addresses
	hostProbes    int  // sent to hosts
	controlSent   bool // a live member was probed from 0.0.0.0

	// Of forOther: whom to tell, the address that is probed, and who replied for it.
	asker   *Member
	address OwnAddress
	mac     [6]byte
}

// addressState tracks the probes for the floating addresses of an instance that another node holds.
type addressState struct {
	probeHistory
	turn turn
	mac  [6]byte // that replied last

	meshAt vrrp.Instant // the last advert on the peer link
}

const (
	probeSteps = 6
	// probedAddresses is how many of an instance's addresses stand for all of them.
	probedAddresses = 4
	// groupSize is how many backups may probe a holder in the same second.
	groupSize = 3
	// canaryEvery is how often a LAN is checked for a proxy that replies for any address.
	canaryEvery = 30 * time.Second
	// thoroughSilence is the least duration of a thorough LAN test that fails. With few neighbours each gets many
	// probes in that time, so that lost replies do not release the address.
	thoroughSilence = 10 * time.Second
)

// Probe starts to check whether the address of a silent master still replies.
func (m *Machine) Probe(now vrrp.Instant, in *Instance, a *veto.Probe) {
	m.startCheck(now, in, lanCheck{kind: forVeto, round: a.Round}, a.Within, a.Canary)
}

// Test starts to check whether this node's own LAN works.
func (m *Machine) Test(now vrrp.Instant, in *Instance, a *veto.TestLAN) {
	m.startCheck(now, in, lanCheck{kind: forTest, round: a.Round, hosts: a.Hosts, isThorough: a.IsThorough}, a.Within, false)
}

// startCheck replaces the instance's check of the same kind as request, and runs its first step.
func (m *Machine) startCheck(now vrrp.Instant, in *Instance, request lanCheck, within time.Duration, canary bool) {
	p, link := &in.checks[request.kind], m.link(in.Dev)
	*p = request
	p.step, p.left = within/(probeSteps+1), probeSteps
	p.start, p.next, p.end = now, now, now.Add(within)
	p.usable = m.canProbe(in) && (p.kind == forTest || m.onLink(in, link) && len(in.Targets()) > 0)
	if p.kind == forOther && p.address.Dev != in.Dev {
		p.usable, link = true, m.link(p.address.Dev)
	}
	if p.usable && p.kind != forOther {
		p.targets = m.candidates(now, in)
	}
	if p.kind == forTest && m.hasLostLink(in) {
		p.next = p.end // the link gets as long to come back as a neighbour gets to reply
	}
	if canary {
		p.canary = m.canaryOf(in, link)
	}
	m.checkDue(now, in, p)
}

// canaryOf returns an address on the LAN that no host has, to detect proxy ARP. For IPv4 it is the
// network address. For IPv6 that is the routers' anycast address, so it derives one from this
// node's ID.
func (m *Machine) canaryOf(in *Instance, link Link) netip.Addr {
	for _, x := range link.Prefixes {
		switch {
		case x.Addr().Is4() != (in.Family == 4):
		case x.Addr().Is4() && x.Bits() < 31:
			return x.Masked().Addr()
		case x.Addr().Is6() && x.Bits() <= 64 && m.self != (veto.NodeID{}):
			a := x.Masked().Addr().As16()
			copy(a[8:], m.self[8:])
			return netip.AddrFrom16(a)
		}
	}
	return netip.Addr{}
}

// Targets returns the addresses that can be probed.
func (in *Instance) Targets() []netip.Addr {
	return in.OnLAN[:min(len(in.OnLAN), probedAddresses)]
}

// replyTimeout is how long a probe must have waited before it counts as unanswered.
func (p *lanCheck) replyTimeout() time.Duration { return p.step / 2 }

// checkDue runs the next step of a check, or ends it.
func (m *Machine) checkDue(now vrrp.Instant, in *Instance, p *lanCheck) {
	if p.next == 0 || p.next > now {
		return
	}
	if late := now.Sub(p.next); p.left == 0 && !p.late && late > p.step/2 {
		// This loop stalled, and the replies may be waiting in a socket.
		p.late, p.next = true, now.Add(time.Millisecond)
		return
	}
	mustComplete := m.isIncomplete(now, in, p) && now.Sub(p.start) < veto.ThoroughTime
	if p.left == 0 && (mustComplete || m.needsMoreMisses(now, in, p)) {
		p.left++
	}
	if !p.usable || p.left == 0 || p.kind == forTest && m.testPassed(now, in, p) {
		m.endCheck(now, in, p)
		return
	}
	switch p.kind {
	case forVeto:
		m.stepForVeto(now, in, p)
	case forTest:
		m.stepForTest(now, in, p)
	case forOther:
		m.stepForOther(now, in, p)
	}
	p.left--
	p.next = now.Add(p.step)
	if p.left == 0 {
		// The last reply gets the same time, even if this loop was late.
		p.next = max(p.next, p.end)
	}
}

// needsMoreMisses reports whether a holder's LAN test has to go on. A failed test releases the
// address, so it takes more misses where packets have lately been lost.
func (m *Machine) needsMoreMisses(now vrrp.Instant, in *Instance, p *lanCheck) bool {
	f := m.lanOf(in.Dev).of(in.Family)
	undecided := f.missing(now) && f.misses+p.hostProbes < maxMisses && f.replied < p.start
	return p.kind == forTest && in.router.State() == vrrp.Active && undecided && m.flaky(now, in) && now.Sub(p.start) < 3*budgetWindow
}

// isIncomplete reports whether a thorough LAN test may not fail yet: the silence is too short, or a neighbour has
// not been probed twice.
func (m *Machine) isIncomplete(now vrrp.Instant, in *Instance, p *lanCheck) bool {
	if !p.isThorough {
		return false
	}
	l := m.lanOf(in.Dev)
	isUntried := func(a netip.Addr) bool { return l.peek(a).sentBefore < p.start }
	return now.Sub(p.start) < thoroughSilence || slices.ContainsFunc(p.targets, isUntried)
}

// stepForVeto probes the floating address. Only if that is silent does it probe neighbours too, in
// turn with the address.
func (m *Machine) stepForVeto(now vrrp.Instant, in *Instance, p *lanCheck) {
	dev, address := in.Dev, &in.address
	switch {
	case p.found.VIP:
	case !m.canProbeFloating(in):
		m.probeForVeto(now, in, p)
	case !address.missing(now):
		period, delay := m.backupSchedule(in)
		if m.portOf(dev).takeTurn(now, &address.turn, period, delay) {
			m.probeAddress(now, in, p)
		}
	case p.left%2 == 1 && m.probeForVeto(now, in, p):
	case (p.addressProbes < minMisses || m.lossy(now, in)) && !address.resting(now) && m.portOf(dev).open(now, p.replyTimeout()):
		m.probeAddress(now, in, p)
	default:
		m.probeForVeto(now, in, p)
	}
}

// backupSchedule spreads the backups' probes of a holder so that groupSize of them probe in a
// second. It returns this node's period and the delay of its first probe.
func (m *Machine) backupSchedule(in *Instance) (period, delay time.Duration) {
	holder, rank := m.suspect(in), 0
	for _, p := range m.members {
		if p != holder && bytes.Compare(p.Node[:], m.self[:]) < 0 {
			rank++
		}
	}
	return time.Duration(m.backupGroups()) * time.Second, time.Duration(rank/groupSize) * budgetWindow
}

func (m *Machine) backupGroups() int { return max((len(m.members)+groupSize-1)/groupSize, 1) }

// suspect returns the member whose advert was heard last, or nil.
func (m *Machine) suspect(in *Instance) *Member {
	last, ok := in.router.Senders().Latest()
	if !ok || in.router.State() == vrrp.Active {
		return nil
	}
	return m.memberAt(last.Source)
}

// probeAddress probes a floating address of the instance, and another one after each miss.
func (m *Machine) probeAddress(now vrrp.Instant, in *Instance, p *lanCheck) {
	list := in.Targets()
	if len(list) > 0 && m.sendProbe(now, in.Dev, fromZero, list[in.address.unanswered(now, 0)%len(list)]) {
		in.address.probed(now)
		p.addressProbes++
	}
}

// probeForVeto probes a neighbour unless one has replied, and reports whether it did. Until probes
// from 0.0.0.0 are known to work, the first one goes to a live member as a control.
func (m *Machine) probeForVeto(now vrrp.Instant, in *Instance, p *lanCheck) bool {
	dev := in.Dev
	if len(p.targets) == 0 || !m.mayProbeNeighbour(now, in, p.replyTimeout()) {
		return false
	}
	if !p.controlSent && m.canProbeFloating(in) && !m.zeroProbesWork(now, in) {
		live := slices.DeleteFunc(slices.Clone(p.targets), func(a netip.Addr) bool { return !m.memberAt(a).alive(now) })
		if len(live) > 0 {
			p.controlSent = true
			return m.probeNeighbour(now, dev, fromZero, m.bestNeighbour(now, dev, live, m.suspect(in)))
		}
	}
	return !m.neighbourReplied(now, in, p.start) && m.probeNeighbour(now, dev, fromOwn, m.bestNeighbour(now, dev, p.targets, m.suspect(in)))
}

// stepForTest probes the hosts that another node has named, in turn with this node's own neighbours.
func (m *Machine) stepForTest(now vrrp.Instant, in *Instance, p *lanCheck) {
	dev := in.Dev
	l := m.lanOf(dev)
	open := slices.DeleteFunc(slices.Clone(p.hosts), func(a netip.Addr) bool {
		return m.hostReached(now, in, p, a) || l.peek(a).unanswered(now, 0) >= reserve-1
	})
	// A named host outside of the subnets, such as an on-link gateway, is never open, and stays a neighbour.
	others := slices.DeleteFunc(slices.Clone(p.targets), func(a netip.Addr) bool {
		return slices.Contains(p.hosts, a) && m.link(dev).contains(a)
	})
	if len(others) == 0 {
		others = p.targets
	}
	needsNeighbour := len(others) > 0 && !m.neighbourReplied(now, in, p.start) && m.mayProbeNeighbour(now, in, p.replyTimeout())
	hostsTurn := p.left == probeSteps || !needsNeighbour
	switch {
	case len(open) > 0 && hostsTurn && m.portOf(dev).open(now, p.replyTimeout()):
		next := slices.MinFunc(open, func(a, b netip.Addr) int { return cmp.Compare(l.peek(a).sent, l.peek(b).sent) })
		if m.sendProbe(now, dev, fromOwn, next) {
			p.hostProbes++
		}
	case needsNeighbour:
		m.probeNeighbour(now, dev, fromOwn, m.bestNeighbour(now, dev, others, m.suspectOfTest(now, in)))
	}
}

// suspectOfTest returns the member that a LAN test probes last, or nil. Overheard hosts that never reply could use
// up the reserve before its turn. So after a miss, a holder whose adverts arrive goes before them.
func (m *Machine) suspectOfTest(now vrrp.Instant, in *Instance) *Member {
	l := m.lanOf(in.Dev)
	isAdvertising := now.Sub(in.router.Senders().LastOnLAN()) < in.Interval*3/2
	mayBeMute := func(a netip.Addr) bool { return !m.isVirtual(a) && !m.isMemberSource(a) && m.isGuess(now, l, a) }
	if isAdvertising && l.of(in.Family).missing(now) && slices.ContainsFunc(l.heard, mayBeMute) {
		return nil
	}
	return m.suspect(in)
}

// hostReached reports whether a host that another node has named has replied. One that cannot be
// probed from here counts as reached.
func (m *Machine) hostReached(now vrrp.Instant, in *Instance, p *lanCheck, a netip.Addr) bool {
	dev := in.Dev
	if familyOf(a) != in.Family || a == in.router.Source() || !m.link(dev).contains(a) || slices.Contains(in.VIPs, a) {
		return true
	}
	since := p.start
	if m.portOf(dev).spent(now) >= maxAnswered {
		since = min(since, now.Add(-budgetWindow))
	}
	return m.lanOf(dev).peek(a).repliedSince(since)
}

func (m *Machine) testPassed(now vrrp.Instant, in *Instance, p *lanCheck) bool {
	return m.neighbourReplied(now, in, p.start) && !slices.ContainsFunc(p.hosts, func(a netip.Addr) bool { return !m.hostReached(now, in, p, a) })
}

// probeCanary checks whether the LAN replies for an address that nobody has.
func (m *Machine) probeCanary(now vrrp.Instant, dev string, canary netip.Addr) {
	if m.canaryDue(now, dev, canary) {
		m.sendProbe(now, dev, fromOwn, canary)
	}
}

func (m *Machine) canaryDue(now vrrp.Instant, dev string, canary netip.Addr) bool {
	t := m.lanOf(dev).peek(canary)
	return canary.IsValid() && (canary.Is6() || m.sourceFor(dev, canary).IsValid()) && (t.sent == 0 || now.Sub(t.sent) >= canaryEvery)
}

// isProxy reports whether mac has replied for the canary.
func (m *Machine) isProxy(dev string, canary netip.Addr, mac [6]byte) bool {
	return slices.Contains(m.lanOf(dev).peek(canary).macs, mac)
}

func (m *Machine) endCheck(now vrrp.Instant, in *Instance, p *lanCheck) {
	p.next = 0
	switch p.kind {
	case forVeto:
		m.report(in, m.resultForVeto(now, in, p))
	case forTest:
		m.report(in, m.resultForTest(now, in, p))
	case forOther:
		m.emit(m.resultForOther(now, in, p))
	}
}

// resultForVeto is usable only if it rests on replies, or on probes that were sent in vain.
func (m *Machine) resultForVeto(now vrrp.Instant, in *Instance, p *lanCheck) *veto.ProbeResult {
	r := &veto.ProbeResult{Round: p.round, Done: true}
	if !p.usable {
		return r
	}
	dev, address := in.Dev, &in.address
	period, _ := m.backupSchedule(in)
	// A reply from an earlier check counts for two turns, if the adverts were already missing then.
	since := max(now.Add(-period*5/2), in.router.Senders().LastOnLAN().Add(in.Interval))
	r.VIP = p.found.VIP || address.repliedSince(since)
	if r.VIP {
		r.Usable, r.Nobody = true, m.isProxy(dev, p.canary, address.mac)
		return r
	}
	// Silence from an earlier check counts only if it has outlasted a stall of the holder.
	current := address.sent >= p.start || address.sent.Sub(address.firstMiss) >= 2*in.Interval
	silent := current && address.unanswered(now, p.replyTimeout()) >= minMisses
	if !m.neighbourReplied(now, in, p.start) {
		r.Neighbour = m.portReplied(now, in)
		r.Usable = !r.Neighbour && (m.lanIsSilent(now, in, p.replyTimeout()) || silent && len(p.targets) == 0)
		return r
	}
	// A member that replies to ordinary ARP may still have missed the control.
	responder := m.lanOf(dev).of(in.Family).responder
	r.Neighbour = true
	r.Usable = silent && m.canProbeFloating(in) && (m.zeroProbesWork(now, in) || !m.isMemberSource(responder))
	r.Hosts = append(r.Hosts, responder)
	for _, a := range p.targets {
		if a != responder && m.lanOf(dev).peek(a).repliedSince(p.start) {
			r.Hosts = append(r.Hosts, a)
		}
	}
	if gateway := m.gatewayOf(in); gateway.IsValid() {
		r.WithoutGateway = !slices.Contains(r.Hosts, gateway)
	}
	return r
}

func (m *Machine) resultForTest(now vrrp.Instant, in *Instance, p *lanCheck) *veto.LANTested {
	t := &veto.LANTested{Round: p.round, Outcome: veto.TestImpossible}
	switch {
	case m.hasLostLink(in):
		t.Outcome = veto.TestFailed
	case p.usable && (m.neighbourReplied(now, in, p.start) || m.portReplied(now, in)):
		t.Outcome = veto.TestPassed
	case m.isIncomplete(now, in, p): // so its misses prove nothing
	case p.usable && len(p.targets)+len(p.hosts) > 0 && m.lanIsSilent(now, in, p.replyTimeout()):
		t.Outcome = veto.TestFailed
	}
	l := m.lanOf(in.Dev)
	if t.Outcome == veto.TestPassed && l.of(in.Family).replied < p.start {
		t.ReusedUntil = now.Add(budgetWindow)
	}
	for _, a := range p.hosts {
		// A probe that was lost in an outage of the whole LAN is no sign of a split.
		probedInOutage := l.peek(a).sent < l.of(in.Family).recovered
		switch {
		case m.hostReached(now, in, p, a):
			t.Reached = append(t.Reached, a)
		case l.peek(a).unanswered(now, p.replyTimeout()) == 0 || probedInOutage:
			t.Unprobed = append(t.Unprobed, a)
		}
	}
	return t
}

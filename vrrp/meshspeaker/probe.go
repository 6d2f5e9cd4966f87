package meshspeaker

import (
	"bytes"
	"cmp"
	"net/netip"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
	"github.com/keepmesh/keepmesh/vrrp/veto"
)

// NeighbourPacket is an ARP packet or a neighbour discovery message that was received on an interface.
type NeighbourPacket struct {
	Dev     string
	Address netip.Addr // the sender's address, or the target of a neighbour advertisement
	MAC     [6]byte
	ToMe    bool // it is a reply to a probe of this node, which proves both directions
	Mine    bool // this node sent it
}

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

	addressProbes int  // sent for the floating addresses
	hostProbes    int  // sent to hosts
	controlSent   bool // a live member was probed from 0.0.0.0

	// Of forOther: whom to tell, and who replied for the address.
	asker veto.NodeID
	mac   [6]byte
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
)

func (s *Speaker) startCheck(now vrrp.Instant, in *instance, kind checkKind, round uint64, within time.Duration, canary bool, hosts ...netip.Addr) *lanCheck {
	p := &in.checks[kind]
	link := s.links[in.dev()]
	*p = lanCheck{
		kind: kind, round: round, step: within / (probeSteps + 1), left: probeSteps, start: now, next: now, end: now.Add(within),
		usable: s.canProbe(in) && (kind == forTest || s.onLink(in, link) && len(in.probeTargets()) > 0), hosts: hosts,
	}
	if p.usable && kind != forOther {
		p.targets = s.candidates(now, in)
	}
	if canary {
		p.canary = s.canaryOf(in, link)
	}
	s.checkDue(now, in, p)
	return p
}

// canaryOf returns an address on the LAN that no host has, to detect proxy ARP. For IPv4 it is the
// network address. For IPv6 that is the routers' anycast address, so it derives one from this
// node's ID.
func (s *Speaker) canaryOf(in *instance, link speaker.Link) netip.Addr {
	for _, x := range link.Prefixes {
		switch {
		case x.Addr().Is4() != (in.family() == 4):
		case x.Addr().Is4() && x.Bits() < 31:
			return x.Masked().Addr()
		case x.Addr().Is6() && x.Bits() <= 64 && s.peerLink != nil:
			a := x.Masked().Addr().As16()
			copy(a[8:], s.peerLink.Self[8:])
			return netip.AddrFrom16(a)
		}
	}
	return netip.Addr{}
}

// onLink reports whether all peers of the instance are in the subnets of link, so that probes can
// reach them.
func (s *Speaker) onLink(in *instance, link speaker.Link) bool {
	if slices.ContainsFunc(in.settings.Peers, func(p speaker.Peer) bool { return !inside(p.Addr, link) }) {
		return false
	}
	return !in.settings.UDP || !slices.ContainsFunc(s.peers(), func(p *peer) bool { return len(p.Sources) > 0 && !p.isOn(link) })
}

func (p *peer) isOn(link speaker.Link) bool {
	return slices.ContainsFunc(p.Sources, func(a netip.Addr) bool { return inside(a, link) })
}

func inside(a netip.Addr, link speaker.Link) bool {
	return slices.ContainsFunc(link.Prefixes, func(p netip.Prefix) bool { return p.Masked().Contains(a) })
}

// probeTargets returns the addresses that can be probed.
func (in *instance) probeTargets() []netip.Addr {
	return in.settings.OnLAN[:min(len(in.settings.OnLAN), probedAddresses)]
}

// replyTimeout is how long a probe must have waited before it counts as unanswered.
func (p *lanCheck) replyTimeout() time.Duration { return p.step / 2 }

// checkDue runs the next step of a check, or ends it.
func (s *Speaker) checkDue(now vrrp.Instant, in *instance, p *lanCheck) {
	if p.next == 0 || p.next > now {
		return
	}
	if late := now.Sub(p.next); p.left == 0 && !p.late && late > p.step/2 {
		// This loop stalled, and the replies may be waiting in a socket.
		p.late, p.next = true, now.Add(time.Millisecond)
		return
	}
	if p.left == 0 && s.needsMoreMisses(now, in, p) {
		p.left++
	}
	if !p.usable || p.left == 0 || p.kind == forTest && s.testPassed(now, in, p) {
		s.endCheck(now, in, p)
		return
	}
	switch p.kind {
	case forVeto:
		s.stepForVeto(now, in, p)
	case forTest:
		s.stepForTest(now, in, p)
	case forOther:
		s.stepForOther(now, in, p)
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
func (s *Speaker) needsMoreMisses(now vrrp.Instant, in *instance, p *lanCheck) bool {
	f := s.lanOf(in.dev()).of(in.family())
	undecided := f.missing(now) && f.misses+p.hostProbes < maxMisses && f.replied < p.start
	return p.kind == forTest && in.State == vrrp.Active && undecided && s.flaky(now, in) && now.Sub(p.start) < 3*budgetWindow
}

// stepForVeto probes the floating address. Only if that is silent does it probe neighbours too, in
// turn with the address.
func (s *Speaker) stepForVeto(now vrrp.Instant, in *instance, p *lanCheck) {
	dev, address := in.dev(), &in.address
	switch {
	case p.found.VIP:
	case !s.canProbeFloating(in):
		s.probeForVeto(now, in, p)
	case !address.missing(now):
		period, delay := s.backupSchedule(in)
		if s.portOf(dev).takeTurn(now, &address.turn, period, delay) {
			s.probeAddress(now, in, p)
		}
	case p.left%2 == 1 && s.probeForVeto(now, in, p):
	case (p.addressProbes < minMisses || s.lossy(now, in)) && !address.resting(now) && s.portOf(dev).open(now, p.replyTimeout()):
		s.probeAddress(now, in, p)
	default:
		s.probeForVeto(now, in, p)
	}
}

// backupSchedule spreads the backups' probes of a holder so that groupSize of them probe in a
// second. It returns this node's period and the delay of its first probe.
func (s *Speaker) backupSchedule(in *instance) (period, delay time.Duration) {
	holder, rank := s.suspect(in), 0
	for _, p := range s.peers() {
		if p != holder && bytes.Compare(p.Node[:], s.peerLink.Self[:]) < 0 {
			rank++
		}
	}
	groups := max((len(s.peers())+groupSize-1)/groupSize, 1)
	return time.Duration(groups) * time.Second, time.Duration(rank/groupSize) * budgetWindow
}

// suspect returns the member whose advert was heard last, or nil.
func (s *Speaker) suspect(in *instance) *peer {
	last, ok := in.Senders.Latest()
	if !ok || in.State == vrrp.Active {
		return nil
	}
	return s.peerAt(last.Source)
}

// probeAddress probes a floating address of the instance, and another one after each miss.
func (s *Speaker) probeAddress(now vrrp.Instant, in *instance, p *lanCheck) {
	list := in.probeTargets()
	if p.kind == forOther {
		list = list[:1] // the reply names that one
	}
	if len(list) > 0 && s.sendProbe(now, in.dev(), fromZero, list[in.address.unanswered(now, 0)%len(list)]) {
		in.address.probed(now)
		p.addressProbes++
	}
}

// probeForVeto probes a neighbour unless one has replied, and reports whether it did. Until probes
// from 0.0.0.0 are known to work, the first one goes to a live member as a control.
func (s *Speaker) probeForVeto(now vrrp.Instant, in *instance, p *lanCheck) bool {
	dev := in.dev()
	if len(p.targets) == 0 || !s.mayProbeNeighbour(now, in, p.replyTimeout()) {
		return false
	}
	if !p.controlSent && s.canProbeFloating(in) && !s.zeroProbesWork(now, in) {
		live := slices.DeleteFunc(slices.Clone(p.targets), func(a netip.Addr) bool { return !s.peerAt(a).alive(now) })
		if len(live) > 0 {
			p.controlSent = true
			return s.probeNeighbour(now, dev, fromZero, s.bestNeighbour(now, dev, live, s.suspect(in)))
		}
	}
	return !s.neighbourReplied(now, in, p.start) && s.probeNeighbour(now, dev, fromOwn, s.bestNeighbour(now, dev, p.targets, s.suspect(in)))
}

// stepForTest probes the hosts that another node has named, in turn with this node's own neighbours.
func (s *Speaker) stepForTest(now vrrp.Instant, in *instance, p *lanCheck) {
	dev := in.dev()
	l := s.lanOf(dev)
	open := slices.DeleteFunc(slices.Clone(p.hosts), func(a netip.Addr) bool {
		return s.hostReached(now, in, p, a) || l.peek(a).unanswered(now, 0) >= reserve-1
	})
	others := slices.DeleteFunc(slices.Clone(p.targets), func(a netip.Addr) bool { return slices.Contains(p.hosts, a) })
	if len(others) == 0 {
		others = p.targets
	}
	needsNeighbour := len(others) > 0 && !s.neighbourReplied(now, in, p.start) && s.mayProbeNeighbour(now, in, p.replyTimeout())
	hostsTurn := p.left == probeSteps || !needsNeighbour
	switch {
	case len(open) > 0 && hostsTurn && s.portOf(dev).open(now, p.replyTimeout()):
		next := slices.MinFunc(open, func(a, b netip.Addr) int { return cmp.Compare(l.peek(a).sent, l.peek(b).sent) })
		if s.sendProbe(now, dev, fromOwn, next) {
			p.hostProbes++
		}
	case needsNeighbour:
		s.probeNeighbour(now, dev, fromOwn, s.bestNeighbour(now, dev, others, s.suspect(in)))
	}
}

// hostReached reports whether a host that another node has named has replied. One that cannot be
// probed from here counts as reached.
func (s *Speaker) hostReached(now vrrp.Instant, in *instance, p *lanCheck, a netip.Addr) bool {
	dev := in.dev()
	if familyOf(a) != in.family() || a == in.Source || !inside(a, s.links[dev]) || slices.Contains(in.settings.VIPs, a) {
		return true
	}
	since := p.start
	if s.portOf(dev).spent(now) >= maxAnswered {
		since = min(since, now.Add(-budgetWindow))
	}
	return s.lanOf(dev).peek(a).repliedSince(since)
}

func (s *Speaker) testPassed(now vrrp.Instant, in *instance, p *lanCheck) bool {
	return s.neighbourReplied(now, in, p.start) && !slices.ContainsFunc(p.hosts, func(a netip.Addr) bool { return !s.hostReached(now, in, p, a) })
}

// stepForOther probes the address of a node that has taken over, and once more if it is silent.
func (s *Speaker) stepForOther(now vrrp.Instant, in *instance, p *lanCheck) {
	if !p.found.VIP && p.addressProbes < minMisses && p.left%3 == 0 {
		s.probeAddress(now, in, p)
	}
}

// probeCanary checks whether the LAN replies for an address that nobody has.
func (s *Speaker) probeCanary(now vrrp.Instant, dev string, canary netip.Addr) {
	if s.canaryDue(now, dev, canary) {
		s.sendProbe(now, dev, fromOwn, canary)
	}
}

func (s *Speaker) canaryDue(now vrrp.Instant, dev string, canary netip.Addr) bool {
	t := s.lanOf(dev).peek(canary)
	return canary.IsValid() && (canary.Is6() || s.sourceFor(dev, canary).IsValid()) && (t.sent == 0 || now.Sub(t.sent) >= canaryEvery)
}

// isProxy reports whether mac has replied for the canary.
func (s *Speaker) isProxy(dev string, canary netip.Addr, mac [6]byte) bool {
	return slices.Contains(s.lanOf(dev).peek(canary).macs, mac)
}

func (s *Speaker) endCheck(now vrrp.Instant, in *instance, p *lanCheck) {
	p.next = 0
	switch p.kind {
	case forVeto:
		// Any result but a reply makes the holder test its LAN, and loss could fail that test too.
		misses := in.address.unanswered(now, p.replyTimeout())
		if undecided := misses > 0 && misses < lossyMisses && s.lossy(now, in); !undecided {
			s.vetoStep(now, in, s.resultForVeto(now, in, p))
		}
	case forTest:
		s.vetoStep(now, in, s.resultForTest(now, in, p))
	case forOther:
		s.sendSeen(now, in, p)
	}
}

// resultForVeto is usable only if it rests on replies, or on probes that were sent in vain.
func (s *Speaker) resultForVeto(now vrrp.Instant, in *instance, p *lanCheck) *veto.ProbeResult {
	r := &veto.ProbeResult{Round: p.round, Done: true}
	if !p.usable {
		return r
	}
	dev, address := in.dev(), &in.address
	period, _ := s.backupSchedule(in)
	// A reply from an earlier check counts for two turns, if the adverts were already missing then.
	since := max(now.Add(-period*5/2), in.Senders.LastOnLAN().Add(in.Config.AdvertInterval))
	r.VIP = p.found.VIP || address.repliedSince(since)
	if r.VIP {
		r.Usable, r.Nobody = true, s.isProxy(dev, p.canary, address.mac)
		return r
	}
	// Silence from an earlier check counts only if it has outlasted a stall of the holder.
	current := address.sent >= p.start || address.sent.Sub(address.firstMiss) >= 2*in.Config.AdvertInterval
	silent := current && address.unanswered(now, p.replyTimeout()) >= minMisses
	if !s.neighbourReplied(now, in, p.start) {
		r.Neighbour = s.portReplied(now, in)
		r.Usable = !r.Neighbour && (s.lanIsSilent(now, in, p.replyTimeout()) || silent && len(p.targets) == 0)
		return r
	}
	// A member that replies to ordinary ARP may still have missed the control.
	responder := s.lanOf(dev).of(in.family()).responder
	r.Neighbour = true
	r.Usable = silent && s.canProbeFloating(in) && (s.zeroProbesWork(now, in) || !s.isMemberSource(responder))
	r.Hosts = append(r.Hosts, responder)
	for _, a := range p.targets {
		if a != responder && s.lanOf(dev).peek(a).repliedSince(p.start) {
			r.Hosts = append(r.Hosts, a)
		}
	}
	return r
}

func (s *Speaker) resultForTest(now vrrp.Instant, in *instance, p *lanCheck) *veto.LANTested {
	t := &veto.LANTested{Round: p.round, Outcome: veto.TestImpossible}
	switch {
	case !p.usable:
	case s.neighbourReplied(now, in, p.start), s.portReplied(now, in):
		t.Outcome = veto.TestPassed
	case len(p.targets)+len(p.hosts) > 0 && s.lanIsSilent(now, in, p.replyTimeout()):
		t.Outcome = veto.TestFailed
	}
	l := s.lanOf(in.dev())
	for _, a := range p.hosts {
		// A probe that was lost in an outage of the whole LAN is no sign of a split.
		probedInOutage := l.peek(a).sent < l.of(in.family()).recovered
		switch {
		case s.hostReached(now, in, p, a):
			t.Reached = append(t.Reached, a)
		case l.peek(a).unanswered(now, p.replyTimeout()) == 0 || probedInOutage:
			t.Unprobed = append(t.Unprobed, a)
		}
	}
	return t
}

// HandleNeighbourPacket takes an ARP or ND packet from the LAN.
func (s *Speaker) HandleNeighbourPacket(x NeighbourPacket) {
	if x.Mine {
		return
	}
	now := s.loop.Now()
	s.recordNeighbour(now, &x)
	reportsFrame := s.frameReportDue(now, &x)
	for _, in := range s.instances {
		if in != nil {
			s.dupCheckReply(now, in, &x)
		}
		if in == nil || in.veto == nil || in.dev() != x.Dev || familyOf(x.Address) != in.family() {
			continue
		}
		if reportsFrame {
			s.vetoStep(now, in, &veto.FrameHeard{})
		}
		if slices.Contains(in.settings.VIPs, x.Address) {
			s.addressSeen(now, in, &x)
		}
		if p := &in.checks[forTest]; p.next != 0 && x.ToMe && s.testPassed(now, in, p) {
			s.endCheck(now, in, p)
		}
	}
	s.Settle(now)
}

// frameReportGap, times the number of instances, is the least time between two reports to the veto
// machines that their LAN carries frames. A takeover of many instances would otherwise cost each
// listener the square of their number.
const frameReportGap = 100 * time.Microsecond

// frameReportDue reports whether the veto machines have to learn of a packet, and notes that they do.
func (s *Speaker) frameReportDue(now vrrp.Instant, x *NeighbourPacket) bool {
	key := frameSource{x.Dev, familyOf(x.Address)}
	if last, ok := s.framesReported[key]; ok && now.Sub(last) < time.Duration(len(s.instances)-1)*frameReportGap {
		return false
	}
	s.framesReported[key] = now
	return true
}

// frameSource is the ARP or the neighbour discovery of one interface.
type frameSource struct {
	dev    string
	family uint8
}

// addressSeen takes a packet from a floating address of the instance. For the veto any packet will do; only a
// reply verifies a takeover.
func (s *Speaker) addressSeen(now vrrp.Instant, in *instance, x *NeighbourPacket) {
	in.address.reply(now)
	in.address.mac = x.MAC
	if p := &in.checks[forVeto]; p.next != 0 && !p.found.VIP {
		p.found.VIP = true
		s.probeCanary(now, x.Dev, p.canary)
		s.vetoStep(now, in, &veto.ProbeResult{Round: p.round, Usable: true, VIP: true})
	}
	if p := &in.checks[forOther]; p.next != 0 && x.ToMe && len(in.probeTargets()) > 0 && x.Address == in.probeTargets()[0] {
		p.found.VIP, p.mac = true, x.MAC
		p.left = 0 // the canary has until the next step
		s.probeCanary(now, x.Dev, p.canary)
	}
}

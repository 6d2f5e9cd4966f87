package meshspeaker

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/outdated"
	"github.com/keepmesh/keepmesh/vrrp/veto"
)

// dupCheck probes the LAN for an instance's own addresses, to find out whether another host has them.
// It runs while foreign routers use the instance's VRID (foreign.go), and while this node may be
// outdated (outdated.go). A peer's reply is no conflict: the peer's adverts are obeyed anyway, and its
// kernel keeps replying even if its daemon has died.
type dupCheck struct {
	// The running check.
	next   vrrp.Instant // when its next step or its end is due; 0: none is running
	left   int          // the steps that remain
	began  vrrp.Instant
	urgent bool // it may use the port's reserve, and does not wait for a turn
	late   bool // it was extended once after a stall, to read queued replies
	probes int  // how many it has sent for own addresses
	// waiters are the instances whose takeovers wait for its result.
	waiters []*instance

	// What the running or the last check has seen.
	found   []NeighbourPacket // replies of other hosts for own addresses
	foundAt vrrp.Instant      // when the first of them arrived
	known   []netip.Addr      // the peers and foreign routers that such a reply may come from
	hosts   []host            // the MAC addresses of those that have replied
	// identifying are the probes that were sent to tell whose MAC address was found.
	identifying []OwnAddress

	// The result of the last check.
	ended   vrrp.Instant // 0: there was none since the last invalidate
	probed  int          // own addresses that were probed since the last invalidate or takeover
	taken   bool         // another host has an address, and this node must yield to it
	partial bool         // it probed too few addresses to allow a takeover

	// State that is kept across checks.
	focus   OwnAddress // probed first, because another host has announced it or replied for it
	cursor  int        // the index of the next own address to probe
	turn    turn
	proxies [][6]byte // the hosts that have ever replied for an address that nobody has
}

func (c *dupCheck) running() bool { return c.next != 0 }

// invalidate discards the last result, and makes the next checks follow each other quickly.
func (c *dupCheck) invalidate() { c.ended, c.probed = 0, 0 }

// allowsTakeover reports whether a recent and complete check has found the addresses free.
func (c *dupCheck) allowsTakeover(now vrrp.Instant) bool {
	return c.ended != 0 && !c.taken && !c.partial && now.Sub(c.ended) < dupResultLifetime
}

// host pairs an IP address with a MAC address that has replied for it. Several may reply for one
// address.
type host struct {
	address netip.Addr
	mac     [6]byte
}

const (
	// A check has dupSteps steps that are dupStep apart, with one probe in each at most.
	dupSteps = reserve
	dupStep  = 45 * time.Millisecond
	// hostKnownFor is how long the result of a probe of a member or stranger is reused, and
	// hostCountsFor how long it counts if it cannot be refreshed.
	hostKnownFor, hostCountsFor = 3 * time.Second, 30 * time.Second
	// dupTurnPeriod is how often the periodic checks on a port may probe.
	dupTurnPeriod = budgetWindow / maxAnswered
	// occupiedFor is how long instances wait for probes of their own after a foreign reply on the port.
	occupiedFor = 5 * time.Second
	// dupSlowInterval is how often a master checks while a foreign router advertises. At first
	// it uses dupFastInterval, because replies may be lost, until it has sent the probes of
	// dupFastChecks complete checks. The budget or a peer's reply can cut a check short.
	dupSlowInterval, dupFastInterval = 10 * time.Second, time.Second
	dupFastChecks                    = 3
	// dupResultLifetime is how old a result may be to allow a takeover.
	dupResultLifetime = 500 * time.Millisecond
	// maxOwn bounds how many of an instance's addresses are probed.
	maxOwn = 32
	// dupReplyWindow is how long a master waits for more replies after the first one.
	dupReplyWindow = 10 * time.Millisecond
)

// canCheckDuplicates reports whether probes can show who has the instance's addresses.
func (s *Speaker) canCheckDuplicates(in *instance) bool {
	return in.settings.LANProbe != veto.ProbeOff && len(in.settings.Own) > 0 && s.canProbeFloating(in) && s.onLink(in, s.links[in.dev()])
}

// startUrgentDupCheck starts a check for a takeover, a conflict or a foreign router.
func (s *Speaker) startUrgentDupCheck(now vrrp.Instant, in *instance) {
	s.startDupCheck(now, in, true)
}

// startDupCheck starts a check. If one is running, it can only become urgent.
func (s *Speaker) startDupCheck(now vrrp.Instant, in *instance, urgent bool) {
	c := &in.dup
	if c.next != 0 {
		if urgent && !c.urgent && len(in.foreign) > 0 {
			c.began = now // the time for its probes starts now
		}
		c.urgent = c.urgent || urgent
		return
	}
	link := s.links[in.dev()]
	c.began = now
	c.next, c.left = now, dupSteps
	c.urgent = urgent
	c.late = false
	c.probes = 0
	c.known, c.hosts, c.found, c.identifying = nil, nil, nil, nil
	add := func(a netip.Addr) {
		onLAN := a.IsValid() && familyOf(a) == in.family() && inside(a, link)
		if onLAN && a != in.Source && !slices.Contains(c.known, a) {
			c.known = append(c.known, a)
		}
	}
	for n := range in.foreign {
		add(in.foreign[n].Source)
	}
	for _, h := range in.Senders {
		add(h.Source)
	}
	for _, p := range s.peers() {
		for _, a := range p.Sources {
			add(a)
		}
	}
	s.dupCheckDue(now, in)
	s.schedule(in)
}

// dupCheckDue starts a routine check, runs the next step of a check, or ends it, whichever is due.
func (s *Speaker) dupCheckDue(now vrrp.Instant, in *instance) {
	c := &in.dup
	if at := s.nextRoutineDupCheck(in); at != 0 && at <= now {
		s.startDupCheck(now, in, false)
		return
	}
	if c.next == 0 || c.next > now {
		return
	}
	if c.left > 0 || s.dupCheckIncomplete(now, in) {
		c.left, c.next = max(c.left-1, 0), now.Add(dupStep)
		s.stepDupCheck(now, in)
		return
	}
	if late := now.Sub(c.next); !c.late && late > dupStep/2 {
		// This loop stalled, and the replies may be waiting in a socket.
		c.late, c.next = true, now.Add(time.Millisecond)
		return
	}
	c.next, c.ended = 0, now
	c.partial = len(in.foreign) > 0 && len(c.waiters) == 0 && c.probes < in.probesBeforeTakeover()
	s.collectHosts(now, in)
	if len(c.found) == 0 && c.probes > 0 {
		c.focus = OwnAddress{}
	}
	c.taken = slices.ContainsFunc(c.found, func(x NeighbourPacket) bool { return in.isForeignReply(&x) })
	c.probed += c.probes
	switch {
	case c.taken:
		c.probed += max(0, in.probesBeforeTakeover()-c.probes) // the other addresses no longer matter
		c.focus = in.firstTakenAddress()                       // a peer may have announced another one since
	case len(in.foreign) > 0 && !s.node.Suspect():
		c.focus = OwnAddress{} // a peer has it, and the next check must get to the other addresses
	}
	s.applyDupCheck(now, in)
	if len(c.found) > 0 && !c.taken && !in.outdated.WatchesRival() {
		s.portOf(in.dev()).occupied = false // a peer or a proxy has replied
	}
}

// dupCheckIncomplete reports whether a check must go on until the budget allows its probes. A takeover
// waits for one budgetWindow, or for as long as another host is known to reply for addresses on the
// port. Otherwise the addresses that were probed are a sample of all.
func (s *Speaker) dupCheckIncomplete(now vrrp.Instant, in *instance) bool {
	c := &in.dup
	switch {
	case !s.canCheckDuplicates(in):
		return false
	case len(c.found) > 0:
		_, pending := s.nextToIdentify(now, in)
		return pending
	case c.taken:
		return c.probes < minMisses
	}
	wanted := 1
	if len(c.waiters) > 0 {
		wanted = in.probesBeforeTakeover()
	}
	mayWait := !c.urgent || now.Sub(c.began) < budgetWindow+2*dupStep || s.portOf(in.dev()).isOccupied(now)
	return c.probes < wanted && mayWait
}

// probesBeforeTakeover is how many own addresses a takeover waits for. Another cluster with the same
// VRID may have just one of them.
func (in *instance) probesBeforeTakeover() int {
	if len(in.foreign) == 0 {
		return 1
	}
	return min(len(in.settings.Own), reserve-1)
}

func (p *port) isOccupied(now vrrp.Instant) bool {
	return p.occupied && now.Sub(p.sighted) < occupiedFor
}

// noteOccupied takes a foreign reply for an address of this node.
func (s *Speaker) noteOccupied(now vrrp.Instant, p *port) {
	known := p.sighted != 0 && now.Sub(p.sighted) < occupiedFor
	p.sighted, p.occupied = now, true
	if !known {
		s.alert(now, p)
	}
}

// lanCarries takes any packet from a LAN. After a silence, other holders may be in reach again.
func (s *Speaker) lanCarries(now vrrp.Instant, dev string) {
	if !s.node.Suspect() {
		return
	}
	on := s.lanOf(dev)
	wasSilent := on.carried != 0 && now.Sub(on.carried) > outdated.OutageTime
	on.carried = now
	if wasSilent {
		s.alert(now, s.portOf(dev))
	}
}

// alert makes the holders on a port check their addresses at once, without waiting for their turns.
func (s *Speaker) alert(now vrrp.Instant, p *port) {
	p.alertUntil = now.Add(budgetWindow)
	for _, in := range s.instances {
		if in != nil && in.State == vrrp.Active && s.guardsAgainstRivals(in) && s.portOf(in.dev()) == p {
			if in.dup.next != 0 && in.dup.probes == 0 {
				in.dup.next = 0
			}
			s.startDupCheck(now, in, false)
		}
	}
}

// stepDupCheck probes an own address, or identifies the host that has replied for one. Probes that
// are left over find out which members are on the LAN.
func (s *Speaker) stepDupCheck(now vrrp.Instant, in *instance) {
	c, dev := &in.dup, in.dev()
	p := s.portOf(dev)
	if len(c.found) > 0 {
		s.identify(now, in)
		return
	}
	wanted := 1
	if c.urgent || c.taken {
		wanted = min(max(len(in.settings.Own), minMisses), reserve-1)
	}
	suspicious := c.urgent || in.outdated.WatchesRival() || p.isOccupied(now) || now < p.alertUntil
	switch {
	case c.probes == 0 && (c.taken || !suspicious):
		if p.takeTurn(now, &c.turn, dupTurnPeriod, 0) {
			s.probeOwn(now, in)
		} else {
			c.next = max(c.next, min(p.routineAt, now.Add(dupTurnPeriod)))
		}
	case !p.open(now, dupStep/2):
		if c.left == 0 { // it waits for the reserve
			c.next = max(c.next, p.sent[0].Add(budgetWindow))
		}
	case c.probes < wanted:
		s.probeOwn(now, in)
	case s.node.Suspect() && p.spent(now) < maxAnswered && now >= p.alertUntil && len(c.waiters) == 0:
		a, stale := s.staleHost(now, in)
		if stale && !s.sendProbe(now, dev, fromOwn, a) {
			// The budget had room, so this host refuses to send: the member is out of reach.
			s.lanOf(dev).target(now, a).probed(now)
		}
	}
}

// probeOwn probes the address in focus, or else the next one.
func (s *Speaker) probeOwn(now vrrp.Instant, in *instance) {
	c, own := &in.dup, in.settings.Own[:min(len(in.settings.Own), maxOwn)]
	if len(own) == 0 {
		return
	}
	x := c.focus
	if c.probes >= minMisses || !slices.Contains(in.settings.Own, x) {
		c.cursor = (c.cursor + 1) % len(own)
		x = own[(c.cursor+len(own)-1)%len(own)]
	}
	// An interface that cannot send holds nothing, so only a lack of budget leaves the probe open.
	if s.portOf(x.Dev).open(now, 0) {
		s.sendProbe(now, x.Dev, fromZero, x.Addr)
		c.probes++
	}
}

// staleHost returns the known host whose last probe is the oldest, if that needs a refresh.
func (s *Speaker) staleHost(now vrrp.Instant, in *instance) (netip.Addr, bool) {
	if len(in.dup.known) == 0 {
		return netip.Addr{}, false
	}
	on := s.lanOf(in.dev())
	a := slices.MinFunc(in.dup.known, func(a, b netip.Addr) int { return cmp.Compare(on.peek(a).sent, on.peek(b).sent) })
	sent := on.peek(a).sent
	return a, sent == 0 || now.Sub(sent) >= hostKnownFor
}

// nextToIdentify returns the next address whose reply could tell whose MAC address was found.
func (s *Speaker) nextToIdentify(now vrrp.Instant, in *instance) (OwnAddress, bool) {
	c, dev := &in.dup, in.dev()
	s.collectHosts(now, in)
	unknown := false
	for _, x := range c.found {
		if len(c.addressesAt(x.MAC)) > 0 || slices.Contains(c.proxies, x.MAC) {
			continue
		}
		if canary := s.canaryOn(in, x.Dev); !c.tried(x.Dev, canary) && s.canaryDue(now, x.Dev, canary) {
			return OwnAddress{x.Dev, canary}, true
		}
		yieldsToAnybody := s.node.YieldsToAnyHost() && !s.hearsAdvertsOf(now, in, &x)
		unknown = unknown || !isVirtualMAC(x.MAC) && !yieldsToAnybody
	}
	for _, a := range c.known {
		if unknown && !c.tried(dev, a) && !s.lanOf(dev).peek(a).repliedSince(now.Add(-hostKnownFor)) {
			return OwnAddress{dev, a}, true
		}
	}
	return OwnAddress{}, false
}

func (c *dupCheck) tried(dev string, a netip.Addr) bool {
	return slices.Contains(c.identifying, OwnAddress{dev, a})
}

func (s *Speaker) identify(now vrrp.Instant, in *instance) {
	if x, pending := s.nextToIdentify(now, in); pending && s.portOf(x.Dev).open(now, 0) {
		s.sendProbe(now, x.Dev, fromOwn, x.Addr)
		in.dup.identifying = append(in.dup.identifying, x)
	}
}

// collectHosts takes the MAC addresses of known hosts and proxies from the LAN's recent replies.
func (s *Speaker) collectHosts(now vrrp.Instant, in *instance) {
	c, on := &in.dup, s.lanOf(in.dev())
	for _, a := range c.known {
		if t := on.peek(a); t.repliedSince(now.Add(-hostCountsFor)) {
			for _, mac := range t.macs {
				if !slices.Contains(c.hosts, host{a, mac}) {
					c.hosts = append(c.hosts, host{a, mac})
				}
			}
		}
	}
	for _, x := range c.found {
		if s.isProxy(x.Dev, s.canaryOn(in, x.Dev), x.MAC) && !slices.Contains(c.proxies, x.MAC) {
			c.proxies = append(c.proxies, x.MAC)
		}
	}
}

func isVirtualMAC(mac [6]byte) bool { return [4]byte(mac[:4]) == [4]byte{0, 0, 0x5e, 0} }

// isForeignReply reports whether a reply comes from a foreign router. On the LAN of the adverts,
// that router has the MAC address of its source address or a virtual one. On other interfaces any
// unknown MAC address counts.
func (in *instance) isForeignReply(x *NeighbourPacket) bool {
	known := in.dup.addressesAt(x.MAC)
	switch {
	case slices.Contains(in.dup.proxies, x.MAC):
		return false // it replies for every address
	case len(known) > 0:
		return slices.ContainsFunc(known, func(a netip.Addr) bool { return in.foreignRouter(a) != nil })
	case x.Dev == in.dev():
		return isVirtualMAC(x.MAC)
	}
	return true
}

// firstTakenAddress returns the own address for which the check has found a foreign router first.
func (in *instance) firstTakenAddress() OwnAddress {
	for _, x := range in.dup.found {
		at := slices.IndexFunc(in.settings.Own, func(o OwnAddress) bool { return o.Addr == x.Address })
		if at >= 0 && in.isForeignReply(&x) {
			return in.settings.Own[at]
		}
	}
	return OwnAddress{}
}

// isDupCheckDue reports whether the advert of a foreign router should trigger another check.
func (in *instance) isDupCheckDue(now vrrp.Instant) bool {
	c, pause := &in.dup, dupSlowInterval
	if c.probed < dupFastChecks*in.probesBeforeTakeover() {
		pause = dupFastInterval
	}
	return c.ended == 0 || now.Sub(c.ended) >= pause
}

// addressesAt returns the addresses of the known hosts that have this MAC address.
func (c *dupCheck) addressesAt(mac [6]byte) (out []netip.Addr) {
	for _, h := range c.hosts {
		if h.mac == mac {
			out = append(out, h.address)
		}
	}
	return out
}

// canaryOn returns an address that no host has on an interface. A host that replies for it is a
// proxy.
func (s *Speaker) canaryOn(in *instance, dev string) netip.Addr {
	return s.canaryOf(in, s.links[dev])
}

// dupCheckReply passes a neighbour's packet to the instance's running check.
func (s *Speaker) dupCheckReply(now vrrp.Instant, in *instance, x *NeighbourPacket) {
	c := &in.dup
	if c.next == 0 || s.isOwnMAC(x.MAC) {
		return
	}
	if x.Dev == in.dev() && slices.Contains(c.known, x.Address) && !slices.Contains(c.hosts, host{x.Address, x.MAC}) {
		c.hosts = append(c.hosts, host{x.Address, x.MAC})
	}
	at := slices.IndexFunc(in.settings.Own, func(o OwnAddress) bool { return o.Addr == x.Address })
	if at < 0 || slices.Contains(c.found, *x) {
		return
	}
	if len(c.found) == 0 {
		c.foundAt = now
	}
	c.found, c.focus = append(c.found, *x), in.settings.Own[at]
	if !s.hearsAdvertsOf(now, in, x) && !slices.Contains(c.proxies, x.MAC) {
		s.noteOccupied(now, s.portOf(in.dev()))
	}
	if in.State == vrrp.Active { // a duplicate IP exists, so end the check soon
		c.left, c.next = 0, min(c.next, now.Add(dupReplyWindow))
		s.schedule(in)
	}
}

// isOwnMAC reports whether a MAC address belongs to this node, whose kernel replies on each
// interface for the addresses of all. A virtual MAC address never counts, since another host may
// have it too.
func (s *Speaker) isOwnMAC(mac [6]byte) bool {
	if isVirtualMAC(mac) {
		return false
	}
	for _, c := range s.links {
		if c.MAC == mac {
			return true
		}
	}
	return false
}

// applyDupCheck acts on a finished check. Foreign routers are obeyed while one of them has an
// address of the instance. Otherwise the waiting takeovers continue.
func (s *Speaker) applyDupCheck(now vrrp.Instant, in *instance) {
	if s.yieldIfOutdated(now, in) {
		return
	}
	c := &in.dup
	var first *foreignRouter
	for n := range in.foreign {
		x := &in.foreign[n]
		switch {
		case !c.taken && x.Obey == DuplicateIP:
			x.Obey = Ignored
		case c.taken && x.Obey == Ignored && x.live(now):
			x.Obey = DuplicateIP
			if first == nil || x.Priority > first.Priority {
				first = x
			}
		}
	}
	waiters := c.waiters
	c.waiters = nil
	if c.taken {
		if first != nil { // its last advert counts from now on
			s.redeliver(now, in, first)
		}
		return // an instance that still wants to hold will ask again
	}
	for _, waiter := range waiters {
		if s.lookup(waiter.ID) == waiter { // else a reload has removed it
			s.wantHold(now, waiter, waiter.preempt)
		}
	}
}

// waitsForDupCheck starts the checks that must precede a takeover, for the instance and the rest of
// its sync group, and reports whether there are any. applyDupCheck then resumes the takeover.
func (s *Speaker) waitsForDupCheck(now vrrp.Instant, waiter *instance) (waits bool) {
	own, _ := s.Instance(waiter.ID)
	for _, in := range s.instances {
		if in == nil || len(in.foreign) == 0 && !s.node.Suspect() {
			continue
		}
		v, _ := s.Instance(in.ID)
		movesWithWaiter := in == waiter || v.Group != vrrp.NoGroup && v.Group == own.Group
		if !movesWithWaiter || !s.mayBeHeldElsewhere(now, in) || in.dup.allowsTakeover(now) {
			continue
		}
		waits = true
		if !slices.Contains(in.dup.waiters, waiter) {
			in.dup.waiters = append(in.dup.waiters, waiter)
		}
		s.startUrgentDupCheck(now, in)
	}
	return waits
}

// mayBeHeldElsewhere reports whether a host whose adverts this node does not obey may have the
// instance's addresses.
func (s *Speaker) mayBeHeldElsewhere(now vrrp.Instant, in *instance) bool {
	if s.guardsAgainstRivals(in) && in.outdated.Yields(&s.node) {
		return true
	}
	return slices.ContainsFunc(in.foreign, func(x foreignRouter) bool { return x.isIgnoredMaster(now) && in.wouldWaitFor(x.Priority) })
}

// HandleConflict is called when another host announces an address that the instance holds. It starts
// a check if that host's adverts may be missed or ignored.
func (s *Speaker) HandleConflict(id vrrp.InstanceID, address netip.Addr) {
	now, in := s.loop.Now(), s.lookup(id)
	if in == nil {
		return
	}
	ignoresMaster := slices.ContainsFunc(in.foreign, func(x foreignRouter) bool { return x.isIgnoredMaster(now) })
	if !ignoresMaster && !s.guardsAgainstRivals(in) {
		return
	}
	if at := slices.IndexFunc(in.settings.Own, func(o OwnAddress) bool { return o.Addr == address }); at >= 0 {
		in.dup.focus = in.settings.Own[at]
	}
	s.startUrgentDupCheck(now, in)
}

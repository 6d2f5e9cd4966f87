package lanprobe

import (
	"net/netip"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/veto"
	"github.com/keepmesh/keepmesh/vrrp"
)

// dupCheck probes the LAN for an instance's own addresses, to find out whether another host has them.
// It runs while foreign routers use the instance's VRID, and while this node may be
// outdated (rivals.go). A peer's reply is no conflict: the peer's adverts are obeyed anyway, and its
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
	waiters []*Instance

	// What the running or the last check has seen.
	found   []Packet     // replies of other hosts for own addresses
	foundAt vrrp.Instant // when the first of them arrived
	known   []netip.Addr // the peers and foreign routers that such a reply may come from
	hosts   []host       // the MAC addresses of those that have replied
	// identifying are the probes that were sent to tell whose MAC address was found.
	identifying []OwnAddress

	// The result of the last check.
	ended   vrrp.Instant // 0: there was none since the last ForgetDupCheck
	probed  int          // own addresses that were probed since the last ForgetDupCheck or takeover
	taken   bool         // another host has an address, and this node must yield to it
	partial bool         // it probed too few addresses, or came too early, to allow a takeover

	// State that is kept across checks.
	focus   OwnAddress // probed first, because another host has announced it or replied for it
	cursor  int        // the index of the next own address to probe
	turn    turn
	proxies [][6]byte // the hosts that have ever replied for an address that nobody has
}

func (c *dupCheck) running() bool { return c.next != 0 }

// ForgetDupCheck discards the last result, and makes the next checks follow each other quickly.
func (in *Instance) ForgetDupCheck() { in.dup.ended, in.dup.probed = 0, 0 }

// TookOver makes the next checks follow each other quickly, because a foreign router may have taken
// over at the same time.
func (in *Instance) TookOver() { in.dup.probed = 0 }

// IsTaken reports whether the last check has found another host that this node must yield to.
func (in *Instance) IsTaken() bool { return in.dup.taken }

// Focus makes the next check begin with an own address that another host has announced.
func (in *Instance) Focus(address netip.Addr) {
	if at := slices.IndexFunc(in.Own, func(o OwnAddress) bool { return o.Addr == address }); at >= 0 {
		in.dup.focus = in.Own[at]
	}
}

// AddWaiter makes the next DupChecked of the instance list waiter.
func (in *Instance) AddWaiter(waiter *Instance) {
	if !slices.Contains(in.dup.waiters, waiter) {
		in.dup.waiters = append(in.dup.waiters, waiter)
	}
}

// AllowsTakeover reports whether a recent and complete check has found the addresses free.
func (in *Instance) AllowsTakeover(now vrrp.Instant) bool {
	c := &in.dup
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
	// hostKnownFor is how long the result of a probe of a member or foreign router is reused, and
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

// CanCheckDuplicates reports whether probes can show who has the instance's addresses.
func (m *Machine) CanCheckDuplicates(in *Instance) bool {
	return in.Mode != veto.ProbeOff && len(in.Own) > 0 && m.canProbeFloating(in) && m.onLink(in, m.link(in.Dev))
}

// CheckDuplicates starts an urgent check, for a takeover, a conflict or a foreign router.
func (m *Machine) CheckDuplicates(now vrrp.Instant, in *Instance) { m.startDupCheck(now, in, true) }

// startDupCheck starts a check. If one is running, it can only become urgent.
func (m *Machine) startDupCheck(now vrrp.Instant, in *Instance, urgent bool) {
	c := &in.dup
	if c.next != 0 {
		if urgent && !c.urgent && in.hasForeign() {
			c.began = now // the time for its probes starts now
		}
		c.urgent = c.urgent || urgent
		return
	}
	link := m.link(in.Dev)
	c.began = now
	c.next, c.left = now, dupSteps
	c.urgent = urgent
	c.late = false
	c.probes = 0
	c.known, c.hosts, c.found, c.identifying = nil, nil, nil, nil
	add := func(a netip.Addr) {
		onLAN := a.IsValid() && familyOf(a) == in.Family && link.contains(a)
		if onLAN && a != in.router.Source() && !slices.Contains(c.known, a) {
			c.known = append(c.known, a)
		}
	}
	for _, a := range in.router.Foreign() {
		add(a)
	}
	for _, h := range in.router.Senders() {
		add(h.Source)
	}
	for _, p := range m.members {
		for _, a := range p.Sources {
			add(a)
		}
	}
	m.dupCheckDue(now, in)
	m.emit(&Rescheduled{in})
}

// dupCheckDue starts a routine check, runs the next step of a check, or ends it, whichever is due.
func (m *Machine) dupCheckDue(now vrrp.Instant, in *Instance) {
	c := &in.dup
	if at := m.nextRoutineDupCheck(in); at != 0 && at <= now {
		m.startDupCheck(now, in, false)
		return
	}
	if c.next == 0 || c.next > now {
		return
	}
	if c.left > 0 || m.dupCheckIncomplete(now, in) {
		c.left, c.next = max(c.left-1, 0), now.Add(dupStep)
		m.stepDupCheck(now, in)
		return
	}
	if late := now.Sub(c.next); !c.late && late > dupStep/2 {
		// This loop stalled, and the replies may be waiting in a socket.
		c.late, c.next = true, now.Add(time.Millisecond)
		return
	}
	m.endDupCheck(now, in)
}

// endDupCheck evaluates the replies, and emits DupChecked.
func (m *Machine) endDupCheck(now vrrp.Instant, in *Instance) {
	c := &in.dup
	c.next, c.ended = 0, now
	c.partial = in.hasForeign() && len(c.waiters) == 0 && c.probes < in.probesBeforeTakeover()
	m.collectHosts(now, in)
	if len(c.found) == 0 && c.probes > 0 {
		c.focus = OwnAddress{}
	}
	c.taken = slices.ContainsFunc(c.found, func(x Packet) bool { return in.isForeignReply(&x) })
	c.probed += c.probes
	switch {
	case c.taken:
		c.probed += max(0, in.probesBeforeTakeover()-c.probes) // the other addresses no longer matter
		c.focus = in.firstTakenAddress()                       // a peer may have announced another one since
	case in.hasForeign() && !m.node.Suspect():
		c.focus = OwnAddress{} // a peer has it, and the next check must get to the other addresses
	}
	yields := m.mustYield(now, in)
	if len(c.found) > 0 {
		c.taken = c.taken || yields
	} else {
		// An outsider waits for the members. Checks of a taken address would wait for their turns.
		c.partial = c.partial || yields
	}
	m.emit(&DupChecked{Instance: in, Taken: c.taken || yields, Outdated: yields, Waiters: c.waiters})
	c.waiters = nil
	if len(c.found) > 0 && !c.taken && !in.outdated.WatchesRival() {
		m.portOf(in.Dev).occupied = false // a peer or a proxy has replied
	}
}

// dupCheckIncomplete reports whether a check must go on until the budget allows its probes. A takeover
// waits for one budgetWindow, or for as long as another host is known to reply for addresses on the
// port. Otherwise the addresses that were probed are a sample of all.
func (m *Machine) dupCheckIncomplete(now vrrp.Instant, in *Instance) bool {
	c := &in.dup
	switch {
	case !m.CanCheckDuplicates(in):
		return false
	case len(c.found) > 0:
		_, pending := m.nextToIdentify(now, in)
		return pending
	case c.taken:
		return c.probes < minMisses
	}
	wanted := 1
	if len(c.waiters) > 0 {
		wanted = in.probesBeforeTakeover()
	}
	mayWait := !c.urgent || now.Sub(c.began) < budgetWindow+2*dupStep || m.portOf(in.Dev).isOccupied(now)
	return c.probes < wanted && mayWait
}

// probesBeforeTakeover is how many own addresses a takeover waits for. Another cluster with the same
// VRID may have just one of them.
func (in *Instance) probesBeforeTakeover() int {
	if !in.hasForeign() {
		return 1
	}
	return min(len(in.Own), reserve-1)
}

// stepDupCheck probes an own address, or identifies the host that has replied for one. Probes that
// are left over find out which members are on the LAN.
func (m *Machine) stepDupCheck(now vrrp.Instant, in *Instance) {
	c, dev := &in.dup, in.Dev
	p := m.portOf(dev)
	if len(c.found) > 0 {
		m.identify(now, in)
		return
	}
	wanted := 1
	if c.urgent || c.taken {
		wanted = min(max(len(in.Own), minMisses), reserve-1)
	}
	suspicious := c.urgent || in.outdated.WatchesRival() || p.isOccupied(now) || now < p.alertUntil
	switch {
	case c.probes == 0 && (c.taken || !suspicious):
		if p.takeTurn(now, &c.turn, dupTurnPeriod, 0) {
			m.probeOwn(now, in)
		} else {
			c.next = max(c.next, min(p.routineAt, now.Add(dupTurnPeriod)))
		}
	case !p.open(now, dupStep/2):
		if c.left == 0 { // it waits for the reserve
			c.next = max(c.next, p.sent[0].Add(budgetWindow))
		}
	case c.probes < wanted:
		m.probeOwn(now, in)
	case m.node.Suspect() && p.spent(now) < maxAnswered && now >= p.alertUntil && len(c.waiters) == 0:
		a, stale := m.staleHost(now, in)
		if stale && !m.sendProbe(now, dev, fromOwn, a) {
			// The budget had room, so this host refuses to send: the member is out of reach.
			m.lanOf(dev).target(now, a).probed(now)
		}
	}
}

// probeOwn probes the address in focus, or else the next one.
func (m *Machine) probeOwn(now vrrp.Instant, in *Instance) {
	c, own := &in.dup, in.Own[:min(len(in.Own), maxOwn)]
	if len(own) == 0 {
		return
	}
	x := c.focus
	if c.probes >= minMisses || !slices.Contains(in.Own, x) {
		c.cursor = (c.cursor + 1) % len(own)
		x = own[(c.cursor+len(own)-1)%len(own)]
	}
	// An interface that cannot send holds nothing, so only a lack of budget leaves the probe open.
	if m.portOf(x.Dev).open(now, 0) {
		m.sendProbe(now, x.Dev, fromZero, x.Addr)
		c.probes++
	}
}

// IsDupCheckDue reports whether the advert of a foreign router should trigger another check.
func (in *Instance) IsDupCheckDue(now vrrp.Instant) bool {
	c, pause := &in.dup, dupSlowInterval
	if c.probed < dupFastChecks*in.probesBeforeTakeover() {
		pause = dupFastInterval
	}
	return c.ended == 0 || now.Sub(c.ended) >= pause
}

// dupCheckReply passes a neighbour's packet to the instance's running check.
func (m *Machine) dupCheckReply(now vrrp.Instant, in *Instance, x *Packet) {
	c := &in.dup
	if c.next == 0 || m.isOwnMAC(x.MAC) {
		return
	}
	if x.Dev == in.Dev && slices.Contains(c.known, x.Address) && !slices.Contains(c.hosts, host{x.Address, x.MAC}) {
		c.hosts = append(c.hosts, host{x.Address, x.MAC})
	}
	at := slices.IndexFunc(in.Own, func(o OwnAddress) bool { return o.Addr == x.Address })
	if at < 0 || slices.Contains(c.found, *x) {
		return
	}
	if len(c.found) == 0 {
		c.foundAt = now
	}
	c.found, c.focus = append(c.found, *x), in.Own[at]
	if !m.hearsAdvertsOf(now, in, x) && !slices.Contains(c.proxies, x.MAC) {
		m.noteOccupied(now, m.portOf(in.Dev))
	}
	if in.router.State() == vrrp.Active { // a duplicate IP exists, so end the check soon
		c.left, c.next = 0, min(c.next, now.Add(dupReplyWindow))
		m.emit(&Rescheduled{in})
	}
}

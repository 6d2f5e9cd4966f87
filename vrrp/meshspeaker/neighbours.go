package meshspeaker

import (
	"bytes"
	"cmp"
	"net/netip"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
)

// lan is what the instances on an interface share about its neighbours: a thousand instances may
// test the LAN at once, and one reply serves them all.
type lan struct {
	known    []netip.Addr // the kernel's neighbours, then previous ones
	knownAt  vrrp.Instant // when the kernel was asked for them
	heard    []netip.Addr // hosts that sent something lately, the latest last
	targets  map[netip.Addr]*target
	families [2]lanFamily
	answered vrrp.Instant // the last reply of any kind
	carried  vrrp.Instant // the last packet while this node may be outdated
	alone    bool         // a silent holder was the only known host
}

// lanFamily is the state of either ARP or neighbour discovery on a LAN.
type lanFamily struct {
	probeHistory              // of the probes of neighbours
	responder    netip.Addr   // the neighbour that replied last
	zeroReplied  vrrp.Instant // the last reply to a probe from 0.0.0.0
	support      ProbeSupport
	previous     vrrp.Instant    // the reply before the last one
	recovered    vrrp.Instant    // the last reply of a host that had missed a probe before
	queried      [2]vrrp.Instant // the last two times that a backup missed the adverts of this node
	losses       [2]vrrp.Instant // the last two times that single adverts were lost, oldest first
}

const (
	// knownFor is how long the kernel's list of neighbours is cached.
	knownFor = 250 * time.Millisecond
	// knownHosts is how many neighbours are remembered after the kernel has dropped them: they are
	// the first to show that a dead port works again.
	knownHosts = 8
	// heardHosts is how many overheard hosts are remembered: whoever sends ARP is a neighbour, even
	// if the kernel knows none.
	heardHosts = 4
	// maxNeighbours bounds the candidates for a probe, and maxKnown the kernel's share of them.
	maxNeighbours, maxKnown = 12, 4
	// aliveFor is how long a member counts as alive after its last datagram.
	aliveFor = 3 * time.Second
	// lossyFor is the time within which two lost adverts mark a LAN as lossy. One does so for a
	// quarter of it.
	lossyFor = 2 * time.Minute
	// trustedFor is how long a reply makes a host the first choice.
	trustedFor = time.Minute
)

func (s *Speaker) lanOf(dev string) *lan {
	dev = cmp.Or(s.links[dev].Base, dev)
	if s.lans[dev] == nil {
		s.lans[dev] = &lan{targets: map[netip.Addr]*target{}}
	}
	return s.lans[dev]
}

func (l *lan) of(family uint8) *lanFamily {
	if family == 6 {
		return &l.families[1]
	}
	return &l.families[0]
}

func familyOf(a netip.Addr) uint8 {
	if a.Is6() {
		return 6
	}
	return 4
}

// neighbours returns the hosts that the kernel knows or knew on dev, the gateway first.
func (s *Speaker) neighbours(now vrrp.Instant, dev string) []netip.Addr {
	l := s.lanOf(dev)
	if l.knownAt == 0 || now.Sub(l.knownAt) > knownFor {
		previous := l.known
		l.known, l.knownAt = slices.Clone(s.host.Neighbours(dev)), now
		for _, a := range previous {
			if len(l.known) < knownHosts && !slices.Contains(l.known, a) {
				l.known = append(l.known, a)
			}
		}
	}
	return l.known
}

// recordNeighbour notes a packet of another host.
func (s *Speaker) recordNeighbour(now vrrp.Instant, x *NeighbourPacket) {
	l := s.lanOf(x.Dev)
	s.lanCarries(now, x.Dev)
	l.hear(x.Address)
	if x.ToMe {
		l.answered = now
	}
	t := l.targets[x.Address]
	if t == nil || s.isOwnMAC(x.MAC) {
		return
	}
	t.heard = now
	if !x.ToMe {
		return
	}
	if t.misses > 0 {
		t.macs = nil
	}
	if len(t.macs) < heardHosts && !slices.Contains(t.macs, x.MAC) {
		t.macs = append(t.macs, x.MAC)
	}
	f := l.of(familyOf(x.Address))
	if t.fromZero && t.missing(now) {
		f.zeroReplied = now
	}
	if t.unanswered(now, 0) > 1 {
		f.recovered = now
	}
	t.reply(now)
	s.portOf(x.Dev).neighbours.reply(now)
	if t.floating { // it may move, so it is no neighbour to test by or to name to another node
		f.misses = 0
		return
	}
	if f.replied != now {
		f.previous = f.replied
	}
	f.reply(now)
	f.responder = x.Address
}

func (l *lan) hear(host netip.Addr) {
	if !host.IsValid() || host.IsUnspecified() {
		return
	}
	l.heard = slices.DeleteFunc(l.heard, func(a netip.Addr) bool { return a == host })
	if len(l.heard) == heardHosts {
		l.heard = slices.Delete(l.heard, 0, 1)
	}
	l.heard = append(l.heard, host)
}

// ring returns the peers in the order of their IDs, starting after this node. If all nodes probe
// their first peer, each port sends one reply.
func (s *Speaker) ring() []*peer {
	var before, after []*peer
	for _, p := range slices.SortedFunc(slices.Values(s.peers()), func(a, b *peer) int { return bytes.Compare(a.Node[:], b.Node[:]) }) {
		if bytes.Compare(p.Node[:], s.peerLink.Self[:]) < 0 {
			before = append(before, p)
		} else {
			after = append(after, p)
		}
	}
	return append(after, before...)
}

func (p *peer) alive(now vrrp.Instant) bool {
	return p != nil && p.lastHeard != 0 && now.Sub(p.lastHeard) <= aliveFor
}

// peerAt returns the member whose adverts come from a, or nil.
func (s *Speaker) peerAt(a netip.Addr) *peer {
	for _, p := range s.peers() {
		if slices.Contains(p.Sources, a) {
			return p
		}
	}
	return nil
}

// candidates lists the hosts whose reply would show that the LAN of the instance works: the gateway or the
// kernel's best neighbour, the members, overheard hosts, and the kernel's other neighbours. The
// addresses of other instances are no neighbours, because this node or nobody may hold them by now.
func (s *Speaker) candidates(now vrrp.Instant, in *instance) (list []netip.Addr) {
	dev := in.dev()
	link := s.links[dev]
	add := func(a netip.Addr, limit int) {
		usable := a.IsValid() && familyOf(a) == in.family()
		own := a == in.Source || slices.Contains(in.settings.VIPs, a)
		if usable && !own && len(list) < limit && !slices.Contains(list, a) {
			list = append(list, a)
		}
	}
	addOnLink := func(a netip.Addr, limit int) {
		if inside(a, link) {
			add(a, limit)
		}
	}
	known, ring := slices.DeleteFunc(slices.Clone(s.neighbours(now, dev)), s.isVirtual), s.ring()
	for _, a := range known {
		if len(list) == 0 && !s.isMemberSource(a) {
			add(a, 1)
		}
	}
	for n, p := range ring {
		for _, a := range p.Sources {
			if n < maxKnown || p.alive(now) { // in a large cluster the next few may all be dead
				addOnLink(a, maxNeighbours-maxKnown)
			}
		}
	}
	for _, h := range in.Senders {
		addOnLink(h.Source, maxNeighbours)
	}
	for _, a := range slices.Backward(s.lanOf(dev).heard) {
		if !s.isVirtual(a) {
			addOnLink(a, maxNeighbours)
		}
	}
	limit := len(list) + maxKnown
	for _, a := range known {
		add(a, limit)
	}
	return list
}

// prospect ranks a neighbour by how likely it is to reply. Lower is better.
type prospect uint8

const (
	hasReplied prospect = iota
	probablyUp          // the gateway, a live member, or a host that was just overheard
	untried
	doubtful // the holder under suspicion, or a host outside of this node's subnets
	hasMissed
)

// bestNeighbour picks the most promising of some candidates. suspect may be nil.
func (s *Speaker) bestNeighbour(now vrrp.Instant, dev string, list []netip.Addr, suspect *peer) netip.Addr {
	l := s.lanOf(dev)
	rate := func(a netip.Addr) prospect {
		t, peer := l.peek(a), s.peerAt(a)
		missed := t.misses > 0 && t.heard <= t.sent && now.Sub(t.sent) < trustedFor
		switch {
		case missed && !t.fromZero:
			return hasMissed
		case peer != nil && peer == suspect, s.isVirtual(a):
			return doubtful
		case missed: // the network may have dropped the control
			return untried
		case peer != nil && (peer.alive(now) || t.repliedSince(now.Add(-trustedFor))):
			return probablyUp // so that members are probed in the order of the ring
		case t.repliedSince(now.Add(-trustedFor)):
			return hasReplied
		case !inside(a, s.links[dev]):
			return doubtful
		case peer == nil && a == list[0], t.heard > t.sent:
			return probablyUp
		}
		return untried
	}
	best, bestRate := list[0], rate(list[0])
	for _, a := range list[1:] {
		r := rate(a)
		if r < bestRate || r == hasMissed && bestRate == hasMissed && l.peek(a).sent < l.peek(best).sent {
			best, bestRate = a, r
		}
	}
	return best
}

// probeNeighbour sends a probe that counts towards the silence of the LAN and of its port.
func (s *Speaker) probeNeighbour(now vrrp.Instant, dev string, from sender, to netip.Addr) bool {
	if !s.sendProbe(now, dev, from, to) {
		return false
	}
	f := s.lanOf(dev).of(familyOf(to))
	f.probed(now)
	if f.misses >= maxMisses {
		f.queried = [2]vrrp.Instant{} // the backups missed adverts because of an outage, and not of loss
	}
	s.portOf(dev).neighbours.probed(now)
	return true
}

// mayProbeNeighbour reports whether the budget allows another probe of a neighbour of the instance.
func (s *Speaker) mayProbeNeighbour(now vrrp.Instant, in *instance, gap time.Duration) bool {
	dev := in.dev()
	f, p := s.lanOf(dev).of(in.family()), s.portOf(dev)
	return p.open(now, gap) && !f.resting(now) && (f.missing(now) || !p.satisfied(now))
}

// neighbourReplied reports whether a neighbour of the instance has replied since an instant. A slightly older
// reply counts once the port has had its share of answered probes, or if tests keep coming.
func (s *Speaker) neighbourReplied(now vrrp.Instant, in *instance, since vrrp.Instant) bool {
	l := s.lanOf(in.dev())
	f := l.of(in.family())
	if f.replied != 0 && f.replied >= since {
		return true
	}
	repeated := in.State == vrrp.Active && f.previous != 0 && f.replied.Sub(f.previous) < turnTimeout
	acceptsOlder := repeated || s.portOf(in.dev()).spent(now) >= maxAnswered
	return acceptsOlder && !f.missing(now) && l.peek(f.responder).repliedSince(now.Add(-budgetWindow))
}

// portReplied reports whether the LAN of the instance could not be probed because other LANs on its port have
// just replied.
func (s *Speaker) portReplied(now vrrp.Instant, in *instance) bool {
	dev := in.dev()
	return !s.lanOf(dev).of(in.family()).missing(now) && s.portOf(dev).satisfied(now)
}

// lanIsSilent reports whether the neighbours of the instance were probed in vain. If other LANs have used up
// the reserve, the silence of the whole port counts.
func (s *Speaker) lanIsSilent(now vrrp.Instant, in *instance, timeout time.Duration) bool {
	dev := in.dev()
	return s.lanOf(dev).of(in.family()).unanswered(now, timeout) >= minMisses || s.portOf(dev).neighbours.unanswered(now, timeout) >= minMisses
}

// noteLoss takes an advert from the peer link, and finds out whether the LAN has lost single copies
// of the previous ones.
func (s *Speaker) noteLoss(now vrrp.Instant, in *instance, interval time.Duration) {
	a := &in.address
	steady := now.Sub(a.meshAt) < interval*3/2
	oneOrTwoLost := in.LANGap > interval*3/2 && in.LANGap < interval*7/2
	a.meshAt = now
	in.LANGap = 0
	f := s.lanOf(in.dev()).of(in.family())
	// All instances miss their adverts in the same interruption, which counts once.
	if steady && oneOrTwoLost && now.Sub(f.losses[1]) > interval {
		f.losses = [2]vrrp.Instant{f.losses[1], now}
	}
}

// lossy reports whether the LAN of the instance has lately lost single packets, so that a few unanswered
// probes mean little.
func (s *Speaker) lossy(now vrrp.Instant, in *instance) bool {
	losses := s.lanOf(in.dev()).of(in.family()).losses
	return losses[0] != 0 && now.Sub(losses[0]) < lossyFor || losses[1] != 0 && now.Sub(losses[1]) < lossyFor/4
}

// noteQuery takes the query of a backup that has missed adverts of this holder.
func (s *Speaker) noteQuery(now vrrp.Instant, in *instance) {
	if f := s.lanOf(in.dev()).of(in.family()); now.Sub(f.queried[1]) > 2*in.Config.AdvertInterval {
		f.queried = [2]vrrp.Instant{f.queried[1], now}
	}
}

// flaky reports whether backups have missed adverts of this holder before the current silence.
func (s *Speaker) flaky(now vrrp.Instant, in *instance) bool {
	earlier := s.lanOf(in.dev()).of(in.family()).queried[0]
	return earlier != 0 && now.Sub(earlier) < lossyFor || s.lossy(now, in)
}

// zeroProbesWork reports whether silence after a probe for a floating address means anything.
func (s *Speaker) zeroProbesWork(now vrrp.Instant, in *instance) bool {
	f := s.lanOf(in.dev()).of(in.family())
	if f.support != ProbesUntested {
		return f.support == ProbesWork
	}
	return in.family() == 6 || f.zeroReplied != 0 && now.Sub(f.zeroReplied) < trustedFor
}

// canProbe reports whether the LAN of the instance carries probes of any kind.
func (s *Speaker) canProbe(in *instance) bool {
	link, known := s.links[in.dev()]
	return known && link.Up && !link.NoARP && s.lanOf(in.dev()).of(in.family()).support != AllProbesDropped
}

// canProbeFloating reports whether probes for the floating addresses of the instance could get a reply.
func (s *Speaker) canProbeFloating(in *instance) bool {
	return s.canProbe(in) && s.lanOf(in.dev()).of(in.family()).support != ZeroProbesDropped
}

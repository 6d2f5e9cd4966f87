package lanprobe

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
	gatewayTries int             // how often PreparePair has probed the gateway
	hasGuessed   bool            // the last probe went to a host for which isGuess was true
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
	// trustedFor is how long a reply makes a host the first choice.
	trustedFor = time.Minute
)

// lanName returns the interface that probes for dev.
func (m *Machine) lanName(dev string) string { return cmp.Or(m.link(dev).Base, dev) }

func (m *Machine) lanOf(dev string) *lan {
	dev = m.lanName(dev)
	if m.lans[dev] == nil {
		m.lans[dev] = &lan{targets: map[netip.Addr]*target{}}
	}
	return m.lans[dev]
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
func (m *Machine) neighbours(now vrrp.Instant, dev string) []netip.Addr {
	l := m.lanOf(dev)
	if l.knownAt == 0 || now.Sub(l.knownAt) > knownFor {
		previous := l.known
		l.known, l.knownAt = slices.Clone(m.host.Neighbours(dev)), now
		for _, a := range previous {
			if len(l.known) < knownHosts && !slices.Contains(l.known, a) {
				l.known = append(l.known, a)
			}
		}
	}
	return l.known
}

// ring returns the peers in the order of their IDs, starting after this node. If all nodes probe
// their first peer, each port sends one reply.
func (m *Machine) ring() []*Member {
	var before, after []*Member
	for _, p := range slices.SortedFunc(slices.Values(m.members), func(a, b *Member) int { return bytes.Compare(a.Node[:], b.Node[:]) }) {
		if bytes.Compare(p.Node[:], m.self[:]) < 0 {
			before = append(before, p)
		} else {
			after = append(after, p)
		}
	}
	return append(after, before...)
}

func (p *Member) alive(now vrrp.Instant) bool {
	return p != nil && p.LastHeard != 0 && now.Sub(p.LastHeard) <= aliveFor
}

// memberAt returns the member whose adverts come from a, or nil.
func (m *Machine) memberAt(a netip.Addr) *Member {
	for _, p := range m.members {
		if slices.Contains(p.Sources, a) {
			return p
		}
	}
	return nil
}

// candidates lists the hosts whose reply would show that the LAN of the instance works: the gateway or the
// kernel's best neighbour, the members, overheard hosts, and the kernel's other neighbours. The
// addresses of other instances are no neighbours, because this node or nobody may hold them by now.
func (m *Machine) candidates(now vrrp.Instant, in *Instance) (list []netip.Addr) {
	dev := in.Dev
	link := m.link(dev)
	add := func(a netip.Addr, limit int) {
		usable := a.IsValid() && familyOf(a) == in.Family
		own := a == in.router.Source() || slices.Contains(in.VIPs, a)
		if usable && !own && len(list) < limit && !slices.Contains(list, a) {
			list = append(list, a)
		}
	}
	addOnLink := func(a netip.Addr, limit int) {
		if link.contains(a) {
			add(a, limit)
		}
	}
	known, ring := slices.DeleteFunc(slices.Clone(m.neighbours(now, dev)), m.isVirtual), m.ring()
	for _, a := range known {
		if len(list) == 0 && !m.isMemberSource(a) {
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
	for _, h := range in.router.Senders() {
		addOnLink(h.Source, maxNeighbours)
	}
	for _, a := range slices.Backward(m.lanOf(dev).heard) {
		if !m.isVirtual(a) {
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
	heardAgain // it has missed a probe, and was overheard since
	doubtful   // the holder under suspicion, or a host outside of this node's subnets
	hasMissed
)

// isGuess reports whether the only recent sign of life of a host is that it was overheard. Such a host may
// never reply.
func (m *Machine) isGuess(now vrrp.Instant, l *lan, a netip.Addr) bool {
	t := l.peek(a)
	isUnproven := !m.isMemberSource(a) && !t.repliedSince(now.Add(-trustedFor))
	return t.isHeardAgain(now) || (isUnproven && slices.Contains(l.heard, a))
}

// isHeardAgain reports whether a host has been overheard since it missed a recent probe.
func (t *target) isHeardAgain(now vrrp.Instant) bool {
	return t.misses > 0 && t.heard > t.sent && now.Sub(t.sent) < trustedFor
}

// bestNeighbour picks the most promising of some candidates. suspect may be nil. Guesses get at most every
// other probe while there are other candidates, and take turns among themselves.
func (m *Machine) bestNeighbour(now vrrp.Instant, dev string, list []netip.Addr, suspect *Member) netip.Addr {
	l := m.lanOf(dev)
	if l.of(familyOf(list[0])).hasGuessed {
		others := slices.DeleteFunc(slices.Clone(list), func(a netip.Addr) bool { return m.isGuess(now, l, a) })
		if len(others) > 0 {
			return m.rankNeighbours(now, dev, others, list[0], suspect)
		}
	}
	return m.rankNeighbours(now, dev, list, list[0], suspect)
}

// rankNeighbours returns the candidate with the best prospect. first is the gateway or the kernel's best neighbour,
// unless it is a member.
func (m *Machine) rankNeighbours(now vrrp.Instant, dev string, list []netip.Addr, first netip.Addr, suspect *Member) netip.Addr {
	l := m.lanOf(dev)
	rate := func(a netip.Addr) prospect {
		t, member := l.peek(a), m.memberAt(a)
		missed := t.misses > 0 && t.heard <= t.sent && now.Sub(t.sent) < trustedFor
		switch {
		case missed && !t.fromZero:
			return hasMissed
		case member != nil && member == suspect, m.isVirtual(a):
			return doubtful
		case missed: // the network may have dropped the control
			return untried
		case t.isHeardAgain(now) && !t.fromZero && m.link(dev).contains(a):
			return heardAgain
		case member != nil && (member.alive(now) || t.repliedSince(now.Add(-trustedFor))):
			return probablyUp // so that members are probed in the order of the ring
		case t.repliedSince(now.Add(-trustedFor)):
			return hasReplied
		case !m.link(dev).contains(a):
			return doubtful
		case member == nil && a == first, t.heard > t.sent:
			return probablyUp
		}
		return untried
	}
	best, bestRate := list[0], rate(list[0])
	for _, a := range list[1:] {
		r := rate(a)
		takesTurns := r == bestRate && (r == hasMissed || r == heardAgain)
		if r < bestRate || (takesTurns && l.peek(a).sent < l.peek(best).sent) {
			best, bestRate = a, r
		}
	}
	return best
}

// probeNeighbour sends a probe that counts towards the silence of the LAN and of its port.
func (m *Machine) probeNeighbour(now vrrp.Instant, dev string, from sender, to netip.Addr) bool {
	l := m.lanOf(dev)
	isGuess := m.isGuess(now, l, to)
	if !m.sendProbe(now, dev, from, to) {
		return false
	}
	f := l.of(familyOf(to))
	f.hasGuessed = isGuess
	f.probed(now)
	if f.misses >= maxMisses {
		f.queried = [2]vrrp.Instant{} // the backups missed adverts because of an outage, and not of loss
	}
	m.portOf(dev).neighbours.probed(now)
	return true
}

// mayProbeNeighbour reports whether the budget allows another probe of a neighbour of the instance.
func (m *Machine) mayProbeNeighbour(now vrrp.Instant, in *Instance, gap time.Duration) bool {
	dev := in.Dev
	f, p := m.lanOf(dev).of(in.Family), m.portOf(dev)
	return p.open(now, gap) && !f.resting(now) && (f.missing(now) || !p.satisfied(now))
}

// neighbourReplied reports whether a neighbour of the instance has replied since an instant. A slightly older
// reply counts once the port has had its share of answered probes, or if tests keep coming.
func (m *Machine) neighbourReplied(now vrrp.Instant, in *Instance, since vrrp.Instant) bool {
	l := m.lanOf(in.Dev)
	f := l.of(in.Family)
	if f.replied != 0 && f.replied >= since {
		return true
	}
	seriesGap := time.Duration(m.backupGroups()) * turnTimeout // more backups probe, and complain, less often
	repeated := in.router.State() == vrrp.Active && f.previous != 0 && f.replied.Sub(f.previous) < seriesGap
	acceptsOlder := repeated || m.portOf(in.Dev).spent(now) >= maxAnswered
	return acceptsOlder && !f.missing(now) && l.peek(f.responder).repliedSince(now.Add(-budgetWindow))
}

// portReplied reports whether the LAN of the instance could not be probed because other LANs on its port have
// just replied.
func (m *Machine) portReplied(now vrrp.Instant, in *Instance) bool {
	dev := in.Dev
	return !m.lanOf(dev).of(in.Family).missing(now) && m.portOf(dev).satisfied(now)
}

// lanIsSilent reports whether the neighbours of the instance were probed in vain. If other LANs have used up
// the reserve, the silence of the whole port counts.
func (m *Machine) lanIsSilent(now vrrp.Instant, in *Instance, timeout time.Duration) bool {
	dev := in.Dev
	return m.lanOf(dev).of(in.Family).unanswered(now, timeout) >= minMisses || m.portOf(dev).neighbours.unanswered(now, timeout) >= minMisses
}

// zeroProbesWork reports whether silence after a probe for a floating address means anything.
func (m *Machine) zeroProbesWork(now vrrp.Instant, in *Instance) bool {
	f := m.lanOf(in.Dev).of(in.Family)
	if f.support != ProbesUntested {
		return f.support == ProbesWork
	}
	return in.Family == 6 || f.zeroReplied != 0 && now.Sub(f.zeroReplied) < trustedFor
}

// canProbe reports whether the LAN of the instance carries probes of any kind.
func (m *Machine) canProbe(in *Instance) bool {
	link, known := m.host.Link(in.Dev)
	return known && link.Up && !link.NoARP && m.lanOf(in.Dev).of(in.Family).support != AllProbesDropped
}

// canProbeFloating reports whether probes for the floating addresses of the instance could get a reply.
func (m *Machine) canProbeFloating(in *Instance) bool {
	return m.canProbe(in) && m.lanOf(in.Dev).of(in.Family).support != ZeroProbesDropped
}

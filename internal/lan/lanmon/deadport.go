package lanmon

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/lan"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/netif"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// The veto finds a dead port by the adverts that it swallows. This file does the same for the interface of an
// address with a dev of its own:
//
//	a backup misses the address ──▶ it tests its own port ──▶ it gossips the miss ──▶ the holder tests its port
//
// A node whose test fails is a last resort for the instances with addresses there, until a host replies again.

const (
	// portMisses is the least number of probes without a reply that fail a test.
	portMisses = 4
	// portTestEvery is how long a test that has not failed stays valid.
	portTestEvery = 10 * time.Second
	// recoveryDelay is how long a backup remains a last resort after the first reply. When a whole LAN returns,
	// the holder so recovers first, and keeps its addresses.
	recoveryDelay = 5 * time.Second
	// maxOwnAddresses limits the addresses that a node gossips with a miss.
	maxOwnAddresses = 3
)

// portTest is the state of the tests of one interface.
type portTest struct {
	// hosts are the neighbours to probe, the most promising first. They are kept after the kernel has forgotten
	// them, as it does behind a dead port.
	hosts      []netip.Addr
	hasGateway bool
	listed     time.Time // when the kernel was last asked for them
	tested     time.Time // the end of the last test
	hasPassed  bool      // a host has replied to that test
	repliedAt  time.Time // the first reply since the port was found dead; zero if there is none
}

// neighbourLister returns the hosts that the kernel knows on an interface, and whether they include a gateway.
type neighbourLister func(dev string) (hosts []netip.Addr, hasGateway bool)

func (s *Scanner) kernelNeighbours(dev string) (hosts []netip.Addr, hasGateway bool) {
	kernel, err := netif.New(s.log)
	if err != nil {
		return nil, false
	}
	defer kernel.Close()
	hosts, _ = kernel.Neighbours(dev) // without neighbours, no test fails
	gateways, _ := kernel.Gateways(dev)
	return hosts, len(gateways) > 0
}

func (s *portScan) testOf(dev string) *portTest {
	if s.tests[dev] == nil {
		s.tests[dev] = &portTest{}
	}
	return s.tests[dev]
}

// remember puts hosts before the other known ones. Floating addresses are no neighbours, because they may move.
func (t *portTest) remember(snap *ipc.Snapshot, hosts ...netip.Addr) {
	var list []netip.Addr
	for _, a := range slices.Concat(hosts, t.hosts) {
		if len(list) < maxNeighbours && a.IsValid() && !slices.Contains(list, a) && !lan.IsFloating(snap, a) {
			list = append(list, a)
		}
	}
	t.hosts = list
}

func (s *portScan) listNeighbours(dev string) {
	t, snap := s.testOf(dev), s.proc.LastSnapshot()
	hosts, hasGateway := s.neighbours(dev)
	t.remember(&snap, hosts...)
	t.hasGateway, t.listed = hasGateway, time.Now()
}

// noteOverheard adds a host that was heard during a probe to the neighbours, such as a client that asks for
// the address. It displaces at most the last one.
func (s *portScan) noteOverheard(dev string, r *lan.Record) {
	t, snap := s.testOf(dev), s.proc.LastSnapshot()
	if a := r.Overheard; a.IsValid() && !slices.Contains(t.hosts, a) && !lan.IsFloating(&snap, a) && lan.OnLink(&snap, dev, a) {
		t.hosts = append(t.hosts[:min(len(t.hosts), maxNeighbours-1)], a)
	}
}

// heldAddress returns an IPv4 address that this node holds on a segment, and whether it holds any address there.
func heldAddress(snap *ipc.Snapshot, g *segment) (v4 netip.Addr, holds bool) {
	for _, a := range g.ownDev {
		if i := snap.Named(g.instanceOf[a]); i != nil && i.IsMaster() {
			if a.Is4() {
				return a, true
			}
			holds = true
		}
	}
	return v4, holds
}

// testPorts runs a test that is due on one of the segments, and reports whether it has sent a probe.
func (s *portScan) testPorts(ctx context.Context, snap *ipc.Snapshot, segments []*segment) bool {
	segments = slices.DeleteFunc(slices.Clone(segments), func(g *segment) bool { return len(g.ownDev) == 0 })
	slices.SortFunc(segments, func(a, b *segment) int { return s.testOf(a.dev).tested.Compare(s.testOf(b.dev).tested) })
	for _, g := range segments {
		t := s.testOf(g.dev)
		_, holds := heldAddress(snap, g)
		if holds && time.Since(t.listed) >= portTestEvery {
			s.listNeighbours(g.dev)
		}
		isDue := s.isDead(g.dev) || (holds && len(s.missesOf(g.dev)) > 0 && time.Since(t.tested) >= portTestEvery)
		if isDue && s.testPort(ctx, g) {
			return true
		}
	}
	return false
}

// testPort probes neighbours until one replies, and records whether the port is dead. A port that is known to be
// dead gets one probe. It reports whether it has sent any.
func (s *portScan) testPort(ctx context.Context, g *segment) (hasProbed bool) {
	t := s.testOf(g.dev)
	wasDead := s.isDead(g.dev)
	if !wasDead || time.Since(t.listed) >= portTestEvery {
		s.listNeighbours(g.dev)
	}
	defer func() { t.tested = time.Now() }()
	t.hasPassed = false
	probes := max(portMisses, len(t.hosts))
	if wasDead {
		probes = 1
	}
	misses, holds := 0, false
	for n := 0; n < len(t.hosts)*probes && misses < probes; n++ {
		snap := s.proc.LastSnapshot()
		request := lan.Request{Dev: g.dev, Addr: t.hosts[0]}
		request.Fallback, holds = heldAddress(&snap, g)
		r, err := s.lan.Probe(ctx, request)
		if r.Replied() {
			t.hasPassed = true
			s.portReplied(ctx, g.dev, holds)
			return true
		}
		t.hosts = append(t.hosts[1:], t.hosts[0])
		misses += boolToInt(err == nil)
	}
	if misses < probes {
		return misses > 0
	}
	if !wasDead && s.isConclusive(g.dev, holds) {
		t.repliedAt = time.Time{}
		s.setDead(ctx, g.dev, true)
	}
	return true
}

// isConclusive reports whether the silence of all neighbours means that this node's port is dead. It does not if
// they may all be one member, whose port may be the dead one.
func (s *portScan) isConclusive(dev string, holds bool) bool {
	t := s.testOf(dev)
	switch {
	case t.hasGateway:
		return true
	case !holds: // the only host that a backup knows may be the holder
		return len(t.hosts) > 1
	}
	hasAllHosts := func(x peerSighting) bool {
		return !slices.ContainsFunc(t.hosts, func(a netip.Addr) bool { return !slices.Contains(x.Addresses, a) })
	}
	return !slices.ContainsFunc(s.missesOf(dev), hasAllHosts)
}

// describePort returns what this node gossips about its port with a miss.
func (s *portScan) describePort(dev string) (port ownPort) {
	if s.testOf(dev).hasPassed {
		return ownPort{Works: true}
	}
	snap := s.proc.LastSnapshot()
	link := lan.Link(&snap, dev)
	for _, p := range link.Prefixes() {
		if len(port.Addresses) < maxOwnAddresses && !lan.IsFloating(&snap, p.Addr()) {
			port.Addresses = append(port.Addresses, p.Addr())
		}
	}
	return port
}

// portReplied takes a reply on the LAN of dev. holds says whether this node holds an address there.
func (s *portScan) portReplied(ctx context.Context, dev string, holds bool) {
	if !s.isDead(dev) {
		return
	}
	t := s.testOf(dev)
	t.repliedAt = cmp.Or(t.repliedAt, time.Now())
	if holds || time.Since(t.repliedAt) >= recoveryDelay {
		s.setDead(ctx, dev, false)
	}
}

// watchOwnDev handles the result of a backup's probe for an address with a dev of its own.
func (s *portScan) watchOwnDev(ctx context.Context, g *segment, a netip.Addr, x *addressState, r *lan.Record) {
	holder := cmp.Or(g.nameBySource[x.holder.holder], x.holder.holder.String())
	if r.Replied() {
		if x.holder.holder.IsValid() {
			s.noteReached(g.dev, holder, a)
		}
		s.portReplied(ctx, g.dev, false)
		s.endMisses(ctx, g, a, x, r)
		return
	}
	if !x.holder.holder.IsValid() || !s.nodesOn(g.dev)[holder] || !s.countMiss(x, r) {
		return
	}
	if !s.isDead(g.dev) && time.Since(s.testOf(g.dev).tested) >= portTestEvery {
		s.testPort(ctx, g)
	}
	if h, known := s.currentHolder(ctx, g, a, true); !known || h != x.holder {
		return
	}
	s.noteSighting(sightingKey{g.dev, holder, missed}, a, s.describePort(g.dev))
	if s.isDead(g.dev) { // so the miss says nothing about the holder
		s.markReachable(g, a)
	} else if s.markUnreachable(g, a, x.holder.holder, x.since) {
		s.proc.Republish(ctx)
	}
}

func (s *Scanner) isDead(dev string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.deadPorts[dev]
}

func (s *Scanner) setDead(ctx context.Context, dev string, isDead bool) {
	if s.isDead(dev) == isDead {
		return
	}
	s.mu.Lock()
	if isDead {
		s.deadPorts[dev] = true
	} else {
		delete(s.deadPorts, dev)
	}
	s.mu.Unlock()
	if isDead {
		s.proc.Event(reasoncode.DeadPort, "", deadPortCause(dev)+", so this node leaves the addresses on it to other nodes")
	} else {
		s.proc.Event(reasoncode.PortRestored, "", "hosts reply on "+dev+" again")
	}
	s.proc.Republish(ctx)
}

func deadPortCause(dev string) string { return "no host replies on " + dev }

// behindDeadPorts returns the instances that have an address on each dead port, with their sync groups. An
// instance that would keep its addresses if that link went down is omitted.
func (s *Scanner) behindDeadPorts(snap *ipc.Snapshot) map[string][]string {
	s.mu.Lock()
	defer s.mu.Unlock()
	byDev := map[string][]string{}
	for dev := range s.deadPorts {
		g := s.segments[dev]
		var names []string
		for _, a := range g.ownDev {
			if name := g.instanceOf[a]; !slices.Contains(snap.Untracked[dev].Others, name) {
				names = append(names, name)
			}
		}
		for _, group := range snap.Groups {
			if slices.ContainsFunc(group.Members, func(m string) bool { return slices.Contains(names, m) }) {
				names = append(names, group.Members...)
			}
		}
		slices.Sort(names)
		byDev[dev] = slices.Compact(names)
	}
	return byDev
}

// Overrides leaves the instances behind a dead port to other nodes.
func (s *Scanner) Overrides(snap *ipc.Snapshot) host.OverrideFunc {
	byDev, causes := s.behindDeadPorts(snap), map[string]string{}
	for _, dev := range slices.Sorted(maps.Keys(byDev)) {
		for _, name := range byDev[dev] {
			causes[name] = cmp.Or(causes[name], deadPortCause(dev))
		}
	}
	return func(i *ipc.InstanceStatus) host.Override {
		if causes[i.Name] == "" {
			return host.Override{}
		}
		return host.Leave(i, causes[i.Name])
	}
}

// ReportDeadPorts adds an alarm and a flaw for each dead port to a node's status.
func (s *Scanner) ReportDeadPorts(n *status.Node) {
	snap := s.proc.LastSnapshot()
	byDev := s.behindDeadPorts(&snap)
	for _, dev := range slices.Sorted(maps.Keys(byDev)) {
		alarm := status.NewAlarm(status.OfArrival, fmt.Sprintf("%s, so clients cannot reach an address there. Check its cable, its switch port and its VLAN", deadPortCause(dev)))
		alarm.Reason = reasoncode.DeadPort
		n.Alarms = append(n.Alarms, alarm)
		n.Flaws = append(slices.Clip(n.Flaws), status.Flaw{Reason: reasoncode.DeadPort, Instances: byDev[dev]})
	}
}

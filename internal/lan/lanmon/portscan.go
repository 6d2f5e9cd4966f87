package lanmon

import (
	"cmp"
	"context"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/lan"
	"github.com/keepmesh/keepmesh/internal/util/clock"
	"github.com/keepmesh/keepmesh/mesh"
)

const (
	// probeEvery is how often an address is probed while its port has slots to spare.
	probeEvery = 2 * time.Second
	// unreachableMisses is how many probes in a row must fail before an address counts as
	// unreachable. It takes lossyMisses on a LAN that has lost probes twice within lossyFor.
	unreachableMisses, lossyMisses = 6, 20
	lossyFor                       = 2 * time.Minute
	// goneMisses is how many probes in a row a member must ignore before it counts as having
	// released an address.
	goneMisses = 3
	// retestEvery is how often a LAN is tested again until it is known to carry probes.
	retestEvery = 30 * time.Second
	// aliveFor is how long after its last sign of life a member may be probed from 0.0.0.0.
	aliveFor = 3 * time.Second
	// proxyKnownFor is how long the result of a proxy test is cached.
	proxyKnownFor = 10 * time.Minute
	// twinProbes is how many probes in a row must each get two replies from one MAC address to
	// prove that two hosts share it. A reply to the vrrp process may coincide with one probe, but
	// not with all.
	twinProbes = 4
)

// portScan probes the floating addresses on one physical port, one at a time. One goroutine owns it.
type portScan struct {
	*Scanner
	port      string
	addresses map[lan.Target]*addressState // Held is not set
	tested    map[lan.LAN]time.Time        // when a control probe was last tried
	tests     map[string]*portTest         // by interface
	losses    [2]time.Time                 // the last two lost probes, oldest first
	turn      int                          // counts the steps
}

// addressState is the scan state of one address.
type addressState struct {
	probed   time.Time
	holder   holderState // at the time of the last probe
	misses   int         // probes in a row without a reply, under that holder
	since    time.Time   // the first of them
	absent   int         // probes in a row that a member recorded as a duplicate has not answered
	isShared bool        // a known duplicate has replied to the last probe
	followUp bool        // the result is inconclusive, so the address is probed again at once
}

func newPortScan(s *Scanner, port string) *portScan {
	return &portScan{Scanner: s, port: port, addresses: map[lan.Target]*addressState{}, tested: map[lan.LAN]time.Time{}, tests: map[string]*portTest{}}
}

func (s *portScan) run(ctx context.Context) {
	for ; ctx.Err() == nil; s.turn++ {
		if !s.step(ctx) {
			clock.Wait(ctx, time.Second)
		}
	}
}

// step sends the most urgent probe, and reports whether it has used a slot of the port.
func (s *portScan) step(ctx context.Context) bool {
	snap := s.proc.LastSnapshot()
	segments := s.segmentsOn(s.port)
	if slices.ContainsFunc(segments, func(g *segment) bool { return lan.Link(&snap, g.dev).Announcing }) {
		return false // vrrp_garp_interval leaves no room
	}
	hasOwnDevs := slices.ContainsFunc(segments, func(g *segment) bool { return len(g.ownDev) > 0 })
	if hasOwnDevs {
		s.exchangeSightings()
	}
	g, a := s.next(&snap, segments)
	if g == nil || s.turn%2 == 0 {
		if used := s.testSupport(ctx, segments) || s.testPorts(ctx, &snap, segments); used || g == nil {
			return used
		}
	}
	return s.probe(ctx, g, a) == nil
}

// testSupport sends control probes on a LAN that is not known to carry them, if one is due.
func (s *portScan) testSupport(ctx context.Context, segments []*segment) bool {
	for _, g := range segments {
		for _, on := range []lan.LAN{{Dev: g.dev}, {Dev: g.dev, Six: true}} {
			due := s.lan.Support(on) != lan.Works && time.Since(s.tested[on]) >= retestEvery
			if !due || !g.hasMembers(on.Six) || len(s.controls(g, on, netip.Addr{})) == 0 {
				continue
			}
			s.tested[on] = time.Now()
			_, err := s.lan.Test(ctx, on, func() []lan.Control { return s.controls(g, on, netip.Addr{}) })
			if err != nil {
				s.tested[on] = time.Now().Add(probeEvery - retestEvery)
			}
			return err == nil
		}
	}
	return false
}

// controls lists the members on a LAN that have just replied to gossip, starting after this node.
// The holder under suspicion comes last.
func (s *portScan) controls(g *segment, on lan.LAN, suspect netip.Addr) (list []lan.Control) {
	view := s.gossip.View()
	snap := s.proc.LastSnapshot()
	var last []lan.Control
	for _, n := range ringAfter(&view, view.Self) {
		if n.Status != mesh.Alive || n.Contact < 0 || n.Contact > aliveFor {
			continue
		}
		for a, name := range g.members {
			if name != n.Name || a.Is6() != on.Six {
				continue
			}
			control := lan.Control{Addr: a, MeshOnLAN: lan.OnLink(&snap, g.dev, n.Addr.Addr()) && s.singlePath}
			if a == suspect {
				last = append(last, control)
			} else {
				list = append(list, control)
			}
			break
		}
	}
	return append(list, last...)
}

// next picks the address to probe: one with an inconclusive result, on every other turn one with a
// finding, and otherwise the one that has waited longest. A finding about a member goes first, because it
// is usually left over from a move. A nil segment means that nothing is due.
func (s *portScan) next(snap *ipc.Snapshot, segments []*segment) (*segment, netip.Addr) {
	holders, suspects := holdersIn(snap), s.suspects()
	shared := s.sharedWithMembers()
	var best struct {
		segment *segment
		addr    netip.Addr
		rank    int
		probed  time.Time
	}
	for _, g := range segments {
		usable := [2]bool{!s.lan.Support(lan.LAN{Dev: g.dev}).Unusable(), !s.lan.Support(lan.LAN{Dev: g.dev, Six: true}).Unusable()}
		isDead := s.isDead(g.dev)
		for n, a := range slices.Concat(g.vips, g.ownDev, g.holderOnly) {
			h, known := holders[g.instanceOf[a]]
			holderOnly := n >= len(g.vips)+len(g.ownDev)
			isWatched := g.shouldProbe(g.instanceOf[a], &h) || (isDead && g.hasOwnDev[a])
			if !known || !usable[boolToInt(a.Is6())] || !isWatched || holderOnly && !h.here {
				continue
			}
			x, rank := s.state(g, a), 0
			switch {
			case x.followUp:
				rank = 4
			case time.Since(x.probed) < probeEvery:
				continue
			case s.turn%2 == 0 && shared[lan.Target{Dev: g.dev, Addr: a}]:
				rank = 3
			case s.turn%2 == 0 && suspects[g.instanceOf[a]]:
				rank = 2
			case x.holder != h: // it has moved, or is new
				rank = 1
			}
			if best.segment == nil || cmp.Or(cmp.Compare(rank, best.rank), best.probed.Compare(x.probed)) > 0 {
				best.segment, best.addr, best.rank, best.probed = g, a, rank, x.probed
			}
		}
	}
	return best.segment, best.addr
}

func (s *portScan) state(g *segment, a netip.Addr) *addressState {
	key := lan.Target{Dev: g.dev, Addr: a}
	if s.addresses[key] == nil {
		if len(s.addresses)%1024 == 0 { // now and then, drop those that are no longer configured
			maps.DeleteFunc(s.addresses, func(k lan.Target, _ *addressState) bool { return k.Dev == g.dev && g.instanceOf[k.Addr] == "" })
		}
		s.addresses[key] = &addressState{}
	}
	return s.addresses[key]
}

// currentHolder returns who holds an address, from the last snapshot or a fresh one. It fails if
// the vrrp process does not reply, since another node may have taken over during its stall.
func (s *portScan) currentHolder(ctx context.Context, g *segment, a netip.Addr, fresh bool) (holderState, bool) {
	snap := s.proc.LastSnapshot()
	if fresh {
		ctx, cancel := context.WithTimeout(ctx, moveTime)
		defer cancel()
		var err error
		if snap, err = s.proc.Snapshot(ctx); err != nil {
			return holderState{}, false
		}
	}
	i := snap.Named(g.instanceOf[a])
	if i == nil || i.Place(a.String()) < 0 {
		s.moved.Ring() // a reload has outdated the segment
		return holderState{}, false
	}
	return holderStateOf(i), true
}

func (s *portScan) probeFloating(ctx context.Context, g *segment, a netip.Addr, h *holderState) (lan.Record, error) {
	return s.lan.Probe(ctx, lan.Request{Dev: g.dev, Addr: a, Held: h.here, FromZero: true, Slow: true})
}

// probe probes one address and follows up on the replies.
func (s *portScan) probe(ctx context.Context, g *segment, a netip.Addr) error {
	x := s.state(g, a)
	x.probed, x.followUp = time.Now(), false
	h, known := s.currentHolder(ctx, g, a, false)
	if !known {
		return errGone
	}
	if h != x.holder {
		*x = addressState{probed: x.probed, holder: h}
	}
	r, err := s.probeFloating(ctx, g, a, &h)
	if err != nil {
		s.log.Debug("cannot probe an address", "iface", g.dev, "address", a, "err", err)
		return err
	}
	x.probed = r.Sent
	if g.hasOwnDev[a] {
		s.noteOverheard(g.dev, &r)
		if !h.here {
			s.watchOwnDev(ctx, g, a, x, &r)
			return nil
		}
	}
	s.noteAbsent(g, a, x, &r)
	defer s.announceAfterDuplicate(g, a, x, &r) // findDuplicates may record one first
	snap := s.proc.LastSnapshot()
	// An address with a dev of its own is on another LAN.
	if !r.Replied() && h.onLAN && lan.OnLink(&snap, g.dev, a) {
		return s.handleMiss(ctx, g, a, x, &r)
	}
	s.endMisses(ctx, g, a, x, &r)
	if !r.Replied() {
		return nil
	}
	return s.findDuplicates(ctx, g, a, &h, &r)
}

// endMisses handles a probe that got a reply, or for which none was expected.
func (s *portScan) endMisses(ctx context.Context, g *segment, a netip.Addr, x *addressState, r *lan.Record) {
	if x.misses > 0 && x.misses < unreachableMisses && r.Replied() {
		s.losses = [2]time.Time{s.losses[1], time.Now()}
	}
	x.misses = 0
	if s.markReachable(g, a) {
		s.proc.Republish(ctx)
	}
}

// countMiss counts a probe without a reply, and reports whether there were too many to be losses.
func (s *portScan) countMiss(x *addressState, r *lan.Record) bool {
	x.misses++
	if x.misses == 1 {
		x.since = r.Sent
	}
	needed := unreachableMisses
	if time.Since(s.losses[0]) < lossyFor {
		needed = lossyMisses
	}
	x.followUp = x.misses < needed
	return !x.followUp
}

// handleMiss handles a probe that got no reply although the holder's adverts arrive.
func (s *portScan) handleMiss(ctx context.Context, g *segment, a netip.Addr, x *addressState, r *lan.Record) error {
	if !s.countMiss(x, r) {
		return nil
	}
	on := lan.LAN{Dev: g.dev, Six: a.Is6()}
	if !s.isUnreachable(g, a) && time.Since(s.tested[on]) > probeEvery*unreachableMisses || s.lan.Support(on) == lan.Untested {
		// Without a live member there is no control probe, and the earlier result stays.
		_, _ = s.lan.Test(ctx, on, func() []lan.Control { return s.controls(g, on, x.holder.holder) })
		s.tested[on] = time.Now()
	}
	if h, known := s.currentHolder(ctx, g, a, true); !known || h != x.holder || s.lan.Support(on) != lan.Works {
		return ctx.Err()
	}
	if s.markUnreachable(g, a, x.holder.holder, x.since) {
		s.proc.Republish(ctx)
	}
	return nil
}

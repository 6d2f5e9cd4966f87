package sim

import (
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing"
	"github.com/keepmesh/keepmesh/internal/fencing/gatedeadline"
	"github.com/keepmesh/keepmesh/internal/fencing/lanprobe"
	"github.com/keepmesh/keepmesh/netif"
	"github.com/keepmesh/keepmesh/netif/plan"
	"github.com/keepmesh/keepmesh/reasoncode"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

// process is a node's vrrp process. It runs the daemon's Speaker, Planner and Keeper against the
// simulated kernel, and implements fencing.Host and speaker.Timers.
type process struct {
	machine
	loop     *speaker.Loop
	speaker  *fencing.Speaker
	picture  *plan.Planner
	keeper   gatedeadline.Keeper
	holders  []gatedeadline.Holder // by InstanceID
	ids      []vrrp.InstanceID     // in the order of the configuration
	stops    bool
	resumes  *fencing.Saved // the state of its predecessor; nil for a cold start
	wire     fencing.PeerLinkConfig
	spreader *spreader // nil without a pool
	// scriptsByID also has the scripts of removed instances, until their IDs are reused.
	scriptsByID map[vrrp.InstanceID]*scripts
}

func (n *node) start() {
	if !n.up || n.process != nil {
		return
	}
	if n.inherited == nil {
		n.purge()
	}
	n.starts++
	n.startedAt = n.cluster.now
	p := &process{node: n, picture: plan.New(), resumes: n.inherited, scriptsByID: map[vrrp.InstanceID]*scripts{}}
	n.inherited = nil
	n.process = p
	p.spawn(p.main)
	n.cluster.after(0, p.run)
}

func (p *process) main() {
	p.loop = speaker.NewLoopOn(&p.machine)
	p.speaker = fencing.New(p.loop, p, slog.New(slog.DiscardHandler))
	p.loop.Watch(jobsFD, func() {
		jobs := p.jobs
		p.jobs = nil
		for _, job := range jobs {
			job()
		}
	})
	if err := p.configure(); err != nil {
		p.cluster.failed = fmt.Errorf("the configuration of %s: %w", p.Name, err)
		return
	}
	p.startSpreader()
	if err := p.loop.Run(p); err != nil {
		p.cluster.failed = fmt.Errorf("the loop of %s: %w", p.Name, err)
	}
	if p.stops { // a clean shutdown
		p.node.process = nil
		p.node.purge()
	}
}

// interfaces returns the node's interfaces for the speaker and for the Planner.
func (p *process) interfaces() (links []speaker.Link, known []netif.Link) {
	for _, name := range slices.Sorted(maps.Keys(p.links)) {
		l := p.links[name]
		mac := [6]byte{2, 0, 0, 0, byte(l.index), byte(p.id + 1)}
		links = append(links, speaker.Link{Index: l.index, Name: l.name, Up: !l.fault.noCarrier, MTU: 1500, Prefixes: l.own, MAC: mac})
		known = append(known, netif.Link{Index: l.index, Name: l.name, Up: true, AdminUp: true, Multicast: true, MTU: 1500, HardwareAddr: mac, Addrs: slices.Clone(l.own)})
	}
	for n, s := range p.VRRP.Instances { // interfaces with a virtual MAC
		key := &p.VRRP.Router.Instances[n].Key
		if dev := key.Interface; p.links[dev] == nil && s.Base != "" {
			below, index := p.links[s.Base], 1000*int(key.Family)+int(key.VRID)
			links = append(links, speaker.Link{Index: index, Name: dev, Up: !below.fault.noCarrier, MTU: 1500, Prefixes: below.own, Base: s.Base, MAC: [6]byte{0, 0, 0x5e, 0, 1, key.VRID}})
			known = append(known, netif.Link{Index: index, Name: dev, Up: true, AdminUp: true, Multicast: true, MTU: 1500})
		}
	}
	return links, known
}

// conditions returns what the instances track, except what the speaker determines itself.
func (n *node) conditions() map[vrrp.TrackerID]bool {
	out := map[vrrp.TrackerID]bool{}
	add := func(list []vrrp.Track) {
		for _, t := range list {
			if id := string(t.ID); !strings.HasPrefix(id, "mute:") && !strings.HasPrefix(id, "mesh:") {
				out[t.ID] = true
			}
		}
	}
	for k := range n.VRRP.Router.Instances {
		add(n.VRRP.Router.Instances[k].Trackers)
	}
	for k := range n.VRRP.Router.Groups {
		add(n.VRRP.Router.Groups[k].Trackers)
	}
	return out
}

// reportCondition tells the Router the state of a condition, which is up unless a fault has broken
// it.
func (p *process) reportCondition(id vrrp.TrackerID) {
	ev := &vrrp.TrackerChanged{ID: id, State: vrrp.Up}
	if why, broken := p.down[id]; broken {
		ev.State, ev.Cause = vrrp.Down, why
	}
	if strings.HasPrefix(string(id), "file:") {
		ev.Value = p.fileValue(id, ev.State == vrrp.Down)
		ev.State = vrrp.Up
	}
	p.speaker.Inject(ev)
}

func (p *process) Deadline() (vrrp.Instant, bool) {
	at, ok := p.speaker.Deadline()
	if x := p.keeper.Deadline(); x != 0 && (!ok || x < at) {
		at, ok = x, true
	}
	return at, ok
}

func (p *process) Precise() bool { return p.speaker.Precise() }

// Spare implements speaker.Timers. The simulation defers no work.
func (p *process) Spare() {}

func (p *process) Due(now vrrp.Instant) {
	p.speaker.Due(now)
	for {
		id, opened := p.keeper.Due(now)
		if !opened {
			return
		}
		if h := &p.holders[id]; h.Holding {
			p.keeper.Reopen(now, h)
		}
	}
}

// apply makes a planned change in the simulated kernel.
func (p *process) apply(c *plan.Change) {
	change := func(list []netif.Address, by int) {
		for n := range list {
			p.maybeStall()
			a := list[n].Prefix.Addr()
			if p.addresses[a] += by; p.addresses[a] <= 0 {
				delete(p.addresses, a)
			}
			p.cluster.held.changed(p.node, a)
		}
	}
	change(c.Del, -1)
	change(c.Add, 1)
	change(c.Replaced, -1)
}

func (p *process) Hold(ids []vrrp.InstanceID, _ func(vrrp.HoldFailed)) {
	var owners []plan.ID
	for _, id := range ids {
		p.holders[id].Holding = true
		p.keeper.Holds(p.Now(), &p.holders[id])
		owners = append(owners, plan.ID(id))
	}
	p.apply(p.picture.Hold(owners...))
}

func (p *process) Release(ids []vrrp.InstanceID) {
	var owners []plan.ID
	for _, id := range ids {
		p.holders[id].Holding = false
		owners = append(owners, plan.ID(id))
	}
	p.apply(p.picture.Release(owners...))
	for _, id := range ids {
		p.keeper.Released(&p.holders[id])
	}
	p.keeper.Settle()
}

func (p *process) Advertised(now vrrp.Instant, adverts []*vrrp.SendAdvert) {
	for _, a := range adverts {
		if a.Priority != 0 {
			p.keeper.Advertised(now, &p.holders[a.Instance])
		}
	}
	p.keeper.Settle()
}

func (p *process) Leased(id vrrp.InstanceID, until vrrp.Instant, grown bool) {
	h := &p.holders[id]
	h.LeaseEnd, h.OnlyMembers = until, p.speaker.Quorum.HasOnlyMembers(id)
	p.publishLease(id, until)
	p.keeper.Renewed(h)
	p.keeper.Settle()
	if grown && h.Holding {
		p.apply(p.picture.Grant(plan.ID(id)))
	}
}

func (p *process) Renewed(until func(vrrp.InstanceID) vrrp.Instant) {
	for n := range p.holders {
		if h := &p.holders[n]; h.Holding && h.Leases && h.LeaseEnd != 0 && until(h.ID) != 0 {
			h.LeaseEnd = until(h.ID)
			p.publishLease(h.ID, h.LeaseEnd)
			p.keeper.Renewed(h)
		}
	}
	p.keeper.Settle()
}

func (p *process) Report(a vrrp.Action) {
	s, ok := a.(*vrrp.StateChanged)
	if !ok {
		return
	}
	p.recordText(Transition, "%s %s %s", p.instance(s.Instance), s.To, s.Cause.Code)
	p.notify(s)
	if s.To == vrrp.Active {
		p.Promote(s.Instance)
	}
	if p.cluster.opt.Log != nil {
		p.cluster.log("%s: %s %s -> %s: %s", p.Name, p.instance(s.Instance), s.From, s.To, s.Reason)
	}
}

// Promote implements fencing.Host.
func (p *process) Promote(id vrrp.InstanceID) {
	if p.cluster.promoted != nil {
		p.cluster.promoted(p.node, p.instance(id))
	}
}

func (p *process) Event(code reasoncode.Code, id vrrp.InstanceID, text string) {
	p.cluster.log("%s: %s %s %s", p.Name, code.Kind(), p.instance(id), text)
}

func (p *process) instance(id vrrp.InstanceID) string {
	v, _ := p.speaker.Instance(id)
	return v.Name
}

// Probe implements fencing.Host. Every node that has the address on the LAN replies.
func (p *process) Probe(dev string, source, target netip.Addr) error {
	p.maybeStall()
	p.record(Probe, netip.AddrPortFrom(target, 0), source.AsSlice())
	lan := p.lanOf(dev)
	if p.cluster.arp != nil && !p.cluster.arp(p.node, source, target) {
		return nil
	}
	reachesGateway := p.unplugged == 0 && p.portOn(lan) == portFault{} && !p.cluster.opt.DeadGateway && slices.Contains(p.gateways(), target)
	if reachesGateway || p.cluster.opt.Backends && target == p.backend() {
		reply := lanprobe.Packet{Dev: dev, Address: target, MAC: [6]byte{2, 1}, ToMe: true}
		p.cluster.carry(p.node, func() { p.cluster.reply(p.node, p, reply) })
	}
	for _, to := range p.cluster.nodes {
		l := to.links[lan]
		if to == p.node || l == nil || !p.framesReach(to, lan) {
			continue
		}
		p.cluster.carry(to, func() {
			replies := l.has(target) || to.answersUntil(target) > p.cluster.now
			if replies && (p.cluster.arp == nil || p.cluster.arp(to, target, source)) {
				p.cluster.reply(to, p, lanprobe.Packet{Dev: dev, Address: target, MAC: [6]byte{2, 0, 0, 0, byte(l.index), byte(to.id + 1)}, ToMe: true})
			}
		})
	}
	return nil
}

// reply delivers a reply to the probing process.
func (c *Cluster) reply(from *node, p *process, x lanprobe.Packet) {
	if !from.framesReach(p.node, p.lanOf(x.Dev)) {
		return
	}
	c.carry(p.node, func() {
		delete(p.missed, from)
		if p.node.process == p {
			p.do(func(p *process) { p.speaker.LAN.HandleNeighbourPacket(x) })
		}
	})
}

// gateways returns the addresses of the host of Options.Gateways on a LAN.
func (p *process) gateways() []netip.Addr {
	if !p.cluster.opt.Gateways {
		return nil
	}
	return []netip.Addr{netip.AddrFrom4([4]byte{169, 254, 0, 254}), netip.MustParseAddr("fe80::fffe")}
}

// Gateways implements fencing.Host.
func (p *process) Gateways(string) []netip.Addr {
	if p.cluster.opt.Unrouted {
		return nil
	}
	return p.gateways()
}

// backend returns the address of the node's host of Options.Backends.
func (p *process) backend() netip.Addr { return netip.AddrFrom4([4]byte{169, 254, 1, byte(p.id + 1)}) }

// roughly how long a kernel probes a silent neighbour (DELAY and PROBE)
const neighbourTimeout = 8 * time.Second

// Neighbours implements fencing.Host. It returns the other nodes, except those that the kernel
// has given up on.
func (p *process) Neighbours(dev string) (out []netip.Addr) {
	out = p.gateways()
	lan := p.lanOf(dev)
	if p.cluster.opt.Backends {
		out = append(out, p.backend())
	}
	for _, n := range p.cluster.nodes {
		since, missed := p.missed[n]
		if replies := p.framesReach(n, lan) && n.framesReach(p.node, lan); !missed && !replies {
			since, missed = p.cluster.now, true
			p.missed[n] = since
		}
		if l := n.links[lan]; n != p.node && l != nil && (!missed || p.cluster.now-since < neighbourTimeout) {
			for _, own := range l.own {
				out = append(out, own.Addr())
			}
		}
	}
	return out
}

// Announce implements fencing.Host. The gateway's neighbour cache and other holders of the address
// see the claim.
func (p *process) Announce(list []vrrp.Announce) {
	for _, x := range list {
		p.recordText(Announcement, "%s %d", p.instance(x.Instance), x.Repeat)
		for _, vip := range p.VRRP.Instances[slices.Index(p.ids, x.Instance)].VIPs {
			a, lan := vip.Prefix.Addr(), p.lanOf(vip.Dev)
			if p.unplugged == 0 && !p.portOn(lan).mute && p.cluster.announced != nil {
				p.cluster.announced(p.node, a)
			}
			for _, to := range p.cluster.nodes {
				if to != p.node && to.addresses[a] > 0 && p.framesReach(to, lan) {
					p.cluster.carry(to, func() { to.do(func(o *process) { o.claimed(a) }) })
				}
			}
		}
	}
}

func (p *process) claimed(a netip.Addr) {
	for n, id := range p.ids {
		if p.holders[id].Holding && slices.Contains(addressesOf(p.VRRP.Instances[n]), a) {
			p.speaker.Guard.HandleConflict(id, a)
		}
	}
}

func (p *process) Boost() (done func())                { return func() {} }
func (p *process) UnknownRouter(speaker.UnknownRouter) {}

func (p *process) stop() {
	p.stops = true
	p.speaker.Inject(&vrrp.Stop{})
	p.speaker.Close()
	p.loop.Stop()
}

// gate simulates netif.Gate. It implements gatedeadline.Deadlines.
type gate struct {
	of        *node
	guards    map[netip.Addr]int
	addresses [][]netip.Addr // by guard
	until     []uint64
}

// newGate guards all addresses except those that two instances share, as the vrrp process does.
func newGate(p *process) *gate {
	g := &gate{of: p.node, guards: map[netip.Addr]int{}, addresses: make([][]netip.Addr, len(p.holders)+1), until: make([]uint64, len(p.holders)+1)}
	for n := range g.until {
		g.until[n] = gatedeadline.Open
	}
	twice := map[netip.Addr]bool{}
	for n, s := range p.VRRP.Instances {
		h := &p.holders[p.ids[n]]
		for _, a := range s.Addresses() {
			if a := a.Prefix.Addr(); h.Guarded() {
				twice[a] = g.guards[a] != 0
				g.guards[a] = h.Guard()
			}
		}
	}
	for _, a := range slices.SortedFunc(maps.Keys(g.guards), netip.Addr.Compare) {
		if guard := g.guards[a]; twice[a] {
			delete(g.guards, a)
		} else {
			g.addresses[guard] = append(g.addresses[guard], a)
		}
	}
	return g
}

func (g *gate) Guards() int            { return len(g.until) - 1 }
func (g *gate) Until(guard int) uint64 { return g.until[guard] }
func (g *gate) Settle()                {}

func (g *gate) Set(guard int, until uint64) {
	g.of.process.maybeStall()
	g.until[guard] = until
	g.of.cluster.held.changed(g.of, g.addresses[guard]...)
}

// answersUntil returns until when the kernel answers for an address if nothing changes, or 0 if it
// does not answer.
func (n *node) answersUntil(a netip.Addr) time.Duration {
	if !n.up || n.paused > n.cluster.now || n.addresses[a] == 0 {
		return 0
	}
	if n.gate == nil || n.gate.guards[a] == 0 || n.gate.until[n.gate.guards[a]] == gatedeadline.Open {
		return forever
	}
	if until := n.when(vrrp.Instant(n.gate.until[n.gate.guards[a]])); until > n.cluster.now {
		return until
	}
	return 0
}

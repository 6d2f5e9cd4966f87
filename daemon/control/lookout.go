package control

import (
	"cmp"
	"context"
	"maps"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/keepmesh/keepmesh/daemon/clock"
	"github.com/keepmesh/keepmesh/daemon/control/lan"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/mesh"
	"github.com/keepmesh/keepmesh/netif"
)

// lookout asks the LANs of a node's instances who answers for their addresses, all the time: a
// machine that is no member may have one too, and has announced nothing.
//
//	each 20 s, and after a move ──▶ lan.Survey ──▶ Tally.Strangers
//	                 somebody who should not answer ──▶ once more, with addresses that nobody
//	                 has: a router with proxy ARP, or a cloud, answers for these as well
//	each 2 s ──▶ does anybody answer for what a neighbour holds? Has a member let go?
type lookout struct {
	m     *meshNode
	moved chan string // instances that this node has taken or let go

	mu      sync.Mutex
	grounds map[string]*ground // of the last round
	keep    time.Duration      // for how long a stranger counts after its last answer
	seen    map[sighting]*status.Stranger
	mute    map[sighting]*status.Stranger // addresses for which nobody answers, whose holder is heard
	macs    []string                      // of this host, on the LANs of its instances
	made    []string                      // those of macs that other nodes may have too
	beside  []string                      // those of made that are on other LANs than the adverts
	of      map[netif.MAC]string          // members by their hardware addresses
	// proxies have answered for addresses that nobody has, and when they did last.
	proxies map[netif.MAC]time.Time
}

type sighting struct {
	dev, address, mac string
}

const (
	lookEvery = lan.Round * time.Second
	moveTime  = time.Second // what a move has before somebody looks who answers
	mostLANs  = 32          // are looked at at a time
	// mostDoubted are the addresses that are asked for again.
	mostDoubted = 16
	// vainQuestions have no answer, from all nodes together, where nobody answers for an address: a
	// LAN may lose half of them.
	vainQuestions = 48
)

func newLookout(m *meshNode) *lookout {
	l := &lookout{m: m, moved: make(chan string, 64), seen: map[sighting]*status.Stranger{}, mute: map[sighting]*status.Stranger{}, of: map[netif.MAC]string{}, proxies: map[netif.MAC]time.Time{}}
	l.keepFor(nil)
	return l
}

func (l *lookout) told(s *ipc.State) {
	if s.Kind != ipc.Instance || s.To != "MASTER" && s.From != "MASTER" {
		return
	}
	select {
	case l.moved <- s.Name:
	default: // so many that the next round is as good
	}
}

// run looks until ctx ends. The nodes begin at different moments.
func (l *lookout) run(ctx context.Context) {
	l.ownMACs()
	go l.pulses(ctx)
	next := time.Now().Add(moveTime + rand.N(lookEvery))
	for round := uint64(0); ; round++ {
		var names []string
		timer := time.NewTimer(time.Until(next))
		select {
		case <-timer.C:
			next = time.Now().Add(lookEvery)
		case name := <-l.moved:
			names = append(names, name)
			if !clock.Wait(ctx, moveTime) {
				return
			}
			for range len(l.moved) { // nobody else takes them
				names = append(names, <-l.moved)
			}
		case <-ctx.Done():
			return
		}
		timer.Stop()
		l.look(ctx, names, round)
	}
}

// look asks on all LANs, for the addresses of some instances alone where names are given.
func (l *lookout) look(ctx context.Context, names []string, round uint64) {
	own := l.ownMACs()
	view := l.m.mesh.View()
	snap, _ := l.m.p.store.last()
	grounds := groundsOf(&snap, &view)
	l.keepFor(grounds)
	l.nameByGossip(&view)
	slots := make(chan struct{}, mostLANs)
	var all sync.WaitGroup
	for _, g := range grounds {
		slots <- struct{}{}
		all.Go(func() {
			defer func() { <-slots }()
			targets := slices.Concat(lan.Share(g.vips, g.rank, g.nodes), g.mine)
			if names != nil {
				targets = g.of(names)
			}
			if len(targets) > 0 {
				l.lookAt(ctx, g, targets, own, round)
			}
		})
	}
	all.Wait()
	l.forget(time.Now())
}

// keepFor sets for how long a stranger counts: two rounds and a bit, since an answer may be
// lost. What was said of an address counts no more once this node does not have it.
func (l *lookout) keepFor(grounds map[string]*ground) {
	round := lookEvery
	for _, g := range grounds {
		round = max(round, time.Duration(len(g.vips)+len(g.mine)*g.nodes)*time.Second/lan.ForRounds)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.grounds, l.keep = grounds, 2*round+round/4
	for _, list := range []map[sighting]*status.Stranger{l.seen, l.mute} {
		maps.DeleteFunc(list, func(k sighting, _ *status.Stranger) bool {
			g, a := grounds[k.dev], netip.MustParseAddr(k.address)
			return g == nil || g.by[a] == ""
		})
	}
}

// lookAt asks for addresses, and once more for those that somebody else answers for.
func (l *lookout) lookAt(ctx context.Context, g *ground, targets []netip.Addr, own map[netif.MAC]bool, round uint64) {
	first := time.Now()
	found := l.strangers(ctx, g, targets, nil, own)
	if len(found) == 0 {
		return
	}
	var doubted []netip.Addr
	for a := range found {
		if len(doubted) < mostDoubted {
			doubted = append(doubted, a)
		}
	}
	again := l.strangers(ctx, g, doubted, g.nobodys(doubted, round), own)
	sure := map[lan.Other]bool{}
	for _, others := range again {
		for _, x := range others {
			sure[x] = true
		}
	}
	for a, others := range found {
		for _, x := range others {
			if sure[x] && (!x.Twice || lan.Twins(ctx, g.dev, a, x.MAC)) {
				l.saw(g, a, x, first)
			}
		}
	}
}

// strangers asks for addresses, and gives those for which somebody answers who should not, as
// it is known after the answers.
func (l *lookout) strangers(ctx context.Context, g *ground, targets, nobodys []netip.Addr, own map[netif.MAC]bool) map[netip.Addr][]lan.Other {
	ask := lan.Survey{Interface: g.dev, Targets: slices.Concat(targets, nobodys), Nodes: g.nodes}
	before, asked := l.holders(ctx), time.Now()
	snap, _ := l.m.p.store.last()
	for _, a := range targets {
		if h := before[g.by[a]].holder; h.IsValid() && !slices.Contains(ask.Targets, h) {
			ask.Targets = append(ask.Targets, h)
		}
	}
	if nobodys != nil { // to name a member that answers
		for a := range g.members {
			if !slices.Contains(ask.Targets, a) && len(ask.Targets) < 4*mostDoubted {
				ask.Targets = append(ask.Targets, a)
			}
		}
	}
	tally, err := ask.Do(ctx)
	if err != nil {
		l.m.log.Debug("cannot ask who answers for the addresses", "iface", g.dev, "err", err)
		return nil
	}
	proxies := tally.Proxies(nobodys)
	l.name(g, tally, proxies)
	after := l.holders(ctx)
	out := map[netip.Addr][]lan.Other{}
	for _, a := range targets {
		h := after[g.by[a]]
		if len(tally[a]) > 0 {
			l.heard(g, a)
		}
		if former, known := before[g.by[a]]; !known || h != former || !h.here && slices.Contains(g.mine, a) {
			continue // it has just moved
		}
		if nobodys == nil {
			// An address with a dev of its own is on another LAN.
			if h.near && len(tally[a]) == 0 && onLAN(&snap, g.dev, a) && g.silent(ctx, a) {
				l.miss(g, a, h.holder, asked)
			} else {
				l.heard(g, a)
			}
		}
		expected := lan.Expected{Own: func(x netif.MAC) bool { return own[x] }, Holder: h.holder, Virtual: h.virtual}
		others := slices.DeleteFunc(tally.Strangers(a, &expected), func(x lan.Other) bool { return slices.Contains(proxies, x.MAC) })
		if len(others) > 0 {
			out[a] = others
		}
	}
	return out
}

// miss keeps that nobody answers for an address, although its holder is heard.
func (l *lookout) miss(g *ground, a, holder netip.Addr, since time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	k := sighting{dev: g.dev, address: a.String()}
	if l.mute[k] == nil || l.mute[k].Holder != holder {
		l.mute[k] = &status.Stranger{Address: k.address, Instance: g.by[a], First: since, Holder: holder}
	}
	l.mute[k].Last = time.Now()
}

func (l *lookout) heard(g *ground, a netip.Addr) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.mute, sighting{dev: g.dev, address: a.String()})
}

// vain has a bit for each address of an instance for which nobody answers beside its present holder.
func (l *lookout) vain(i *ipc.InstanceStatus) (bits uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, x := range l.mute {
		at := i.Place(x.Address)
		if at >= 0 && x.Instance == i.Name && x.Holder.String() == i.Master {
			bits |= 1 << at
		}
	}
	return bits
}

// inVain are the members that hear this node hold an instance and get no answer for an address of it,
// where they are more than those that do. Of many only some ask.
func inVain(view *mesh.View, i *ipc.InstanceStatus, address netip.Addr) (names []string) {
	hear := 0
	for n := range each(view.Nodes) {
		for _, x := range n.Digest.Instances {
			if n.UUID == view.Self || n.Status != mesh.Alive || x.Name != i.Name || x.Family != i.Family || x.Owner.String() != i.Source {
				continue
			}
			at := slices.IndexFunc(x.VIPs, func(a string) bool { return strings.HasPrefix(a, address.String()+"/") })
			if at < 0 && len(x.VIPs) == len(i.VIPs) { // gossip does not name excluded ones
				at = i.Place(address.String())
			}
			if hear++; at >= 0 && x.Vain&(1<<at) != 0 {
				names = append(names, n.Name)
			}
		}
	}
	if 2*len(names) <= min(hear, mostCompany) {
		return nil
	}
	return names
}

func (l *lookout) isProxy(x netif.MAC) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	_, known := l.proxies[x]
	return known
}

// holding is who holds an instance: this node, or the router that sends from an address.
type holding struct {
	here    bool
	near    bool // its adverts arrive on this LAN
	holder  netip.Addr
	virtual netif.MAC
}

// holders are known while the vrrp process answers: another node may hold since it stands still.
func (l *lookout) holders(ctx context.Context) map[string]holding {
	ctx, cancel := context.WithTimeout(ctx, moveTime)
	defer cancel()
	snap, err := l.m.p.fresh(ctx)
	if err != nil {
		return nil
	}
	return holdersIn(&snap)
}

func holdersIn(snap *ipc.Snapshot) map[string]holding {
	out := map[string]holding{}
	for i := range each(snap.Instances) {
		h := holding{here: i.State == "MASTER", virtual: netif.MAC(virtualMAC(i))}
		if !h.here {
			h.holder = heardHolder(i)
			h.near = !i.Routed && slices.ContainsFunc(i.Heard, func(x ipc.Heard) bool {
				return x.Wire == "lan" && x.Source == h.holder.String() && x.AgeMS <= max(i.DownMS, i.AdvertMS)
			})
		}
		out[i.Name] = h
	}
	return out
}

// heardHolder is the sender of the last advert, where that still holds.
func heardHolder(i *ipc.InstanceStatus) netip.Addr {
	if len(i.Heard) == 0 {
		return netip.Addr{}
	}
	last := slices.MinFunc(i.Heard, func(a, b ipc.Heard) int { return cmp.Compare(a.AgeMS, b.AgeMS) })
	if last.Priority == 0 || last.AgeMS > max(i.DownMS, i.AdvertMS) {
		return netip.Addr{}
	}
	a, _ := netip.ParseAddr(last.Source)
	return a.WithZone("")
}

func (l *lookout) name(g *ground, t lan.Tally, proxies []netif.MAC) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, x := range proxies {
		l.proxies[x] = time.Now()
	}
	for a, node := range g.members {
		for mac := range t[a] {
			l.of[mac] = node
		}
	}
}

// nameByGossip is for members that have no instance in common with this node on a LAN.
func (l *lookout) nameByGossip(view *mesh.View) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for n := range each(view.Nodes) {
		for _, text := range slices.Concat(n.Digest.Wire.MACs, n.Digest.Wire.OtherMACs) {
			if mac, err := net.ParseMAC(text); err == nil && len(mac) == len(netif.MAC{}) && n.UUID != view.Self && n.Status == mesh.Alive {
				l.of[netif.MAC(mac)] = n.Name
			}
		}
	}
}

func (l *lookout) saw(g *ground, a netip.Addr, who lan.Other, first time.Time) {
	now := time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	k := sighting{g.dev, a.String(), who.MAC.String()}
	if x := l.seen[k]; x != nil {
		x.Last, x.Node, x.Twice = now, l.of[who.MAC], who.Twice
		return
	}
	l.seen[k] = &status.Stranger{Address: k.address, MAC: k.mac, Node: l.of[who.MAC], Twice: who.Twice, Instance: g.by[a], First: first, Last: now}
	text := "another machine answers for " + k.address + ": " + k.mac + " on " + g.dev
	l.m.p.happened("ALARM", g.by[a], text)
}

func (l *lookout) forget(now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, list := range []map[sighting]*status.Stranger{l.seen, l.mute} {
		maps.DeleteFunc(list, func(_ sighting, x *status.Stranger) bool { return now.Sub(x.Last) > l.keep })
	}
	maps.DeleteFunc(l.proxies, func(_ netif.MAC, at time.Time) bool { return now.Sub(at) > l.keep })
}

// report adds what this node knows of strangers and of silent addresses, and its own hardware addresses.
func (l *lookout) report(n *status.Node, now time.Time) {
	l.forget(now)
	l.mu.Lock()
	defer l.mu.Unlock()
	listed := func(from map[sighting]*status.Stranger) (out []status.Stranger) {
		for _, x := range from {
			out = append(out, *x)
		}
		slices.SortFunc(out, func(a, b status.Stranger) int { return strings.Compare(a.Address+a.MAC, b.Address+b.MAC) })
		return out
	}
	n.Strangers, n.Mute, n.MACs, n.VirtualMACs = listed(l.seen), listed(l.mute), l.macs, l.made
}

const mostMACs = 4 // are told by gossip

// own are the hardware addresses that others know by gossip.
func (l *lookout) own() (cards, beside []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	cards = slices.DeleteFunc(slices.Clone(l.macs), func(mac string) bool { return slices.Contains(l.made, mac) })
	return cards[:min(len(cards), mostMACs)], l.beside[:min(len(l.beside), mostMACs)]
}

// ownMACs are those of all interfaces of this host. What others may hear of them is kept.
func (l *lookout) ownMACs() map[netif.MAC]bool {
	out := map[netif.MAC]bool{}
	kernel, err := netif.New(l.m.log)
	if err != nil {
		return out
	}
	defer kernel.Close()
	links, err := kernel.Links()
	if err != nil {
		return out
	}
	snap, _ := l.m.p.store.last()
	index, beside := map[int]bool{}, map[string]bool{}
	for i := range each(snap.Instances) {
		for _, dev := range i.Devs {
			beside[dev] = true
		}
	}
	for _, x := range links {
		out[x.HardwareAddr] = true
		uses := func(i ipc.InstanceStatus) bool {
			source, _ := netip.ParseAddr(i.Source)
			return i.Interface == x.Name || lan.Carrier(&snap, &i, source) == x.Name
		}
		index[x.Index] = slices.ContainsFunc(snap.Instances, uses)
	}
	var macs, made []string
	for _, x := range links {
		if text := x.HardwareAddr.String(); x.HardwareAddr != (netif.MAC{}) && (index[x.Index] || index[x.Master]) && !slices.Contains(macs, text) {
			macs = append(macs, text)
			if x.Kind == netif.MACVLAN && x.Parent > 0 { // use_vmac; in a container it is the card
				made = append(made, text)
			}
		}
	}
	virtual := len(made)
	for _, x := range links { // a provider's line often wants the same one of each router
		if text := x.HardwareAddr.String(); x.HardwareAddr != (netif.MAC{}) && beside[x.Name] && !slices.Contains(macs, text) {
			macs, made = append(macs, text), append(made, text)
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.macs, l.made, l.beside = macs, made, made[virtual:]
	return out
}

package control

import (
	"cmp"
	"context"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/daemon/clock"
	"github.com/keepmesh/keepmesh/daemon/control/lan"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/mesh"
)

const (
	pulseEvery = 2 * time.Second
	pulseTime  = 200 * time.Millisecond // is enough for an answer, or else the address is asked for again
	pulseLANs  = 8                      // have a pulse at a time
	// goneQuestions get no answer of a host that has let an address go: a LAN may lose half of all
	// frames.
	goneQuestions = 24
)

// pulses ask until ctx ends whether anybody answers for the addresses that neighbours hold: a filter, or a
// switch, may keep the clients from a holder that everybody hears.
func (l *lookout) pulses(ctx context.Context) {
	for turn := 0; clock.Wait(ctx, pulseEvery); turn++ {
		grounds := l.lastGrounds()
		devs := slices.Sorted(maps.Keys(grounds))
		for n := range min(len(devs), pulseLANs) {
			l.pulse(ctx, grounds[devs[(turn*pulseLANs+n)%len(devs)]], turn)
		}
		l.askAgain(ctx, grounds, turn)
	}
}

// askAgain asks for one address that a member has had beside the holder, and forgets what was
// seen of that one in the instance if it answers no more. A stranger counts for two rounds; of a
// member status says at once that it has let go. Among many nodes the questions would take as long.
func (l *lookout) askAgain(ctx context.Context, grounds map[string]*ground, turn int) {
	var doubted []sighting
	l.mu.Lock()
	for k, x := range l.seen {
		if g := grounds[k.dev]; g != nil && g.nodes <= mostCompany && !x.Twice && x.Node != "" {
			doubted = append(doubted, k)
		}
	}
	l.mu.Unlock()
	if len(doubted) == 0 {
		return
	}
	slices.SortFunc(doubted, func(a, b sighting) int { return strings.Compare(a.address+a.mac, b.address+b.mac) })
	k := doubted[turn%len(doubted)]
	g, a, answered := grounds[k.dev], netip.MustParseAddr(k.address), false
	ask := lan.Asking{Interface: g.dev, Targets: []netip.Addr{a}, Rounds: goneQuestions, Pause: lan.Gap(g.nodes)}
	err := ask.Do(ctx, func(x lan.Answer) bool { answered = x.MAC.String() == k.mac; return answered })
	if err != nil || answered || ctx.Err() != nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.seen, func(o sighting, x *status.Stranger) bool {
		return o == k || o.dev == k.dev && o.mac == k.mac && x.Instance == g.by[a]
	})
}

// lastGrounds are those of the last round, since it takes a while to find them among many addresses.
func (l *lookout) lastGrounds() map[string]*ground {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.grounds) > 0 {
		return l.grounds
	}
	snap, _ := l.m.p.store.last()
	view := l.m.mesh.View()
	return groundsOf(&snap, &view)
}

// held are the addresses on a LAN that a neighbour holds and sends adverts for.
func (g *ground) held(snap *ipc.Snapshot, holders map[string]holding) (out []netip.Addr) {
	for i := range each(snap.Instances) {
		for a := range i.Addresses {
			p, err := netip.ParsePrefix(a)
			if err == nil && g.by[p.Addr()] == i.Name && holders[i.Name].near && onLAN(snap, g.dev, p.Addr()) {
				out = append(out, p.Addr())
			}
		}
	}
	return out
}

func (l *lookout) pulse(ctx context.Context, g *ground, turn int) {
	snap, _ := l.m.p.store.last()
	before := holdersIn(&snap)
	held := g.held(&snap, before)
	targets := lan.Pulse(held, g.rank, g.nodes, turn)
	if doubted := g.of(l.silent()); len(doubted) > 0 && len(targets) > 0 { // what others complain of first
		doubted = slices.DeleteFunc(doubted, func(a netip.Addr) bool { return !slices.Contains(held, a) || slices.Contains(targets, a) })
		targets = slices.Concat(doubted, targets)[:len(targets)]
	}
	asked := time.Now()
	vain, err := g.unanswered(ctx, targets)
	if err != nil {
		return
	}
	for _, a := range targets {
		if !slices.Contains(vain, a) {
			l.heard(g, a)
		}
	}
	if len(vain) == 0 || !g.silent(ctx, vain...) {
		return
	}
	snap, _ = l.m.p.store.last()
	after := holdersIn(&snap)
	for _, a := range vain {
		if h := after[g.by[a]]; h == before[g.by[a]] {
			l.miss(g, a, h.holder, asked)
		}
	}
	select {
	case l.m.p.jobs <- func() { l.m.p.ask() }: // so that the holder hears of it at once
	case <-ctx.Done():
	}
}

// unanswered are the addresses for which one question gets no answer.
func (g *ground) unanswered(ctx context.Context, targets []netip.Addr) ([]netip.Addr, error) {
	vain := slices.Clone(targets)
	ask := lan.Asking{Interface: g.dev, Targets: targets, Rounds: 1, Pause: pulseTime}
	err := ask.Do(ctx, func(x lan.Answer) bool {
		vain = slices.DeleteFunc(vain, func(a netip.Addr) bool { return a == x.Address })
		return len(vain) == 0
	})
	return vain, cmp.Or(err, ctx.Err())
}

// silent says that nobody answers for any of the addresses, however often they are asked for.
func (g *ground) silent(ctx context.Context, list ...netip.Addr) bool {
	answered := false
	ask := lan.Asking{Interface: g.dev, Targets: list, Rounds: max(vainQuestions/g.nodes/len(list), signRounds), Pause: lan.Gap(g.nodes) * time.Duration(len(list))}
	err := ask.Do(ctx, func(lan.Answer) bool { answered = true; return true })
	return err == nil && !answered && ctx.Err() == nil
}

// silent are the instances with an address for which nobody answers this node, or, among a few,
// another one: whether it is so for all is known soon.
func (l *lookout) silent() (names []string) {
	l.mu.Lock()
	for _, x := range l.mute {
		names = append(names, x.Instance)
	}
	l.mu.Unlock()
	view := l.m.mesh.View()
	if len(view.Nodes) > mostCompany {
		return names
	}
	for n := range each(view.Nodes) {
		for _, i := range n.Digest.Instances {
			if i.Vain != 0 && n.Status == mesh.Alive && len(names) < mostDoubted && !slices.Contains(names, i.Name) {
				names = append(names, i.Name)
			}
		}
	}
	return names
}

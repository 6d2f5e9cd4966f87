package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/failover"
	"github.com/keepmesh/keepmesh/internal/director/ranking"
	"github.com/keepmesh/keepmesh/reasoncode"
	"github.com/keepmesh/keepmesh/vrrp"
)

// This file searches clusters with track_checks, in which all instances are one unit. It runs the daemon's
// comparison and planner. Checks, gossip and calls are simplified.

const (
	realServers  = 3
	directorTick = 500 * time.Millisecond
	// checkDelay is the longest time until a node notices a change of a real server.
	checkDelay  = 2 * time.Second
	confirmTime = checkDelay + 2*time.Second
	// choiceBound covers the confirmation, and the longest pause between two handovers.
	choiceBound = checkDelay + confirmTime + 70*time.Second
)

// farm is a cluster with real servers.
type farm struct {
	*Cluster
	t         testing.TB
	dice      *rand.Rand
	directors []*director // parallel to the nodes
	isDown    [realServers]bool
}

// director is the control process of a node.
type director struct {
	*node
	isBlocked [realServers]bool // its path to each server
	results   [realServers]ranking.Result
	heard     map[*director]directorGossip

	owner      *process // the remaining fields start afresh with each one
	comparison ranking.Comparison
	planner    ranking.Planner
	isQueued   bool
}

type directorGossip struct {
	peer    ranking.Peer
	isReady bool
	results [realServers]ranking.Result
	sent    time.Duration
}

func newFarm(t testing.TB, c *Cluster, dice *rand.Rand) *farm {
	f := &farm{Cluster: c, t: t, dice: dice}
	for _, n := range c.nodes {
		d := &director{node: n}
		f.directors = append(f.directors, d)
		f.every(directorTick, func() { f.tick(d) })
		for server := range realServers {
			f.every(checkDelay, func() { d.results[server] = f.check(d, server) })
		}
	}
	return f
}

func (c *Cluster) every(interval time.Duration, do func()) {
	var run func()
	run = func() {
		do()
		c.after(interval, run)
	}
	c.after(c.upTo(interval), run)
}

func (f *farm) check(d *director, server int) ranking.Result {
	if f.isDown[server] || d.isBlocked[server] {
		return ranking.Missed
	}
	return ranking.Reached
}

func (f *farm) reached(d *director) (count int) {
	for server := range realServers {
		if f.check(d, server) == ranking.Reached {
			count++
		}
	}
	return count
}

func (f *farm) tick(d *director) {
	if d.owner != d.process {
		*d = director{node: d.node, isBlocked: d.isBlocked, owner: d.process, heard: map[*director]directorGossip{}}
		for server := range d.results {
			d.results[server] = ranking.Pending
		}
	}
	if d.process == nil || d.isQueued {
		return
	}
	d.isQueued = true
	d.do(func(p *process) {
		d.isQueued = false
		f.step(d, p)
	})
}

func (f *farm) step(d *director, p *process) {
	unit, _ := describeUnit(p)
	unit.Peers = f.compare(d)
	for _, move := range d.planner.Step(f.now, []ranking.Unit{unit}) {
		f.handOver(d, p, move)
	}
	d.applyDemotion(p)
	_, news := describeUnit(p)
	news.results, news.sent = d.results, f.now
	for _, to := range f.directors {
		if to != d && d.calls(to.node) {
			f.after(f.upTo(gossipDelay), func() {
				if to.heard != nil {
					to.heard[d] = news
				}
			})
		}
	}
}

// describeUnit returns the instances as their own planner and the peers see them.
func describeUnit(p *process) (ranking.Unit, directorGossip) {
	unit := ranking.Unit{Holds: true}
	news := directorGossip{peer: ranking.Peer{Name: p.Name}, isReady: true}
	for n, id := range p.ids {
		v, _ := p.speaker.Instance(id)
		verdict, _, _ := p.speaker.Vetoes.Verdict(id)
		holds := v.State == vrrp.Active
		unit.Holds = unit.Holds && holds
		unit.Priority = max(unit.Priority, int(v.Priority))
		unit.Preempts = unit.Preempts || !p.VRRP.Router.Instances[n].NoPreempt
		unit.IsLowered = unit.IsLowered || overrideOf(&v) < 0
		news.peer.Holds = news.peer.Holds || holds
		news.peer.Priority = max(news.peer.Priority, int(v.Effective))
		news.peer.IsLastResort = news.peer.IsLastResort || v.Effective == 1
		news.isReady = news.isReady && (holds || (v.State == vrrp.Backup && !failover.Blocks(verdict)))
	}
	return unit, news
}

func overrideOf(v *vrrp.InstanceView) int {
	for _, x := range v.Contributions {
		if x.ID == vrrp.OperatorTracker {
			return x.Amount
		}
	}
	return 0
}

func (f *farm) compare(d *director) (peers []ranking.Peer) {
	var names []string
	servers := make([]ranking.Server, realServers)
	for n := range servers {
		servers[n] = ranking.Server{ID: uint64(n), Confirm: confirmTime, Results: []ranking.Result{d.results[n]}}
	}
	for _, other := range f.directors {
		news, ok := d.heard[other]
		if !ok || f.now-news.sent > gossipTimeout {
			continue
		}
		names = append(names, other.Name)
		for n := range servers {
			servers[n].Results = append(servers[n].Results, news.results[n])
		}
		if news.isReady {
			peers = append(peers, news.peer)
		}
	}
	leads := d.comparison.Step(f.now, names, []ranking.Service{{Servers: servers}})
	for n := range peers {
		peers[n].Lead = leads.Of(peers[n].Name, nil)
	}
	return peers
}

func (d *director) applyDemotion(p *process) {
	demotion, isDemoted := d.planner.Demotion("")
	for _, id := range p.ids {
		v, _ := p.speaker.Instance(id)
		want := 0
		if isDemoted {
			want = demotion.Priority - int(v.Priority)
		}
		if want != overrideOf(&v) {
			p.speaker.Inject(&vrrp.Adjusted{Instance: id, Amount: want, Cause: "track_checks"})
		}
	}
}

// canHandOver stands for the query of all nodes before a move.
func (f *farm) canHandOver(from, to *director) bool {
	return from.calls(to.node) && to.calls(from.node) && to.couldServe(f.Addresses()[0])
}

func (f *farm) handOver(d *director, p *process, move ranking.Move) {
	at := slices.IndexFunc(move.To, func(name string) bool { return f.canHandOver(d, f.director(name)) })
	if at < 0 {
		return
	}
	f.log("%s hands over to %s", d.Name, move.To[at])
	d.planner.Leave(f.now, move.Unit, move.To[at])
	d.applyDemotion(p)
	for _, id := range p.ids {
		p.speaker.Inject(&vrrp.Revoke{Instance: id, Code: reasoncode.Handover, Reason: "track_checks"})
	}
}

func (f *farm) director(name string) *director {
	return f.directors[slices.IndexFunc(f.directors, func(d *director) bool { return d.Name == name })]
}

// blockPaths changes which servers each director reaches. All keep the first one if sparesFirst is set.
func (f *farm) blockPaths(sparesFirst bool) {
	for _, d := range f.directors {
		for server := range d.isBlocked {
			d.isBlocked[server] = f.dice.IntN(5) < 2 && (server > 0 || !sparesFirst)
		}
		f.log("-- %s is blocked from %v", d.Name, d.isBlocked)
	}
}

// worseHolder describes a holder that should have handed over, or a sync group that has come apart.
func (f *farm) worseHolder() string {
	holders := f.Holders(f.Addresses()[0])
	for _, a := range f.Addresses() {
		if others := f.Holders(a); !slices.Equal(others, holders) {
			return fmt.Sprintf("%s is held by %v, and the rest of its unit by %v", a, others, holders)
		}
	}
	if len(holders) != 1 {
		return "" // searchRecovery judges that
	}
	holder := f.director(holders[0])
	for _, d := range f.directors {
		if f.reached(d) > f.reached(holder) && holder.isRunning() && f.canHandOver(holder, d) {
			return fmt.Sprintf("%s holds with %d servers, although %s reaches %d", holder.Name, f.reached(holder), d.Name, f.reached(d))
		}
	}
	return ""
}

// movesWithoutReason lets a server fail and recover for all directors, which also restart meanwhile.
func (f *farm) movesWithoutReason() string {
	since := f.now
	for range 6 {
		f.isDown[0] = !f.isDown[0]
		f.log("-- the first server is down: %t", f.isDown[0])
		if f.dice.IntN(2) == 0 {
			suffer(f.t, f.Cluster, f.directors[f.dice.IntN(len(f.directors))].Name+" restarts")
		}
		pass(f.t, f.Cluster, checkDelay+f.upTo(2*confirmTime))
	}
	if moved := takeovers(f.Cluster, since); len(moved) > 0 {
		return fmt.Sprintf("a server that failed for all has caused takeovers by %v", moved)
	}
	return ""
}

// flakyPath lets the paths of the preferred director fail now and then, while the others reach all servers.
// It describes a failure that the clients felt for longer than it takes to confirm it.
func (f *farm) flakyPath() string {
	const bound = checkDelay + confirmTime + 3*directorTick + gossipDelay
	for _, d := range f.directors {
		d.isBlocked = [realServers]bool{}
	}
	pass(f.t, f.Cluster, choiceBound)
	flaky := f.directors[0]
	isStranded := func() bool { return slices.Contains(f.Holders(f.Addresses()[0]), flaky.Name) }
	for round := range 4 {
		flaky.isBlocked = [realServers]bool{true, true, true}
		f.log("-- %s is blocked from all servers", flaky.Name)
		pass(f.t, f.Cluster, bound)
		if isStranded() {
			return fmt.Sprintf("slow escape: %s still holds %v after failure %d of its paths", flaky.Name, bound, round+1)
		}
		flaky.isBlocked = [realServers]bool{}
		pass(f.t, f.Cluster, 3*confirmTime+f.upTo(confirmTime)) // long enough to preempt
	}
	return ""
}

func searchDirectors(t testing.TB, s *scenario, seed uint64, watch observers) string {
	dice := rand.New(rand.NewPCG(seed, 13))
	text, _ := draft(dice)
	text = strings.ReplaceAll(text, "PRIORITYR", "PRIORITY") // a group needs the same order in all members
	text = strings.ReplaceAll(text, "state BACKUP\n", "state BACKUP\ntrack_checks\n")
	if strings.Contains(text, "VI_2") && !strings.Contains(text, "vrrp_sync_group") {
		text += "vrrp_sync_group G {\ngroup {\nVI_1\nVI_2\n}\n}\n"
	}
	c, err := New(nodes(t, s.nodes, s.policy, s.withCheck(text)), Options{Seed: seed, Gateways: true, Log: watch.log, Wire: watch.wire})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	f := newFarm(t, c, dice)
	pass(t, c, beginning)
	f.blockPaths(true)
	pass(t, c, 2*beginning)
	if found := f.worseHolder() + f.movesWithoutReason(); found != "" || watch.wire != nil {
		return found
	}
	if found := f.flakyPath(); found != "" {
		return found
	}
	for range 5 {
		f.blockPaths(false)
		suffer(t, c, fmt.Sprintf("lb%d %s for %dms", 1+dice.IntN(s.nodes), s.kinds[dice.IntN(len(s.kinds))], 1+dice.IntN(5000)))
		pass(t, c, 5*time.Second+c.upTo(2*confirmTime))
	}
	if overlaps := c.Forbidden(); len(overlaps) > 0 {
		return "two holders: " + overlaps[0].String()
	}
	f.blockPaths(false)
	if found := searchRecovery(t, c, ""); found != "" {
		return found
	}
	since := c.now
	pass(t, c, choiceBound)
	if moved := takeovers(c, since); len(moved) > maxMoves {
		return fmt.Sprintf("no rest: the address moves to %v", moved)
	}
	return f.worseHolder()
}

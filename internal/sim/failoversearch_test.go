package sim

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/lease"
	"github.com/keepmesh/keepmesh/internal/fencing/timing"
	"github.com/keepmesh/keepmesh/vrrp"
)

// This search checks that a failover under quorum and a timed speed is the same whatever happened before.
// Each round has a random history and then one fault of the holder. The best backup must take over
// within maxFailover, with one move, and no later than the forecast said.

const (
	// These times are for quick. failoverRun.scaled adapts them to other speeds.
	maxFailover    = 500 * time.Millisecond
	failoverRounds = 10 // in one run

	// recoveryTime is how long after an event the cluster may still be noticing that it has ended.
	recoveryTime = 150 * time.Millisecond
	// restartTime is how long `keepmesh restart` may keep the holder's long lease.
	restartTime = longLeaseWait + 1200*time.Millisecond
	// forecastMargin is how much longer than the forecast a failover may take. It allows for the
	// renewals that a deaf holder still sends.
	forecastMargin = 140 * time.Millisecond
)

// reportedPromise is the length above which status reports an earlier promise as a delay.
var reportedPromise = lease.Promise(timing.QuickDuration) + lease.RenewEvery(timing.QuickDuration)

// failoverRun is one run of the search.
type failoverRun struct {
	*Cluster
	t         testing.TB
	rnd       *rand.Rand
	address   netip.Addr // of the quick instance
	history   []string   // the events of the current round
	met       map[string]int
	outageEnd time.Duration // when the LAN of any node last came back
	speed     timing.Speed
	mixed     bool // there is a second, slower instance

	restarted map[*node]time.Duration // when each node last began a restart in place
	// stopped is when a voter last stopped in order, and extended its promise to the holder stoppedUnder.
	stopped      time.Duration
	stoppedUnder *node
}

func newFailoverRun(t testing.TB, s *scenario, seed uint64, watch observers) *failoverRun {
	t.Helper()
	speed := s.timed
	r := &failoverRun{t: t, speed: speed, rnd: rand.New(rand.NewPCG(seed, 5)), met: map[string]int{}, restarted: map[*node]time.Duration{}}
	conf := one
	if r.mixed = r.rnd.IntN(3) == 0; r.mixed {
		conf = atSpeeds(string(speed), "vrrp")
	}
	if r.rnd.IntN(2) == 0 {
		conf = strings.ReplaceAll(conf, "    advert_int", "    nopreempt\n    advert_int")
	}
	conf = (&scenario{scripts: r.rnd.IntN(4) == 0}).withScripts(conf)
	// With one network, each datagram has only one chance.
	oneNetwork := s.imperfect && r.rnd.IntN(3) > 0
	if oneNetwork {
		conf = strings.ReplaceAll(conf, "10.0.0.", "100.64.0.") // see meshAddress
	}
	count := []int{2, 3, 3, 3, 4, 5, 5}[r.rnd.IntN(7)]
	list := nodes(t, count, string(speed), conf)
	switch count {
	case 2:
		list = append(list, Node{Name: "w", Mesh: true, Witness: true})
	case 4:
		list[r.rnd.IntN(count)].Observer = true
	}
	c, err := New(list, Options{Seed: seed, Skew: 0.01, Log: watch.log, Wire: watch.wire})
	if err != nil {
		t.Fatal(err)
	}
	c.closed = oneNetwork
	r.Cluster, r.address = c, c.Addresses()[0]
	return r
}

func (r *failoverRun) pass(d time.Duration) { pass(r.t, r.Cluster, d) }

// scaled converts a time under quick to the speed of the run.
func (r *failoverRun) scaled(d time.Duration) time.Duration {
	return time.Duration(float64(d) * r.speed.Time().Seconds() / timing.SpeedQuick.Time().Seconds())
}

func (r *failoverRun) between(from, to time.Duration) time.Duration {
	return from + time.Duration(r.rnd.Int64N(int64(to-from)))
}

// holder returns the node that answers for the address, or nil.
func (r *failoverRun) holder() *node {
	at := slices.IndexFunc(r.nodes, func(n *node) bool { return n.answersUntil(r.address) > r.now })
	if at < 0 {
		return nil
	}
	return r.nodes[at]
}

// awaitHolder runs until a node other than previous answers for the address. It returns nil if none
// does within the limit.
func (r *failoverRun) awaitHolder(previous *node, limit time.Duration) *node {
	for end := r.now + limit; r.now < end; r.pass(time.Millisecond) {
		if h := r.holder(); h != nil && h != previous {
			return h
		}
	}
	return nil
}

// event lets one random event happen, and returns when it is over.
func (r *failoverRun) event() {
	n := r.nodes[r.rnd.IntN(len(r.nodes))]
	length := r.between(50*time.Millisecond, []time.Duration{300 * time.Millisecond, 4 * time.Second}[r.rnd.IntN(2)])
	kinds := []string{
		"pauses", "pauses", "reloads", "restarts", "stops", "crashes", "dies", "freezes", "cut off", "cut from the mesh",
		"loses its vrrp process", "loses link:eth0", "stays dead",
	}
	kind := kinds[r.rnd.IntN(len(kinds))]
	needsInstance := kind == "reloads" || kind == "loses link:eth0"
	spareVoter := len(r.nodes) == 5 && !slices.ContainsFunc(r.nodes, func(n *node) bool { return !n.up })
	if !n.up || n.Witness && needsInstance || kind == "stays dead" && !spareVoter {
		return
	}
	r.met["before a failover: "+kind]++
	r.history = append(r.history, n.Name+" "+kind)
	if kind == "stops" && n != r.holder() {
		r.stopped, r.stoppedUnder = r.now, r.holder()
	}
	switch kind {
	case "pauses":
		n.pause(length, false)
	case "reloads":
		if err := r.Reload(n.Name, n.VRRP); err != nil {
			r.t.Fatal(err)
		}
		length = 0
	case "restarts":
		suffer(r.t, r.Cluster, n.Name+" restarts")
		r.restarted[n] = r.now
		length = restartTime
	case "loses its vrrp process":
		suffer(r.t, r.Cluster, n.Name+" "+kind)
		length = respawnTime
	case "stays dead":
		suffer(r.t, r.Cluster, n.Name+" dies")
	default:
		suffer(r.t, r.Cluster, fmt.Sprintf("%s %s for %v", n.Name, kind, length))
	}
	r.pass(length + time.Millisecond)
	if kind == "cut off" {
		r.outageEnd = r.now
	}
}

// bestBackup returns the running backup with the highest priority.
func (r *failoverRun) bestBackup() (best *node) {
	var highest uint8
	for _, n := range r.nodes {
		if n.Witness || n.process == nil {
			continue
		}
		if v, _ := n.process.speaker.Instance(n.process.ids[0]); v.State == vrrp.Backup && v.Priority > highest {
			best, highest = n, v.Priority
		}
	}
	return best
}

// othersCanVote reports whether the voters other than the holder are a majority, without those
// that are down or have just lost their promises.
func (r *failoverRun) othersCanVote(holder *node) bool {
	voters, voting := 0, 0
	for _, n := range r.nodes {
		if n.Observer {
			continue
		}
		voters++
		if n != holder && n.up && r.now > n.bootedAt+newVoters {
			voting++
		}
	}
	return voting > voters/2
}

// mayHaveOldPromise reports whether a voter has just restarted. It may then have a long promise to a
// holder that has since died, such as its own previous process.
func (r *failoverRun) mayHaveOldPromise(n *node) bool {
	return r.now-n.startedAt < lease.Promise(timing.LongDuration(time.Second))
}

// mayDelay is mayHaveOldPromise, and includes the longer promise to a process that has died just
// after its own `keepmesh restart` or a voter's stop.
func (r *failoverRun) mayDelay(n *node) bool {
	diedAfterRestart := r.restarted[n] != 0 && r.now-r.restarted[n] < lease.Promise(lease.MaxDuration)
	diedAfterStop := n == r.stoppedUnder && n.startedAt > r.stopped && r.now-r.stopped < lease.Promise(lease.MaxDuration)
	return r.mayHaveOldPromise(n) || diedAfterStop || diedAfterRestart && n.startedAt > r.restarted[n]+restartTime
}

// hasShortLease reports whether the holder's lease, and all that the voters have promised it, is as short as its speed.
func (r *failoverRun) hasShortLease(holder *node) bool {
	p := holder.process
	l, _ := p.speaker.Quorum.Lease(holder.clock(), p.ids[0])
	term, _ := p.speaker.Quorum.LeaseDuration(p.ids[0])
	return max(l.Reserved, lease.Promise(term)) <= r.scaled(reportedPromise)
}

// fail injects one fault that keeps the holder from serving, and returns its name.
func (r *failoverRun) fail(holder *node) string {
	kinds := []string{"dies", "dies", "freezes", "crashes", "cut off", "stops", "loses link:eth0", "receives nothing"}
	kind := kinds[r.rnd.IntN(len(kinds))]
	r.met["failovers: the holder "+kind]++
	if kind == "receives nothing" {
		r.log("-- %s %s", holder.Name, kind)
		block(r.nodes, []*node{holder}, 1, r.routes.lan, r.routes.mesh)
	} else {
		suffer(r.t, r.Cluster, holder.Name+" "+kind)
	}
	return kind
}

// followsOutage reports whether a node may have spent its ARP budget during an outage of its LAN. That
// can happen because the mesh has its own network.
func (r *failoverRun) followsOutage() bool { return r.now-r.outageEnd < time.Second+recoveryTime }

func (r *failoverRun) isReady(holder *node) bool {
	return r.othersCanVote(holder) && !r.followsOutage()
}

// round plays a history and a fault, and returns its finding, or "".
func (r *failoverRun) round() string {
	maxFailover := r.scaled(maxFailover)
	recoveryTime, forecastMargin := max(recoveryTime, r.scaled(recoveryTime)), r.scaled(forecastMargin)
	r.history = nil
	for range r.rnd.IntN(4) {
		r.event()
		r.pass(r.between(0, time.Second))
	}
	r.event()
	var holder *node
	for end := r.now + 20*time.Second; holder == nil || holder != r.holder() || !r.isReady(holder); {
		if holder = r.awaitHolder(nil, end-r.now); holder == nil {
			return fmt.Sprintf("nobody holds at %v, after %q", r.now, r.history)
		}
		r.pass(r.between(recoveryTime, []time.Duration{2 * recoveryTime, 3 * time.Second}[r.rnd.IntN(2)]))
		if r.heldSince(holder) > r.now-recoveryTime {
			holder = nil
		}
	}
	best, forecast, began := r.bestBackup(), r.forecast(holder), r.now
	excused := !r.hasShortLease(holder) && slices.ContainsFunc(r.nodes, r.mayDelay)
	if p := best.process; r.hasShortLease(holder) && p.speaker.Quorum.CannotInherit(p.ids[0]) {
		if isPreempted := r.awaitHolder(holder, recoveryTime) != nil; isPreempted {
			return "" // the preempting node has advertised last, and would take over
		}
		return fmt.Sprintf("wrong forecast that %s is no heir at %v, after %q", best.Name, began, r.history)
	}
	fault := r.fail(holder)
	successor := r.awaitHolder(holder, 10*time.Second)
	took := r.now - began
	r.pass(time.Second)
	what := fmt.Sprintf("%s %s at %v, after %q", holder.Name, fault, began, r.history)
	switch moves := r.movesSince(began, holder.Name); {
	case excused && took > maxFailover && took <= forecast:
		r.met["failovers that were forecast to be slow"]++
	case took > maxFailover:
		return fmt.Sprintf("slow failover of %v (forecast %v): %s", took, forecast, what)
	case successor != best:
		return fmt.Sprintf("wrong successor %s instead of %s: %s", successor.Name, best.Name, what)
	case moves != 1:
		return fmt.Sprintf("%d moves: %s", moves, what)
	case took > forecast+forecastMargin || forecast > maxFailover && !excused:
		return fmt.Sprintf("wrong forecast of %v for %v: %s", forecast, took, what)
	default:
		r.met["failovers"]++
	}
	for _, end := range []string{"all heals", "all thaws", "all starts", holder.Name + " regains link:eth0"} {
		suffer(r.t, r.Cluster, end)
	}
	if fault == "cut off" || fault == "receives nothing" {
		r.outageEnd = r.now
	}
	r.pass(r.between(time.Millisecond, 8*time.Second))
	return ""
}

// heldSince returns when the node last began to answer for the address.
func (r *failoverRun) heldSince(n *node) time.Duration {
	for _, x := range r.held.open[r.address] {
		if x.node == n {
			return x.from
		}
	}
	return r.now
}

// movesSince counts how often the address has passed to another node.
func (r *failoverRun) movesSince(began time.Duration, holder string) (moves int) {
	for _, x := range r.Tenures() {
		if x.Address == r.address && x.From > began && x.Node != holder {
			holder = x.Node
			moves++
		}
	}
	return moves
}

// searchFailovers performs one run and returns its finding, or "".
func searchFailovers(t testing.TB, s *scenario, seed uint64, watch observers) (found string) {
	t.Helper()
	r := newFailoverRun(t, s, seed, watch)
	defer r.Close()
	defer met.add(r.met)
	r.pass(newVoters + time.Second)
	round := r.round
	if s.imperfect {
		round = r.imperfectRound
	}
	for n := 0; n < failoverRounds && found == ""; n++ {
		found = round()
	}
	switch {
	case len(r.Forbidden()) > 0:
		return "two holders: " + r.Forbidden()[0].String()
	case len(r.twoPrimaries) > 0:
		return "two primaries: " + r.twoPrimaries[0]
	}
	return searchRecovery(t, r.Cluster, found)
}

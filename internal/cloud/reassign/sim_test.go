package reassign

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/internal/cloud/provider"
)

// tick is the resolution of simulated time.
const tick = 200 * time.Millisecond

// world has nodes that elect the holder of each instance as VRRP does, and a provider.
type world struct {
	*instance // the first instance, which most rules check

	rand      *rand.Rand
	now       time.Duration
	nodes     []*simNode
	all       []*instance
	cloud     cloud
	cut       map[[2]int]bool // pairs of nodes that cannot reach each other
	nopreempt bool
	trace     []string
	later     []job
	injectBug func(*Machine) // injects a bug into each Machine before it decides
}

type job struct {
	at time.Duration
	do func()
}

type simNode struct {
	id       int
	up       bool
	control  bool // its control process runs
	priority int
	life     int
	// silent has, by node, since when this one has not heard it.
	silent [3]time.Duration
	// hasClients means that client traffic arrives while the provider has the address here.
	hasClients bool
	checkFails bool // it is in FAULT
}

// instance is one address, with the provider faults that affect only this address.
type instance struct {
	address netip.Addr
	on      []*side // by node

	at        provider.Target
	past      []past        // earlier locations, for stale reads
	busy      time.Duration // when the running switch ends
	hangs     time.Duration // until then, moves get no response
	stays     bool          // the provider refuses to move this address
	breaks    int           // how many of the next moves fail after being accepted
	broken    map[int]bool  // nodes whose next read reports such a failure
	completed map[int]past  // completed moves, by requesting node

	dark      time.Duration // total time that the address was not assigned to a holder
	changes   int           // how often the address was reassigned
	writes    int
	terms     int // how often a node became the holder
	handbacks int // how often a holder yielded without the provider
}

// side is an instance on one node.
type side struct {
	machine *Machine
	holds   bool
	heard   time.Duration // when the last advert arrived
	wait    time.Duration // the time from the last advert to a takeover
	// reportsHolding has, by node, whether its last report to this one said that it holds.
	reportsHolding [3]bool
}

func target(id int) provider.Target { return [...]provider.Target{"eni-1", "eni-2", "eni-3"}[id] }

const foreignHost provider.Target = "eni-stranger"

// cloud is a provider with injectable faults.
type cloud struct {
	switches          time.Duration // how long a change takes
	stale             time.Duration
	down              bool
	ignores           bool         // it accepts moves, and never carries them out
	locked            bool         // it replies to every move with "try again"
	deaf              map[int]bool // nodes that do not reach it
	barred            map[int]bool // nodes that may only read
	mute              map[int]bool // nodes whose moves get neither effect nor response
	timesOut          [3]bool      // nodes whose moves have an unknown result while it is down
	errors            int          // per cent of calls that fail
	confirms          bool         // it reports a move that is not carried out
	halves            bool         // it unassigns an address before it assigns it
	reportsCompletion bool         // a move returns on completion, and the previous holder trusts that result for a while
	slow              *slowness    // if set, it decides about every move that reaches the provider
}

type past struct {
	at time.Duration
	to provider.Target
}

func newWorld(s uint64, nodes, instances int) *world {
	w := &world{rand: rand.New(rand.NewPCG(s, 24)), cut: map[[2]int]bool{}}
	w.cloud = cloud{switches: time.Second, deaf: map[int]bool{}, barred: map[int]bool{}, mute: map[int]bool{}}
	for k := range instances {
		i := &instance{address: netip.AddrFrom4([4]byte{10, 0, 1, byte(100 + k)}), broken: map[int]bool{}, completed: map[int]past{}}
		for range nodes {
			i.on = append(i.on, &side{})
		}
		w.all = append(w.all, i)
	}
	w.instance = w.all[0]
	for n := range nodes {
		x := &simNode{id: n, priority: 100 + 10*(nodes-n)}
		w.nodes = append(w.nodes, x)
		w.boot(x)
	}
	return w
}

func (w *world) boot(x *simNode) {
	w.wake(x)
	w.start(x)
}

// wake lets a node run, as a backup.
func (w *world) wake(x *simNode) {
	x.up = true
	for _, i := range w.all {
		i.on[x.id].heard, i.on[x.id].wait = w.now, w.down(x)
	}
}

func (w *world) die(x *simNode) {
	x.up = false
	x.life++
	for _, i := range w.all {
		i.on[x.id].holds = false
	}
}

// start starts the control process.
func (w *world) start(x *simNode) {
	x.life++
	x.control = true
	for _, i := range w.all {
		m := New(Config{Addresses: []netip.Addr{i.address}, Pace: 30 * time.Second, Steady: 3 * time.Second, Switch: switchTime})
		m.Self(target(x.id))
		m.Hold(w.now, i.on[x.id].holds, false)
		i.on[x.id].machine = m
	}
}

func (w *world) down(x *simNode) time.Duration {
	return 3*time.Second + time.Duration(256-x.priority)*time.Second/256
}

func (w *world) say(format string, args ...any) {
	w.trace = append(w.trace, fmt.Sprintf("%9.1f ", w.now.Seconds())+fmt.Sprintf(format, args...))
}

func (w *world) after(d time.Duration, do func()) { w.later = append(w.later, job{w.now + d, do}) }

func (w *world) hears(a, b *simNode) bool {
	return a.up && b.up && !w.cut[[2]int{min(a.id, b.id), max(a.id, b.id)}]
}

// elect is VRRP without preemption.
func (w *world) elect(i *instance) {
	due := func(x *simNode) time.Duration { return i.on[x.id].heard + i.on[x.id].wait }
	// Two nodes' timers may be less than a tick apart.
	for _, x := range slices.SortedStableFunc(slices.Values(w.nodes), func(a, b *simNode) int { return cmp.Compare(due(a), due(b)) }) {
		s := i.on[x.id]
		if !x.isHealthy() {
			s.heard = w.now
			continue
		}
		for _, o := range w.nodes {
			if o == x || !i.on[o.id].holds || !w.hears(x, o) {
				continue
			}
			if s.heard, s.wait = w.now, w.down(x); s.holds && o.priority > x.priority {
				w.hold(i, x, false)
			}
		}
		if !s.holds && w.now-s.heard >= s.wait {
			w.hold(i, x, true)
		}
	}
}

func (w *world) hold(i *instance, x *simNode, on bool) {
	s := i.on[x.id]
	if s.holds == on {
		return
	}
	s.holds, s.heard = on, w.now
	if on {
		i.terms++
	}
	w.say("node %d holds %s: %v", x.id+1, i.address, on)
	if x.control {
		s.machine.Hold(w.now, on, true)
	}
}

// resign makes the other nodes take over after their skew time.
func (w *world) resign(i *instance, x *simNode) {
	w.hold(i, x, false)
	for _, o := range w.nodes {
		if w.hears(x, o) {
			i.on[o.id].heard, i.on[o.id].wait = w.now, time.Duration(256-o.priority)*time.Second/256
		}
	}
	i.on[x.id].wait = w.down(x)
}

func (w *world) step() {
	w.now += tick
	for _, i := range w.all {
		w.elect(i)
	}
	for due := true; due; {
		due = false
		for n, j := range w.later {
			if j.at <= w.now {
				w.later = slices.Delete(w.later, n, n+1)
				j.do()
				due = true
				break
			}
		}
	}
	for _, i := range w.all {
		for _, x := range w.nodes {
			if x.up && x.control {
				w.run(i, x)
			}
		}
		if !w.isServed(i) {
			i.dark += tick
		}
	}
}

func (w *world) run(i *instance, x *simNode) {
	members := make([]Member, 0, len(w.nodes))
	m := i.on[x.id].machine
	alive := 1
	for _, o := range w.nodes {
		if o == x {
			continue
		}
		heard := w.hears(x, o) && o.control
		if heard {
			alive++
			x.silent[o.id] = 0
			i.on[x.id].reportsHolding[o.id] = i.on[o.id].holds
		} else if x.silent[o.id] == 0 {
			x.silent[o.id] = w.now
			m.Recheck(w.now)
		}
		if surveys := i.on[o.id].holds || (i.on[x.id].holds && !m.seen); heard && surveys {
			m.Confirm(i.on[o.id].machine.Confirmed())
		}
		able := w.reaches(o) && !w.cloud.barred[o.id]
		members = append(members, Member{
			Name: strconv.Itoa(o.id), Target: target(o.id), Heard: heard, SilentSince: x.silent[o.id], Holds: i.on[x.id].reportsHolding[o.id],
			Rank: o.priority, Ready: able, Healthy: !o.checkFails, Able: able && !o.checkFails, Better: o.priority > x.priority && !w.nopreempt,
		})
	}
	m.Members(members)
	standing := Apart
	if 2*alive > max(len(w.nodes), 2) {
		standing = InQuorum
	}
	m.Standing(w.now, standing)
	m.Confirms(w.cloud.confirms)
	if m.NeedsTraffic() && x.hasClients && i.at == target(x.id) {
		m.Served(w.now)
	}
	if m.IsBlind() && x.hasClients && i.at == target(x.id) {
		m.Confirm(Confirmation{At: target(x.id), When: w.now})
	}
	if w.injectBug != nil {
		w.injectBug(m)
	}
	for _, a := range m.Flush(w.now) {
		switch a := a.(type) {
		case *Move:
			i.writes++
			w.move(i, x, a)
		case *Read:
			w.read(i, x, a)
		case *Yield:
			w.say("node %d yields %s to %s", x.id+1, i.address, a.To)
			if !a.Planned {
				i.handbacks++
			}
			w.resign(i, x)
			nominee, _ := strconv.Atoi(a.To)
			if w.hears(x, w.nodes[nominee]) {
				i.on[nominee].wait = 0
				i.on[nominee].machine.Confirm(m.Confirmed())
			}
		case *Kept:
			w.say("node %d keeps %s: %v", x.id+1, i.address, a.Err)
		case *Stop:
		}
	}
}

// order makes x hand over all its addresses to another node, which gets the highest priority.
func (w *world) order(x, to *simNode) {
	for _, o := range w.nodes {
		to.priority = max(to.priority, o.priority+1)
	}
	for _, i := range w.all {
		if s := i.on[x.id]; x.up && x.control && s.holds && w.reaches(to) && !w.cloud.barred[to.id] {
			w.say("node %d is to give %s to %d: %v", x.id+1, i.address, to.id+1, s.machine.Give(w.now, &Member{Name: strconv.Itoa(to.id), Target: target(to.id)}))
		}
	}
}

func (w *world) reaches(x *simNode) bool {
	return x.up && x.control && !w.cloud.down && !w.cloud.deaf[x.id]
}

func (w *world) fails(x *simNode) error {
	if w.cloud.down || w.cloud.deaf[x.id] {
		return &provider.Error{Kind: provider.Unreached, Words: "no route to host"}
	}
	if w.rand.IntN(100) < w.cloud.errors {
		kinds := []provider.Kind{provider.Throttled, provider.Busy, provider.Expired, provider.Unreached}
		return &provider.Error{Kind: kinds[w.rand.IntN(len(kinds))], Pause: time.Duration(w.rand.IntN(10)) * time.Second}
	}
	return nil
}

func (w *world) answer(x *simNode, after time.Duration, do func()) {
	life := x.life
	w.after(after+tick+time.Duration(w.rand.IntN(5))*tick, func() {
		if x.control && x.life == life {
			do()
		}
	})
}

func (w *world) move(i *instance, x *simNode, a *Move) {
	err := w.fails(x)
	if err == nil && w.cloud.slow != nil {
		w.moveSlowly(i, x, a)
		return
	}
	w.moveAtOnce(i, x, a, err)
}

// moveAtOnce is move for a provider without a constant delay. err is set if the request has already failed.
func (w *world) moveAtOnce(i *instance, x *simNode, a *Move, err error) {
	if w.cloud.down && w.cloud.timesOut[x.id] {
		err = &provider.Error{Kind: provider.Uncertain, Words: "504"}
	}
	late := time.Duration(0)
	switch {
	case err != nil:
	case w.now < i.busy || w.cloud.locked:
		err = &provider.Error{Kind: provider.Busy, Words: "locked"}
	case w.cloud.barred[x.id]:
		err = &provider.Error{Kind: provider.Denied, Words: "only reads"}
	case w.cloud.mute[x.id]:
		err = &provider.Error{Kind: provider.Uncertain, Words: "no answer"}
	case i.stays && a.To != i.at:
		err = &provider.Error{Kind: provider.Refused, Words: "not this one"}
	case w.now < i.hangs: // until the caller times out
		late = min(i.hangs-w.now, time.Minute)
	}
	delete(i.completed, x.id)
	w.say("node %d moves %s to %s (%s): %v", x.id+1, i.address, a.To, a.Why, err)
	if err == nil && w.cloud.halves && a.To != i.at {
		w.assign(i, "")
		if w.rand.IntN(100) < w.cloud.errors {
			kinds := []provider.Kind{provider.Uncertain, provider.Throttled, provider.Busy}
			err = &provider.Error{Kind: kinds[w.rand.IntN(len(kinds))], Partly: w.rand.IntN(2) == 0, IsServerError: w.now/time.Second%2 == 0, Words: "it was taken away, and not assigned"}
			if e := provider.As(err, true); e.Kind != provider.Uncertain {
				e.Partly = true
			}
		}
	}
	if err == nil && !w.cloud.ignores {
		switch {
		case i.breaks > 0:
			i.breaks--
			w.after(w.cloud.switches, func() { i.broken[x.id] = true })
		case late > 0 && w.rand.IntN(2) == 0: // the move never happens
		case a.To != i.at:
			i.busy = w.now + late + w.cloud.switches
			w.after(late+w.cloud.switches, func() { w.assign(i, a.To) })
			if w.cloud.reportsCompletion && late == 0 {
				late = w.cloud.switches
				w.after(late, func() {
					if a.To != target(x.id) {
						i.completed[x.id] = past{w.now, a.To}
					}
				})
			}
		}
	}
	if err == nil {
		if late > 0 && !w.cloud.reportsCompletion || w.rand.IntN(100) < w.cloud.errors {
			err = &provider.Error{Kind: provider.Uncertain, IsServerError: w.now/time.Second%2 == 0, Words: "the answer was lost"}
		}
	}
	m := i.on[x.id].machine
	w.answer(x, late, func() { m.Moved(w.now, a.ID, err) })
}

func (w *world) assign(i *instance, to provider.Target) {
	i.past = append(i.past, past{w.now, i.at})
	i.at = to
	i.changes++
	w.say("the provider has %s at %q", i.address, to)
}

func (w *world) read(i *instance, x *simNode, a *Read) {
	err := w.fails(x)
	if !w.reaches(x) && slices.ContainsFunc(w.nodes, func(o *simNode) bool { return w.hears(x, o) && w.reaches(o) }) {
		err = nil // another node reads on its behalf
	}
	if err == nil && i.broken[x.id] {
		delete(i.broken, x.id)
		err = &provider.Error{Kind: provider.Refused, Undone: true, Words: "action_failed"}
	}
	p := provider.Place{Address: i.address, At: i.at, Known: true}
	if w.cloud.stale > 0 {
		seen := w.now - time.Duration(w.rand.Int64N(int64(w.cloud.stale)))
		for _, h := range i.past {
			if h.at > seen {
				p.At = h.to
				break
			}
		}
	}
	if done, said := i.completed[x.id]; said && w.now-done.at < 20*time.Second && p.At != done.to {
		p.At = done.to
	} else {
		delete(i.completed, x.id)
	}
	m := i.on[x.id].machine
	w.answer(x, 0, func() { m.Found(w.now, a.ID, []provider.Place{p}, err) })
}

func (w *world) until(t time.Duration) {
	for w.now < t {
		w.step()
	}
}

// settled checks that each address has exactly one holder and is assigned to it.
func (w *world) settled() error {
	for _, i := range w.all {
		var holders []int
		for _, x := range w.nodes {
			if x.up && i.on[x.id].holds {
				holders = append(holders, x.id)
			}
		}
		if len(holders) != 1 {
			return fmt.Errorf("nodes %v hold %s", holders, i.address)
		}
		if i.at != target(holders[0]) {
			return fmt.Errorf("node %d holds %s, and the provider has it at %q", holders[0]+1, i.address, i.at)
		}
	}
	return nil
}

// faults injects random faults at random intervals.
func (w *world) faults(until time.Duration) {
	x, o := w.nodes[w.rand.IntN(len(w.nodes))], w.nodes[w.rand.IntN(len(w.nodes))]
	i := w.all[w.rand.IntN(len(w.all))]
	lasts := time.Duration(w.rand.IntN(120)) * time.Second
	undo := func(what string, do func()) {
		w.say("%s for %s", what, lasts)
		w.after(lasts, func() { w.say("%s is over", what); do() })
	}
	switch w.rand.IntN(17) {
	case 0:
		if !slices.ContainsFunc(w.nodes, func(o *simNode) bool { return !o.up }) {
			w.die(x)
			undo(fmt.Sprintf("node %d is dead", x.id+1), func() { w.boot(x) })
		}
	case 1:
		if x.control {
			x.control = false
			undo(fmt.Sprintf("the control process of node %d is dead", x.id+1), func() {
				if !x.control && x.up {
					w.start(x)
				}
			})
		}
	case 2:
		w.cloud.down = true
		undo("no API", func() { w.cloud.down = false })
	case 3:
		w.cloud.deaf[x.id] = true
		undo(fmt.Sprintf("no API for node %d", x.id+1), func() { delete(w.cloud.deaf, x.id) })
	case 4:
		if o != x {
			k := [2]int{min(x.id, o.id), max(x.id, o.id)}
			w.cut[k] = true
			undo(fmt.Sprintf("no path between %d and %d", x.id+1, o.id+1), func() { delete(w.cut, k) })
		}
	case 5:
		w.cloud.switches = []time.Duration{0, time.Second, 10 * time.Second, time.Minute}[w.rand.IntN(4)]
	case 6:
		w.cloud.stale = time.Duration(w.rand.IntN(8)) * time.Second
	case 7:
		w.cloud.errors = w.rand.IntN(60)
	case 8:
		w.say("somebody moves it by the console")
		w.assign(i, []provider.Target{target(x.id), "", foreignHost}[w.rand.IntN(3)])
	case 9:
		w.cloud.halves = !w.cloud.halves
	case 10:
		i.breaks = 1 + w.rand.IntN(2)
	case 11:
		i.hangs = w.now + lasts
		w.say("moves of %s hang for %s", i.address, lasts)
	case 12:
		i.stays = true
		undo(i.address.String()+" cannot be moved", func() { i.stays = false })
	case 13:
		if o != x {
			w.order(x, o)
		}
	case 14:
		w.cloud.barred[x.id] = true
		undo(fmt.Sprintf("node %d may only read", x.id+1), func() { delete(w.cloud.barred, x.id) })
	case 15:
		w.cloud.mute[x.id] = true
		undo(fmt.Sprintf("moves of node %d get no answer", x.id+1), func() { delete(w.cloud.mute, x.id) })
	case 16:
		w.cloud.reportsCompletion = !w.cloud.reportsCompletion
	}
	if next := time.Duration(1+w.rand.IntN(60)) * time.Second; w.now+next < until {
		w.after(next, func() { w.faults(until) })
	}
}

// search injects faults for ten minutes, and gives the world ten more to recover.
func search(s uint64, injectBug func(*Machine)) (*world, error) {
	w := newWorld(s, 2+int(s%2), 1+int(s/2%3))
	w.injectBug = injectBug
	w.until(10 * time.Second)
	const bad = 10 * time.Minute
	w.faults(bad)
	w.until(bad + 2*time.Minute)
	w.cloud.errors, w.cloud.stale, w.cloud.switches = 0, 0, time.Second
	for _, i := range w.all {
		if i.breaks = 0; i.at == foreignHost {
			w.assign(i, "") // otherwise it may stay there
		}
	}
	w.until(bad + 12*time.Minute)
	if err := w.settled(); err != nil {
		return w, err
	}
	past := func() (n int) {
		for _, i := range w.all {
			n += i.changes + int(i.dark/tick)
		}
		return n
	}
	// A planned move that keeps failing is retried after at most an hour.
	for w.now < bad+2*time.Hour {
		before := past()
		if w.until(w.now + 8*time.Minute); past() == before {
			return w, nil
		}
	}
	return w, errors.New("the addresses do not stabilize")
}

func TestAddressConvergesOnItsHolder(t *testing.T) {
	for s := range searchSeeds(t, 1) {
		w, err := search(s, nil)
		if err != nil {
			t.Fatalf("seed %d: %v\n%s", s, err, strings.Join(w.trace, "\n"))
		}
		if *seed != 0 {
			t.Logf("seed %d:\n%s", s, strings.Join(w.trace, "\n"))
		}
	}
}

package lease

import (
	"container/heap"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab/slow"
	"github.com/keepmesh/keepmesh/vrrp"
)

// faults lists what a simulation does to the nodes, and which rule it breaks.
type faults struct {
	nodes  int
	loss   int           // per cent
	delay  time.Duration // at most
	far    time.Duration // the round trip to the last node
	skew   float64       // clocks run at 1±skew
	stalls time.Duration // the longest stall of a node
	kills  bool          // processes die; their addresses stay until the lease expires
	wipes  bool          // and their memory is lost
	moves  bool          // the set of voters changes
	quick  time.Duration // the short lease duration, which some nodes use
	urgent bool          // the groups have different short durations, which change
	// grace is how long a node keeps claiming a lease that has expired.
	grace time.Duration

	amnesia   bool // a voter without memory votes at once
	early     bool // the lease is released before the addresses are removed
	hastySets bool // sets follow each other without waiting
	forgetful bool // a voter that stops for a while extends no promise
}

// sim runs nodes on a simulated global time, each with its own clock.
type sim struct {
	faults
	t                    testing.TB
	rnd                  *rand.Rand
	now                  time.Duration // global time
	queue                events
	serial               int
	nodes                []*simNode
	held                 []exposure
	trace                []string
	violation            string
	won, denied, yielded int
	lost                 int

	set      Set
	known    map[NodeID]uint64
	agreedAt time.Duration
	agreed   uint64
}

type simNode struct {
	id     NodeID
	rate   float64
	boot   uint64
	memory Memory
	voter  *Voter
	holder *Holder
	busy   time.Duration // stalled until this time
	wants  map[ID][]Address
	has    map[ID]vrrp.Instant
	claims map[NodeID]bool // whether the last request of a node had any
}

// exposure is an interval of global time in which a node replies for an address.
type exposure struct {
	node        *simNode
	boot        uint64
	id          ID
	address     Address
	from, until time.Duration
}

type event struct {
	at     time.Duration
	serial int
	do     func()
}

type events []event

func (e events) Len() int { return len(e) }
func (e events) Less(a, b int) bool {
	return e[a].at < e[b].at || e[a].at == e[b].at && e[a].serial < e[b].serial
}
func (e events) Swap(a, b int) { e[a], e[b] = e[b], e[a] }
func (e *events) Push(x any)   { *e = append(*e, x.(event)) }
func (e *events) Pop() any {
	last := (*e)[len(*e)-1]
	*e = (*e)[:len(*e)-1]
	return last
}

func (s *sim) after(d time.Duration, do func()) {
	s.serial++
	heap.Push(&s.queue, event{s.now + d, s.serial, do})
}

func (s *sim) upTo(d time.Duration) time.Duration { return time.Duration(s.rnd.Int64N(int64(d) + 1)) }

func (s *sim) note(format string, a ...any) {
	s.trace = append(s.trace, fmt.Sprintf("%8.3f ", s.now.Seconds())+fmt.Sprintf(format, a...))
}

// clock returns the node's own time, which does not start at zero.
func (s *sim) clock(n *simNode) vrrp.Instant {
	return vrrp.Instant(float64(s.now)*n.rate) + vrrp.Instant(time.Hour)
}

// real converts a time on the node's clock to global time.
func (s *sim) real(n *simNode, at vrrp.Instant) time.Duration {
	return time.Duration(float64(at-vrrp.Instant(time.Hour)) / n.rate)
}

func newSim(t testing.TB, seed uint64, f faults) *sim {
	s := &sim{faults: f, t: t, rnd: rand.New(rand.NewPCG(seed, 1)), known: map[NodeID]uint64{}}
	s.set.Version = 1
	for n := range f.nodes {
		node := &simNode{id: NodeID{byte(n + 1)}, rate: 1 + f.skew*(2*s.rnd.Float64()-1), memory: make(Memory, MemoryWords)}
		if f.skew > 0 && s.rnd.IntN(2) == 0 {
			node.rate = 1 + f.skew*float64(1-2*(n%2)) // the worst case
		}
		s.nodes = append(s.nodes, node)
		if n < 3 || !f.moves {
			s.set.Voters = append(s.set.Voters, node.id)
		}
	}
	for _, n := range s.nodes {
		s.boot(n)
	}
	return s
}

func (s *sim) boot(n *simNode) {
	n.boot++
	n.voter = NewVoter(n.memory, 7, s.clock(n))
	if s.amnesia {
		n.memory[atSilent] = 0
	}
	n.holder = NewHolder(n.boot)
	n.holder.SetDuration(2500 * time.Millisecond)
	if s.rnd.IntN(4) > 0 {
		s.hurry(n)
	}
	n.has, n.claims = map[ID]vrrp.Instant{}, map[NodeID]bool{}
	n.wants = map[ID][]Address{}
	s.sendVoters(n)
	s.after(s.upTo(time.Second), func() { s.timer(n, n.boot) })
}

// hurry gives a node's groups their short lease durations.
func (s *sim) hurry(n *simNode) {
	terms := map[ID]time.Duration{0: s.quick, 10: s.quick}
	if s.urgent {
		terms[0], terms[10] = s.quick*time.Duration(s.rnd.IntN(3)), s.quick*time.Duration(s.rnd.IntN(3))
	}
	n.holder.SetGroupDurations(n.id, terms)
}

// sendVoters gives a node the set of voters that the cluster has agreed on.
func (s *sim) sendVoters(n *simNode) {
	n.voter.Heard(s.set.Version)
	n.holder.SetVoters(s.set.Version, s.set.Voters)
	s.known[n.id] = s.set.Version
}

// addressesOf returns a group's addresses. They differ between nodes, as during a configuration
// change.
func addressesOf(n *simNode, id ID) []Address {
	if n.id[0]%2 == 0 {
		return []Address{Address(id), Address(id + 1)}
	}
	return []Address{Address(id + 1), Address(id + 2)}
}

// timer makes a node claim or release a group.
func (s *sim) timer(n *simNode, boot uint64) {
	if n.boot != boot {
		return
	}
	if s.busy(n, func() { s.timer(n, boot) }) {
		return
	}
	id := ID(10 * s.rnd.IntN(2))
	if _, ok := n.has[id]; ok && s.rnd.IntN(4) == 0 {
		s.release(n, id)
	} else if !n.holder.Has(id) {
		var epoch uint64
		for _, a := range addressesOf(n, id) {
			epoch = max(epoch, n.voter.Epoch(a)+1)
		}
		n.holder.Claim(s.clock(n), id, addressesOf(n, id), epoch, 0, false)
	}
	if len(n.has) > 0 && s.rnd.IntN(4) == 0 {
		n.holder.Prolong()
	}
	if s.urgent && s.rnd.IntN(4) == 0 {
		s.hurry(n)
	}
	s.flush(n)
	s.after(s.upTo(2*time.Second), func() { s.timer(n, boot) })
}

// busy postpones an action while the node is stalled, and may start a stall.
func (s *sim) busy(n *simNode, again func()) bool {
	if s.now >= n.busy && s.stalls > 0 && s.rnd.IntN(200) == 0 {
		n.busy = s.now + s.upTo(s.stalls)
	}
	if s.now < n.busy {
		s.after(n.busy-s.now, again)
		return true
	}
	return false
}

// release removes the addresses and then releases the lease.
func (s *sim) release(n *simNode, id ID) {
	if !s.early {
		s.close(n, id)
	}
	delete(n.has, id)
	n.holder.Release(s.clock(n), id)
	s.note("%d gives up %d", n.id[0], id)
}

func (s *sim) close(n *simNode, id ID) {
	for i := range s.held {
		if x := &s.held[i]; x.node == n && x.boot == n.boot && x.id == id {
			x.until = min(x.until, s.now)
		}
	}
}

func (s *sim) flush(n *simNode) {
	now := s.clock(n)
	for id, until := range n.has {
		if until.Add(s.grace) <= now {
			s.release(n, id)
		}
	}
	for _, a := range slices.Clone(n.holder.Flush(now)) {
		switch a := a.(type) {
		case *Ask:
			s.send(n, a)
		case *Won:
			if !a.New && n.has[a.ID] == 0 {
				continue
			}
			s.won++
			n.has[a.ID] = a.Until
			s.open(n, a)
		case *Renewed:
			for id := range n.has {
				if n.has[id] = a.Until; n.holder.Urgent(id) {
					n.has[id] = a.Urgent
				}
				s.open(n, &Won{ID: id, Until: n.has[id]})
			}
		case *Lost:
			s.lost++
			s.close(n, a.ID)
			delete(n.has, a.ID)
		case *Denied:
			s.denied++
		case *RequestHandover:
		}
	}
	s.checkTracker(n)
	if at := n.holder.Deadline(); at != 0 {
		boot := n.boot
		var wake func()
		wake = func() {
			if n.boot == boot && !s.busy(n, wake) && n.holder.Deadline() != 0 && n.holder.Deadline() <= s.clock(n) {
				s.flush(n)
			}
		}
		s.after(max(s.real(n, at)-s.now, 0)+time.Microsecond, wake)
	}
}

// checkTracker fails if the Holder has reported more than its Tracker allows.
func (s *sim) checkTracker(n *simNode) {
	for _, e := range n.holder.groups {
		if allowed := n.holder.capLease(e, n.has[e.id]); n.has[e.id] > max(allowed, s.clock(n)) {
			s.t.Fatalf("node %d uses group %d for %v longer than its Tracker allows", n.id[0], e.id, n.has[e.id].Sub(allowed))
		}
	}
}

// open exposes the addresses up to the instant at which the kernel silences them.
func (s *sim) open(n *simNode, a *Won) {
	s.close(n, a.ID)
	for _, address := range addressesOf(n, a.ID) {
		x := exposure{n, n.boot, a.ID, address, s.now, s.real(n, a.Until)}
		for _, y := range s.held {
			if y.node != n && y.address == address && y.from < x.until && x.from < y.until && y.until > s.now {
				s.violation = fmt.Sprintf("%d and %d have address %d", n.id[0], y.node.id[0], address)
				s.note("!! %s", s.violation)
			}
		}
		s.held = append(s.held, x)
	}
	s.held = slices.DeleteFunc(s.held, func(x exposure) bool { return x.until < s.now-time.Minute })
	if a.New {
		s.note("%d has %d, epoch %d, until %.3f", n.id[0], a.ID, a.Epoch, s.real(n, a.Until).Seconds())
	}
}

// send carries a request to a voter and the answer back.
func (s *sim) send(n *simNode, a *Ask) {
	to := s.nodes[a.To[0]-1]
	boot, request := n.boot, a.Request
	if to == n {
		s.ask(n, boot, to, &request, 0)
		return
	}
	for range 1 + s.rnd.IntN(10)/9 {
		if s.rnd.IntN(100) >= s.loss {
			way := time.Duration(0)
			if last := s.nodes[len(s.nodes)-1]; n == last || to == last {
				way = s.far / 2
			}
			s.after(way+s.late(), func() { s.ask(n, boot, to, &request, way+s.late()) })
		}
	}
}

// late returns a random network delay, which is usually short.
func (s *sim) late() time.Duration {
	if s.rnd.IntN(4) > 0 {
		return s.upTo(time.Millisecond)
	}
	return s.upTo(s.delay)
}

func (s *sim) ask(n *simNode, boot uint64, to *simNode, r *Request, back time.Duration) {
	if n != to && s.busy(to, func() { s.ask(n, boot, to, r, back) }) {
		return
	}
	if n != to && len(to.holder.Yield(s.clock(to), to.id, n.id, r.Claims)) > 0 {
		s.yielded++
		s.flush(to)
	}
	answer, ok := to.voter.Answer(s.clock(to), n.id, r)
	answer.Consent = Agrees
	if ok {
		to.claims[n.id] = len(r.Claims) > 0
	}
	if !ok || n != to && s.rnd.IntN(100) < s.loss {
		return
	}
	s.answer(n, boot, to, &answer, back)
}

func (s *sim) answer(n *simNode, boot uint64, from *simNode, a *Answer, way time.Duration) {
	var arrive func()
	arrive = func() {
		if n.boot == boot && !s.busy(n, arrive) {
			n.holder.Answered(s.clock(n), from.id, a)
			s.flush(n)
		}
	}
	s.after(way, arrive)
}

// leave has a voter announce that it stops for a while.
func (s *sim) leave(n *simNode) {
	for _, to := range s.nodes {
		if to == n || n.claims[to.id] {
			continue
		}
		before := slices.Clone(n.memory)
		a, ok := n.voter.Leave(s.clock(n), to.id, to.boot)
		if s.forgetful {
			copy(n.memory, before)
		}
		if ok {
			s.answer(to, to.boot, n, &a, s.late())
		}
	}
}

// harm kills a process, or changes the set of voters.
func (s *sim) harm() {
	n := s.nodes[s.rnd.IntN(len(s.nodes))]
	if s.kills {
		if s.rnd.IntN(2) == 0 {
			s.leave(n)
		}
		if s.wipes && s.rnd.IntN(2) == 0 {
			n.memory = make(Memory, MemoryWords)
			s.note("%d loses its memory", n.id[0])
		}
		s.note("%d starts again", n.id[0])
		s.boot(n)
	}
	if s.moves {
		s.move()
	}
	s.after(s.upTo(4*time.Second), s.harm)
}

// move advances the set of voters by one step if that is allowed, and notifies some nodes.
func (s *sim) move() {
	for _, n := range s.nodes {
		if s.rnd.IntN(2) == 0 {
			s.sendVoters(n)
		}
	}
	heard := 0
	for _, id := range s.set.Voters {
		if s.known[id] >= s.set.Version {
			heard++
		}
	}
	if s.agreed != s.set.Version && heard > len(s.set.Voters)/2 {
		s.agreed, s.agreedAt = s.set.Version, s.now
	}
	// The leader's clock may be the fastest.
	wait := time.Duration(float64(Promise(MaxDuration)) * (1 + s.skew))
	if !s.hastySets && (s.agreed != s.set.Version || s.now-s.agreedAt < wait) {
		return
	}
	var wanted []NodeID
	for _, n := range s.nodes {
		if s.rnd.IntN(2) == 0 {
			wanted = append(wanted, n.id)
		}
	}
	if next, ok := s.set.Next(wanted); ok {
		s.set = next
		s.note("voters %d: %v", next.Version, len(next.Voters))
	}
}

func (s *sim) run(length time.Duration) {
	s.after(s.upTo(8*time.Second), s.harm)
	for len(s.queue) > 0 && s.now < length && s.violation == "" {
		e := heap.Pop(&s.queue).(event)
		s.now = e.at
		e.do()
	}
}

var hostile = map[string]faults{
	"quiet":        {nodes: 3, delay: time.Millisecond},
	"lossy":        {nodes: 3, loss: 30, delay: 3 * time.Second, skew: 0.083},
	"far":          {nodes: 3, far: 250 * time.Millisecond, loss: 10, delay: 100 * time.Millisecond, skew: 0.083, kills: true},
	"stalls":       {nodes: 3, loss: 10, delay: time.Second, skew: 0.083, stalls: 6 * time.Second},
	"deaths":       {nodes: 3, loss: 10, delay: time.Second, skew: 0.05, kills: true},
	"lost memory":  {nodes: 3, loss: 10, delay: time.Second, skew: 0.083, kills: true, wipes: true, stalls: time.Second},
	"five":         {nodes: 5, loss: 10, delay: 2 * time.Second, skew: 0.083, kills: true, wipes: true, stalls: 4 * time.Second},
	"other voters": {nodes: 5, loss: 10, delay: 2 * time.Second, skew: 0.083, kills: true, stalls: 3 * time.Second, moves: true},
}

// No two nodes ever have the same address, whatever happens.
func TestNoAddressHasTwoHolders(t *testing.T) {
	seeds := uint64(40)
	if testing.Short() || !slow.Requested() {
		seeds = 4
	}
	quick := map[string]faults{}
	for name, f := range hostile {
		f.quick, f.grace = 300*time.Millisecond, 2200*time.Millisecond
		quick[name+", quick"] = f
		f.urgent = true
		quick[name+", urgent"] = f
	}
	maps.Copy(quick, hostile)
	for name, f := range quick {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			won, seeds := 0, seeds
			if f.urgent {
				seeds /= 4 // internal/sim also searches these
			}
			for seed := range seeds {
				s := newSim(t, seed, f)
				s.run(2 * time.Minute)
				won += s.won
				if s.violation != "" {
					t.Fatalf("seed %d: %s\n%s", seed, s.violation, strings.Join(s.trace, "\n"))
				}
			}
			if won < int(seeds)*10 {
				t.Errorf("only %d leases were won in %d runs, so nothing was tested", won, seeds)
			}
		})
	}
}

// If one of three voters is down, a claim waits for the other one, however far away it is.
func TestFarVoterIsWaitedFor(t *testing.T) {
	for _, far := range []time.Duration{0, 100 * time.Millisecond, 150 * time.Millisecond, 250 * time.Millisecond} {
		s := newSim(t, 1, faults{nodes: 3, far: far, delay: time.Millisecond})
		s.nodes[1].busy = time.Hour
		s.run(time.Minute)
		if s.violation != "" || s.won < 10 || s.denied > s.won {
			t.Errorf("%v away: %d claims were won and %d denied %s", far, s.won, s.denied, s.violation)
		}
	}
}

// The simulation finds two holders if any rule is broken.
func TestBrokenRulesMakeTwoHolders(t *testing.T) {
	slow.Test(t)
	for name, change := range map[string]func(*faults){
		"clocks too far apart":                func(f *faults) { f.skew = 0.2 },
		"voting without memory":               func(f *faults) { f.amnesia = true },
		"lease released before the addresses": func(f *faults) { f.early = true },
		"leaving without storing the extension": func(f *faults) {
			f.forgetful, f.wipes, f.stalls, f.quick, f.grace = true, false, 0, 300*time.Millisecond, 2200*time.Millisecond
		},
		"sets without a pause": func(f *faults) { f.hastySets, f.wipes = true, false },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := hostile["lost memory"]
			if strings.HasPrefix(name, "sets") {
				f = hostile["other voters"]
			}
			change(&f)
			for seed := range uint64(3000) {
				s := newSim(t, seed, f)
				if s.run(2 * time.Minute); s.violation != "" {
					return
				}
			}
			t.Error("no run had two holders")
		})
	}
}

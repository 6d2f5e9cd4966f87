package cloud

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/cloud/provider"
	"github.com/keepmesh/keepmesh/internal/fencing/lease"
	"github.com/keepmesh/keepmesh/internal/script"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/lab/slow"
	"github.com/keepmesh/keepmesh/mesh"
	"github.com/keepmesh/keepmesh/vrrp"
)

// The leased groups of a fencedWorld, and the address of the cloud's group.
const (
	cloudGroup, slowGroup lease.ID      = 0, 1
	cloudAddress          lease.Address = 1
)

// fencedWorld is three voters with real leases on a faulty network. Two of them run a Service, and
// compete for an address at a faulty provider.
type fencedWorld struct {
	t     *testing.T
	began time.Time

	mu       sync.Mutex
	random   *rand.Rand
	nodes    []*fencedNode
	inFlight []datagram
	isFaulty bool
	loss     float64
	delay    time.Duration
	deaf     int // the index of the node that receives nothing, or -1
	mute     int // the index of the node that sends nothing, or -1
	assigned provider.Target
	writes   int
}

type datagram struct {
	due     time.Time
	deliver func()
}

// fencedNode is a voter, and the vrrp process and provider client of a Service.
type fencedNode struct {
	*node
	w       *fencedWorld
	index   int
	voter   *lease.Voter
	holder  *lease.Holder
	service *Service // nil on the node that only votes

	isMaster     bool
	since        time.Time
	stay         vrrp.Instant // when an expired lease is lost
	claimAfter   time.Time
	resignations int
	hasSlowGroup bool // it also holds a group with long leases, which makes the cloud's group urgent
}

func (w *fencedWorld) now() vrrp.Instant { return vrrp.Instant(time.Since(w.began) + time.Hour) }

func (w *fencedWorld) upTo(d time.Duration) time.Duration {
	return time.Duration(w.random.Int64N(int64(d) + 1))
}

func (w *fencedWorld) send(from, to int, deliver func()) {
	switch {
	case from == to:
		w.inFlight = append(w.inFlight, datagram{time.Now(), deliver})
	case from != w.mute && to != w.deaf && w.random.Float64() >= w.loss:
		w.inFlight = append(w.inFlight, datagram{time.Now().Add(w.upTo(w.delay)), deliver})
	}
}

// step delivers the datagrams that are due, and lets each node act.
func (w *fencedWorld) step() {
	due := w.inFlight
	w.inFlight = nil
	for _, d := range due {
		if d.due.After(time.Now()) {
			w.inFlight = append(w.inFlight, d)
		} else {
			d.deliver()
		}
	}
	for _, n := range w.nodes[:2] {
		n.step()
	}
}

func (n *fencedNode) id() lease.NodeID        { return lease.NodeID{byte(n.index + 1)} }
func (n *fencedNode) target() provider.Target { return provider.Target(fmt.Sprint("eni-", n.index)) }

func (n *fencedNode) step() {
	now := n.w.now()
	if n.isMaster && now > n.stay {
		n.release()
	}
	if !n.holder.Has(cloudGroup) && time.Now().After(n.claimAfter) {
		n.holder.Claim(now, cloudGroup, []lease.Address{cloudAddress}, n.voter.Epoch(cloudAddress)+1, uint8(100+n.index), false)
	}
	if n.hasSlowGroup && !n.holder.Has(slowGroup) {
		n.holder.Claim(now, slowGroup, []lease.Address{lease.Address(10 + n.index)}, 1, 100, false)
	}
	for _, action := range n.holder.Flush(now) {
		switch a := action.(type) {
		case *lease.Ask:
			n.ask(n.w.nodes[a.To[0]-1], a.Request)
		case *lease.Won:
			if a.ID == cloudGroup {
				n.stay = a.Stay
				n.setMaster(true)
			}
		case *lease.Lost:
			if a.ID == cloudGroup {
				n.release()
			}
		case *lease.Denied:
			if a.ID == cloudGroup && !a.Kept {
				n.claimAfter = time.Now().Add(a.Retry)
			}
		}
	}
}

func (n *fencedNode) ask(to *fencedNode, r lease.Request) {
	n.w.send(n.index, to.index, func() {
		if answer, ok := to.voter.Answer(n.w.now(), n.id(), &r); ok {
			answer.Consent = lease.Agrees
			n.w.send(to.index, n.index, func() { n.holder.Answered(n.w.now(), to.id(), &answer) })
		}
	})
}

func (n *fencedNode) release() {
	n.holder.Release(n.w.now(), cloudGroup)
	n.claimAfter = time.Now().Add(time.Second)
	n.setMaster(false)
}

func (n *fencedNode) setMaster(isMaster bool) {
	if isMaster == n.isMaster {
		return
	}
	n.isMaster, n.since = isMaster, time.Now()
	var late time.Duration // the Service may learn of a change only after a stall
	if n.w.isFaulty && n.w.random.IntN(2) == 0 {
		late = n.w.upTo(4 * time.Second)
	}
	n.w.inFlight = append(n.w.inFlight, datagram{time.Now().Add(late), func() {
		snap := n.snapshot()
		n.change(func() { n.snap = snap })
	}})
}

func (n *fencedNode) snapshot() ipc.Snapshot {
	i := ipc.InstanceStatus{Name: "VI_1", State: "BACKUP", Since: n.since, Effective: 100, PromisedMS: -1}
	if n.isMaster {
		i.State = "MASTER"
	}
	if won, whole := n.holder.FullyHeld(n.w.now(), cloudGroup); whole {
		i.PromisedMS = won.KeptUntil().Sub(n.w.now()).Milliseconds()
	}
	return ipc.Snapshot{At: time.Now(), Instances: []ipc.InstanceStatus{i}}
}

// prolong is Settings.Prolong. Its reply is sometimes late.
func (n *fencedNode) prolong(ctx context.Context, _ ...string) (ipc.Snapshot, error) {
	w := n.w
	w.mu.Lock()
	if n.isMaster {
		n.holder.ProlongGroup(cloudGroup)
		n.step()
	}
	snap := n.snapshot()
	var late time.Duration
	if w.isFaulty && w.random.IntN(10) == 0 {
		late = w.upTo(time.Second)
	}
	w.mu.Unlock()
	time.Sleep(late)
	return snap, ctx.Err()
}

func (n *fencedNode) Adjust(_ context.Context, _ host.Source, _ host.OverrideFunc, r host.Resignation) error {
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	if len(r.Instances) > 0 && n.isMaster {
		n.release()
		n.resignations++
	}
	return nil
}

func (n *fencedNode) Self(context.Context) (provider.Target, error) { return n.target(), nil }

func (n *fencedNode) Read(context.Context, []netip.Addr) ([]provider.Place, error) {
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	return []provider.Place{{Address: outVIP, At: n.w.assigned, Known: true}}, nil
}

// checkLease fails the test unless a majority of the voters has promised the address to this node.
func (n *fencedNode) checkLease(moment string) {
	promises := 0
	for _, other := range n.w.nodes {
		if owner, _, ok := other.voter.Owner(n.w.now(), cloudAddress); ok && owner == n.id() {
			promises++
		}
	}
	if promises < 2 {
		n.w.t.Errorf("after %s, a write of node %d %s with the promises of %d voters", time.Since(n.w.began), n.index, moment, promises)
	}
}

// Move may be slow, get lost, or take effect after its caller has given up.
func (n *fencedNode) Move(ctx context.Context, _ []netip.Addr, to provider.Target) error {
	w := n.w
	w.mu.Lock()
	defer w.mu.Unlock()
	if ctx.Err() != nil {
		return &provider.Error{Kind: provider.Unreached, Words: "it was not sent"}
	}
	n.checkLease("starts")
	w.writes++
	resignations := n.resignations
	arrival, reply := 100*time.Millisecond, 200*time.Millisecond
	if w.isFaulty {
		arrival = []time.Duration{arrival, w.upTo(3 * time.Second), w.upTo(10 * time.Second), time.Hour}[w.random.IntN(4)]
		reply = arrival + []time.Duration{0, w.upTo(3 * time.Second), time.Hour}[w.random.IntN(3)]
	}
	w.inFlight = append(w.inFlight, datagram{time.Now().Add(arrival), func() { w.assigned = to }})
	w.mu.Unlock()
	select {
	case <-ctx.Done():
	case <-time.After(reply):
	}
	w.mu.Lock()
	if n.resignations == resignations {
		n.checkLease("ends")
	}
	return ctx.Err()
}

func newFencedWorld(t *testing.T, seed uint64) *fencedWorld {
	w := &fencedWorld{t: t, began: time.Now(), random: rand.New(rand.NewPCG(seed, 0)), deaf: -1, mute: -1}
	short := []time.Duration{300 * time.Millisecond, 150 * time.Millisecond, 800 * time.Millisecond}[seed%3]
	hasSlowGroup, usesProgram := seed%2 == 0, seed%4 >= 2
	for k := range 3 {
		n := &fencedNode{node: &node{news: make(chan struct{}), alarms: map[string]string{}}, w: w, index: k, holder: lease.NewHolder(uint64(k + 1))}
		n.voter = lease.NewVoter(make(lease.Memory, lease.MemoryWords), 1, 1)
		n.voter.Heard(1)
		n.holder.SetVoters(1, []lease.NodeID{{1}, {2}, {3}})
		n.holder.SetDuration(2500 * time.Millisecond)
		durations := map[lease.ID]time.Duration{cloudGroup: short}
		n.hasSlowGroup = hasSlowGroup
		if hasSlowGroup {
			durations[slowGroup] = 0
		}
		n.holder.SetGroupDurations(n.id(), durations)
		n.snap = n.snapshot()
		w.nodes = append(w.nodes, n)
	}
	for k, n := range w.nodes[:2] {
		n.members = []mesh.Node{{Name: fmt.Sprint("lb", 1-k), Status: mesh.Alive, Digest: mesh.Digest{
			Instances: []mesh.Instance{{Name: "VI_1", Interface: "eth0", State: "BACKUP", Effective: 100}},
			Wire:      mesh.Wire{Cloud: []mesh.CloudEnd{{Provider: "aws", Interface: "eth0", Target: string(w.nodes[1-k].target()), Ready: true}}},
		}}}
		i := Instance{Instance: "VI_1", Provider: "aws", Interface: "eth0", Addresses: []netip.Addr{outVIP}, Quorum: true}
		if usesProgram {
			i.Command = &script.Command{}
		}
		n.service = New(n, Settings{Last: n.last, Arrives: n.arrives, Prolong: n.prolong, Open: func(*Instance) (provider.Provider, error) { return n, nil }})
		n.service.Apply(fmt.Sprint("lb", k), []Instance{i})
	}
	return w
}

func (w *fencedWorld) run(d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(5 * time.Millisecond) {
		w.mu.Lock()
		w.step()
		w.mu.Unlock()
	}
}

// disturb replaces the fault of the network, and may start a planned move. It returns how long that lasts.
func (w *fencedWorld) disturb(ctx context.Context, moves *sync.WaitGroup) time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.heal()
	w.isFaulty = true
	holder := max(slices.IndexFunc(w.nodes, func(n *fencedNode) bool { return n.isMaster }), 0)
	switch w.random.IntN(7) {
	case 0, 1:
		w.deaf, w.mute = holder, holder
	case 2:
		w.deaf = holder
	case 3:
		w.mute = holder
	case 4:
		w.loss, w.delay = 0.3, w.upTo(400*time.Millisecond)
	}
	if w.random.IntN(3) == 0 {
		moves.Go(func() { _ = w.nodes[holder].service.Give(ctx, []string{"VI_1"}, "") }) // it may fail
	}
	return w.upTo([]time.Duration{time.Second, 10 * time.Second}[w.random.IntN(2)])
}

func (w *fencedWorld) heal() {
	w.isFaulty = false
	w.deaf, w.mute = -1, -1
	w.loss, w.delay = 0, 0
}

// With short leases, a lease must cover each write from its start to its end, and the last holder
// must get the address.
func TestSearchForWritesWithoutALease(t *testing.T) {
	seeds := uint64(4)
	if slow.Requested() {
		seeds = 48
	}
	writes := 0
	for seed := range seeds {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { writes += searchWrites(t, seed) })
		})
	}
	t.Logf("%d writes", writes)
}

func searchWrites(t *testing.T, seed uint64) (writes int) {
	w := newFencedWorld(t, seed)
	ctx, cancel := context.WithCancel(t.Context())
	var moves sync.WaitGroup
	for range 25 {
		w.run(w.disturb(ctx, &moves))
	}
	cancel()
	w.mu.Lock()
	w.heal()
	w.mu.Unlock()
	w.run(15 * time.Second) // for late writes to arrive
	w.mu.Lock()
	w.assigned = "" // so that the holder needs another write
	w.mu.Unlock()
	isServed := func() bool {
		w.mu.Lock()
		defer w.mu.Unlock()
		return slices.ContainsFunc(w.nodes, func(n *fencedNode) bool { return n.isMaster && w.assigned == n.target() })
	}
	for end := time.Now().Add(5 * time.Minute); !isServed() && time.Now().Before(end); {
		w.run(time.Second)
	}
	if !isServed() {
		t.Error("the holder did not get the address after the last fault")
	}
	for _, n := range w.nodes[:2] {
		n.service.Close()
	}
	moves.Wait()
	time.Sleep(time.Minute) // for late replies of the vrrp process
	return w.writes
}

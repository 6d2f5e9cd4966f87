package e2e

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/lab"
)

// access is one read or write of the register.
type access struct {
	write bool
	value string
}

// register is the model of a cluster key: a read returns the last write. A write with an unknown
// outcome may have taken effect at any later time.
var register = porcupine.Model{
	Init: func() any { return "" },
	Step: func(state, input, output any) (bool, any) {
		if in := input.(access); in.write {
			return true, in.value
		}
		return output.(string) == state.(string), state
	},
}

// history records the clients' operations on one key.
type history struct {
	key   string
	mu    sync.Mutex
	began time.Time
	ops   []porcupine.Operation
}

func (h *history) add(client int, call time.Duration, in access, out string, known bool) {
	end := time.Since(h.began)
	if !known {
		end = math.MaxInt64
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.ops = append(h.ops, porcupine.Operation{ClientId: client, Input: in, Call: int64(call), Output: out, Return: int64(end)})
}

// use reads and writes through random nodes until the context is done.
func (h *history) use(ctx context.Context, id int, places *places, rnd *rand.Rand) {
	for n := 0; ctx.Err() == nil; n++ {
		c := client.New(places.any(rnd))
		call := time.Since(h.began)
		if rnd.IntN(2) == 0 {
			value := fmt.Sprintf("%d.%d", id, n)
			_, err := c.Put(ctx, h.key, []byte(value))
			if err == nil || !nothingDone(err) {
				h.add(id, call, access{true, value}, "", err == nil)
			}
		} else if v, err := c.Get(ctx, h.key, true); err == nil {
			h.add(id, call, access{}, v.Value, true)
		}
		select {
		case <-ctx.Done():
		case <-time.After(time.Duration(200+rnd.IntN(400)) * time.Millisecond):
		}
	}
}

// nothingDone reports whether the error proves that a write had no effect.
func nothingDone(err error) bool {
	for _, text := range []string{"no leader", "no quorum", "no daemon answers", "clustering is off on this node", "clustering is still starting", "is not in a cluster"} {
		if strings.Contains(err.Error(), text) {
			return true
		}
	}
	return false
}

// judge fails the test if the history is not linearizable. To verify the checker, it then appends a
// stale read of the empty register, which must be rejected.
func (h *history) judge(t *testing.T) {
	t.Helper()
	writes := 0
	for _, op := range h.ops {
		if op.Input.(access).write {
			writes++
		}
	}
	t.Logf("%s: %d accesses, %d of them writes", h.key, len(h.ops), writes)
	if writes < 5 || len(h.ops) < 10 {
		t.Errorf("%d accesses, %d of them writes, are too few", len(h.ops), writes)
	}
	if result := porcupine.CheckOperationsTimeout(register, h.ops, time.Minute); result != porcupine.Ok {
		violated(t, "the linearizability check returned %s, want %s: %+v", result, porcupine.Ok, h.ops)
	}
	end := int64(time.Since(h.began))
	stale := append(h.ops, porcupine.Operation{ClientId: 9, Input: access{}, Call: end, Output: "", Return: end + 1})
	if porcupine.CheckOperationsTimeout(register, stale, time.Minute) != porcupine.Illegal {
		t.Error("the checker accepts a stale read")
	}
}

// places holds the run directories of the current nodes.
type places struct {
	mu   sync.Mutex
	dirs []string
}

func (p *places) any(rnd *rand.Rand) string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.dirs[rnd.IntN(len(p.dirs))]
}

func (p *places) follow(f *fleet) {
	f.t.Helper()
	var dirs []string
	for _, m := range f.nodes {
		dir, err := m.Outside(lab.RunDir)
		if err != nil {
			f.t.Fatal(err)
		}
		dirs = append(dirs, dir)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.dirs = dirs
}

// whole waits until every node sees one cluster of all nodes, with the full failure tolerance of
// its voters.
func (f *fleet) whole() {
	f.t.Helper()
	var all []string
	for _, m := range f.nodes {
		all = append(all, nodeName(m)+" "+bindOf(m)+":7946")
	}
	slices.Sort(all)
	for _, m := range f.nodes {
		f.cluster(m, "see a whole cluster", func(s *statusOf) bool {
			var alive []string
			for _, x := range s.Members {
				if x.Status == "alive" {
					alive = append(alive, x.Name+" "+x.Addr)
				}
			}
			slices.Sort(alive)
			q := &s.Quorum
			return q.Have && q.Voters >= minClusterSize && q.Alive == q.Voters && q.FailureTolerance == (q.Voters-1)/2 && slices.Equal(alive, all)
		})
	}
}

// operations is the number of operations in a long run.
const operations = 200

// shortRunDraws is the number of random operations in a short run. The essential faults follow them.
const shortRunDraws = 5

// Under faults of one node at a time, the cluster keeps its quorum and every committed value, does
// not split, and the address has a holder. KEEPMESH_SEED repeats a run. KEEPMESH_SOAK makes runs
// long: first a fixed seed, then others until the time is up.
func TestClusterUnderRandomFaults(t *testing.T) {
	t.Parallel()
	seed := uint64(11)
	count := shortRunDraws + len(essentialFaults)
	var until time.Time // zero in a short run
	if text := os.Getenv("KEEPMESH_SOAK"); text != "" {
		d, err := time.ParseDuration(text)
		if err != nil {
			t.Fatal(err)
		}
		count, until = operations, time.Now().Add(d)
	}
	if text := os.Getenv("KEEPMESH_SEED"); text != "" {
		var err error
		if seed, err = strconv.ParseUint(text, 10, 64); err != nil {
			t.Fatal(err)
		}
	}
	for {
		t.Run(fmt.Sprintf("KEEPMESH_SEED=%d", seed), func(t *testing.T) { troubled(t, seed, count, until) })
		if t.Failed() || !time.Now().Before(until) {
			return
		}
		seed = uint64(time.Now().UnixNano())
	}
}

// chapter is how many operations one history covers.
const chapter = 10

func troubled(t *testing.T, seed uint64, count int, until time.Time) {
	rnd := rand.New(rand.NewPCG(seed, 1))
	f := newFleet(t, fleetOptions{advert: fast, conf: func(n int, text string) string {
		return edit(t, text, "priority "+wordAfter(text, "priority"), fmt.Sprintf("priority %d", 250-n))
	}})
	f.startAll()
	f.whole()
	var where places
	from := lab.Now()
	var order []trouble
	var kept []string
	done := map[string]bool{}
	for n := 0; n < count && (until.IsZero() || time.Now().Before(until)); {
		h := &history{key: fmt.Sprintf("register-%d", n), began: time.Now()}
		where.follow(f)
		ctx, stop := context.WithCancel(t.Context())
		var clients sync.WaitGroup
		for id := range 3 {
			own := rand.New(rand.NewPCG(seed, uint64(n+id)+2))
			clients.Go(func() { h.use(ctx, id, &where, own) })
		}
		kept = append(kept, fmt.Sprintf("kept-%d", n))
		f.mustCLI(f.nodes[0], "cluster", "put", kept[len(kept)-1], "value")
		for end := min(n+chapter, count); n < end; n++ {
			// Use every kind of fault before repeating any.
			if len(order) == 0 {
				order = slices.Clone(troubles)
				rnd.Shuffle(len(order), func(a, b int) { order[a], order[b] = order[b], order[a] })
				if until.IsZero() {
					order = append(order[:shortRunDraws], essentialFaults...)
				}
				if n > 0 {
					order = append(order, joins) // so that clusters grow
				}
			}
			x, m := order[0], f.nodes[rnd.IntN(len(f.nodes))]
			order = order[1:]
			if len(f.nodes) < x.least || x.most > 0 && len(f.nodes) > x.most {
				continue
			}
			t.Logf("%d: %s of %d: %s", n, m.Name(), len(f.nodes), x.name)
			x.do(f, m, rnd)
			done[x.name] = true
			f.whole()
			where.follow(f)
		}
		stop()
		clients.Wait()
		h.judge(t)
	}
	for _, m := range f.nodes {
		for _, key := range kept {
			f.reads(m, key, "value")
		}
	}
	f.neverAlone(from)
	for _, name := range essentialNames {
		if until.IsZero() && !done[name] {
			t.Errorf("the run had no %s", name)
		}
	}
}

// neverAlone checks that some node always advertised the address, apart from VRRP's failure
// detection time.
func (f *fleet) neverAlone(from time.Duration) {
	f.t.Helper()
	last, bound := from, 6*f.interval()+time.Second // Active_Down_Interval is below four intervals
	for _, a := range f.between(from, lab.Now(), "", fleetVRID) {
		atMost(f.t, elapsed(last, a.At), bound, "nobody advertised before %s did at %s", a.Host, a.At)
		last = a.At
	}
}

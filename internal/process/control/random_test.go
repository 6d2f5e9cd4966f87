package control

import (
	"context"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmesh/keepmesh/consensus"
	"github.com/keepmesh/keepmesh/internal/util/clock"
	"github.com/keepmesh/keepmesh/lab/slow"
	"github.com/keepmesh/keepmesh/lab/virtual"
	"github.com/keepmesh/keepmesh/mesh"
)

// fault is a failure of one node.
type fault struct {
	name   string
	inject func(c *faultyCluster, n int) (repair func())
	seenAs mesh.Status // the node's status on the other nodes
}

var faults = []fault{
	{"partition", (*faultyCluster).partition, mesh.Dead},
	{"power loss", (*faultyCluster).powerOff, mesh.Dead},
	{"stop", (*faultyCluster).stop, mesh.Left},
}

// faultyCluster is a cluster of whole control processes whose clients use one key.
type faultyCluster struct {
	t       *testing.T
	history keyHistory

	mu    sync.Mutex
	nodes []testNode // only the test's goroutine writes them
}

func (c *faultyCluster) node(n int) testNode {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.nodes[n]
}

// runClient reads and writes through one node until the context ends.
func (c *faultyCluster) runClient(ctx context.Context, n int) {
	for clock.Wait(ctx, rand.N(2*time.Second)) {
		if rand.N(2) == 0 {
			c.history.write(ctx, c.node(n).client)
		} else {
			c.history.read(ctx, c.node(n).client)
		}
	}
}

func (c *faultyCluster) partition(n int) (heal func()) { return virtual.Cut(c.nodes[n].mesh.Bind[0]) }

func (c *faultyCluster) stop(n int) (start func()) {
	c.nodes[n].stop()
	return func() {
		restarted := startNode(c.t, c.nodes[n].mesh)
		c.mu.Lock()
		defer c.mu.Unlock()
		c.nodes[n] = restarted
	}
}

// powerOff stops a node behind a partition, and discards what the node writes while it stops.
func (c *faultyCluster) powerOff(n int) (powerOn func()) {
	heal := c.partition(n)
	synctest.Wait()
	rollBack := saveFiles(c.t, c.nodes[n].mesh.DataDir)
	start := c.stop(n)
	rollBack()
	return func() {
		heal()
		start()
	}
}

// saveFiles returns a function that restores the files below dir. It writes in place, because a
// node takes a new directory for a copy of its disk.
func saveFiles(t *testing.T, dir string) (restore func()) {
	eachFile := func(visit func(path string) error) {
		must(t, filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
			if err != nil || entry.IsDir() {
				return err
			}
			return visit(path)
		}))
	}
	saved := map[string][]byte{}
	eachFile(func(path string) (err error) {
		saved[path], err = os.ReadFile(path)
		return err
	})
	return func() {
		eachFile(func(path string) error {
			if _, ok := saved[path]; ok {
				return nil
			}
			return os.Remove(path)
		})
		for path, data := range saved {
			must(t, os.MkdirAll(filepath.Dir(path), 0o700))
			must(t, os.WriteFile(path, data, 0o600))
		}
	}
}

func (c *faultyCluster) inject(f fault, n int) (repair func()) {
	c.t.Logf("%s: %s of %s", time.Since(c.history.began), f.name, c.nodes[n].mesh.NodeName)
	return f.inject(c, n)
}

// verifyFault injects a fault into the leader or a follower, and keeps it until it has taken effect.
func (c *faultyCluster) verifyFault(f fault, state string) {
	n := -1
	eventually(c.t, "a node is a "+state, func() bool {
		n = slices.IndexFunc(c.nodes, func(x testNode) bool { return x.p.cluster.Member().Raft().Status().State == state })
		return n >= 0
	})
	victim, other := c.nodes[n], c.nodes[(n+1)%len(c.nodes)]
	repair := c.inject(f, n)
	eventually(c.t, "the majority accepts a write during the "+f.name, func() bool { return c.history.write(c.t.Context(), other.client) })
	if c.history.read(c.t.Context(), victim.client) {
		c.t.Errorf("%s serves a linearizable read during its %s", victim.mesh.NodeName, f.name)
	}
	eventually(c.t, "gossip shows the "+f.name, func() bool {
		return slices.ContainsFunc(other.p.cluster.Member().Gossip().View().Nodes, func(x mesh.Node) bool {
			return x.Name == victim.mesh.NodeName && x.Status == f.seenAs
		})
	})
	repair()
}

// injectRandomFaults injects faults into one or two nodes, for up to 20 s.
func (c *faultyCluster) injectRandomFaults() {
	var repairs []func()
	for _, n := range rand.Perm(len(c.nodes))[:1+rand.N(2)] {
		repairs = append(repairs, c.inject(faults[rand.N(len(faults))], n))
	}
	time.Sleep(rand.N(20 * time.Second))
	for _, repair := range repairs {
		repair()
	}
}

// awaitHealth waits until every node has a quorum and sees all voters alive. It then gives the
// clients some time.
func (c *faultyCluster) awaitHealth() {
	isUnhealthy := func(x testNode) bool {
		m := x.p.cluster.Member()
		if m == nil {
			return true
		}
		s := m.Raft().Status()
		return !s.Quorum || s.Alive != len(c.nodes)
	}
	eventually(c.t, "the cluster is healthy", func() bool { return !slices.ContainsFunc(c.nodes, isUnhealthy) })
	time.Sleep(2 * time.Second)
}

// Under partitions, power losses and stops, reads and writes stay linearizable, and the cluster heals.
// Every run applies each fault to the leader and to a follower, and then draws random faults.
func TestRandomFaults(t *testing.T) {
	if virtual.Real() {
		t.Skip("only the virtual network can be partitioned")
	}
	randomRounds := 4
	if slow.Requested() {
		randomRounds = 12
	}
	virtual.TestProcesses(t, func(t *testing.T) {
		c := &faultyCluster{t: t, history: keyHistory{began: time.Now()}, nodes: startCluster(t, 3)}
		c.awaitHealth()
		ctx, stop := context.WithCancel(t.Context())
		var clients sync.WaitGroup
		defer clients.Wait()
		defer stop()
		for n := range c.nodes {
			clients.Go(func() { c.runClient(ctx, n) })
		}
		for _, f := range faults {
			for _, state := range []string{consensus.StateLeader, consensus.StateFollower} {
				c.verifyFault(f, state)
				c.awaitHealth()
			}
		}
		for range randomRounds {
			c.injectRandomFaults()
			c.awaitHealth()
		}
		stop()
		clients.Wait()
		c.history.check(t)
	})
}

package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"time"

	"github.com/keepmesh/keepmesh/lab"
)

// statusLatency measures how long `keepmesh status` takes in a large cluster, before and after a node
// has died.
func statusLatency(ctx context.Context, b *bench, s setup) {
	b.joined(ctx, s, manyNodes, func(y *system) {
		y.calm(ctx) // forming the cluster keeps the shared machine busy
		y.timeStatus(ctx, "status with all nodes alive")
		check(y.nodes[manyNodes-1].host.Kill())
		sleep(ctx, 5*time.Second)
		y.timeStatus(ctx, "status with one node dead")
	})
}

func (y *system) timeStatus(ctx context.Context, measure string) {
	for range y.times(5, 20, 60) {
		end, from := watch(), lab.Now()
		y.nodes[1].cli(ctx, "status")
		took := lab.Now() - from
		y.bench.row(measure, fmt.Sprintf("%d nodes", manyNodes), meshed, "ms").take(end(), ms(took))
	}
}

// joined runs part on a cluster whose nodes all know each other.
func (b *bench) joined(ctx context.Context, s setup, nodes int, part func(*system)) {
	b.with(ctx, meshed, s, priorities(nodes, 4), func(y *system) {
		y.start(y.nodes...)
		y.joined(ctx)
		y.awaitDefaultFence(ctx)
		part(y)
	})
}

// openPages is the number of open status pages. Each polls every three seconds.
const (
	openPages    = 100
	pageInterval = 3 * time.Second
)

// pages measures a node's CPU use with and without open pages.
func pages(ctx context.Context, b *bench, s setup) {
	b.joined(ctx, s, 3, func(y *system) {
		n := y.nodes[1]
		sleep(ctx, 10*time.Second)
		b.cost(ctx, n, "no open page: CPU")
		reading, stop := context.WithCancel(ctx)
		var all sync.WaitGroup
		defer all.Wait()
		defer stop()
		for k := range openPages {
			all.Go(func() { n.look(reading, time.Duration(k)*pageInterval/openPages) })
		}
		sleep(ctx, pageInterval)
		b.cost(ctx, n, fmt.Sprintf("%d open pages: CPU", openPages))
	})
}

func (b *bench) cost(ctx context.Context, n *node, measure string) {
	for range b.times(2, 6, 12) {
		end, from := watch(), lab.Now()
		before := cpu(n.pids())
		sleep(ctx, 2*pageInterval) // the same number of requests in each window
		used := float64(cpu(n.pids())-before) / float64(lab.Now()-from)
		b.row(measure, "3 nodes", meshed, "% of a core").take(end(), 100*used)
	}
}

// look simulates one open page, which polls at multiples of its interval on the node's clock.
func (n *node) look(ctx context.Context, after time.Duration) {
	c := http.Client{Transport: &http.Transport{DialContext: n.host.DialContext}}
	defer c.CloseIdleConnections()
	pause := after
	for attempt(func() { sleep(ctx, pause) }) == nil {
		pause = pageInterval
		req, failure := http.NewRequestWithContext(ctx, http.MethodGet, "http://127.0.0.1:7980/v1/status", nil)
		if failure != nil {
			return
		}
		if res, failure := c.Do(req); failure == nil {
			_, _ = io.Copy(io.Discard, res.Body)
			res.Body.Close()
			if clock, failure := time.Parse(time.RFC3339Nano, res.Header.Get("Keepmesh-Clock")); failure == nil {
				pause = clock.Truncate(pageInterval).Add(pageInterval).Sub(clock)
			}
		}
	}
}

// simulated measures `simulate` with five faults on three nodes.
func simulated(ctx context.Context, b *bench, s setup) {
	dir := must(os.MkdirTemp("", "keepmesh-bench-"))
	defer os.RemoveAll(dir)
	args := []string{"simulate", "--policy", "availability"}
	for n, priority := range pushPriorities[:3] {
		file := filepath.Join(dir, fmt.Sprintf("lb%d.conf", n+1))
		check(os.WriteFile(file, []byte(s.conf(priority)), 0o600))
		args = append(args, "--node", fmt.Sprintf("lb%d=%s", n+1, file))
	}
	args = append(args, "lb1 dies", "lb1 starts", "lb2 freezes", "lb2 thaws", "lb3 cut off for 30s")
	for range b.times(3, 10, 20) {
		end, from := watch(), lab.Now()
		text, err := exec.CommandContext(ctx, b.bin, args...).CombinedOutput()
		checkf(err, "simulate: %s", text)
		took := lab.Now() - from
		b.row("simulate of 5 faults at 3 nodes", s, meshed, "ms").take(end(), ms(took))
	}
}

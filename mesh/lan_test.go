package mesh

import (
	"bytes"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/netip"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab/testlog"
	"github.com/keepmesh/keepmesh/lab/virtual"
	"github.com/keepmesh/keepmesh/mesh/link"
)

var (
	keyA = bytes.Repeat([]byte{1}, 32)
	keyB = bytes.Repeat([]byte{2}, 32)
)

// lan is a /24 of the loopback network. Each node has its own address, and all have the same port,
// which is outside the ephemeral port range.
type lan struct {
	prefix [3]byte
	port   uint16
}

func newLAN() lan {
	return lan{[3]byte{127, byte(1 + rand.IntN(250)), byte(rand.IntN(250))}, 7946}
}

func (l lan) addr(n int) netip.Addr {
	return netip.AddrFrom4([4]byte{l.prefix[0], l.prefix[1], l.prefix[2], byte(n)})
}

func (l lan) seeds(ns ...int) (out []string) {
	for _, n := range ns {
		out = append(out, l.addr(n).String())
	}
	return out
}

// host is the part of a node that survives a restart.
type host struct {
	lan     lan
	n       int
	name    string
	cluster string
	key     []byte
	dir     string
	seeds   []string
	logs    *testlog.Log
	tune    func(*Config)
}

func newHost(t *testing.T, l lan, n int, seeds ...int) *host {
	return &host{lan: l, n: n, name: fmt.Sprintf("lb%d", n), cluster: "edge", key: keyA, dir: t.TempDir(), seeds: l.seeds(seeds...), logs: new(testlog.Log)}
}

// node is a started host.
type node struct {
	*Mesh
	link *link.Listener
}

func (h *host) start(t *testing.T) *node {
	t.Helper()
	id, err := link.OpenIdentity(link.IdentityConfig{Cluster: h.cluster, Name: h.name, DataDir: h.dir, Key: h.key})
	if err != nil {
		t.Fatal(err)
	}
	log := slog.New(slog.NewTextHandler(h.logs, nil)).With("self", h.name)
	l, err := link.Listen(link.Config{Bind: []netip.Addr{h.lan.addr(h.n)}, Port: h.lan.port, Identity: id, Logger: log})
	if err != nil {
		t.Fatal(err)
	}
	cfg := Config{Identity: id, Link: l, Key: h.key, Seeds: h.seeds, Logger: log,
		GossipInterval: 20 * time.Millisecond, ProbeInterval: 100 * time.Millisecond, ProbeTimeout: 50 * time.Millisecond,
		RetryMin: 50 * time.Millisecond, RetryMax: 200 * time.Millisecond, Refresh: 200 * time.Millisecond}
	if h.tune != nil {
		h.tune(&cfg)
	}
	m, err := Start(cfg)
	if err != nil {
		l.Close()
		t.Fatal(err)
	}
	n := &node{m, l}
	t.Cleanup(n.stop)
	return n
}

// stop simulates a crash: no other node is notified.
func (n *node) stop() {
	n.Shutdown()
	n.link.Close()
}

func eventually(t *testing.T, what string, ok func() bool) {
	t.Helper()
	deadline := time.Now().Add(20 * time.Second)
	for !ok() {
		if time.Now().After(deadline) {
			t.Fatalf("not within 20 s: %s", what)
		}
		time.Sleep(10 * time.Millisecond)
	}
	virtual.Settle()
}

func (n *node) sees(status Status, names ...string) bool {
	found := 0
	for _, m := range n.View().Nodes {
		for _, name := range names {
			if m.Name == name && m.Status == status {
				found++
			}
		}
	}
	return found == len(names)
}

func meet(t *testing.T, nodes ...*node) {
	t.Helper()
	for _, n := range nodes {
		for _, o := range nodes {
			eventually(t, n.id.Name()+" sees "+o.id.Name(), func() bool { return n.sees(Alive, o.id.Name()) })
		}
	}
}

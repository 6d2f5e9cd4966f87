package cluster

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/events"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/fencing/fencedefault"
	"github.com/keepmesh/keepmesh/internal/service/alarms"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/sockets"
	"github.com/keepmesh/keepmesh/lab/testlog"
	"github.com/keepmesh/keepmesh/lab/virtual"
	"github.com/keepmesh/keepmesh/mesh"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// world is a cluster of Managers within the test, each on its own loopback address.
type world struct {
	t     *testing.T
	net   [2]byte
	nodes []*peer
	ended chan struct{}
}

// peer is one node, and the Process of its Manager. Its directory outlives a restart.
type peer struct {
	Process // other methods panic
	*client.Client
	w          *world
	name, addr string
	dir        string
	conf       string // mesh.conf
	logs       testlog.Log

	mgr    *Manager
	loop   chan func()
	voters atomic.Uint64              // the version of the set that the fake vrrp process uses
	asks   atomic.Pointer[ipc.Voters] // the last set that it was sent
	link   atomic.Pointer[ipc.Wire]   // the last update of the peer link with a peer in it
	onView atomic.Pointer[func()]     // the hook ViewChanged, if set
	api    *http.Server               // nil while the node is down
	gone   chan struct{}              // closed when it dies

	isOutside     atomic.Bool // as the vrrp process was told last
	usesLeases    atomic.Bool // an instance has the policy quorum
	ignoresVoters atomic.Bool // the fake vrrp process keeps its set
	othersAreSlow atomic.Bool // their reports arrive only with long timeouts
}

func (x *peer) Event(reasoncode.Code, string, string) {}
func (x *peer) RecordEvent(events.Event)              {}
func (x *peer) OnLoop(f func())                       { x.loop <- f }
func (x *peer) LastSnapshot() ipc.Snapshot            { return ipc.Snapshot{Voters: x.voters.Load()} }

func (x *peer) Reload(context.Context) (host.Reloaded, error) {
	x.RequestReload()
	return host.Reloaded{}, nil
}

func (x *peer) Status(ctx context.Context) (s status.Status) {
	reports := x.MemberReports(ctx)
	for _, p := range x.mgr.Member().peers() {
		if p.Alive && !didNotReply(reports, p.UUID) {
			s.Members = append(s.Members, status.Member{Name: p.Name, UUID: p.UUID, Role: string(p.Role), Status: status.MemberAlive})
		}
	}
	raft := x.mgr.Member().raft.Status()
	s.Quorum = status.Quorum{Voters: raft.Voters, Alive: raft.Alive, VotersChanging: x.usesLeases.Load() && x.mgr.Member().AreVotersChanging()}
	return s
}

func (x *peer) viewChanged() {
	if hook := x.onView.Load(); hook != nil {
		(*hook)()
	}
}

func (x *peer) SendVRRP(m *ipc.Message) bool {
	if m.Wire != nil && len(m.Wire.Peers) > 0 {
		x.link.Store(m.Wire)
	}
	if m.ConfigStanding != nil {
		x.isOutside.Store(m.ConfigStanding.Outside)
	}
	if m.Voters != nil {
		x.asks.Store(m.Voters)
	}
	if m.Voters != nil && !m.Voters.MayBeOld && !x.ignoresVoters.Load() {
		x.voters.Store(m.Voters.Version)
	}
	return true
}

func (x *peer) RequestReload() {
	path := filepath.Join(x.dir, "mesh.conf")
	var cfg *config.Mesh
	if _, err := os.Stat(path); err == nil {
		var problems []config.Problem
		if cfg, problems = config.LoadMesh(path); cfg == nil {
			x.w.t.Errorf("%s: %v", x.name, problems)
		}
	}
	x.mgr.Configure(cfg, path)
}

func (x *peer) MemberReports(ctx context.Context) []status.Node {
	m := x.mgr.Member()
	if m == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	view := m.mesh.View()
	return host.Parallel(host.Others(&view), func(n mesh.Node) status.Node {
		if x.othersAreSlow.Load() && !host.HasLongTimeouts(ctx) {
			return status.Node{UUID: host.PlainID(n.UUID), Late: true}
		}
		err := host.Do(ctx, m.transport, n.Addr.String(), "/v1/node", nil, nil)
		return status.Node{UUID: host.PlainID(n.UUID), Live: err == nil}
	})
}

// start runs a Manager, with its routes on a socket.
func (x *peer) start() {
	t := x.w.t
	t.Helper()
	run, err := os.MkdirTemp("", "km") // the path of a socket must be short
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(run) })
	socket, err := sockets.Listen(t.Context(), new(net.ListenConfig), "unix", filepath.Join(run, client.SocketName))
	if err != nil {
		t.Fatal(err)
	}
	if x.loop == nil {
		x.loop = make(chan func(), 64)
		go func() {
			for {
				select {
				case f := <-x.loop:
					f()
				case <-x.w.ended:
					return
				}
			}
		}()
	}
	routes, peerRoutes := http.NewServeMux(), http.NewServeMux()
	x.mgr = NewManager(Options{
		Current: NewCurrent(), Process: x, Log: slog.New(slog.NewTextHandler(&x.logs, nil)), Alarms: alarms.NewSet(),
		Hooks: Hooks{
			OwnPolicy: func() string { return config.PolicyQuorum },
			Created:   func(*Member) {}, Started: func(*Member) {}, MemberAlive: func(*mesh.Node) {}, ViewChanged: x.viewChanged,
			Reset: func(context.Context) {}, PolicyDeclared: func() bool { return true },
			OwnFile:        func() string { return "" },
			ObstacleOfJoin: func(context.Context, *fencedefault.Guest, string) *fencedefault.Obstacle { return nil },
			PeerHandler:    func() http.Handler { return peerRoutes },
		},
	})
	x.mgr.Routes(routes)
	x.mgr.PeerRoutes(peerRoutes)
	peerRoutes.HandleFunc("GET /v1/node", func(http.ResponseWriter, *http.Request) {})
	peerRoutes.HandleFunc("GET /v1/stream", func(w http.ResponseWriter, r *http.Request) {
		http.NewResponseController(w).Flush()
		<-r.Context().Done()
	})
	x.Client = client.New(run)
	x.api = &http.Server{Handler: routes}
	x.gone = make(chan struct{})
	go x.api.Serve(socket)
	x.write("mesh.conf", x.conf)
	x.RequestReload()
	x.mgr.WaitForStart()
}

// die stops the node without announcing it, like a power failure.
func (x *peer) die() {
	x.mgr.cancel()
	x.mgr.mu.Lock()
	x.mgr.Member().stop(false)
	x.mgr.mu.Unlock()
	x.stop()
	close(x.gone)
}

func (x *peer) stop() {
	if x.api != nil {
		x.api.Close()
		x.api = nil
		x.mgr.Stop()
	}
}

// newWorld starts nodes with these roles, lb1, lb2 and so on. All but observers form the cluster.
func newWorld(t *testing.T, roles ...string) *world {
	t.Helper()
	return newWorldAt(t, [2]byte{byte(1 + rand.IntN(250)), byte(rand.IntN(250))}, roles...)
}

// newWorldAt is newWorld in the network 127.A.B.0/24.
func newWorldAt(t *testing.T, network [2]byte, roles ...string) *world {
	t.Helper()
	w := &world{t: t, net: network, ended: make(chan struct{})}
	t.Cleanup(func() { close(w.ended) })
	voters := 0
	for _, r := range roles {
		if r != "observer" {
			voters++
		}
	}
	for n, role := range roles {
		w.peer(n, role, voters)
	}
	for _, x := range w.nodes {
		x.start()
	}
	t.Cleanup(func() {
		for _, x := range w.nodes {
			x.stop()
			if t.Failed() {
				t.Logf("%s:\n%s", x.name, x.logs.String())
			}
		}
	})
	w.eventually("all are members", func() bool { return w.agree(voters, len(roles)) })
	return w
}

// peer adds a node that does not run yet.
func (w *world) peer(n int, role string, voters int) *peer {
	w.t.Helper()
	x := &peer{w: w, name: fmt.Sprintf("lb%d", n+1), dir: w.t.TempDir()}
	x.addr = fmt.Sprintf("127.%d.%d.%d", w.net[0], w.net[1], n+1)
	x.conf = fmt.Sprintf("mesh {\n    cluster_name edge\n    node_name %s\n    bind %s\n    join { %s }\n    role %s\n    data_dir %s\n    encrypt_key_file %s\n    http_listen %[2]s:7980\n",
		x.name, x.addr, fmt.Sprintf("127.%d.%d.1", w.net[0], w.net[1]), role, filepath.Join(x.dir, "data"), filepath.Join(x.dir, "key"))
	if role != "observer" {
		x.conf += fmt.Sprintf("    bootstrap_expect %d\n", voters)
	}
	x.conf += "}\n"
	x.write("key", "q83vASNFZ4mrze8BI0VniavN7wEjRWeJq83vASNFZ4k=\n")
	if err := os.Mkdir(filepath.Join(x.dir, "data"), 0o700); err != nil {
		w.t.Fatal(err)
	}
	w.nodes = append(w.nodes, x)
	return x
}

// agree reports whether the nodes form one cluster of this size.
func (w *world) agree(voters, members int) bool {
	return !slices.ContainsFunc(w.nodes, func(x *peer) bool { return !x.knows(voters, members) })
}

// knows reports whether a node has a quorum, all voters alive, and the given number of members.
func (x *peer) knows(voters, members int) bool {
	m := x.mgr.Member()
	if m == nil {
		return false
	}
	s := m.raft.Status()
	return s.Quorum && s.Voters == voters && s.Alive == voters && len(host.WithoutReplaced(m.mesh.View()).Nodes) == members
}

func (x *peer) write(name, text string) {
	x.w.t.Helper()
	if err := os.WriteFile(filepath.Join(x.dir, name), []byte(text), 0o600); err != nil {
		x.w.t.Fatal(err)
	}
}

func (w *world) eventually(what string, ok func() bool) {
	w.t.Helper()
	for end := time.Now().Add(2 * time.Minute); !ok(); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(end) {
			for _, x := range w.nodes {
				if m := x.mgr.Member(); m != nil {
					w.t.Logf("%s: %+v", x.name, m.raft.Status())
				} else {
					w.t.Logf("%s: %v", x.name, x.mgr.Unavailable())
				}
			}
			w.t.Fatalf("timed out waiting until %s", what)
		}
	}
	virtual.Settle()
}

// runs executes the command that an error or a status names. It must name only one.
func (x *peer) runs(text string) error {
	x.w.t.Helper()
	ctx, cancel := context.WithTimeout(x.w.t.Context(), time.Minute)
	defer cancel()
	for command, do := range map[string]func() error{
		"`keepmesh cluster recover`":       func() error { _, err := x.Recover(ctx); return err },
		"`keepmesh cluster reset`":         func() error { return x.Reset(ctx, false) },
		"`keepmesh cluster reset --force`": func() error { return x.Reset(ctx, true) },
	} {
		if strings.Contains(text, command) {
			return do()
		}
	}
	x.w.t.Fatalf("no command is named in %q", text)
	return nil
}

package connsync

import (
	"bytes"
	"context"
	"encoding/json"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/connsync/conntable"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/clock"
	"github.com/keepmesh/keepmesh/lvs"
	"github.com/keepmesh/keepmesh/mesh"
	"github.com/keepmesh/keepmesh/mesh/capability"
)

var (
	virtual     = netip.MustParseAddrPort("10.1.0.10:80")
	server      = netip.MustParseAddrPort("10.2.0.11:80")
	otherServer = netip.MustParseAddrPort("10.2.0.12:80")
	service     = lvs.Service{Key: lvs.AddrKey(lvs.TCP, virtual.Addr(), virtual.Port())}
)

// entry returns a connection, or for port 0 a template.
func entry(port uint16, state conntable.State, real netip.AddrPort, timeout time.Duration) conntable.Entry {
	f := conntable.Fields{
		Protocol: lvs.TCP, Client: netip.AddrPortFrom(netip.MustParseAddr("10.1.0.100"), port), Service: virtual, Real: real,
		State: state, Timeout: timeout, IsTemplate: port == 0,
	}
	return f.Entry()
}

// world is a mesh of directors with kernels in memory. Its tests run in a synctest bubble. mu guards
// all nodes and kernels.
type world struct {
	t     *testing.T
	mu    sync.Mutex
	nodes map[string]*node
	limit int
}

type node struct {
	host.Host
	w       *world
	name    string
	service host.Service
	applied func([]lvs.Op, time.Time)
	routes  *http.ServeMux
	kernel  *memoryKernel

	state         ipc.RouterState
	isUnreachable bool
	callTime      time.Duration // how long its requests take to arrive
	isWaiting     bool          // as last announced to the vrrp process
}

func newWorld(t *testing.T) *world {
	return &world{t: t, limit: conntable.MaxEntries, nodes: map[string]*node{}}
}

func (w *world) locked(do func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	do()
}

// boot starts a node with an empty kernel.
func (w *world) boot(name string, state ipc.RouterState) *node {
	return w.start(name, state, &memoryKernel{w: w, entries: map[uint16]kernelEntry{}, servers: []netip.AddrPort{server, otherServer}})
}

func (w *world) start(name string, state ipc.RouterState, k *memoryKernel) *node {
	n := w.startWithoutState(name, k)
	n.learnState(state)
	return n
}

// startWithoutState starts a node that has yet to hear from its vrrp process.
func (w *world) startWithoutState(name string, k *memoryKernel) *node {
	n := &node{w: w, name: name, kernel: k, routes: http.NewServeMux()}
	s := New(n, Settings{
		Log: slog.New(slog.DiscardHandler), Node: func() string { return name },
		SendVRRP: func(_ context.Context, m *ipc.Message) { w.locked(func() { n.isWaiting = m.Copying.IsWaiting }) },
	})
	s.localAddresses = func() (map[netip.Addr]bool, error) { return nil, nil }
	s.openKernel = func(_ string, report func([]conntable.Entry)) (kernel, error) {
		k.report = report
		return k, nil
	}
	s.limit, n.applied = w.limit, s.Applied
	s.Configure([]lvs.Key{service.Key})
	n.service = s.Subscriptions()
	n.service.PeerRoutes(n.routes)
	n.turn(true)
	w.locked(func() { w.nodes[name] = n })
	w.t.Cleanup(n.service.Stop)
	return n
}

// learnState delivers the first snapshot, of an instance that has long been in that state.
func (n *node) learnState(state ipc.RouterState) {
	n.w.locked(func() { n.state = state })
	n.service.Snapshot(&ipc.Snapshot{At: time.Now(), Instances: n.instances()})
}

func (n *node) turn(isOn bool) {
	o := &host.Offer{}
	o.Config.LVS.KeepsConnections = isOn
	n.service.Apply(o)
}

func (n *node) instances() []ipc.InstanceStatus {
	return []ipc.InstanceStatus{{Name: "VI", Family: 4, VRID: 51, State: string(n.state), VIPs: []string{"10.1.0.10/24"}}}
}

func (n *node) become(state ipc.RouterState) {
	n.w.locked(func() { n.state = state })
	n.service.Snapshot(&ipc.Snapshot{Instances: n.instances()})
}

func (n *node) status() *status.Node {
	report := &status.Node{Instances: n.instances()}
	n.service.Report(report)
	return report
}

// accept adds connections to the kernel. With isReported, the kernel sends them to its relay.
func (n *node) accept(first, last uint16, state conntable.State, isReported bool) {
	for port := first; port <= last; port++ {
		e := entry(port, state, server, time.Hour)
		n.w.locked(func() { n.kernel.put(e, server) })
		if isReported {
			n.kernel.report([]conntable.Entry{e})
		}
	}
}

// schedule adds one entry to the kernel, which reports it.
func (n *node) schedule(port uint16, state conntable.State, real netip.AddrPort) {
	e := entry(port, state, real, time.Hour)
	if state == conntable.TCPClose {
		e = entry(port, state, real, 10*time.Second)
	}
	n.w.locked(func() { n.kernel.put(e, real) })
	n.kernel.report([]conntable.Entry{e})
}

// removeServer and addServer do what the balancer does when a check changes.
func (n *node) removeServer(real netip.AddrPort) {
	n.w.locked(func() {
		n.kernel.servers = slices.DeleteFunc(n.kernel.servers, func(s netip.AddrPort) bool { return s == real })
		maps.DeleteFunc(n.kernel.entries, func(_ uint16, e kernelEntry) bool { return e.real == real })
	})
	n.applied([]lvs.Op{{Kind: lvs.OpDelDest}}, time.Now())
}

func (n *node) addServer(real netip.AddrPort) {
	n.w.locked(func() { n.kernel.servers = append(n.kernel.servers, real) })
	n.applied([]lvs.Op{{Kind: lvs.OpNewDest, Service: &service, Dest: lvs.Dest{Addr: real.Addr(), Port: real.Port()}}}, time.Now())
}

// restart replaces the process, and keeps the kernel.
func (n *node) restart() *node {
	_ = n.service.HandOver(nil)
	return n.w.start(n.name, n.state, n.kernel)
}

// knows fails unless the kernel has this many connections.
func (n *node) knows(want int) {
	n.w.t.Helper()
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	if got := len(n.kernel.current()); got != want {
		n.w.t.Errorf("the kernel of %s has %d connections, want %d", n.name, got, want)
	}
}

func (n *node) Members() (out []mesh.Node) {
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	for name, other := range n.w.nodes {
		if name != n.name {
			member := mesh.Node{Name: name, Capability: capability.Current}
			member.Digest.Instances = []mesh.Instance{{Family: 4, VRID: 51, State: string(other.state)}}
			out = append(out, member)
		}
	}
	return out
}

func (n *node) Call(ctx context.Context, to, path string, request, response any) error {
	var callTime time.Duration
	n.w.locked(func() { callTime = n.callTime })
	if callTime > 0 && !clock.Wait(ctx, callTime) {
		return host.Errorf(http.StatusGatewayTimeout, "%s is unreachable: %w", to, ctx.Err())
	}
	var other *node
	isCut := false
	n.w.locked(func() {
		other = n.w.nodes[to]
		isCut = n.isUnreachable || other.isUnreachable
	})
	if isCut {
		return host.Errorf(http.StatusGatewayTimeout, "%s is unreachable", to)
	}
	body, err := json.Marshal(request)
	if err != nil {
		return err
	}
	reply := httptest.NewRecorder()
	other.routes.ServeHTTP(reply, httptest.NewRequest(http.MethodPost, path, bytes.NewReader(body)))
	if reply.Code != http.StatusOK {
		return host.Errorf(reply.Code, "%s", reply.Body)
	}
	return json.Unmarshal(reply.Body.Bytes(), response)
}

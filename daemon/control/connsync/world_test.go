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

	"github.com/keepmesh/keepmesh/daemon/control/host"
	"github.com/keepmesh/keepmesh/daemon/core/conntable"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/lvs"
	"github.com/keepmesh/keepmesh/mesh"
	"github.com/keepmesh/keepmesh/mesh/capability"
	"github.com/keepmesh/keepmesh/netif"
)

var (
	virtual = netip.MustParseAddrPort("10.1.0.10:80")
	server  = netip.MustParseAddrPort("10.2.0.11:80")
)

func connection(port uint16, state conntable.State) conntable.Entry {
	f := conntable.Fields{
		Protocol: lvs.TCP, Client: netip.AddrPortFrom(netip.MustParseAddr("10.1.0.100"), port), Service: virtual, Real: server,
		State: state, Timeout: 15 * time.Minute,
	}
	return f.Entry()
}

// world is a mesh of directors with kernels in memory. Its tests run in a synctest bubble. mu guards
// all nodes and kernels.
type world struct {
	t     *testing.T
	mu    sync.Mutex
	nodes map[string]*node
}

type node struct {
	host.Host
	w       *world
	name    string
	service host.Service
	routes  *http.ServeMux
	kernel  *memoryKernel

	state         ipc.RouterState
	isUnreachable bool
	isWaiting     bool // as last announced to the vrrp process
}

type memoryKernel struct {
	w        *world
	report   func([]conntable.Entry)
	entries  map[uint16]conntable.Entry // by client port
	holdBack netif.HoldBack
	problem  error // fed entries are dropped meanwhile
	hasLost  bool
	noServer bool
}

func newWorld(t *testing.T) *world { return &world{t: t, nodes: map[string]*node{}} }

func (w *world) locked(do func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	do()
}

// boot starts a node with an empty kernel.
func (w *world) boot(name string, state ipc.RouterState) *node {
	return w.start(name, state, &memoryKernel{w: w, entries: map[uint16]conntable.Entry{}})
}

func (w *world) start(name string, state ipc.RouterState, k *memoryKernel) *node {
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
	n.service = s.Subscriptions()
	n.service.PeerRoutes(n.routes)
	n.turn(true)
	n.become(state)
	w.locked(func() { w.nodes[name] = n })
	w.t.Cleanup(n.service.Stop)
	return n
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
		e := connection(port, state)
		n.w.locked(func() { n.kernel.entries[port] = e })
		if isReported {
			n.kernel.report([]conntable.Entry{e})
		}
	}
}

// knows fails unless the kernel has this many connections.
func (n *node) knows(want int) {
	n.w.t.Helper()
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	if got := len(n.kernel.entries); got != want {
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

func (n *node) Call(_ context.Context, to, path string, request, response any) error {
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

func (k *memoryKernel) Services(context.Context) (*lvs.Table, error) {
	k.w.mu.Lock()
	defer k.w.mu.Unlock()
	service := lvs.Entry{Service: lvs.Service{Key: lvs.AddrKey(lvs.TCP, virtual.Addr(), virtual.Port())}}
	if !k.noServer {
		service.Dests = []lvs.Dest{{Addr: server.Addr(), Port: server.Port()}}
	}
	return &lvs.Table{Entries: []lvs.Entry{service}}, nil
}

func (k *memoryKernel) Check(context.Context, lvs.Family) (lost bool, err error) {
	k.w.locked(func() { lost, err, k.hasLost = k.hasLost, k.problem, false })
	return lost, err
}

func (k *memoryKernel) Feed(entries []conntable.Entry) error {
	k.w.mu.Lock()
	defer k.w.mu.Unlock()
	for _, e := range entries {
		if k.problem == nil {
			k.entries[e.Client().Port()] = e
		}
	}
	return nil
}

func (k *memoryKernel) List(_ context.Context, _ *conntable.Services, deliver func([]conntable.Entry)) error {
	var all []conntable.Entry
	k.w.locked(func() { all = slices.Collect(maps.Values(k.entries)) })
	deliver(all)
	return nil
}

func (k *memoryKernel) HoldBack(h netif.HoldBack) error {
	k.w.locked(func() { k.holdBack = h })
	return nil
}

func (*memoryKernel) Flush(context.Context) error       { return nil }
func (*memoryKernel) Close(context.Context, bool) error { return nil }

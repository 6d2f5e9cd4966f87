package cloud

import (
	"bytes"
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/cloud/provider"
	"github.com/keepmesh/keepmesh/internal/cloud/traffic"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/lab/virtual"
	"github.com/keepmesh/keepmesh/mesh"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// node is a Host with a fake vrrp process and an in-memory provider.
type node struct {
	host.Host // other methods panic

	mu      sync.Mutex
	snap    ipc.Snapshot
	news    chan struct{}
	members []mesh.Node
	events  []string
	alarms  map[string]string
	resigns []string
	apart   bool     // the instances are in no sync group
	dead    []string // dead members that gossip still shows as alive
	hangs   bool     // calls to them block
	silent  bool     // the members' vrrp processes are stalled
	stops   bool     // the members' instances have stopped
	other   *Service // serves the requests to members; nil: they succeed without effect

	gossip     []mesh.Node // outdated gossip about members; nil if it is current
	locatedAt  string      // the member at which they have confirmed the addresses
	nominees   []string    // the members whose priority is raised
	hasClients bool
	severity   status.Severity // of the latest alarm

	at     map[netip.Addr]provider.Target
	refuse error
	blind  error // the error that Read returns
	calls  int
	mute   bool          // the vrrp process does not reply
	slow   time.Duration // the delay of its reply
	stuck  chan struct{} // Move blocks on it, unless it is nil
	slowly netip.Addr    // if valid, only moves of this address block
	stays  netip.Addr    // an address that the provider refuses to move
	until  time.Time     // the deadline of the last Move
	asked  time.Time     // the time of the last Snapshot call
}

func (n *node) change(f func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	f()
	close(n.news)
	n.news = make(chan struct{})
}

func (n *node) last() (ipc.Snapshot, <-chan struct{}) {
	n.mu.Lock()
	defer n.mu.Unlock()
	snap := n.snap
	snap.Instances = slices.Clone(snap.Instances) // change modifies them
	return snap, n.news
}

func (n *node) Snapshot(context.Context) (ipc.Snapshot, error) {
	s, _ := n.last()
	n.mu.Lock()
	n.asked = time.Now()
	mute, delay := n.mute, n.slow
	n.mu.Unlock()
	if mute {
		return s, context.DeadlineExceeded
	}
	time.Sleep(delay)
	return s, nil
}

func (n *node) Members() []mesh.Node {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.gossip != nil {
		return n.gossip
	}
	return n.members
}

func (n *node) Event(_ reasoncode.Code, _, text string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.events = append(n.events, text)
}

func (n *node) Alarm(name string, a *status.Alarm) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if delete(n.alarms, name); a != nil {
		n.alarms[name] = a.Text
		n.severity = a.Severity
	}
}

func (n *node) Call(ctx context.Context, name, path string, order, answer any) error {
	n.mu.Lock()
	dead, hangs, other := slices.Contains(n.dead, name), n.hangs, n.other
	n.describe(name, answer)
	n.mu.Unlock()
	if dead && hangs {
		<-ctx.Done()
	}
	if dead || ctx.Err() != nil {
		return host.Errorf(http.StatusGatewayTimeout, "%s does not answer", name)
	}
	if o, ok := order.(nominateOrder); ok {
		n.setNominee(name, !o.Withdraw)
		return nil
	}
	if other == nil || order == nil {
		return nil
	}
	body, err := json.Marshal(order)
	if err != nil {
		return err
	}
	mux, w := http.NewServeMux(), httptest.NewRecorder()
	other.Orders(mux)
	mux.ServeHTTP(w, httptest.NewRequest(http.MethodPost, path, bytes.NewReader(body)))
	if w.Code != http.StatusOK {
		return host.Errorf(w.Code, "%s", w.Body)
	}
	return json.Unmarshal(w.Body.Bytes(), answer)
}

// describe fills in a member's reply to a query.
func (n *node) describe(name string, answer any) {
	var digest mesh.Digest
	if at := slices.IndexFunc(n.members, func(m mesh.Node) bool { return m.Name == name }); at >= 0 {
		digest = n.members[at].Digest
	}
	switch reply := answer.(type) {
	case *nodeState:
		reply.Ends = digest.Wire.Cloud
		if n.locatedAt != "" {
			reply.Locations = []location{{Instance: "out", Node: n.locatedAt}}
		}
	case *status.Node:
		*reply = status.Node{Name: name, VRRPSilent: n.silent, Clock: time.Now()}
		for _, i := range digest.Instances {
			reply.Instances = append(reply.Instances, ipc.InstanceStatus{
				Name: i.Name, Interface: i.Interface, State: i.State, Effective: i.Effective, Source: i.Source.String(), Verdict: i.Verdict,
				Cloud: &ipc.Cloud{Read: reply.Clock, Places: []ipc.CloudPlace{{Here: n.locatedAt == name}}},
			})
		}
		if n.stops {
			reply.Instances = []ipc.InstanceStatus{{State: string(ipc.Stopped)}}
		}
	}
}

func (n *node) setNominee(name string, isRaised bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.nominees = slices.DeleteFunc(n.nominees, func(other string) bool { return other == name })
	if isRaised {
		n.nominees = append(n.nominees, name)
	}
}

func (n *node) arrives(context.Context, traffic.Clients) (bool, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.hasClients, nil
}

func (n *node) Adjust(_ context.Context, _ host.Source, _ host.OverrideFunc, r host.Resignation) error {
	n.change(func() {
		n.resigns = append(n.resigns, r.Instances...)
		for k := range n.snap.Instances {
			if i := &n.snap.Instances[k]; slices.Contains(r.Instances, i.Name) || !n.apart {
				i.State, i.Since = "BACKUP", time.Now()
			}
		}
		n.snap.At = time.Now()
	})
	return nil
}

func (n *node) Self(context.Context) (provider.Target, error) { return "eni-1", nil }

func (n *node) Ready(context.Context) error { return nil }

func (n *node) Read(_ context.Context, addresses []netip.Addr) ([]provider.Place, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.blind != nil {
		return nil, n.blind
	}
	var out []provider.Place
	for _, a := range addresses {
		out = append(out, provider.Place{Address: a, At: n.at[a], Known: true})
	}
	return out, nil
}

func (n *node) Move(ctx context.Context, addresses []netip.Addr, to provider.Target) error {
	n.mu.Lock()
	n.until, _ = ctx.Deadline()
	stuck := n.stuck
	waits := !n.slowly.IsValid() || slices.Contains(addresses, n.slowly)
	n.mu.Unlock()
	if stuck != nil && waits {
		<-stuck
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.calls++; n.refuse != nil {
		return n.refuse
	}
	if slices.Contains(addresses, n.stays) {
		return &provider.Error{Kind: provider.Refused, Words: "it stays"}
	}
	for _, a := range addresses {
		n.at[a] = to
	}
	return nil
}

func addr(text string) netip.Addr { return netip.MustParseAddr(text) }

// begin starts a Service with two instances in one sync group, and a member that is their backup.
func begin(t *testing.T) (*node, *Service) {
	t.Helper()
	return beginWith(t, false)
}

// beginWith is begin, with or without fencing_policy quorum.
func beginWith(t *testing.T, quorum bool) (*node, *Service) {
	t.Helper()
	n := &node{news: make(chan struct{}), alarms: map[string]string{}, at: map[netip.Addr]provider.Target{addr("10.0.1.100"): "eni-9", addr("10.0.2.100"): "eni-9"}}
	n.hold("BACKUP", 0)
	n.members = []mesh.Node{{Name: "lb2", Status: mesh.Alive, Digest: mesh.Digest{
		Instances: []mesh.Instance{{Name: "out", Interface: "ens5", State: "BACKUP", Effective: 100}, {Name: "in", Interface: "ens5", State: "BACKUP", Effective: 100}},
		Wire:      mesh.Wire{Cloud: []mesh.CloudEnd{{Provider: "aws", Interface: "ens5", Target: "eni-2", Ready: true}}},
	}}}
	s := New(n, Settings{Last: n.last, Arrives: n.arrives, Open: func(*Instance) (provider.Provider, error) { return n, nil }})
	t.Cleanup(s.Close)
	s.Apply("lb1", groupInstances(quorum))
	return n, s
}

// groupInstances returns the configuration of begin.
func groupInstances(quorum bool) []Instance {
	instances := []Instance{
		{Instance: "out", Group: "G", Provider: "aws", Interface: "eth0", Addresses: []netip.Addr{addr("10.0.1.100")}},
		{Instance: "in", Group: "G", Provider: "aws", Interface: "eth0", Addresses: []netip.Addr{addr("10.0.2.100")}},
	}
	for k := range instances {
		instances[k].Quorum = quorum
	}
	return instances
}

// hold sets the state and the remaining lease, in ms, that the vrrp process reports.
func (n *node) hold(state string, lease int64) {
	n.change(func() {
		now := time.Now()
		n.snap = ipc.Snapshot{At: now}
		for _, name := range []string{"out", "in"} {
			n.snap.Instances = append(n.snap.Instances, ipc.InstanceStatus{Name: name, State: state, Since: now, Effective: 200, LeaseMS: lease})
		}
	})
}

func (n *node) eventually(t *testing.T, what string, ok func() bool) {
	t.Helper()
	for end := time.Now().Add(20 * time.Second); ; time.Sleep(5 * time.Millisecond) {
		n.mu.Lock()
		done := ok()
		n.mu.Unlock()
		if done {
			virtual.Settle()
			return
		}
		if time.Now().After(end) {
			t.Fatalf("timed out: %s; %+v %q %q", what, n.at, n.events, n.alarms)
		}
	}
}

// named waits until this node's provider IDs are known.
func named(t *testing.T, s *Service, ends int) {
	t.Helper()
	for end := time.Now().Add(20 * time.Second); len(s.Ends()) != ends; time.Sleep(5 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("gossip has %+v", s.Ends())
		}
	}
}

func (n *node) both(at provider.Target) func() bool {
	return func() bool { return n.at[addr("10.0.1.100")] == at && n.at[addr("10.0.2.100")] == at }
}

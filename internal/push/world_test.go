package push

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/consensus"
	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/daemon/versions"
	"github.com/keepmesh/keepmesh/internal/fencing/fencedefault"
	"github.com/keepmesh/keepmesh/internal/lan"
	"github.com/keepmesh/keepmesh/internal/push/configstore"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/settings/translate"
	"github.com/keepmesh/keepmesh/internal/util/clock"
	"github.com/keepmesh/keepmesh/mesh"
	"github.com/keepmesh/keepmesh/mesh/capability"
	"github.com/keepmesh/keepmesh/netif"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// world is a cluster whose nodes have the service, a disk and one instance, but no processes or
// network. It runs in a synctest bubble, so time is simulated.
type world struct {
	t       *testing.T
	mu      sync.Mutex
	nodes   []*node
	log     []entry
	cluster string // its ID, if it was formed again
	began   time.Time
	ended   bool
	// foreign is the address of a host outside the cluster. If it is valid, no other address gets a reply.
	foreign netip.Addr
	probed  map[netip.Addr]int // the number of probes for each address
}

// node is one member, and the Host of its service.
type node struct {
	own []lan.OwnAddress // further addresses of its host; guarded by w.mu

	host.Host // the methods that are not needed here panic

	w      *world
	name   string
	addr   netip.AddrPort
	dir    string
	push   *Pusher
	orders *http.ServeMux
	people *http.ServeMux

	// The rest is under the world's lock.
	off         bool                 // it has no power
	cut         bool                 // the mesh does not reach it; the LAN does
	deaf        bool                 // requests of other nodes do not reach it; the log does
	latency     time.Duration        // how long a request takes to reach it
	died        time.Time            // when its machine died; gossip notices seconds later
	full        bool                 // its disk is full
	stands      configstore.Standing // the standing last sent to its vrrp process
	unconfirmed bool                 // the value last sent to its vrrp process
	isBlank     bool                 // it has no Raft state yet
	capability  capability.Version   // of its release; 0 stands for this one
	at          int                  // how much of the log it has read
	behind      bool                 // it has stopped reading the log
	elects      bool                 // the leader dies on the next linearizable read
	// lost is 1 to drop the leader's reply to the next change, or 2 to lose the leader too.
	lost         int
	changed      []chan struct{}
	text         Text
	instances    []*config.Instance
	reloads      []uint64
	refuses      string // the error with which a reload fails
	mistakes     []string
	fault        bool        // its instance is in FAULT
	unanswered   []string    // the voters that do not reply to its pings
	heard        []ipc.Heard // the adverts that its instance has received
	isUnlisted   bool        // the log does not have it as a member yet
	isLinkDown   bool        // its eth0 has no carrier
	events       []string
	alarms       map[string]status.Alarm
	failing      []string
	wantOverride host.OverrideFunc
	published    sync.Map // gossiped values by key
}

const (
	oneText = "vrrp_instance VI_1 {\n  interface eth0\n  virtual_router_id 51\n  priority 100\n  virtual_ipaddress {\n    10.0.0.100/24\n%s  }\n}\n"
	vip     = "10.0.0.100/24"
)

// withMore returns the configuration with additional addresses.
func withMore(addresses ...string) string {
	more := ""
	for _, a := range addresses {
		more += "    " + a + "\n"
	}
	return fmt.Sprintf(oneText, more)
}

// play runs a test with nodes lb1, lb2 and so on. The first node that is up holds the address and
// leads the cluster.
func play(t *testing.T, nodes int, test func(t *testing.T, w *world)) {
	t.Helper()
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := &world{t: t, began: time.Now(), probed: map[netip.Addr]int{}}
		for n := range nodes {
			x := &node{
				w: w, name: fmt.Sprintf("lb%d", n+1), addr: netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 0, 0, byte(n + 1)}), 7946),
				dir: t.TempDir(), alarms: map[string]status.Alarm{},
			}
			if err := os.WriteFile(x.ownFile(), []byte(withMore()), 0o600); err != nil {
				t.Fatal(err)
			}
			w.nodes = append(w.nodes, x)
		}
		for _, n := range w.nodes {
			n.start()
		}
		done := make(chan struct{})
		go w.guard(done)
		defer func() {
			w.mu.Lock()
			w.ended = true
			w.mu.Unlock()
			<-done
			for _, n := range w.nodes {
				n.push.Close()
			}
		}()
		test(t, w)
	})
}

// guard fakes the guardians, which roll back when a deadline passes.
func (w *world) guard(done chan struct{}) {
	defer close(done)
	for {
		time.Sleep(time.Second)
		w.mu.Lock()
		ended := w.ended
		w.mu.Unlock()
		if ended {
			return
		}
		for _, n := range w.nodes {
			if n.isOff() {
				continue
			}
			if _, back, _ := n.disk().Expire(w.clock()); back != nil {
				_, _ = n.Reload(context.Background())
			}
		}
	}
}

func (w *world) clock() clock.Time {
	return clock.Time{Boot: "one", Since: time.Since(w.began), Wall: time.Now().Round(0)}
}

func (n *node) ownFile() string { return filepath.Join(n.dir, "keepalived.conf") }

func (n *node) disk() configstore.Disk {
	return configstore.In(n.dir).Beside(filepath.Join(n.dir, "run"))
}

func (n *node) isOff() bool {
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	return n.off
}

// start starts the node's service.
func (n *node) start() {
	n.w.mu.Lock()
	n.text = Text{Name: n.name, NodeID: n.name, OwnFile: n.ownFile(), Policy: config.PolicyAvailability, OwnPolicy: config.PolicyAvailability}
	n.w.mu.Unlock()
	if err := os.MkdirAll(filepath.Join(n.dir, "run"), 0o700); err != nil {
		n.w.t.Fatal(err)
	}
	n.push = New(n, Settings{
		Name: n.name, UUID: "id-" + n.name, DataDir: n.dir, RunDir: filepath.Join(n.dir, "run"), Log: slog.New(slog.DiscardHandler),
		Store: store{n}, Nodes: n, View: n.view, HostAddresses: n.hostAddresses, Last: n.snapshot, Now: n.w.clock,
		Text: func() Text {
			n.w.mu.Lock()
			defer n.w.mu.Unlock()
			return n.text
		},
		Kept: func() {
			n.w.mu.Lock()
			defer n.w.mu.Unlock()
			n.text.Trial = ""
		},
		Failing: func(context.Context, string) (failing, pending []string) {
			n.w.mu.Lock()
			defer n.w.mu.Unlock()
			return n.failing, nil
		},
		Undecided: func() string {
			if (store{n}).Status().Quorum {
				return ""
			}
			return "there is no quorum"
		},
		Explain: func(err error, cannot, meanwhile string) error {
			if err == nil {
				return nil
			}
			return fmt.Errorf("%s: %w; %s", cannot, err, meanwhile)
		},
		LAN: lan.NewClient(func(string, bool) (lan.Socket, error) { return &prober{n: n}, nil }, func() ipc.Snapshot {
			return ipc.Snapshot{Links: []ipc.LinkStatus{{Name: "eth0", Up: true, Addrs: []string{n.addr.Addr().String() + "/24"}}}}
		}, nil),
		Refuses: func(context.Context, netip.AddrPort) bool {
			n.w.mu.Lock()
			defer n.w.mu.Unlock()
			return !n.cut
		},
		Room: func() error {
			n.w.mu.Lock()
			defer n.w.mu.Unlock()
			if n.full {
				return syscall.ENOSPC
			}
			return nil
		},
		Pause:     func() bool { return true },
		Leased:    func(c *config.Config) map[netip.Addr]bool { return translate.LeasedAddresses(c, &config.Mesh{}) },
		NotVoting: func() string { return "" },
		LeasePaths: func(context.Context, []fencedefault.Instance, bool) fencedefault.Member {
			n.w.mu.Lock()
			defer n.w.mu.Unlock()
			return fencedefault.Member{OnlyPath: "eth0", Voters: len(n.w.nodes), Port: 7947, Unanswered: n.unanswered}
		},
		Peer: n.peer,
		Unconfirmed: func(on bool) {
			n.w.mu.Lock()
			defer n.w.mu.Unlock()
			n.unconfirmed = on
		},
		PeerIsDown: func(context.Context) bool {
			peer, isPair := n.peer()
			return isPair && !peer.Alive
		},
		Stands: func(s configstore.Standing) {
			n.w.mu.Lock()
			defer n.w.mu.Unlock()
			n.stands = s
		},
	})
	orders, people := http.NewServeMux(), http.NewServeMux()
	pusher := n.push
	find := func() (*Pusher, error) { return pusher, nil }
	NodeRoutes(orders, find)
	Routes(people, find, func(_ *http.Request, own string) string { return own })
	n.w.mu.Lock()
	n.orders, n.people = orders, people
	n.w.mu.Unlock()
	if _, err := n.Reload(context.Background()); err != nil {
		n.w.t.Fatal(err)
	}
	n.push.Start()
}

// power switches a node off, or on again with its disk.
func (n *node) power(on bool) {
	n.w.mu.Lock()
	n.off = !on
	n.w.mu.Unlock()
	if !on {
		n.push.Close()
		return
	}
	n.start()
}

func (n *node) setDeaf(deaf bool) {
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	n.deaf = deaf
}

// holder returns the node that has the address; mu is held.
func (w *world) holder() *node {
	for _, n := range w.nodes {
		if !n.off && !n.fault {
			return n
		}
	}
	return nil
}

// ask sends an operator's request to the node.
func (n *node) ask(method, path string, body, answer any) error {
	text, err := json.Marshal(body)
	if err != nil {
		return err
	}
	w := httptest.NewRecorder()
	n.people.ServeHTTP(w, httptest.NewRequest(method, path, strings.NewReader(string(text))))
	if w.Code != http.StatusOK {
		var f client.Failure
		_ = json.NewDecoder(w.Body).Decode(&f)
		return errors.New(f.Error)
	}
	if answer == nil {
		return nil
	}
	return json.NewDecoder(w.Body).Decode(answer)
}

// RoundTrip delivers a request to another node.
func (n *node) RoundTrip(r *http.Request) (*http.Response, error) {
	to := n.w.nodes[netip.MustParseAddrPort(r.URL.Host).Addr().As4()[3]-1]
	n.w.mu.Lock()
	off := to.off || n.off || to.cut || n.cut || to.deaf
	died := !to.died.IsZero()
	latency := to.latency
	n.w.mu.Unlock()
	time.Sleep(latency)
	w := httptest.NewRecorder()
	switch {
	case died:
		<-r.Context().Done()
	case off:
		return nil, syscall.ECONNREFUSED
	default:
		n.w.mu.Lock()
		orders := to.orders
		n.w.mu.Unlock()
		orders.ServeHTTP(w, r)
	}
	if err := r.Context().Err(); err != nil {
		return nil, err
	}
	return w.Result(), nil
}

// prober probes the LAN of a node.
type prober struct {
	n     *node
	asked []netip.Addr
}

func (p *prober) ProbeFrom(_, a netip.Addr) error {
	p.n.w.mu.Lock()
	defer p.n.w.mu.Unlock()
	p.n.w.probed[a]++
	p.asked = append(p.asked, a)
	return nil
}

func (p *prober) Close() error { return nil }
func (p *prober) Drain(f func(netif.Seen)) error {
	p.n.w.mu.Lock()
	h, foreign := p.n.w.holder(), p.n.w.foreign
	p.n.w.mu.Unlock()
	for _, a := range p.asked {
		if a == foreign {
			f(netif.Seen{IsReply: true, ToMe: true, Sender: a, MAC: netif.MAC{2, 5: 0x66}})
		}
		if h != nil && h != p.n && !foreign.IsValid() {
			f(netif.Seen{IsReply: true, ToMe: true, Sender: a, MAC: netif.MAC{2, 0, 0, 0, 0, h.addr.Addr().As4()[3]}})
		}
	}
	p.asked = nil
	return nil
}

func (n *node) view() mesh.View {
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	out := mesh.View{Self: "id-" + n.name}
	for _, x := range n.w.nodes {
		m := mesh.Node{UUID: "id-" + x.name, Name: x.name, Addr: x.addr, Role: mesh.Voter, Status: mesh.Alive, Consensus: mesh.Consensus{Bootstrapped: !x.isBlank}}
		if x.off || x != n && (x.cut || n.cut) || !x.died.IsZero() && time.Since(x.died) > 6*time.Second {
			m.Status = mesh.Dead
		}
		if x.isUnlisted {
			m.Consensus.ClusterID = consensus.Blank
		}
		m.Capability = cmp.Or(x.capability, capability.Current)
		m.Digest.Instances = []mesh.Instance{{Name: "VI_1", Family: 4, VRID: 51, Interface: "eth0", State: x.state(), Effective: 100, Source: x.addr.Addr(), VIPs: []string{vip}}}
		out.Nodes = append(out.Nodes, m)
	}
	return out
}

// state returns the state of the node's instance; mu is held.
func (n *node) state() string {
	switch {
	case n.fault:
		return "FAULT"
	case n.w.holder() == n:
		return "MASTER"
	}
	return "BACKUP"
}

func (n *node) snapshot() ipc.Snapshot {
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	snap := ipc.Snapshot{At: time.Now(), Links: []ipc.LinkStatus{{Name: "eth0", Up: !n.isLinkDown, Addrs: []string{n.addr.Addr().String() + "/24"}}}}
	for _, x := range n.instances {
		i := ipc.InstanceStatus{Name: x.Name, Family: 4, VRID: x.VRID, Interface: "eth0", Source: n.addr.Addr().String(), State: n.state(), Reason: "eth7 is not there", AdvertMS: 1000, DownMS: 3600}
		i.Heard = n.heard
		for _, v := range x.VIPs {
			i.VIPs = append(i.VIPs, v.Prefix.String())
		}
		snap.Instances = append(snap.Instances, i)
	}
	return snap
}

// Snapshot and the following methods implement host.Host.
func (n *node) Snapshot(context.Context) (ipc.Snapshot, error) { return n.snapshot(), nil }

func (n *node) Adjust(_ context.Context, _ host.Source, want host.OverrideFunc, _ host.Resignation) error {
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	n.wantOverride = want
	return nil
}

func (n *node) Status(context.Context) status.Status { return status.Status{} }

func (n *node) Members() []mesh.Node {
	return slices.DeleteFunc(n.view().Nodes, func(m mesh.Node) bool { return m.Name == n.name || m.Status != mesh.Alive })
}

// Call only supports requests for a node's status.
func (n *node) Call(_ context.Context, to, path string, _, answer any) error {
	i := slices.IndexFunc(n.w.nodes, func(x *node) bool { return x.name == to })
	if i < 0 || path != "/v1/node" {
		return host.Errorf(http.StatusNotFound, "there is no %s on %s", path, to)
	}
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	x := n.w.nodes[i]
	*answer.(*status.Node) = status.Node{Name: to, Config: status.Config{Hash: x.text.Hash, Version: x.text.Version}}
	return nil
}

func (n *node) Event(code reasoncode.Code, _, text string) {
	kind := code.Kind()
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	n.events = append(n.events, kind+": "+text)
}

// eventsWith returns the node's events that contain the text.
func (n *node) eventsWith(text string) []string {
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(n.events), func(e string) bool { return !strings.Contains(e, text) })
}

func (n *node) Alarm(name string, a *status.Alarm) {
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	if delete(n.alarms, name); a != nil {
		n.alarms[name] = *a
	}
}

func (n *node) Reload(context.Context) (host.Reloaded, error) {
	text, err := n.disk().Choose(n.ownFile())
	if err != nil {
		return host.Reloaded{Refused: err.Error()}, nil
	}
	c, problems := config.Load(text.Source, config.Options{NodeID: n.name})
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	if c == nil {
		return host.Reloaded{Refused: problems[0].String()}, nil
	}
	if n.refuses != "" && text.Mark.Trial != "" {
		return host.Reloaded{Refused: n.refuses}, nil
	}
	n.text.Mark, n.text.Hash, n.instances = text.Mark, configstore.Hash(&c.Bundle), c.Instances
	n.reloads = append(n.reloads, text.Mark.Version)
	n.fault = strings.Contains(c.Bundle.Files[0].Text, "# bad on "+n.name)
	if text.Mark.Trial != "" || text.Mark.Version == 0 {
		return host.Reloaded{Mistakes: n.mistakes}, nil
	}
	return host.Reloaded{}, nil
}

func (n *node) ActiveConfig() versions.Mark {
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	return n.text.Mark
}

// alarmed returns the text of an alarm.
func (n *node) alarmed(name string) string {
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	return n.alarms[name].Text
}

func (n *node) peer() (consensus.Server, bool) {
	others := slices.DeleteFunc(n.view().Nodes, func(m mesh.Node) bool { return m.Name == n.name })
	if len(others) != 1 {
		return consensus.Server{}, false
	}
	return consensus.Server{UUID: others[0].UUID, Name: others[0].Name, Alive: others[0].Status == mesh.Alive}, true
}

func (n *node) Publish(key string, value []byte) error {
	n.published.Store(key, value)
	return nil
}

func (n *node) PeerValues(key string) map[string][]byte {
	out, members := map[string][]byte{}, n.Members()
	for _, x := range n.w.nodes {
		value, ok := x.published.Load(key)
		if ok && len(value.([]byte)) > 0 && slices.ContainsFunc(members, func(m mesh.Node) bool { return m.Name == x.name }) {
			out[x.name] = value.([]byte)
		}
	}
	return out
}

package operator

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/daemon/versions"
	"github.com/keepmesh/keepmesh/internal/diagnose"
	"github.com/keepmesh/keepmesh/internal/lan"
	"github.com/keepmesh/keepmesh/internal/override"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/clock"
	"github.com/keepmesh/keepmesh/mesh"
	"github.com/keepmesh/keepmesh/netif"
	"github.com/keepmesh/keepmesh/reasoncode"
	"github.com/keepmesh/keepmesh/vrrp"
)

// world is a cluster whose nodes have the service and one address, but no processes or network. It
// runs in a synctest bubble, so time is simulated.
type world struct {
	t     *testing.T
	mu    sync.Mutex
	nodes []*node
	ahead time.Duration // offset of the wall clocks
	boot  string
	calls []call
	fault func(n int, c call) fault // n counts the calls
	ended bool
	news  chan struct{} // closed when a state changes
	cloud func() error  // moves the address at the provider; nil: no cloud
	// verifies says that the members confirm a holder whose port does not filter the address.
	verifies   bool
	verifyTime time.Duration // from a takeover to that confirmation
	second     string        // a second address, which only lb1 can use
}

// call is a request from one node to another.
type call struct{ to, path string }

// fault is what happens to a call.
type fault int

const (
	none fault = iota
	lost       // the request is lost
	mute       // the request is executed, but the reply is lost
	full       // the target's disk is full
	hung       // the target's vrrp process hangs
)

type node struct {
	host.Host // the methods that are not needed here panic

	w         *world
	name      string
	own       int    // priority
	localName string // of its instance; empty for VI_1
	otherVRID int    // if not 0, its instance is another virtual router with this VRID
	nopreempt bool
	slow      time.Duration // extra delay before it takes over
	off, hung bool
	stopped   bool // with off: it has announced its stop, so its instance is unknown
	gone      bool // has just died, so calls to it hang
	removed   bool // a reload has removed its instance
	filtered  bool // its port drops all that it sends from the address
	deaf      bool // it hears no other holder on the LAN

	trackers      []vrrp.Contribution
	inMaintenance bool // as gossip has it

	op     *Operator
	orders *http.ServeMux
	dir    string

	state   string
	since   time.Time
	want    host.OverrideFunc
	applied host.Override // the override that the vrrp process applies
	lower   int           // for how many seconds the holder has had a lower priority
	events  []string
	alarms  map[string]status.Alarm
	failed  *ipc.Fail
	reals   servers
}

const (
	vip    = "10.0.0.100"
	advert = time.Second
)

// play runs a test with nodes lb1, lb2 and so on, which have these priorities. The first node is the
// holder.
func play(t *testing.T, priorities []int, test func(w *world)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		w := &world{t: t, boot: "one", news: make(chan struct{})}
		for n, p := range priorities {
			w.nodes = append(w.nodes, &node{w: w, name: fmt.Sprintf("lb%d", n+1), own: p, state: "BACKUP", since: time.Now().Add(-time.Hour), dir: t.TempDir(), alarms: map[string]status.Alarm{}})
		}
		w.nodes[0].state = "MASTER"
		for _, n := range w.nodes {
			n.start()
		}
		ticks := time.NewTicker(advert)
		done := make(chan struct{})
		go func() {
			defer close(done)
			for range ticks.C {
				if w.tick() {
					return
				}
			}
		}()
		defer func() {
			w.mu.Lock()
			w.ended = true
			w.mu.Unlock()
			<-done
			ticks.Stop()
			for _, n := range w.nodes {
				n.op.Close()
			}
		}()
		test(w)
	})
}

// start starts the node's control process.
func (n *node) start() {
	n.op = New(n, Settings{Servers: &n.reals, Give: n.give, Force: n.force, Last: n.last, Open: n.open, Now: n.w.clock, Fail: n.fail, WriteFile: writeUnlessFilled,
		Refused: func(err error) bool { return errors.Is(err, errTargetRefused) }})
	n.orders = http.NewServeMux()
	n.op.Orders(n.orders)
	if err := n.op.Open(n.name, n.dir, n.dir); err != nil {
		n.w.t.Errorf("%s: %v", n.name, err)
	}
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	n.want = n.op.Overrides()
}

// change runs f with the world locked.
func (w *world) change(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f()
}

func (w *world) clock() clock.Time {
	w.mu.Lock()
	defer w.mu.Unlock()
	since := time.Since(time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC))
	return clock.Time{Boot: w.boot, Since: since, Wall: time.Now().Add(w.ahead).Round(0)}
}

func (w *world) node(name string) *node {
	at := slices.IndexFunc(w.nodes, func(n *node) bool { return n.name == name })
	if at < 0 {
		return nil
	}
	return w.nodes[at]
}

// instance returns the instance as the vrrp process reports it; mu is held.
func (n *node) instance() ipc.InstanceStatus {
	i := ipc.InstanceStatus{
		Name: cmp.Or(n.localName, "VI_1"), Family: 4, VRID: 51, Interface: "eth0", State: n.state, Since: n.since, Priority: n.own, Effective: n.effective(),
		VIPs: []string{vip + "/24"}, Source: n.source(), AdvertMS: 1000, LearntMS: 1000, DownMS: 3000 + int64(256-n.effective())*1000/256,
	}
	if n.otherVRID != 0 {
		i.VRID, i.VIPs = n.otherVRID, []string{"10.0.0.101/24"}
	}
	i.Routed = n.w.cloud != nil
	if n.nopreempt {
		i.Patience = "nopreempt"
	}
	if n.applied != (host.Override{}) {
		i.Terms = []ipc.Term{{Tracker: "operator", Amount: n.applied.Amount, Fault: n.applied.Barred != "", Cause: n.applied.Cause}}
	}
	i.SetTrackers(n.trackers)
	if n.w.second != "" {
		i.VIPs = append(i.VIPs, n.w.second+"/24")
	}
	if n.w.verifies && n.state == "MASTER" && !n.filtered && time.Since(n.since) >= n.w.verifyTime {
		i.Verified = &ipc.Verified{By: "a member"}
	}
	if h := n.w.holder(); h != nil && h != n {
		i.Master = h.source()
	}
	return i
}

func (n *node) source() string { return "10.0.0." + strings.TrimPrefix(n.name, "lb") }

func (n *node) effective() int {
	if n.own == 255 {
		return 255
	}
	return n.priorityWith(n.applied.Amount)
}

func (n *node) priorityWith(override int) int {
	sum := n.own + override
	for _, c := range n.trackers {
		sum += c.Amount
	}
	return min(max(sum, 1), 254)
}

func (n *node) hasFault() bool {
	return slices.ContainsFunc(n.trackers, func(c vrrp.Contribution) bool { return c.Fault })
}

// holder returns the node that has the address; mu is held.
func (w *world) holder() *node {
	for _, n := range w.nodes {
		if n.state == "MASTER" && !n.off {
			return n
		}
	}
	return nil
}

func (n *node) become(state string) {
	if n.state != state {
		n.state, n.since, n.lower = state, time.Now(), 0
		close(n.w.news)
		n.w.news = make(chan struct{})
	}
}

// agree applies the current override in the fake vrrp process.
func (n *node) agree() {
	n.w.mu.Lock()
	want, i := n.want, n.instance()
	op := n.op
	n.w.mu.Unlock()
	var applied host.Override
	if want != nil {
		applied = want(&i)
	}
	maintenance, _ := op.Now()
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	n.applied = applied
	n.inMaintenance = maintenance != nil
	switch {
	case applied.Barred != "" || n.hasFault():
		n.become("FAULT")
	case n.state == "FAULT":
		n.become("BACKUP")
	}
}

// tick simulates one second of VRRP.
func (w *world) tick() (ended bool) {
	for _, n := range w.nodes {
		if !n.isAway() {
			n.agree()
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	h := w.holder()
	if h == nil {
		w.vacant()
		return w.ended
	}
	for _, n := range w.nodes {
		if n.off || n.state != "BACKUP" || n.nopreempt || w.cloud != nil || n.effective() <= h.effective() {
			n.lower = 0
			continue
		}
		if n.lower++; n.lower > 3 {
			h.become("BACKUP")
			n.become("MASTER")
			break
		}
	}
	return w.ended
}

// vacant lets the fastest backup take over an address without a holder; mu is held.
func (w *world) vacant() {
	for _, n := range w.nodes {
		if n.off || n.state != "BACKUP" {
			continue
		}
		skew := time.Duration(256-n.effective()) * advert / 256
		if time.Since(n.since) < advert && n.since != (time.Time{}) {
			skew += 3 * advert // it has just resigned
		}
		time.AfterFunc(skew+n.slow, func() {
			w.mu.Lock()
			defer w.mu.Unlock()
			if w.holder() == nil && !n.off && n.state == "BACKUP" {
				n.become("MASTER")
			}
		})
	}
}

var errHung = errors.New("the vrrp process does not answer")

// last returns the latest snapshot of the vrrp process.
func (n *node) last() (ipc.Snapshot, <-chan struct{}) {
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	return ipc.Snapshot{At: time.Now(), Instances: []ipc.InstanceStatus{n.instance()}}, n.w.news
}

// Snapshot implements host.Host.
func (n *node) Snapshot(ctx context.Context) (ipc.Snapshot, error) {
	if n.isHung() {
		<-ctx.Done()
		return ipc.Snapshot{}, errHung
	}
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	if n.removed {
		return ipc.Snapshot{At: time.Now()}, nil
	}
	return ipc.Snapshot{At: time.Now(), Instances: []ipc.InstanceStatus{n.instance()}, Links: []ipc.LinkStatus{{Name: "eth0", Up: true, Addrs: []string{n.source() + "/24"}}}}, nil
}

func (n *node) isHung() bool {
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	return n.hung
}

func (n *node) isAway() bool {
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	return n.off || n.hung
}

// Adjust implements host.Host.
func (n *node) Adjust(ctx context.Context, from host.Source, want host.OverrideFunc, resign host.Resignation) error {
	if from != host.Operator {
		n.w.t.Errorf("overrides from source %d", from)
	}
	hung := n.isHung()
	if hung {
		<-ctx.Done()
	}
	n.w.mu.Lock()
	n.want = want
	n.w.mu.Unlock()
	if hung {
		return errHung
	}
	n.agree()
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	if slices.Contains(resign.Instances, n.instance().Name) && n.state == "MASTER" {
		n.become("BACKUP")
		n.w.vacant()
	}
	return nil
}

// give fakes the cloud service's Give.
func (n *node) give(context.Context, []string, string) error {
	err := n.w.cloud()
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	if err == nil {
		n.become("BACKUP")
		n.w.vacant()
	}
	return err
}

// force fakes the cloud service's Force.
func (n *node) force(context.Context, []string, string) error {
	n.w.change(func() {
		n.become("BACKUP")
		n.w.vacant()
	})
	return nil
}

// report returns the node's own status.
func (n *node) report() status.Node {
	snap, _ := n.last()
	out := status.Node{Name: n.name, UUID: n.name, AsOf: time.Now(), Live: true, Instances: snap.Instances, Clock: n.w.clock().Wall}
	out.Maintenance, out.Holds = n.op.Now()
	return out
}

// Status implements host.Host.
func (n *node) Status(context.Context) status.Status {
	in := diagnose.Input{Now: n.w.clock().Wall}
	for _, x := range n.w.nodes {
		m := status.Member{Name: x.name, UUID: x.name, Status: "alive"}
		r := status.Node{Name: x.name, UUID: x.name}
		if x.isAway() {
			n.w.mu.Lock()
			m.Status, r.Instances = "dead", []ipc.InstanceStatus{x.instance()} // its last gossip
			if x.stopped {
				m.Status, r.Instances = status.MemberLeft, nil
			}
			n.w.mu.Unlock()
		} else {
			r = x.report()
		}
		in.Members = append(in.Members, m)
		if x == n {
			in.Self = r
		} else {
			in.Others = append(in.Others, r)
		}
	}
	return diagnose.Assemble(in)
}

// Members implements host.Host.
func (n *node) Members() []mesh.Node {
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	var out []mesh.Node
	for _, x := range n.w.nodes {
		if x != n && !x.off {
			i := mesh.Instance{
				Name: x.instance().Name, Family: 4, VRID: 51, VIPs: []string{vip + "/24"},
				State: x.state, Effective: x.effective(), Source: netip.MustParseAddr(x.source()),
			}
			snap := ipc.Snapshot{Instances: []ipc.InstanceStatus{x.instance()}}
			i.CheckFails = snap.Instances[0].HasFailingWeight()
			i.Failures = override.FailuresOf(snap.Failures()[i.Name])
			digest := mesh.Digest{Instances: []mesh.Instance{i}}
			if x.inMaintenance {
				digest.Wire.Maintenance = &mesh.Maintenance{}
			}
			out = append(out, mesh.Node{Name: x.name, Status: mesh.Alive, Digest: digest})
		}
	}
	return out
}

// Call implements host.Host.
func (n *node) Call(ctx context.Context, to, path string, order, answer any) error {
	w := n.w
	x := w.node(to)
	if x == nil {
		return host.Errorf(http.StatusNotFound, "there is no node %q", to)
	}
	if x.gone {
		<-ctx.Done()
		return host.Errorf(http.StatusGatewayTimeout, "%s does not answer: %w", to, ctx.Err())
	}
	if order == nil {
		b, err := json.Marshal(x.report())
		return errors.Join(err, json.Unmarshal(b, answer))
	}
	w.mu.Lock()
	c, f := call{to, path}, none
	if w.fault != nil {
		f = w.fault(len(w.calls), c)
	}
	w.calls = append(w.calls, c)
	off := x.off
	// Inject the fault under the lock, so that it cannot take effect after the test has cleared it.
	switch {
	case off:
	case f == full:
		x.fill()
	case f == hung:
		x.hung = true
	}
	w.mu.Unlock()
	silent := host.Errorf(http.StatusGatewayTimeout, "%s does not answer", to)
	switch {
	case off || f == lost:
		return silent
	}
	body, err := json.Marshal(order)
	if err != nil {
		return err
	}
	rec := httptest.NewRecorder()
	x.orders.ServeHTTP(rec, httptest.NewRequest(http.MethodPost, path, bytes.NewReader(body)))
	if f == mute {
		return silent
	}
	if rec.Code != http.StatusOK {
		var f client.Failure
		_ = json.Unmarshal(rec.Body.Bytes(), &f)
		return host.Errorf(rec.Code, "%s: %s", to, f.Error)
	}
	if answer == nil {
		return nil
	}
	return json.Unmarshal(rec.Body.Bytes(), answer)
}

// Event implements host.Host.
func (n *node) Event(code reasoncode.Code, instance, text string) {
	kind := code.Kind()
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	n.events = append(n.events, strings.TrimSpace(kind+" "+instance+" "+text))
}

// Alarm implements host.Host.
func (n *node) Alarm(string, *status.Alarm) { n.w.t.Error("no alarm is expected") }

// Reload implements host.Host.
func (n *node) Reload(context.Context) (host.Reloaded, error) {
	return host.Reloaded{}, errors.New("no reload is expected")
}

// ActiveConfig implements host.Host.
func (n *node) ActiveConfig() versions.Mark { return versions.Mark{} }

// fail fakes a drill, in which the vrrp process stalls.
func (n *node) fail(f *ipc.Fail) {
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	n.failed = f
	if n.state == "MASTER" {
		n.become("BACKUP")
		n.w.vacant()
	}
}

// open returns the node's view of the LAN: the holder replies, unless it is the node itself.
func (n *node) open(*ipc.InstanceStatus, ...*ipc.InstanceStatus) (lan.Prober, netip.Addr, error) {
	return sight{n}, netip.MustParseAddr(vip), nil
}

type sight struct{ n *node }

func (s sight) Close() error                   { return nil }
func (s sight) Probe(netip.Addr) (bool, error) { return true, nil }
func (s sight) HasDropped() bool               { return false }

func (s sight) Drain(f func(netif.Seen)) error {
	s.n.w.mu.Lock()
	h := s.n.w.holder()
	isHeard := h != nil && h != s.n && !h.filtered && !s.n.deaf
	s.n.w.mu.Unlock()
	if isHeard {
		f(netif.Seen{IsReply: true, Sender: netip.MustParseAddr(vip), MAC: netif.MAC{5: h.name[2]}})
	}
	if isHeard && s.n.w.second != "" && h.name == "lb1" {
		f(netif.Seen{IsReply: true, Sender: netip.MustParseAddr(s.n.w.second), MAC: netif.MAC{5: h.name[2]}})
	}
	return nil
}

// summary summarizes each node's state, priority, maintenance, overrides and drains in one line.
func (w *world) summary() string {
	var out []string
	for _, n := range w.nodes {
		m, holds := n.op.Now()
		i := n.report().Instances
		text := n.name + " gone"
		if len(i) > 0 {
			text = fmt.Sprintf("%s %s %d", n.name, i[0].State, i[0].Effective)
		}
		if m != nil {
			text += " maintained"
		}
		if len(holds) > 0 {
			text += " held"
		}
		if len(n.reals.drained) > 0 {
			text += fmt.Sprint(" drained ", n.reals.drained)
		}
		out = append(out, text)
	}
	return strings.Join(out, ", ")
}

// calm waits until temporary overrides have expired and the cluster has settled.
func (w *world) calm() {
	time.Sleep(trialTime + 10*advert)
	synctest.Wait()
}

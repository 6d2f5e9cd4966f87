package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/events"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/lab"
)

// kinds are the instances of a fleet whose reports are compared with ARP. VI_1 is the first.
var kinds = []struct {
	advert time.Duration
	policy string
}{{time.Second, "availability"}, {time.Second, "quorum"}, {100 * time.Millisecond, "availability"}, {100 * time.Millisecond, "quorum"}}

func kindVIP(k int) string  { return fmt.Sprintf("10.7.0.%d", 100+k) }
func kindName(k int) string { return fmt.Sprintf("VI_%d", k+1) }

func kindsConf(n int, _ string) string {
	var b strings.Builder
	b.WriteString("global_defs {\n    vrrp_version 3\n}\n")
	for k, x := range kinds {
		fmt.Fprintf(&b, "vrrp_instance %s {\n    state BACKUP\n    interface eth0\n    virtual_router_id %d\n    priority %d\n    advert_int %g\n    fencing_policy %s\n    virtual_ipaddress {\n        %s/24\n    }\n}\n",
			kindName(k), fleetVRID+k, fleetPriority(n), x.advert.Seconds(), x.policy, kindVIP(k))
	}
	return b.String()
}

// holderFault is a fault of the holder n1 in a cluster of three.
type holderFault struct {
	name string
	// injectFault injects the fault. It returns a function that undoes it, or nil if it is permanent.
	injectFault func(f *fleet, m *member) (end func())
	moves       bool   // n2 holds during the fault, and n1 has no majority
	cause       string // the cause that explain shows
}

// claim is a node's statement about one instance, in a form that can be checked against ARP.
type claim struct {
	node, where string
	k           int
	from, to    time.Duration // the times of request and reply, or the period that it describes
	says        string        // a node name, or a value of Instance.Held
	not         bool          // the claim is that the node is not the holder
	all         bool          // the claim covers the whole period
	text        string
}

func (c claim) String() string {
	return fmt.Sprintf("%s: %s says of %s: %s (not %v, all %v) %s", c.node, c.where, kindName(c.k), c.says, c.not, c.all, c.text)
}

// slowReply is a response time that /holder reaches only if the machine is too busy for the node to
// probe its LAN.
const slowReply = time.Second

// witness polls one node and records its claims.
type witness struct {
	f      *fleet
	m      *member
	http   http.Client
	begin  time.Time // the zero of the lab's clock
	claims []claim
}

func (f *fleet) witness(m *member) *witness {
	f.t.Helper()
	dir, err := m.Outside(lab.RunDir)
	if err != nil {
		f.t.Fatal(err)
	}
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "unix", filepath.Join(dir, client.SocketName))
	}
	return &witness{f: f, m: m, http: http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{DialContext: dial}}, begin: time.Now().Add(-lab.Now())}
}

func (w *witness) get(path string) (code int, body []byte, from, to time.Duration) {
	from = lab.Now()
	res, err := w.http.Get("http://keepmesh" + path)
	if err != nil {
		return 0, nil, from, lab.Now()
	}
	defer res.Body.Close()
	body, err = io.ReadAll(res.Body)
	if err != nil {
		return 0, nil, from, lab.Now()
	}
	return res.StatusCode, body, from, lab.Now()
}

func (w *witness) claim(c claim) {
	c.node = w.m.Name()
	w.claims = append(w.claims, c)
}

// once queries every endpoint that reports holders.
func (w *witness) once() {
	w.status()
	for k := range kinds {
		code, body, from, to := w.get("/holder/" + kindVIP(k))
		text := strings.TrimSpace(string(body))
		notKnown := code != 200 && strings.Contains(text, "does not reply") // a busy machine
		if code != 0 && to-from < slowReply && !notKnown {
			w.claim(claim{where: "/holder", k: k, from: from, to: to, says: w.m.Name(), not: code != 200, text: text})
		}
	}
	w.metrics()
	w.courses()
	w.events()
}

func (w *witness) status() {
	code, body, from, to := w.get("/v1/status")
	if code != 200 {
		return
	}
	var s status.Status
	if err := json.Unmarshal(body, &s); err != nil {
		w.f.t.Error(err)
		return
	}
	for k := range kinds {
		for _, i := range s.Named(kindName(k)) {
			var b strings.Builder
			s.Explain(&b, i)
			c := claim{where: "status", k: k, from: from, to: to, says: i.Held, text: flat(b.String())}
			if i.Held == status.ByOne {
				c.says = i.Owner
			}
			if i.Doubt != "" {
				c.says = status.ByUnknown
			}
			w.claim(c)
		}
	}
}

// metrics records the instances that the metrics show as verified on this node.
func (w *witness) metrics() {
	code, body, from, to := w.get("/metrics")
	if code != 200 {
		return
	}
	for line := range strings.Lines(string(body)) {
		for k := range kinds {
			line = strings.TrimSpace(line)
			if line == `keepmesh_instance_verified{instance="`+kindName(k)+`",family="ipv4"} 1` {
				w.claim(claim{where: "metrics", k: k, from: from, to: to, says: w.m.Name(), text: line})
			}
		}
	}
}

// courses records the stretches of the page's timeline.
func (w *witness) courses() {
	code, body, _, _ := w.get("/v1/holders")
	if code != 200 {
		return
	}
	var list []status.Course
	if err := json.Unmarshal(body, &list); err != nil {
		w.f.t.Error(err)
		return
	}
	for _, c := range list {
		for k := range kinds {
			if c.Instance != kindName(k) {
				continue
			}
			for _, x := range c.Stretches {
				says := x.Node
				if says == "" {
					says = status.ByNobody
				}
				w.claim(claim{where: "/v1/holders", k: k, from: x.From.Sub(w.begin), to: x.To.Sub(w.begin), says: says, all: true, text: x.Why})
			}
		}
	}
}

func (w *witness) events() {
	code, body, _, _ := w.get("/v1/cluster/events")
	if code != 200 {
		return
	}
	for line := range strings.Lines(string(body)) {
		var e events.Event
		if err := json.Unmarshal([]byte(line), &e); err != nil {
			w.f.t.Errorf("%v: %s", err, line)
			return
		}
		for k := range kinds {
			if e.Kind == "state" && e.Instance == kindName(k) && strings.Contains(e.Text, "-> MASTER") {
				at := e.At.Sub(w.begin)
				w.claim(claim{where: "events", k: k, from: at, to: at + time.Second, says: e.Node, text: e.Text})
			}
		}
	}
}

// late returns how stale a claim may be. An advert may have been in flight, and it takes one
// interval to miss the next.
func late(k int) time.Duration { return kinds[k].advert*3/2 + 200*time.Millisecond }

// arpLag is how long after a node reports a change the prober may first see it: the node removes
// its addresses after the transition, and the prober only samples.
const arpLag = 100 * time.Millisecond

// is reports whether the ARP observations agree with the claim.
func (c *claim) is(r *lab.Report) bool {
	if c.says == status.ByUnknown || c.from-late(c.k) < r.From && !c.all {
		return true
	}
	match := func(i lab.Interval) bool {
		switch c.says {
		case status.ByNobody:
			return len(i.Hosts) == 0
		case status.ByTwo:
			return len(i.Hosts) > 1
		}
		return slices.Contains(i.Hosts, c.says) != c.not
	}
	if !c.all {
		seen := r.Window(c.from-late(c.k), c.to+arpLag).Intervals
		return slices.ContainsFunc(seen, match) || c.says == status.ByTwo && holderChanges(seen)
	}
	slack := late(c.k) + time.Second // any move takes that long
	from, to := c.from+slack, c.to-slack
	if from = max(from, r.From); from >= to {
		return true
	}
	return !slices.ContainsFunc(r.Window(from, to).Intervals, func(i lab.Interval) bool { return !match(i) && i.Length() > 100*time.Millisecond })
}

// period is a span on the lab's clock.
type period struct{ from, to time.Duration }

// seesBothMastersMeet reports whether a claim that n1 holds was made while its fault was undone. Without a
// lease n1 is still MASTER then, and concedes sooner than the prober can resolve.
func (c *claim) seesBothMastersMeet(healing period) bool {
	isDuringHealing := !c.all && c.from < healing.to && c.to > healing.from
	saysN1Holds := c.says == status.ByTwo || (c.says == "n1" && !c.not)
	return saysN1Holds && isDuringHealing && kinds[c.k].policy == "availability"
}

// holderChanges reports whether the address passes directly from one host to another. Both may have
// been MASTER for less time than the prober can resolve.
func holderChanges(seen []lab.Interval) bool {
	for n := 1; n < len(seen); n++ {
		if len(seen[n-1].Hosts) > 0 && len(seen[n].Hosts) > 0 {
			return true
		}
	}
	return false
}

// After any fault of the holder, no node's report contradicts ARP, in any endpoint that people and
// programs read. Each node that reaches a majority shows the holder and the cause.
func TestReportedHolderMatchesARP(t *testing.T) {
	t.Parallel()
	faults := truthFaults
	if os.Getenv("KEEPMESH_SOAK") == "" {
		faults = truthFaults[:2] // only make soak runs them all
	}
	for _, x := range faults {
		t.Run(x.name, x.held) // one at a time, because each needs the CPU time of several labs
	}
}

func (x *holderFault) held(t *testing.T) {
	f := newFleet(t, fleetOptions{conf: kindsConf})
	f.startAll()
	var probers []*lab.Prober
	for k := range kinds {
		f.holds(kindVIP(k), "n1")
		p := f.probe(lab.ProbeOptions{Client: f.hostNamed("client"), VIP: netip.MustParseAddr(kindVIP(k)), Interval: 10 * time.Millisecond})
		probers = append(probers, p)
	}
	quit := make(chan struct{})
	var all sync.WaitGroup
	var witnesses []*witness
	for _, m := range f.nodes {
		w := f.witness(m)
		witnesses = append(witnesses, w)
		all.Go(func() {
			for {
				w.once()
				select {
				case <-quit:
					return
				case <-time.After(400 * time.Millisecond):
				}
			}
		})
	}
	f.pass(time.Second)
	injectedAt := lab.Now()
	end := x.injectFault(f, f.node(1))
	f.pass(5 * time.Second)
	x.named(f)
	ended := lab.Now()
	var healing period
	if end != nil {
		end()
		healing = period{ended, lab.Now() + arpLag}
		f.pass(6 * time.Second)
	}
	close(quit)
	all.Wait()
	for k, r := range stopped(t, probers) {
		t.Logf("%s: fault injected at %s, undone at %s: %v", kindName(k), injectedAt-r.From, ended-r.From, r.Intervals)
		for _, w := range witnesses {
			w.judge(k, &r, injectedAt, healing)
		}
	}
}

// stopped stops the probers concurrently, since each waits until its client gets no more replies.
func stopped(t *testing.T, probers []*lab.Prober) []lab.Report {
	t.Helper()
	reports, errs := make([]lab.Report, len(probers)), make([]error, len(probers))
	var all sync.WaitGroup
	for k, p := range probers {
		all.Go(func() { reports[k], errs[k] = p.Stop() })
	}
	all.Wait()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
	return reports
}

// named waits until each node that reaches a majority shows the holder and the cause.
func (x *holderFault) named(f *fleet) {
	f.t.Helper()
	holder, cause := "n1", regexp.MustCompile(x.cause)
	if x.moves {
		holder = "n2"
	}
	for _, m := range f.nodes {
		if m.Name() == "n1" && x.moves {
			continue
		}
		w := f.witness(m)
		f.eventually(m.Name()+" to name "+holder+" and the cause", func() bool {
			w.claims = nil
			w.status()
			return len(w.claims) == len(kinds) && !slices.ContainsFunc(w.claims, func(c claim) bool { return c.says != holder || !cause.MatchString(c.text) })
		}, func() string { return fmt.Sprint(w.claims) })
	}
}

// judge compares a node's claims about an instance with ARP, and reports each mismatch once.
func (w *witness) judge(k int, r *lab.Report, injectedAt time.Duration, healing period) {
	reported := map[string]bool{}
	for _, c := range w.claims {
		if c.seesBothMastersMeet(healing) {
			continue
		}
		if key := c.where + c.says + c.text; c.k == k && !c.is(r) && !reported[key] {
			reported[key] = true
			w.f.t.Errorf("%s to %s after the fault %s", c.from-injectedAt, c.to-injectedAt, c)
		}
	}
}

// port checks the error of injecting a port fault, and returns a function that undoes the fault.
// lose does the same for a fault that counts the frames it matches.
func (f *fleet) port(x *lab.Fault, err error) func() {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
	return func() { f.undo(x) }
}

func (f *fleet) lose(x *lab.Fault, err error) func() {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
	return func() { f.heal(x) }
}

// blackhole cuts a node off. Its switch port keeps sending its own frames, as with spanning tree.
func (f *fleet) blackhole(m *member) func() {
	f.t.Helper()
	port, err := m.Port("eth0")
	if err != nil {
		f.t.Fatal(err)
	}
	const speak = `cd /proc/sys/net/ipv6/conf/"$0" && echo 0 > accept_dad && echo 0 > disable_ipv6 && exec ping -6 -q -i 0.5 -I "$0" ff02::1`
	p, err := f.Switch().Start(lab.Cmd{Argv: []string{"sh", "-c", speak, port}})
	if err != nil {
		f.t.Fatal(err)
	}
	restore := f.port(m.Blackhole(deadline(f.t, waitTimeout), "eth0"))
	return func() {
		select {
		case <-p.Exited():
			f.t.Errorf("the switch port stopped sending: %s", p.Output())
		default:
			if _, err := p.Stop(deadline(f.t, waitTimeout)); err != nil {
				f.t.Error(err)
			}
		}
		restore()
	}
}

const (
	isGone   = `n2 holds VI_\d\. It took over .* ago: .*(no answer|no advert|n1 stopped responding|priority 200 is above).*n1 is unreachable`
	isVetoed = `n1 holds VI_\d\. .*vetoed: no advert on the LAN`
)

var truthFaults = []holderFault{
	{"SIGTERM", func(f *fleet, m *member) func() { f.signal(m.proc, syscall.SIGTERM); return nil }, true, `n2 holds VI_\d\. It took over .* ago: .*(resigned|priority 200 is above)`},
	{"port blackholed", (*fleet).blackhole, true, isGone},
	{"power lost", func(f *fleet, m *member) func() { f.powerOff(m); return nil }, true, isGone},
	{"SIGKILL to all processes", func(f *fleet, m *member) func() {
		if err := m.proc.Crash(deadline(f.t, waitTimeout)); err != nil {
			f.t.Fatal(err)
		}
		return nil
	}, true, isGone},
	{"SIGSTOP to all processes", func(f *fleet, m *member) func() {
		pids, err := m.proc.Tree()
		if err != nil {
			f.t.Fatal(err)
		}
		if err := m.Freeze(deadline(f.t, waitTimeout), pids...); err != nil {
			f.t.Fatal(err)
		}
		return func() {
			if err := m.Thaw(deadline(f.t, waitTimeout), pids...); err != nil {
				f.t.Error(err)
			}
		}
	}, true, isGone},
	{"protocol 112 blocked", func(f *fleet, _ *member) func() {
		return f.lose(f.DropProtocol(deadline(f.t, waitTimeout), lab.ProtoVRRP))
	}, false, isVetoed},
	{"its adverts lost", func(f *fleet, m *member) func() {
		return f.lose(f.DropProtocol(deadline(f.t, waitTimeout), lab.ProtoVRRP, lab.From(m.Name())...))
	}, false, isVetoed},
	{"30 % of adverts lost", func(f *fleet, _ *member) func() {
		return f.lose(f.LossProtocol(deadline(f.t, waitTimeout), lab.ProtoVRRP, 30))
	}, false, `n1 holds VI_\d\.`},
	{"carrier lost", func(f *fleet, m *member) func() { return f.port(m.CarrierDown("eth0")) }, true, isGone},
}

// Without a mesh, a holder can tell only from its neighbours that it may be cut off.
func TestPlainHolderThatIsCutOffSaysSo(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{advert: fast, plain: true})
	f.startAll()
	m := f.node(1)
	f.holds(fleetVIP, m.Name())
	f.run(f.hostNamed("client"), "ping", "-n", "-c1", "-W1", fleetVIP) // gives the holder's kernel a neighbour entry
	doubted := func(want bool) func(*statusOf) bool {
		return func(s *statusOf) bool { return (found(s).Doubt != "") == want && (s.Code() == 1) == want }
	}
	f.cluster(m, "be certain", doubted(false))
	restore := f.blackhole(m)
	f.cluster(m, "report that it may be cut off", doubted(true))
	restore()
	f.cluster(m, "be certain again", doubted(false))
}

// A filter that drops ARP on the holder also locks out clients. The holder detects it with its own
// probes.
func TestHolderWithoutARPSaysSo(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{unfenced: true, advert: fast})
	f.startAll()
	m := f.node(1)
	f.holds(fleetVIP, m.Name())
	w := f.witness(m)
	says := func(doubt bool, want int) {
		t.Helper()
		code, text := 0, []byte(nil)
		f.eventually(fmt.Sprintf("/holder to answer %d", want), func() bool {
			code, text, _, _ = w.get("/holder/" + fleetVIP)
			return code == want
		}, func() string { return fmt.Sprint(code, string(text)) })
		f.cluster(m, fmt.Sprintf("have a doubt: %v", doubt), func(s *statusOf) bool { return (found(s).Doubt != "") == doubt })
	}
	says(false, 200)
	f.run(m.Host, "nft", "add table arp f; add chain arp f i { type filter hook input priority 0; }; add rule arp f i drop")
	f.run(m.Host, "ip", "neigh", "flush", "dev", "eth0")
	says(true, 503)
	f.run(m.Host, "nft", "delete table arp f")
	says(false, 200)
}

// A filter may block clients from an address whose holder all nodes hear, by VRRP and by the mesh.
// All nodes soon detect that and report the same.
func TestUnreachableAddressIsNotHealthy(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{})
	f.startAll()
	holder := f.node(1)
	f.holds(fleetVIP, holder.Name())
	w := f.witness(holder)
	agree := func(answers, code int) {
		t.Helper()
		f.eventually(fmt.Sprintf("/holder to answer %d", answers), func() bool {
			got, _, _, _ := w.get("/holder/" + fleetVIP)
			return got == answers
		}, func() string { return "something else" })
		for _, m := range f.nodes {
			f.cluster(m, fmt.Sprintf("have the check exit code %d", code), func(s *statusOf) bool {
				i := found(s)
				return s.Code() == code && i != nil && i.Verified != nil && (i.Verified.Doubt != "") == (code != 0)
			})
		}
	}
	agree(200, 0)
	injectedAt := lab.Now()
	f.run(holder.Host, "nft", "add table arp f; add chain arp f i { type filter hook input priority 0; }; add rule arp f i arp daddr ip "+fleetVIP+" drop")
	agree(503, 2)
	atMost(t, elapsed(injectedAt, lab.Now()), 12*time.Second, "the detection was slow")
	f.run(holder.Host, "nft", "delete table arp f")
	agree(200, 0)
}

// A node whose own port is filtered still reaches the others, and like them reports which port is
// blocked.
func TestNodeNamesItsOwnClosedPort(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{})
	f.startAll()
	f.run(f.node(1).Host, "nft", "add table inet f; add chain inet f i { type filter hook input priority 0; }; add rule inet f i tcp dport 7946 drop")
	for n, want := range map[int]string{1: "Allow TCP 7946 to n1", 2: "Allow TCP 7946 between n2 and n1"} {
		f.cluster(f.node(n), "say "+want, func(s *statusOf) bool {
			return s.Code() == 1 && found(s).Owner == "n1" && strings.Contains(strings.Join(s.Warnings, "\n"), want)
		})
	}
	f.run(f.node(1).Host, "nft", "delete table inet f")
	f.cluster(f.node(1), "have no alarms", func(s *statusOf) bool { return s.Code() == 0 })
}

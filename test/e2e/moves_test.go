package e2e

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/lab"
)

// movingKinds are the settings of the instances whose moves are compared with ARP.
var movingKinds = []string{
	"fencing_policy availability\n    track_file {\n        service weight 0\n    }",
	"fencing_policy quorum\n    nopreempt\n    track_file {\n        service weight 0\n    }",
	"fencing_policy quorum\n    track_file {\n        service weight -120\n    }",
}

func movingConf(n int, _ string) string {
	var b strings.Builder
	b.WriteString("global_defs {\n    vrrp_version 3\n}\ntrack_file service {\n    file " + trackedFile + "\n    init_file 0\n}\n")
	for k, settings := range movingKinds {
		fmt.Fprintf(&b, "vrrp_instance %s {\n    state BACKUP\n    interface eth0\n    virtual_router_id %d\n    priority %d\n    advert_int 0.3\n    %s\n    virtual_ipaddress {\n        %s/24\n    }\n}\n",
			kindName(k), fleetVRID+k, fleetPriority(n), settings, kindVIP(k))
	}
	return b.String()
}

// moveFault makes addresses leave a node. It calls wait while it lasts, and then undoes itself.
type moveFault struct {
	name string
	do   func(f *fleet, m *member, wait func())
}

// Every short run has the first essentialMoveFaults of them.
const essentialMoveFaults = 3

var moveFaults = []moveFault{
	{"power loss", func(f *fleet, m *member, wait func()) { f.powerOff(m); wait(); f.powerOn(m) }},
	{"all checks fail", func(f *fleet, _ *member, wait func()) { f.track("1", 1, 2, 3); wait(); f.track("0", 1, 2, 3) }},
	{"maintenance", func(f *fleet, m *member, wait func()) {
		f.mustCLI(m, "maintenance", "on", "--force")
		wait()
		f.mustCLI(m, "maintenance", "off")
	}},
	{"a check fails", func(f *fleet, m *member, wait func()) {
		n := slices.Index(f.nodes, m) + 1
		f.track("1", n)
		wait()
		f.track("0", n)
	}},
	{"failover", func(f *fleet, _ *member, wait func()) {
		f.mustCLI(f.node(3), "failover", kindName(1), "--force", "--hold", "1s")
		wait()
	}},
	{"stop", func(f *fleet, m *member, wait func()) { f.stop(m.proc); wait(); f.start(m) }},
	{"seamless restart", func(f *fleet, m *member, _ func()) { f.mustCLI(m, "restart") }},
	{"the vrrp process dies", func(f *fleet, m *member, wait func()) { f.killPID(m, f.pid(m, pidVRRP)); wait() }},
	{"the vrrp process stalls", func(f *fleet, m *member, wait func()) {
		pid := f.pid(m, pidVRRP)
		f.freeze(m, pid)
		wait()
		f.thaw(m, pid)
	}},
	{"carrier lost", func(f *fleet, m *member, wait func()) {
		restore := f.port(m.CarrierDown("eth0"))
		wait()
		restore()
	}},
}

// Under random faults, `keepmesh moves` on every node lists the changes of holder that a client sees by
// ARP, and no others. No outage is longer than its bound. KEEPMESH_SEED repeats a run, and KEEPMESH_SOAK
// makes it long.
func TestMovesMatchWhatAClientSaw(t *testing.T) {
	t.Parallel()
	seed, err := strconv.ParseUint(cmp.Or(os.Getenv("KEEPMESH_SEED"), "1"), 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	soak, err := time.ParseDuration(cmp.Or(os.Getenv("KEEPMESH_SOAK"), "0"))
	if err != nil {
		t.Fatal(err)
	}
	for until := time.Now().Add(soak); ; seed = uint64(time.Now().UnixNano()) {
		t.Run(fmt.Sprintf("KEEPMESH_SEED=%d", seed), func(t *testing.T) { compareMoves(t, seed, soak > 0) })
		if t.Failed() || !time.Now().Before(until) {
			return
		}
	}
}

func compareMoves(t *testing.T, seed uint64, isLong bool) {
	rnd := rand.New(rand.NewPCG(seed, 1))
	faults := slices.Clone(moveFaults[:essentialMoveFaults])
	draws := 2
	if isLong {
		faults, draws = slices.Clone(moveFaults), 10
	}
	for range draws {
		faults = append(faults, moveFaults[rnd.IntN(len(moveFaults))])
	}
	rnd.Shuffle(len(faults), func(a, b int) { faults[a], faults[b] = faults[b], faults[a] })

	f := newFleet(t, fleetOptions{conf: movingConf})
	f.startAll()
	calm := func() statusOf {
		f.whole()
		f.pass(time.Second)
		return f.cluster(f.node(1), "see one holder and two backups of each instance", func(s *statusOf) bool {
			return !slices.ContainsFunc(s.Instances, func(i status.Instance) bool {
				backups := slices.DeleteFunc(i.Places(s), func(p status.Peer) bool { return p.State != "BACKUP" })
				return i.Held != status.ByOne || len(backups) != 2
			})
		})
	}
	now := calm()
	var probers []*lab.Prober
	for k := range movingKinds {
		p := f.probe(lab.ProbeOptions{Client: f.hostNamed("client"), VIP: netip.MustParseAddr(kindVIP(k)), Interval: moveProbeInterval})
		probers = append(probers, p)
	}
	zero := time.Now().Add(-lab.Now())
	f.pass(2 * moveSlack)
	for _, x := range faults {
		owner := now.Instances[rnd.IntN(len(now.Instances))].Owner
		m := f.nodes[slices.IndexFunc(f.nodes, func(m *member) bool { return m.Name() == owner })]
		lasts := time.Duration(500+rnd.IntN(3500)) * time.Millisecond
		t.Logf("%s: %s, on %s for %s", lab.Now(), x.name, owner, lasts)
		x.do(f, m, func() { f.pass(lasts) })
		now = calm()
	}
	f.pass(2 * moveSlack)
	for k, seen := range stopped(t, probers) {
		for _, m := range f.nodes {
			listed := listedMoves(f, m, kindName(k), zero.Add(seen.From))
			problems := compareWithARP(listed, zero, &seen)
			if len(problems) > 0 {
				t.Errorf("%s on %s:\n%s\nARP from %s: %v\nmoves: %+v", kindName(k), m.Name(), strings.Join(problems, "\n"), seen.From, seen.Intervals, listed)
			}
		}
	}
}

func listedMoves(f *fleet, m *member, instance string, since time.Time) (out []status.Move) {
	f.t.Helper()
	code, text := f.cli(m, "moves", instance, "--json", "--since", since.Format(time.RFC3339Nano))
	for line := range strings.Lines(text) {
		var move status.Move
		if err := json.Unmarshal([]byte(line), &move); code != 0 || err != nil {
			f.t.Fatalf("moves exits with %d: %s", code, text)
		}
		out = append(out, move)
	}
	return out
}

const (
	moveProbeInterval = 10 * time.Millisecond
	// moveSlack is how far the time of a move may be from the client's observation.
	moveSlack = 500 * time.Millisecond
	// unseenHolding is the longest time as the holder that the prober may miss.
	unseenHolding = 100 * time.Millisecond
)

// compareWithARP returns the differences between the moves of an instance and what a prober saw. zero
// is the start of the lab's clock.
func compareWithARP(moves []status.Move, zero time.Time, seen *lab.Report) (problems []string) {
	report := func(format string, args ...any) { problems = append(problems, fmt.Sprintf(format, args...)) }
	holder := ""
	for n, i := range seen.Intervals {
		if len(i.Hosts) != 1 {
			continue
		}
		previous := holder
		holder = i.Hosts[0]
		if previous == "" {
			continue
		}
		before, began := seen.Intervals[n-1], i.From
		if len(before.Hosts) > 1 {
			began = before.From
		}
		// The first move to that holder since the last sign of the previous one.
		at := slices.IndexFunc(moves, func(m status.Move) bool {
			return m.To == holder && m.At.Sub(zero) > max(before.From-unseenHolding, began-moveSlack) && m.At.Sub(zero) < i.From+moveSlack
		})
		switch {
		case at < 0 && holder != previous:
			report("the move from %s to %s at %s is missing", previous, holder, i.From)
		case at >= 0 && len(before.Hosts) == 0 && moves[at].VacantMaxMS > 0:
			if bound := time.Duration(moves[at].VacantMaxMS) * time.Millisecond; before.Length()-2*moveProbeInterval > bound {
				report("nobody had the address for %s until %s, but the bound is %s", before.Length(), i.From, bound)
			}
		}
	}
	for n, m := range moves {
		at := m.At.Sub(zero)
		if n > 0 && m.From != moves[n-1].To {
			report("the move at %s is from %q, but the one before was to %q", at, m.From, moves[n-1].To)
		}
		isBrief := n+1 < len(moves) && moves[n+1].At.Sub(m.At)-time.Duration(moves[n+1].VacantMaxMS)*time.Millisecond < unseenHolding
		answers := func(i lab.Interval) bool { return slices.Contains(i.Hosts, m.To) }
		if !isBrief && !slices.ContainsFunc(seen.Window(at, at+moveSlack).Intervals, answers) {
			report("the move to %q at %s is invented", m.To, at)
		}
		if len(seen.Window(at-moveSlack, at+moveSlack).Intervals) == 1 && m.From != m.To && !isBrief && (n == 0 || m.At.Sub(moves[n-1].At) > moveSlack) {
			report("nothing changed at the time of the move to %q at %s", m.To, at)
		}
	}
	if len(moves) == 0 {
		report("the faults have moved nothing")
	}
	return problems
}

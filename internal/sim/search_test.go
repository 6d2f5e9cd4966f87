package sim

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"os"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/lease"
	"github.com/keepmesh/keepmesh/internal/fencing/timing"
	"github.com/keepmesh/keepmesh/lab/slow"
)

// TestMain makes the garbage collector run less often: runs allocate much and keep little.
func TestMain(m *testing.M) {
	debug.SetGCPercent(400)
	os.Exit(m.Run())
}

// scenario is a cluster and a set of faults for a search.
type scenario struct {
	name   string
	policy string // empty: no mesh
	nodes  int
	opt    Options
	kinds  []string      // the kinds of faults
	pairs  bool          // faults hit two nodes together, which splits the LAN
	away   time.Duration // the round-trip time to an additional witness; 0: no witness
	beside beside
	// settled is how long after the last fault an address may be without a holder, or
	// with two, in addition to four advert intervals.
	settled   time.Duration
	pushes    bool         // configurations are pushed meanwhile
	turns     int          // its weight in a long search; the default is 1
	quick     bool         // see quicksearch_test.go
	various   bool         // with quick: the holder also has a slower instance
	scripts   bool         // a FIFO is notified of every transition
	checks    bool         // every instance tracks a check
	numbers   bool         // each instance has a random speed on each node
	meetings  bool         // see dispute_test.go
	pools     bool         // see pools_test.go
	directors bool         // see directors_test.go
	sites     bool         // see site_test.go
	timed     timing.Speed // see failoversearch_test.go
	imperfect bool         // with timed: see imperfect_test.go
	runs      int          // the number of runs in TestSearch; 0: the default
}

var (
	onLAN  = []string{"dies", "loses its vrrp process", "crashes", "stops", "freezes", "cut off", "cut from the lan", "adverts filtered"}
	onMesh = append([]string{"cut from the mesh", "deaf on the mesh"}, onLAN...)
	// withRestarts makes a third of the faults a restart.
	withRestarts = append(slices.Repeat([]string{"restarts"}, len(onMesh)/2), onMesh...)
	// withChecks makes half of the faults a check that fails and recovers.
	withChecks = append(slices.Repeat([]string{checkFails}, len(withRestarts)), withRestarts...)
)

const checkFails = "loses " + checkID

// newVoters is how long there may be no quorum after two machines have restarted together, because
// they have forgotten their promises.
var newVoters = lease.Promise(lease.MaxDuration) + time.Second

// sharedAddressFound is how long two clusters with the same VRID may both hold an address that their
// adverts do not list. Only probes find it, and the instances on a port share a budget for them.
const sharedAddressFound = 5 * time.Second

// Without a mesh, nothing prevents a takeover while adverts are filtered. Only VRRP's own guarantees
// apply, once the faults have ended.
var scenarios = []scenario{
	{name: "plain", nodes: 3, kinds: onLAN, settled: time.Second},
	{name: "availability", policy: "availability", nodes: 3, kinds: onMesh, settled: 2 * time.Second},
	{name: "pair", policy: "pair", nodes: 2, opt: Options{Gateways: true}, kinds: withRestarts, settled: 2 * time.Second},
	{name: "meetings", policy: "pair", nodes: 2, meetings: true, runs: 60},
	{name: "meetings-three", policy: "availability", nodes: 3, meetings: true, runs: 60},
	{name: "parts", policy: "availability", nodes: 5, kinds: onMesh, pairs: true, settled: 2 * time.Second},
	{name: "quorum", policy: "quorum", nodes: 3, kinds: onMesh, settled: newVoters},
	{name: "far", policy: "quorum", nodes: 2, away: 250 * time.Millisecond, opt: Options{Loss: 2}, kinds: onMesh, settled: newVoters},
	{name: "strangers", policy: "availability", nodes: 2, beside: apart, kinds: onMesh, settled: 2 * time.Second},
	{name: "hidden", nodes: 2, beside: hiddenInCommon, kinds: onLAN, settled: sharedAddressFound},
	{name: "lossy", policy: "quorum", nodes: 3, opt: Options{Loss: 15, Skew: 0.08}, kinds: onMesh, settled: 6 * time.Second},
	{name: "standstills", policy: "quorum", nodes: 3, opt: Options{Stalls: 200, Skew: 0.08}, kinds: onMesh, settled: maxStall + 3*time.Second},
	{name: "five", policy: "quorum", nodes: 5, opt: Options{Stalls: 50, Skew: 0.05, Loss: 5}, kinds: onMesh, settled: maxStall + 6*time.Second},
	{name: "quick", quick: true, runs: 150},
	{name: "failovers", timed: "quick", runs: 40},
	{name: "failovers-0.1", timed: "0.1", runs: 4},
	{name: "failovers-2", timed: "2"},
	{name: "imperfect", timed: "quick", imperfect: true},
	{name: "imperfect-0.1", timed: "0.1", imperfect: true, runs: 4},
	{name: "imperfect-2", timed: "2", imperfect: true},
	{name: "numbers", policy: "quorum", numbers: true, scripts: true, nodes: 3, opt: Options{Stalls: 20, Skew: 0.05, Loss: 5}, kinds: withRestarts, settled: maxStall + 6*time.Second, runs: 5},
	{name: "speeds", quick: true, various: true},
	{name: "scripts", policy: "quorum", scripts: true, nodes: 3, opt: Options{Stalls: 100, Skew: 0.08, Loss: 5}, kinds: onMesh, settled: maxStall + 6*time.Second},
	{name: "scripts-quick", quick: true, scripts: true},
	{name: "scripts-speeds", quick: true, various: true, scripts: true},
	{name: "restarts", policy: "availability", nodes: 3, kinds: withRestarts, settled: 2 * time.Second},
	{name: "restarts-quorum", policy: "quorum", scripts: true, nodes: 3, opt: Options{Stalls: 100, Skew: 0.08, Loss: 5}, kinds: withRestarts, settled: maxStall + 6*time.Second},
	{name: "restarts-quick", policy: "quick", nodes: 3, opt: Options{Stalls: 20, Skew: 0.05, Loss: 2}, kinds: withRestarts, settled: maxStall + 6*time.Second, runs: 5},
	{name: "pools", pools: true, policy: "availability", nodes: 3, kinds: withRestarts, settled: 2 * time.Second, runs: 5},
	{name: "pools-quorum", pools: true, policy: "quorum", nodes: 4, opt: Options{Stalls: 50, Skew: 0.05, Loss: 5}, kinds: withRestarts, settled: maxStall + 6*time.Second, runs: 5},
	{name: "pools-quick", pools: true, policy: "quick", nodes: 3, opt: Options{Stalls: 20, Skew: 0.05, Loss: 2}, kinds: withRestarts, settled: maxStall + 6*time.Second, runs: 3},
	{name: "checks", policy: "availability", checks: true, nodes: 3, opt: Options{Gateways: true}, kinds: withChecks, settled: 2 * time.Second, runs: 5},
	{name: "checks-pair", policy: "pair", checks: true, nodes: 2, opt: Options{Gateways: true}, kinds: withChecks, settled: 2 * time.Second, runs: 5},
	{name: "checks-quick", policy: "quick", checks: true, nodes: 3, opt: Options{Gateways: true}, kinds: withChecks, settled: newVoters, runs: 5},
	{name: "directors", directors: true, policy: "availability", checks: true, nodes: 3, kinds: withRestarts, runs: 10},
	{name: "directors-pair", directors: true, policy: "pair", checks: true, nodes: 2, kinds: withRestarts, runs: 5},
	{name: "directors-quick", directors: true, policy: "quick", checks: true, nodes: 3, kinds: withRestarts, runs: 5},
	{name: "sites", sites: true, runs: 300, turns: 5},
	{name: "pushes", policy: "availability", pushes: true, turns: 5},
	{name: "pushes-quorum", policy: "quorum", pushes: true, turns: 5},
}

// withScripts adds a notify FIFO to a configuration if the scenario asks for one.
func (s *scenario) withScripts(conf string) string {
	if !s.scripts {
		return conf
	}
	return "global_defs {\n    notify_fifo /run/notify\n}\n" + conf
}

// withCheck makes all instances track a check if the scenario asks for one.
func (s *scenario) withCheck(conf string) string {
	if !s.checks {
		return conf
	}
	return "vrrp_script chk {\nscript /bin/true\n}\n" + strings.ReplaceAll(conf, "state BACKUP\n", "state BACKUP\ntrack_script {\nchk\n}\n")
}

// draft returns a configuration with random intervals, addresses, groups and priorities.
func draft(rnd *rand.Rand) (text string, interval time.Duration) {
	var b strings.Builder
	b.WriteString("global_defs {\n    vrrp_version 3\n}\n")
	count := 1 + rnd.IntN(2)
	for k := range count {
		a := []time.Duration{100 * time.Millisecond, 300 * time.Millisecond, time.Second, time.Second, 3 * time.Second}[rnd.IntN(5)]
		interval = max(interval, a)
		more := ""
		if rnd.IntN(4) == 0 {
			more = "    nopreempt\n"
		}
		fmt.Fprintf(&b, "vrrp_instance VI_%d {\n    state BACKUP\n    interface eth0\n    virtual_router_id %d\n    priority PRIORITY%s\n    advert_int %g\n%s    virtual_ipaddress {\n        10.0.0.%d/24\n        10.0.0.%d/24\n    }\n}\n",
			k+1, 51+k, []string{"", "", "R"}[rnd.IntN(3)], a.Seconds(), more, 100+2*k, 101+2*k)
	}
	if count == 2 && rnd.IntN(3) == 0 {
		b.WriteString("vrrp_sync_group G {\n    group {\n        VI_1\n        VI_2\n    }\n}\n")
	}
	return b.String(), interval
}

const (
	beginning = 15 * time.Second // without faults
	troubled  = 90 * time.Second
)

// observers watch one run. Both may be nil.
type observers struct {
	log  func(time.Duration, string)
	wire func(Record)
}

// search performs one run and returns its finding, or "".
func search(t testing.TB, s *scenario, seed uint64, watch observers) string {
	t.Helper()
	if s.pushes {
		return searchPushes(t, s, seed, watch)
	}
	if s.sites {
		return searchSites(t, s, seed, watch)
	}
	if s.meetings {
		return searchMeetings(t, s, seed, watch)
	}
	if s.pools {
		return searchPools(t, s, seed, watch)
	}
	if s.directors {
		return searchDirectors(t, s, seed, watch)
	}
	if s.timed != "" {
		return searchFailovers(t, s, seed, watch)
	}
	if s.quick {
		return searchQuick(t, s, seed, watch)
	}
	return searchFaults(t, s, seed, watch)
}

// searchFaults is search for the scenarios that have no search of their own.
func searchFaults(t testing.TB, s *scenario, seed uint64, watch observers) string {
	t.Helper()
	rnd := rand.New(rand.NewPCG(seed, 1))
	opt := s.opt
	opt.Seed = seed
	opt.Log, opt.Wire = watch.log, watch.wire
	text, interval := draft(rnd)
	text = s.withScripts(s.withCheck(text))
	list := s.beside.join(t, nodes(t, s.nodes, s.policy, s.beside.own(text)), text)
	if s.numbers {
		mixSpeeds(rnd, list)
	}
	if s.away > 0 {
		list = append(list, Node{Name: "w", Mesh: true, Witness: true, Away: s.away})
	}
	c, err := New(list, opt)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	run := func(until time.Duration) {
		if err := c.Run(until); err != nil {
			t.Fatalf("%s, seed %d: %v", s.name, seed, err)
		}
	}
	run(beginning)
	faults := map[string]int{}
	defer func() { met.add(faults) }()
	for c.Now() < beginning+troubled {
		longest := []int{500, 5_000, 20_000}[rnd.IntN(3)] // ms
		who := fmt.Sprintf("lb%d", 1+rnd.IntN(s.nodes))
		if x := rnd.IntN(4); s.beside != alone && x < 2 {
			who = fmt.Sprintf("x%d", 1+x)
		}
		if s.pairs {
			who += fmt.Sprintf(",lb%d", 1+rnd.IntN(s.nodes))
		}
		kind := s.kinds[rnd.IntN(len(s.kinds))]
		faults[kind]++
		if kind == checkFails { // its first failed run does not count yet
			c.nodes[slices.IndexFunc(c.nodes, func(n *node) bool { return n.Name == who })].do(func(p *process) { p.speaker.Elections.SetFailing(checkID, true) })
			run(c.Now() + 200*time.Millisecond)
		}
		f := Fault{Text: fmt.Sprintf("%s %s for %dms", who, kind, 1+rnd.IntN(longest))}
		if kind == "restarts" && rnd.IntN(3) > 0 { // the new process is on time
			f.Text = who + " restarts"
		}
		if f, err = ParseFault(f.Text); err != nil {
			t.Fatal(err)
		}
		if err := c.Apply(f); err != nil {
			t.Fatal(err)
		}
		run(c.Now() + time.Duration(rnd.Int64N(int64(6*time.Second))))
	}
	ends := []string{"all heals", "all thaws", "all starts"}
	if s.checks {
		ends = append(ends, "all regain "+checkID)
	}
	for _, end := range ends {
		f, err := ParseFault(end)
		if err == nil {
			err = c.Apply(f)
		}
		if err != nil {
			t.Fatal(err)
		}
		run(c.Now() + 100*time.Millisecond) // a stalled node may have been told to stop
	}
	c.Calm()
	since := c.Now() + 20*time.Second // the last faults still expire, which changes nothing
	run(since + 30*time.Second)
	bound := c.Now() - 50*time.Second + 4*interval + s.settled
	if (s.policy == "quorum" || s.policy == "quick") && len(c.Forbidden()) > 0 {
		return "two holders: " + c.Forbidden()[0].String()
	}
	if len(c.twoPrimaries) > 0 {
		return "two primaries: " + c.twoPrimaries[0]
	}
	if late := withoutReturns(s.beside.wrong(c.Shifts(bound))); len(late) > 0 {
		return "not settled: " + late[0].String()
	}
	if s.beside == hiddenInCommon {
		return "" // one of the two clusters yields all its addresses
	}
	return searchRecovery(t, c, "")
}

// mixSpeeds gives each instance a random speed, mostly the same one on all nodes.
func mixSpeeds(rnd *rand.Rand, list []Node) {
	speeds := []string{"0.1", "0.1", "0.2", "quick", "2", "vrrp"}
	for k := range list[0].VRRP.Instances {
		common := speeds[rnd.IntN(len(speeds))]
		for _, n := range list {
			n.VRRP.Instances[k].Speed = common
			if rnd.IntN(5) == 0 {
				n.VRRP.Instances[k].Speed = speeds[rnd.IntN(len(speeds))]
			}
		}
	}
}

// withoutReturns drops one preemption per address: a gap no longer than a resignation or, without
// leases, an overlap while one advert travels. A node that was unheard when it last was MASTER does
// not preempt for a while, and then does.
func withoutReturns(late []Shift) (out []Shift) {
	const resignation, transit = 5 * time.Millisecond, 500 * time.Microsecond
	for _, x := range late {
		again := slices.ContainsFunc(late, func(y Shift) bool { return y.Address == x.Address && y.From != x.From })
		gap := len(x.Nodes) == 0 && x.To-x.From <= resignation
		overlap := len(x.Nodes) == 2 && x.To-x.From <= transit
		if again || !gap && !overlap {
			out = append(out, x)
		}
	}
	return out
}

// Under random faults, the quorum policy never has two holders, and each address has one holder
// after the faults have ended.
func TestSearch(t *testing.T) {
	const some = 15
	for k := range scenarios {
		s := &scenarios[k]
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			runs := uint64(cmp.Or(s.runs, some))
			if testing.Short() || !slow.Requested() {
				runs = max(runs/15, 1)
			}
			for seed := uint64(1); seed <= runs; seed++ {
				if found := search(t, s, seed, observers{}); found != "" {
					t.Errorf("KEEPMESH_SCENARIO=%s KEEPMESH_SEED=%d: %s", s.name, seed, found)
				}
			}
		})
	}
}

// Calm ends the random network and machine faults that Options enable.
func (c *Cluster) Calm() { c.calm = true }

// Forbidden returns the periods in which two nodes answered for an address under the quorum policy.
func (c *Cluster) Forbidden() []Shift { return c.held.twice }

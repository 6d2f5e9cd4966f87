package lvs_test

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/keepmesh/keepmesh/lvs"
)

func addr(s string) netip.Addr { return netip.MustParseAddr(s) }

// bench drives a Planner and renders its actions.
type bench struct {
	t   *testing.T
	p   *lvs.Planner
	now time.Time
}

func newBench(t *testing.T) *bench {
	return &bench{t: t, p: lvs.New(), now: time.Unix(1000, 0)}
}

func (b *bench) commit(cfg lvs.Config) []lvs.Action {
	b.t.Helper()
	plan, err := b.p.Prepare(cfg)
	if err != nil {
		b.t.Fatal(err)
	}
	b.now = b.now.Add(time.Second)
	return b.p.Commit(b.now, plan)
}

func (b *bench) step(ev lvs.Event) []lvs.Action {
	b.now = b.now.Add(time.Second)
	return b.p.Step(b.now, ev)
}

// start commits cfg and starts with an empty kernel table.
func (b *bench) start(cfg lvs.Config) []lvs.Action {
	b.t.Helper()
	if a := b.commit(cfg); a != nil {
		b.t.Errorf("actions before the start: %s", render(a))
	}
	return b.step(lvs.Start{Have: &lvs.Table{Timeouts: kernelTimeouts}})
}

var kernelTimeouts = lvs.Timeouts{TCP: 900, TCPFin: 120, UDP: 300}

func (b *bench) up(id string) []lvs.Action   { return b.step(lvs.CheckerChanged{ID: id, Up: true}) }
func (b *bench) down(id string) []lvs.Action { return b.step(lvs.CheckerChanged{ID: id}) }

// expect compares actions with one line for each operation and notification.
func (b *bench) expect(got []lvs.Action, want ...string) {
	b.t.Helper()
	if diff := cmp.Diff(strings.Join(want, "\n"), render(got)); diff != "" {
		b.t.Errorf("actions (-want +got):\n%s", diff)
	}
}

var causes = map[lvs.Cause]string{
	lvs.ByChecker: "checker", lvs.AtStart: "start", lvs.FirstResult: "first result", lvs.ByReload: "reload",
	lvs.Removed: "removed", lvs.Stopping: "stopping", lvs.ByWeight: "weight", lvs.ByDrain: "drain",
}

func render(actions []lvs.Action) string {
	var out []string
	for _, a := range actions {
		switch a := a.(type) {
		case lvs.Kernel:
			for _, op := range a.Ops {
				out = append(out, op.String())
			}
			if a.Drift > 0 {
				out = append(out, fmt.Sprintf("drift %d", a.Drift))
			}
		case lvs.RealChanged:
			out = append(out, fmt.Sprintf("RS %s %s (%s)", a.Real, map[bool]string{true: "UP", false: "DOWN"}[a.Up], causes[a.Cause]))
		case lvs.QuorumChanged:
			format := "VS %s DOWN %d-%d=%d > %d (%s)"
			if a.Up {
				format = "VS %s UP %d+%d=%d <= %d (%s)"
			}
			out = append(out, fmt.Sprintf(format, a.VS, a.Quorum, a.Hysteresis, a.Threshold, a.Weight, causes[a.Cause]))
		case lvs.SyncDaemons:
			out = append(out, fmt.Sprintf("%d sync daemons", len(a)))
			for _, d := range a {
				out = append(out, fmt.Sprintf("sync %d on %s id %d", d.Role, d.Sync.Interface, d.Sync.ID))
			}
		}
	}
	return strings.Join(out, "\n")
}

// web is one virtual server with two real servers, a and b, of one checker each.
func web() lvs.Config {
	return lvs.Config{VirtualServers: []lvs.VirtualServer{{
		ID: "web", Protocol: lvs.TCP, Scheduler: "rr", Quorum: 1,
		Targets: []lvs.Target{{First: addr("10.0.0.1"), Port: 80}},
		Reals:   []lvs.Real{realServer("a", 1), realServer("b", 2)},
	}}}
}

func realServer(checker string, n byte) lvs.Real {
	return lvs.Real{
		Addr: netip.AddrFrom4([4]byte{192, 0, 2, n}), Port: 8080, Weight: 1,
		Checkers: []lvs.Checker{{ID: checker}},
	}
}

const (
	newWeb = "-A -t 10.0.0.1:80 -s rr"
	setA   = "-e -t 10.0.0.1:80 -r 192.0.2.1:8080 -m -w "
	newA   = "-a -t 10.0.0.1:80 -r 192.0.2.1:8080 -m -w 1"
	newB   = "-a -t 10.0.0.1:80 -r 192.0.2.2:8080 -m -w 1"
	delA   = "-d -t 10.0.0.1:80 -r 192.0.2.1:8080"
	delB   = "-d -t 10.0.0.1:80 -r 192.0.2.2:8080"
	newS   = "-a -t 10.0.0.1:80 -r 192.0.2.9:80 -m -w 1"
	delS   = "-d -t 10.0.0.1:80 -r 192.0.2.9:80"
	upA    = "RS 192.0.2.1:8080 UP (checker)"
	downA  = "RS 192.0.2.1:8080 DOWN (checker)"
	upB    = "RS 192.0.2.2:8080 UP (checker)"
	downB  = "RS 192.0.2.2:8080 DOWN (checker)"
)

func TestRealServersAreUpFromTheStart(t *testing.T) {
	b := newBench(t)
	b.expect(b.start(web()), newWeb, newA, newB, "VS web UP 1+0=1 <= 2 (start)")
	b.expect(b.up("a")) // the first result confirms it
	b.expect(b.up("a"))
}

func TestInitNotifiesReportsTheInitialState(t *testing.T) {
	b := newBench(t)
	cfg := web()
	cfg.InitNotifies = true
	b.expect(b.start(cfg), newWeb, newA, newB,
		"RS 192.0.2.1:8080 UP (start)", "RS 192.0.2.2:8080 UP (start)", "VS web UP 1+0=1 <= 2 (start)")
}

func TestFailureAndRecovery(t *testing.T) {
	b := newBench(t)
	b.start(web())
	b.expect(b.down("a"), delA, downA)
	b.expect(b.down("a"))
	b.expect(b.down("b"), delB, downB, "VS web DOWN 1-0=1 > 0 (checker)")
	b.expect(b.up("a"), newA, upA, "VS web UP 1+0=1 <= 1 (checker)")
	b.expect(b.step(lvs.CheckerChanged{ID: "gone by a reload"}))
}

func TestARealServerNeedsAllItsCheckers(t *testing.T) {
	b := newBench(t)
	cfg := web()
	cfg.VirtualServers[0].Reals[0].Checkers = []lvs.Checker{{ID: "a"}, {ID: "a2"}}
	b.start(cfg)
	b.expect(b.down("a"), delA, downA)
	b.expect(b.down("a2"))
	b.expect(b.up("a"))
	b.expect(b.up("a2"), newA, upA)
}

func TestAlphaCheckersStartAsFailed(t *testing.T) {
	b := newBench(t)
	cfg := web()
	for i := range cfg.VirtualServers[0].Reals {
		cfg.VirtualServers[0].Reals[i].Checkers[0].Alpha = true
	}
	b.expect(b.start(cfg), newWeb)
	// A first failure changes nothing but is still reported.
	b.expect(b.down("a"), "RS 192.0.2.1:8080 DOWN (first result)")
	b.expect(b.down("a"))
	b.expect(b.up("b"), newB, upB, "VS web UP 1+0=1 <= 1 (checker)")
	b.expect(b.up("a"), newA, upA)
}

func TestInhibitedServersStayWithWeightZero(t *testing.T) {
	b := newBench(t)
	cfg := web()
	cfg.VirtualServers[0].Reals[0].Inhibit = true
	cfg.VirtualServers[0].Reals[0].Checkers[0].Alpha = true
	b.expect(b.start(cfg), newWeb, "-a -t 10.0.0.1:80 -r 192.0.2.1:8080 -m -w 0", newB, "VS web UP 1+0=1 <= 1 (start)")
	b.expect(b.up("a"), setA+"1", upA)
	b.expect(b.down("a"), setA+"0", downA)
}

func TestTheSorryServerTakesOverAndStepsBack(t *testing.T) {
	b := newBench(t)
	cfg := web()
	vs := &cfg.VirtualServers[0]
	vs.Quorum = 2
	vs.Sorry = &lvs.Sorry{Addr: addr("192.0.2.9"), Port: 80}
	b.start(cfg)
	// The remaining live server leaves the table when the quorum is lost.
	b.expect(b.down("a"), newS, delA, delB, downA, "VS web DOWN 2-0=2 > 1 (checker)")
	b.expect(b.down("b"), downB)
	b.expect(b.up("b"), upB)
	b.expect(b.up("a"), newA, newB, delS, upA, "VS web UP 2+0=2 <= 2 (checker)")
}

func TestAnInhibitedSorryServerWaitsWithWeightZero(t *testing.T) {
	b := newBench(t)
	cfg := web()
	cfg.VirtualServers[0].Sorry = &lvs.Sorry{Addr: addr("192.0.2.9"), Port: 80, Inhibit: true}
	b.expect(b.start(cfg), newWeb, newA, newB, "-a -t 10.0.0.1:80 -r 192.0.2.9:80 -m -w 0", "VS web UP 1+0=1 <= 2 (start)")
	b.down("a")
	b.expect(b.down("b"), "-e -t 10.0.0.1:80 -r 192.0.2.9:80 -m -w 1", delB, downB, "VS web DOWN 1-0=1 > 0 (checker)")
	b.expect(b.up("a"), "-e -t 10.0.0.1:80 -r 192.0.2.9:80 -m -w 0", newA, upA, "VS web UP 1+0=1 <= 1 (checker)")
}

func TestSorryServerIsActiveAtStartupIfNoServerIsUp(t *testing.T) {
	b := newBench(t)
	cfg := web()
	vs := &cfg.VirtualServers[0]
	vs.Sorry = &lvs.Sorry{Addr: addr("192.0.2.9"), Port: 80}
	for i := range vs.Reals {
		vs.Reals[i].Checkers[0].Alpha = true
	}
	b.expect(b.start(cfg), newWeb, newS, "VS web DOWN 1-0=1 > 0 (start)")
	b.expect(b.up("a"), newA, delS, upA, "VS web UP 1+0=1 <= 1 (checker)")
}

func TestPortsFollowKeepalived(t *testing.T) {
	dr := lvs.Forward{Method: lvs.DR}
	for _, c := range []struct {
		real, sorry lvs.Forward
		want        [2]string
	}{
		{lvs.Forward{}, lvs.Forward{}, [2]string{"192.0.2.1:80 -m", "192.0.2.9:0 -m"}},
		{dr, dr, [2]string{"192.0.2.1:80 -g", "192.0.2.9:80 -g"}},
	} {
		b := newBench(t)
		cfg := web()
		vs := &cfg.VirtualServers[0]
		vs.Reals = vs.Reals[:1]
		vs.Reals[0].Port, vs.Reals[0].Forward = 0, c.real
		vs.Sorry = &lvs.Sorry{Addr: addr("192.0.2.9"), Forward: c.sorry, Inhibit: true}
		b.expect(b.start(cfg), newWeb, "-a -t 10.0.0.1:80 -r "+c.want[0]+" -w 1", "-a -t 10.0.0.1:80 -r "+c.want[1]+" -w 0",
			"VS web UP 1+0=1 <= 1 (start)")
	}
}

func TestASorryServerThatIsARealServerToo(t *testing.T) {
	b := newBench(t)
	cfg := web()
	cfg.VirtualServers[0].Quorum = 2
	cfg.VirtualServers[0].Reals[0].Weight = 7
	cfg.VirtualServers[0].Reals[1].Weight = 1
	cfg.VirtualServers[0].Sorry = &lvs.Sorry{Addr: addr("192.0.2.1"), Port: 8080}
	b.start(cfg)
	b.expect(b.down("a"), setA+"1", delB, downA, "VS web DOWN 2-0=2 > 1 (checker)")
	b.expect(b.up("a"), setA+"7", newB, upA, "VS web UP 2+0=2 <= 8 (checker)")
}

func TestHysteresisIsADeadBand(t *testing.T) {
	b := newBench(t)
	cfg := web()
	vs := &cfg.VirtualServers[0]
	vs.Quorum, vs.Hysteresis = 3, 1
	vs.Reals = nil
	for i := range byte(4) {
		vs.Reals = append(vs.Reals, realServer(string('a'+rune(i)), i+1))
	}
	b.start(cfg)
	quorum := func(a []lvs.Action) (out string) {
		for line := range strings.SplitSeq(render(a), "\n") {
			if strings.HasPrefix(line, "VS") {
				out += line
			}
		}
		return out
	}
	for _, s := range []struct {
		actions []lvs.Action
		want    string
	}{
		{b.down("a"), ""},
		{b.down("b"), ""}, // 2 is not below 3-1
		{b.down("c"), "VS web DOWN 3-1=2 > 1 (checker)"},
		{b.up("a"), ""},
		{b.up("b"), ""}, // 3 is below 3+1
		{b.up("c"), "VS web UP 3+1=4 <= 4 (checker)"},
	} {
		if got := quorum(s.actions); got != s.want {
			t.Errorf("quorum: %q, want %q", got, s.want)
		}
	}
}

func TestQuorumIsCappedAtTheTotalWeight(t *testing.T) {
	b := newBench(t)
	cfg := web()
	cfg.VirtualServers[0].Quorum, cfg.VirtualServers[0].Hysteresis = 10, 5
	b.start(cfg)
	s := b.p.Status()[0]
	if s.Quorum != 2 || s.Hysteresis != 1 {
		t.Errorf("quorum %d hysteresis %d, want 2 and 1", s.Quorum, s.Hysteresis)
	}
}

func TestWeightZeroIsNoQuorum(t *testing.T) {
	b := newBench(t)
	cfg := web()
	for i := range cfg.VirtualServers[0].Reals {
		cfg.VirtualServers[0].Reals[i].Weight = 0
	}
	b.expect(b.start(cfg), newWeb,
		"-a -t 10.0.0.1:80 -r 192.0.2.1:8080 -m -w 0", "-a -t 10.0.0.1:80 -r 192.0.2.2:8080 -m -w 0")
}

func TestDynamicWeights(t *testing.T) {
	b := newBench(t)
	b.start(web())
	weigh := func(kind lvs.WeightKind, n int64, up bool) []lvs.Action {
		return b.step(lvs.CheckerChanged{ID: "a", Up: up, Weight: lvs.Weight{Kind: kind, N: n}})
	}
	b.expect(weigh(lvs.WeightSet, 50, true), setA+"50")
	b.expect(weigh(lvs.WeightSet, 50, true))
	b.expect(weigh(lvs.WeightKeep, 0, true))
	b.expect(weigh(lvs.WeightAdd, 9, true), setA+"10")
	b.expect(weigh(lvs.WeightAdd, -100, true), setA+"0")
	b.expect(weigh(lvs.WeightAdd, 1<<40, true), setA+"2147483647")
	b.expect(weigh(lvs.WeightReset, 0, true), setA+"1")
	// A weight set for a dead server applies when it recovers.
	b.expect(weigh(lvs.WeightReset, 0, false), delA, downA)
	b.expect(weigh(lvs.WeightSet, 3, true), "-a -t 10.0.0.1:80 -r 192.0.2.1:8080 -m -w 3", upA)
}

func TestWeightsMoveTheQuorum(t *testing.T) {
	b := newBench(t)
	cfg := web()
	cfg.VirtualServers[0].Quorum = 2
	b.start(cfg)
	b.expect(b.step(lvs.CheckerChanged{ID: "a", Up: true, Weight: lvs.Weight{Kind: lvs.WeightSet}}),
		setA+"0", "VS web DOWN 2-0=2 > 1 (weight)")
	b.expect(b.step(lvs.CheckerChanged{ID: "a", Up: true, Weight: lvs.Weight{Kind: lvs.WeightReset}}),
		setA+"1", "VS web UP 2+0=2 <= 2 (weight)")
}

func TestADrainingServerCountsForTheQuorum(t *testing.T) {
	b := newBench(t)
	cfg := web()
	cfg.VirtualServers[0].Quorum = 2
	cfg.VirtualServers[0].Sorry = &lvs.Sorry{Addr: addr("192.0.2.9"), Port: 80}
	drain := lvs.Drain{Real: cfg.VirtualServers[0].Reals[0].ID(), On: true}
	b.step(drain) // as remembered from before a restart
	b.expect(b.start(cfg), newWeb, "-a -t 10.0.0.1:80 -r 192.0.2.1:8080 -m -w 0", newB, "VS web UP 2+0=2 <= 2 (start)")
	b.expect(b.commit(cfg)) // it survives a reload
	if s := b.p.Status()[0].Reals[0]; !s.Draining || !s.Alive || s.InWeight != 0 || s.Current != 1 {
		t.Errorf("status of a draining server: %+v", s)
	}
	drain.On = false
	b.expect(b.step(drain), setA+"1")
	b.expect(b.step(lvs.Drain{VS: "another", Real: drain.Real, On: true}))
}

// New clients are still served, and the drained server keeps its connections.
func TestSorryServerServesIfOnlyDrainingServersAreLeft(t *testing.T) {
	b := newBench(t)
	cfg := web()
	cfg.VirtualServers[0].Sorry = &lvs.Sorry{Addr: addr("192.0.2.9"), Port: 80}
	b.start(cfg)
	drain := func(on bool) lvs.Drain { return lvs.Drain{Real: cfg.VirtualServers[0].Reals[0].ID(), On: on} }
	b.expect(b.step(drain(true)), setA+"0")
	b.expect(b.down("b"), newS, delB, downB, "VS web DOWN 1-0=1 > 0 (checker)")
	b.expect(b.commit(cfg)) // nothing moves with a reload
	b.expect(b.down("a"), downA)
	b.expect(b.up("a"), upA)
	b.expect(b.step(drain(false)), setA+"1", delS, "VS web UP 1+0=1 <= 1 (drain)")
	b.expect(b.step(drain(true)), newS, setA+"0", "VS web DOWN 1-0=1 > 0 (drain)")
	b.expect(b.up("b"), newB, delS, upB, "VS web UP 1+0=1 <= 2 (checker)")
}

func TestGroupsHaveAllTheirServices(t *testing.T) {
	b := newBench(t)
	cfg := lvs.Config{VirtualServers: []lvs.VirtualServer{{
		ID: "group web", Grouped: true, Protocol: lvs.TCP, Scheduler: "rr", Persistence: time.Minute, Granularity: 0xffffff00,
		Targets: []lvs.Target{
			{First: addr("10.0.0.254"), Last: addr("10.0.1.0"), Port: 80},
			{First: addr("10.0.0.9"), Port: 443},
			{FWMark: 5},
		},
		Reals: []lvs.Real{
			{Addr: addr("192.0.2.1"), Port: 80, Weight: 1, Forward: lvs.Forward{Method: lvs.DR}},
			{Addr: addr("192.0.2.2"), Weight: 1},
		},
	}}}
	b.expect(b.start(cfg),
		"-A -t 10.0.0.254:80 -s rr -p 60",
		"-A -t 10.0.0.255:80 -s rr -p 60",
		"-A -t 10.0.1.0:80 -s rr -p 60",
		"-A -t 10.0.0.9:443 -s rr -p 60",
		"-A -f 5 -s rr -p 60",
		"-a -t 10.0.0.254:80 -r 192.0.2.1:80 -g -w 1",
		"-a -t 10.0.0.254:80 -r 192.0.2.2:0 -m -w 1",
		"-a -t 10.0.0.255:80 -r 192.0.2.1:80 -g -w 1",
		"-a -t 10.0.0.255:80 -r 192.0.2.2:0 -m -w 1",
		"-a -t 10.0.1.0:80 -r 192.0.2.1:80 -g -w 1",
		"-a -t 10.0.1.0:80 -r 192.0.2.2:0 -m -w 1",
		"-a -t 10.0.0.9:443 -r 192.0.2.1:443 -g -w 1",
		"-a -t 10.0.0.9:443 -r 192.0.2.2:0 -m -w 1",
		"-a -f 5 -r 192.0.2.1:0 -g -w 1",
		"-a -f 5 -r 192.0.2.2:0 -m -w 1",
		"VS group web UP 1+0=1 <= 2 (start)")
}

func TestGranularityAppliesToItsFamily(t *testing.T) {
	for granularity, want := range map[uint32][2]string{
		0xffffff00: {"-A -f 5 -s rr -p 60 -M 255.255.255.0", "-A -f 5 -6 -s rr -p 60"},
		64:         {"-A -f 5 -s rr -p 60", "-A -f 5 -6 -s rr -p 60 -M 64"},
	} {
		b := newBench(t)
		cfg := web()
		vs := &cfg.VirtualServers[0]
		vs.Reals, vs.Persistence, vs.Granularity = nil, time.Minute, granularity
		vs.Targets = []lvs.Target{{FWMark: 5}, {FWMark: 5, Family: lvs.IPv6}}
		b.expect(b.start(cfg), want[:]...)
	}
}

// Two virtual servers with the same group and protocol put their real servers
// into the same services.
func TestVirtualServersMayShareAService(t *testing.T) {
	b := newBench(t)
	cfg := web()
	second := cfg.VirtualServers[0]
	second.ID = "web 2"
	second.Reals = []lvs.Real{realServer("b2", 2), realServer("c", 3)}
	second.Reals[0].Weight = 9
	cfg.VirtualServers = append(cfg.VirtualServers, second)
	newC := strings.ReplaceAll(newB, "192.0.2.2", "192.0.2.3")
	b.expect(b.start(cfg), newWeb, newA, newB, newC,
		"VS web UP 1+0=1 <= 2 (start)", "VS web 2 UP 1+0=1 <= 10 (start)")
	// The second virtual server's real server takes over the entry when the first one's goes down.
	b.expect(b.down("b"), strings.ReplaceAll(strings.Replace(newB, "-a", "-e", 1), "-w 1", "-w 9"), downB)
	b.expect(b.down("b2"), delB, downB)
	// The service exists as long as one of the virtual servers does.
	cfg.VirtualServers = cfg.VirtualServers[1:]
	b.expect(b.commit(cfg), delA, "RS 192.0.2.1:8080 DOWN (removed)", "VS web DOWN 1-0=1 > 0 (removed)")
}

func TestStopRemovesOnlyOwnServices(t *testing.T) {
	const delWeb = "-D -t 10.0.0.1:80"
	for name, c := range map[string]struct {
		edit func(*lvs.Config)
		stop lvs.Stop
		want []string
	}{
		"quietly":           {func(*lvs.Config) {}, lvs.Stop{}, []string{delWeb}},
		"keeping the table": {func(c *lvs.Config) { c.VirtualServers[0].Omega = true }, lvs.Stop{Keep: true}, nil},
		"flushing":          {func(c *lvs.Config) { c.FlushOnStop = lvs.FlushAll }, lvs.Stop{}, []string{"-C"}},
		"with omega": {func(c *lvs.Config) { c.VirtualServers[0].Omega = true }, lvs.Stop{}, []string{
			delWeb, "RS 192.0.2.1:8080 DOWN (stopping)", "RS 192.0.2.2:8080 DOWN (stopping)", "VS web DOWN 0-0=0 > 0 (stopping)"}},
		"with omega, services only": {func(c *lvs.Config) {
			c.VirtualServers[0].Omega = true
			c.FlushOnStop = lvs.FlushServices
		}, lvs.Stop{}, []string{delWeb, "VS web DOWN 0-0=0 > 0 (stopping)"}},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBench(t)
			cfg := web()
			c.edit(&cfg)
			b.start(cfg)
			b.expect(b.step(c.stop), c.want...)
			b.expect(b.down("a"))
		})
	}
}

func TestTimeoutsAreRestored(t *testing.T) {
	b := newBench(t)
	cfg := web()
	cfg.Timeouts = lvs.Timeouts{TCP: 7200, UDP: 60}
	got := b.start(cfg)
	if ops := got[0].(lvs.Kernel).Ops; ops[0].String() != "--set 7200 0 60" {
		t.Errorf("first %s", ops[0])
	}
	cfg = web()
	cfg.Timeouts = lvs.Timeouts{TCPFin: 5}
	b.expect(b.commit(cfg), "--set 900 5 300")
	b.expect(b.step(lvs.Stop{Keep: true}), "--set 0 120 0")
}

func TestFlushOnlyAtStartup(t *testing.T) {
	b := newBench(t)
	cfg := web()
	cfg.Flush = true
	b.commit(cfg)
	foreign := lvs.Service{Key: lvs.MarkKey(9, lvs.IPv4), Scheduler: "rr"}
	have := &lvs.Table{Entries: []lvs.Entry{{Service: foreign}}}
	b.expect(b.step(lvs.Start{Have: have}), "-C", newWeb, newA, newB, "VS web UP 1+0=1 <= 2 (start)")
	b.expect(b.commit(cfg))
}

func TestStartAdoptsAPredecessorsTable(t *testing.T) {
	b := newBench(t)
	cfg := web()
	cfg.VirtualServers[0].Reals[0].Checkers[0].Alpha = true
	b.commit(cfg)
	service := lvs.Service{Key: lvs.AddrKey(lvs.TCP, addr("10.0.0.1"), 80), Scheduler: "rr", Netmask: 0xffffffff, Flags: 2}
	dead := lvs.Dest{Addr: addr("192.0.2.1"), Port: 8080, Weight: 1}
	living := lvs.Dest{Addr: addr("192.0.2.2"), Port: 8080, Weight: 1}
	have := &lvs.Table{Entries: []lvs.Entry{{Service: service, Dests: []lvs.Dest{dead, living}}}}
	b.expect(b.step(lvs.Start{Have: have}), delA, "VS web UP 1+0=1 <= 1 (start)")
}

func TestDriftIsCorrectedAndCounted(t *testing.T) {
	b := newBench(t)
	b.start(web())
	foreign := lvs.Service{Key: lvs.MarkKey(9, lvs.IPv4), Scheduler: "rr"}
	have := &lvs.Table{Entries: []lvs.Entry{{Service: foreign}}}
	b.expect(b.step(lvs.KernelTable{Table: have, Drift: true}), newWeb, newA, newB, "drift 3")
	b.expect(b.step(lvs.KernelTable{Table: have}), newWeb, newA, newB)
}

func TestKernelErrorIsReportedAndNotCountedAsDrift(t *testing.T) {
	b := newBench(t)
	kernel := b.start(web())[0].(lvs.Kernel)
	b.expect(b.step(lvs.KernelErrors{Errors: []lvs.OpError{{Op: kernel.Ops[2], Err: errors.New("no")}}}))
	if s := b.p.Status()[0]; s.Error != newB+": no" {
		t.Errorf("status says %q", s.Error)
	}
	have := &lvs.Table{Entries: []lvs.Entry{{Service: *kernel.Ops[0].Service, Dests: []lvs.Dest{kernel.Ops[1].Dest}}}}
	b.expect(b.step(lvs.KernelTable{Table: have, Drift: true}), newB)
	have.Entries[0].Dests = append(have.Entries[0].Dests, kernel.Ops[2].Dest)
	b.expect(b.step(lvs.KernelTable{Table: have, Drift: true}))
	if s := b.p.Status()[0]; s.Error != "" {
		t.Errorf("status still says %q", s.Error)
	}
}

func TestStatusDetails(t *testing.T) {
	b := newBench(t)
	cfg := web()
	cfg.VirtualServers[0].Reals[0].Checkers = []lvs.Checker{{ID: "a"}, {ID: "a2"}}
	b.start(cfg)
	began := b.now
	b.down("a2")
	b.step(lvs.Suspend{VS: "web", On: true})
	got := b.p.Status()[0]
	want := lvs.VirtualStatus{
		Config: &cfg.VirtualServers[0], Services: []lvs.Key{lvs.AddrKey(lvs.TCP, addr("10.0.0.1"), 80)}, Scheduler: "rr",
		Quorum: 1, QuorumUp: true, Since: began, LiveWeight: 1, Suspended: true,
		Reals: []lvs.RealStatus{
			{Config: &cfg.VirtualServers[0].Reals[0], Current: 1, Since: b.now.Add(-time.Second), Failed: 1},
			{Config: &cfg.VirtualServers[0].Reals[1], Current: 1, Since: began, Alive: true, InKernel: true, InWeight: 1},
		},
	}
	if diff := cmp.Diff(want, got, cmp.Comparer(func(a, b netip.Addr) bool { return a == b }), cmp.Comparer(func(a, b netip.AddrPort) bool { return a == b })); diff != "" {
		t.Errorf("status (-want +got):\n%s", diff)
	}
}

func TestPrepareRefuses(t *testing.T) {
	for want, edit := range map[string]func(*lvs.Config){
		"virtual server web is defined twice": func(c *lvs.Config) { c.VirtualServers = append(c.VirtualServers, c.VirtualServers[0]) },
		"checker a is defined twice":          func(c *lvs.Config) { c.VirtualServers[0].Reals[1].Checkers[0].ID = "a" },
		"real server 192.0.2.1:8080 is defined twice": func(c *lvs.Config) {
			c.VirtualServers[0].Reals[1].Addr = addr("192.0.2.1")
		},
		"it has no address":           func(c *lvs.Config) { c.VirtualServers[0].Targets = nil },
		"neither address nor":         func(c *lvs.Config) { c.VirtualServers[0].Targets[0].First = netip.Addr{} },
		"real server 1 has no":        func(c *lvs.Config) { c.VirtualServers[0].Reals[0].Addr = netip.Addr{} },
		"the sorry server has no":     func(c *lvs.Config) { c.VirtualServers[0].Sorry = &lvs.Sorry{} },
		"runs backwards or is larger": func(c *lvs.Config) { c.VirtualServers[0].Targets[0].Last = addr("10.0.0.0") },
	} {
		cfg := web()
		edit(&cfg)
		if _, err := lvs.New().Prepare(cfg); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("error %v, want %q", err, want)
		}
	}
}

func TestAResumedQuorumHasATime(t *testing.T) {
	first, second := newBench(t), newBench(t)
	first.start(web())
	saved := first.p.Save()
	second.commit(web())
	second.p.Resume(second.now, nil, &saved)
	if since := second.p.Status()[0].Since; !since.Equal(second.now) {
		t.Errorf("it is up since %v", since)
	}
}

package e2e

import (
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/lab"
)

func isFenced(s *statusOf) bool { i := found(s); return i != nil && i.Fencing.Fenced }

// withoutSize makes a cluster whose machines are permanent, as one that `invite` has founded.
func withoutSize(_ int, text string) string {
	return regexp.MustCompile(` +bootstrap_expect \d+\n`).ReplaceAllString(text, "")
}

// A closed port holds the default back and postpones a named policy. Neither moves the address.
func TestClosedPortDelaysTheFence(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{})
	closed := f.cutPort(7947)
	for _, m := range f.nodes {
		f.start(m)
	}
	n1, n2 := f.node(1), f.node(2)
	f.holds(fleetVIP, "n1")
	p := f.prober()
	hasAlarm := func(text string) func(*statusOf) bool {
		return func(s *statusOf) bool { return strings.Contains(strings.Join(s.Warnings, "\n"), text) && !isFenced(s) }
	}
	f.cluster(n2, "name the port", hasAlarm("does not fence by default, because n1 gets no reply from n2 and n3 on UDP port 7947"))
	for _, m := range f.nodes {
		f.rewrite(m, "    data_dir", "    fencing {\n        policy quorum\n    }\n    data_dir")
	}
	f.cluster(n2, "postpone the policy", hasAlarm("postpones the fencing policy quorum"))
	f.heal(closed)
	f.cluster(n1, "be fenced", isFenced)
	f.unbroken(p, 0)
}

// Under the default fence, each command that would end it or break it needs an explicit answer.
func TestCommandsKeepTheDefaultFence(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{})
	f.startAll()
	n1, n2, n3 := f.node(1), f.node(2), f.node(3)
	f.exits(n2, "status --wait 20s", 0, `\. Fenced\. `)
	f.pushed(n1, pushText("fencing_policy quorum"), "--now")
	p := f.prober()
	push := func(text string, wantCode int, exprs ...string) {
		t.Helper()
		f.write(n1.Host, pushFile, 0o600, text)
		f.exits(n1, "config push --yes --now "+pushFile, wantCode, exprs...)
	}
	push(pushText(""), 0) // deleting the line loses nothing
	push(pushText("fencing_policy availability"), 1, "no longer be fenced")
	onlyOnN1 := func(lines string) string {
		return pushText("") + regexp.MustCompile(`(?m)^(.)`).ReplaceAllString(edit(t, more("VI_2", 52, second), "    advert_int", lines+"    advert_int"), "@n1 $1")
	}
	push(onlyOnN1(""), 1, "fences by default.*"+second+".* is on only 1 of the cluster's 3 routers.*--force")
	push(onlyOnN1("    fencing_policy availability\n"), 0)
	f.exits(n1, "cluster remove n3", 1, "no longer be fenced without n3.*--yes")
	f.exits(n3, "cluster leave", 1, "no longer be fenced without n3")

	f.run(n1.Host, "mv", lab.MeshConf, lab.MeshConf+".former")
	f.exits(n1, "reload", 2, "still a member.*availability")
	f.run(n1.Host, "mv", lab.MeshConf+".former", lab.MeshConf)
	f.rewrite(n3, "    data_dir", "    fencing { policy availability }\n    data_dir")
	f.cluster(n1, "name the file that declines", func(s *statusOf) bool { return strings.Contains(found(s).Fencing.Advice, "mesh.conf of n3") })
	f.unbroken(p, 0)
}

// In a cloud, a third node fences without a gap, and a partition leaves one holder, which has the route.
func TestThirdNodeFencesACloud(t *testing.T) {
	t.Parallel()
	c, _ := newHetznerFleet(t, fleetOptions{mesh: withoutSize, conf: func(_ int, text string) string {
		return edit(t, text, "    virtual_ipaddress", "    nopreempt\n    advert_transport udp\n    virtual_ipaddress")
	}})
	n1 := c.node(1)
	c.says(c.start(n1), "Startup complete")
	c.mustCLI(n1, "cluster", "init")
	c.served("n1")
	c.start(c.node(2))
	c.cluster(n1, "have a backup", func(s *statusOf) bool { return s.Quorum.Voters == 2 && len(s.Pending()) == 0 })
	moves := len(c.fabric.Moves())
	c.start(c.node(3))
	c.cluster(n1, "be fenced", func(s *statusOf) bool {
		if !c.reached() {
			t.Error("the client is not served")
		}
		return isFenced(s) && len(s.Pending()) == 0
	})
	if len(c.fabric.Moves()) != moves || strings.Count(n1.proc.Output(), "Entering MASTER") != 1 {
		t.Errorf("the address has moved: %s", c.moved())
	}
	c.isolate(n1)
	c.served("n2")
}

// fenceSearch changes a cluster in which no file names a policy.
type fenceSearch struct {
	*fleet
	rand     *rand.Rand
	previous string // the binary of the previous release
}

// fenceStep is one change. It applies to clusters of least to most nodes.
type fenceStep struct {
	name        string
	least, most int
	mayUnfence  bool
	do          func(s *fenceSearch, m *member)
}

var fenceSteps = []fenceStep{
	{name: "grow", least: 1, most: 4, do: func(s *fenceSearch, _ *member) { joins.do(s.fleet, nil, nil) }},
	{name: "shrink", least: 2, most: 5, mayUnfence: true, do: func(s *fenceSearch, m *member) {
		s.mustCLI(s.other(m), "cluster", "remove", "--yes", m.Name())
		s.powerOff(m)
		s.forget(m)
	}},
	{name: "partition", least: 3, most: 5, do: func(s *fenceSearch, _ *member) {
		holder := s.holder()
		cut := s.isolate(holder)
		s.cluster(s.other(holder), "have another holder", func(x *statusOf) bool { return found(x).Owner != "" && found(x).Owner != holder.Name() })
		s.pass(time.Duration(s.rand.IntN(3000)) * time.Millisecond)
		s.heal(cut)
	}},
	{name: "stop and start", least: 1, most: 5, do: func(s *fenceSearch, m *member) {
		s.stop(m.proc)
		s.start(m)
	}},
	{name: "the holder dies", least: 2, most: 5, do: func(s *fenceSearch, _ *member) {
		holder := s.holder()
		s.powerOff(holder)
		s.cluster(s.other(holder), "have another holder", func(x *statusOf) bool { return found(x).Owner != "" && found(x).Owner != holder.Name() })
		s.powerOn(holder)
	}},
	{name: "downgrade", least: 3, most: 5, do: func(s *fenceSearch, m *member) {
		s.stop(m.proc)
		s.startRelease(m, s.previous)
		s.settle()
		s.stop(m.proc)
		s.start(m)
	}},
}

func (s *fenceSearch) holder() *member {
	s.t.Helper()
	x := s.cluster(s.nodes[0], "know the holder", func(x *statusOf) bool { return found(x) != nil && found(x).Held == status.ByOne })
	return s.nodes[slices.IndexFunc(s.nodes, func(m *member) bool { return m.Name() == found(&x).Owner })]
}

// settle waits as an operator does. The cluster must then be fenced exactly if it has three votes.
func (s *fenceSearch) settle() {
	s.t.Helper()
	for _, m := range s.nodes {
		var x statusOf
		s.withinAMinute(m.Name()+" to be healthy", func() bool {
			var err error
			x, err = s.ask(m)
			return err == nil && len(x.Members) >= len(s.nodes) && x.DefaultFence.Votes == len(s.nodes) && found(&x).Held == status.ByOne && len(x.Pending()) == 0
		})
		if isFenced(&x) != (len(s.nodes) >= status.FencingVotes) {
			s.t.Fatalf("with %d nodes, %s reports %+v and %+v", len(s.nodes), m.Name(), x.DefaultFence, found(&x).Fencing)
		}
	}
}

func (s *fenceSearch) take(step fenceStep) {
	m := s.nodes[s.rand.IntN(len(s.nodes))]
	s.t.Logf("%d nodes, %s (%s)", len(s.nodes), step.name, m.Name())
	keepsFence := len(s.nodes) >= status.FencingVotes && (!step.mayUnfence || len(s.nodes) > status.FencingVotes)
	p := s.prober()
	step.do(s, m)
	s.settle()
	r, err := p.Stop()
	if err != nil {
		s.t.Fatal(err)
	}
	if keepsFence {
		s.singleHolder(r, 0)
	}
}

// A cluster without a named policy grows and shrinks among faults. It never has two holders while it is fenced, and
// the survivor of a pair serves. KEEPMESH_SOAK and KEEPMESH_SEED work as for TestOverlappingOperations.
func TestDefaultFenceSearch(t *testing.T) {
	previous := previousRelease(t)
	t.Parallel()
	soak, seed := soakSettings(t)
	f := newFleet(t, fleetOptions{nodes: 1, mesh: withoutSize, conf: func(n int, text string) string {
		return regexp.MustCompile(`priority \d+`).ReplaceAllString(text, "priority 100\n    nopreempt")
	}})
	s := &fenceSearch{fleet: f, rand: rand.New(rand.NewPCG(seed, 0)), previous: previous}
	f.says(f.start(f.node(1)), "Startup complete")
	f.mustCLI(f.node(1), "cluster", "init")
	s.settle()
	for _, name := range []string{"grow", "grow", "partition", "downgrade", "shrink", "the holder dies"} {
		s.take(fenceSteps[slices.IndexFunc(fenceSteps, func(x fenceStep) bool { return x.name == name })])
	}
	const maxHosts = 60 // each has an address, and the prober tells at most 64 apart
	for end := time.Now().Add(soak); !t.Failed() && time.Now().Before(end) && len(f.Hosts()) < maxHosts; {
		if step := fenceSteps[s.rand.IntN(len(fenceSteps))]; step.least <= len(f.nodes) && len(f.nodes) <= step.most {
			s.take(step)
		}
	}
}

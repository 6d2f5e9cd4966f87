package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/internal/cluster/standalone/waiver"
)

// standaloneStory is an outage without a majority. WHO is the node of the operator, and REST the others.
type standaloneStory struct {
	name          string
	outage, after []string // before and after the command
	repair        string
	moves         bool // the others may form a majority before they hear the holder's adverts
}

var standaloneStories = []standaloneStory{
	{name: "the others are off", outage: []string{"REST die"}, repair: "all start"},
	{name: "the others have stopped", outage: []string{"REST stop"}, repair: "all start"},
	{name: "it restarts", outage: []string{"REST die"}, after: []string{"WHO restarts"}, repair: "all start"},
	{name: "it reboots", outage: []string{"REST die"}, after: []string{"WHO dies for 2s"}, repair: "all start"},
	{name: "the mesh is cut", outage: []string{"all cut from the mesh"}, repair: "all heal"},
	{name: "the others lose their links", outage: []string{"REST lose link:eth0", "REST cut off"}, repair: "REST regain link:eth0; all heal"},
	{name: "a firewall opens here first", outage: []string{"all cut from the mesh", "all adverts filtered"}, repair: "WHO heals"},
	{name: "a firewall", outage: []string{"all cut from the mesh", "all adverts filtered"}, repair: "all heal", moves: true},
	{name: "two at once", outage: []string{"all cut off"}, after: []string{"all goes standalone"}, repair: "all heal", moves: true},
}

func (c *Cluster) answering() (names []string) {
	for _, n := range c.nodes {
		if n.answersUntil(c.Addresses()[0]) > c.now {
			names = append(names, n.Name)
		}
	}
	return names
}

// standaloneCluster returns a settled cluster under nopreempt, and a function that injects faults.
func standaloneCluster(t *testing.T, count int, policy, who string, seed uint64) (*Cluster, func(...string)) {
	t.Helper()
	conf := strings.ReplaceAll(one, "    advert_int", "    nopreempt\n    advert_int")
	c, err := New(nodes(t, count, policy, (&scenario{scripts: seed%2 == 0}).withScripts(conf)), Options{Seed: seed, Skew: 0.01})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	rest := slices.DeleteFunc([]string{"lb1", "lb2", "lb3", "lb4", "lb5"}[:count], func(name string) bool { return name == who })
	names, rnd := strings.NewReplacer("WHO", who, "REST", strings.Join(rest, ",")), rand.New(rand.NewPCG(seed, 11))
	c.closed = true // leases do not fall back to the LAN
	pass(t, c, 15*time.Second)
	return c, func(faults ...string) {
		for _, text := range faults {
			suffer(t, c, names.Replace(text))
		}
		pass(t, c, 12*time.Second+time.Duration(rnd.Int64N(int64(time.Second))))
	}
}

func TestStandaloneServesUntilAMajorityIsBack(t *testing.T) {
	for _, story := range standaloneStories {
		for seed := range uint64(12) {
			count := 3 - int(seed/8)
			who, policy := fmt.Sprintf("lb%d", int(seed)%count+1), []string{"quorum", "quick"}[seed/2%2]
			t.Run(fmt.Sprint(story.name, "/", seed), func(t *testing.T) {
				c, play := standaloneCluster(t, count, policy, who, seed)
				story.check(t, c, play, who)
			})
		}
	}
}

func (s *standaloneStory) check(t *testing.T, c *Cluster, play func(...string), who string) {
	t.Helper()
	play(s.outage...)
	if got := c.answering(); len(got) > 0 {
		t.Fatalf("%v hold without a majority", got)
	}
	play("WHO goes standalone")
	play(s.after...)
	if got := c.answering(); !slices.Contains(got, who) {
		t.Fatalf("%v hold instead of %s", got, who)
	}
	repaired := c.now
	play(strings.Split(s.repair, "; ")...)
	pass(t, c, waiver.SteadyTime)
	if slices.ContainsFunc(c.nodes, func(n *node) bool { return n.VRRP.Standalone }) || len(c.answering()) != 1 {
		t.Fatalf("the mode has not ended with one holder: %v", c.answering())
	}
	for _, x := range c.Tenures() {
		if x.From > repaired && !s.moves {
			t.Errorf("%s took the address %v after the repair, from %s", x.Node, x.From-repaired, who)
		}
	}
	play("all cut off")
	if got := c.answering(); len(got) > 0 {
		t.Errorf("%v are not fenced again", got)
	}
}

// For some seconds, the holder repeats the release of its last claim. That is no renewal which could stop.
func TestStandaloneHolderStaysAfterAQuickRepair(t *testing.T) {
	for seed := range uint64(8) {
		c, play := standaloneCluster(t, 3, "quick", "lb1", seed)
		play("REST lose link:eth0", "REST cut off")
		suffer(t, c, "lb1 goes standalone")
		pass(t, c, 4*time.Second)
		if got := c.answering(); !slices.Equal(got, []string{"lb1"}) {
			t.Fatalf("seed %d: %v hold instead of lb1", seed, got)
		}
		play("REST regain link:eth0", "all heal")
		if got := c.answering(); !slices.Equal(got, []string{"lb1"}) {
			t.Errorf("seed %d: %v hold after the repair", seed, got)
		}
	}
}

// A second survivor keeps sending datagrams, but has not been away and needs no greeting.
func TestStandaloneHolderKeepsItsAdvertRate(t *testing.T) {
	c, play := standaloneCluster(t, 5, "quorum", "lb1", 1)
	play("lb3,lb4,lb5 die")
	play("lb1 goes standalone")
	holder := c.nodes[0].process
	before := holder.speaker.Stats(holder.ids[0]).AdvertsSent
	pass(t, c, time.Minute)
	if sent := holder.speaker.Stats(holder.ids[0]).AdvertsSent - before; sent < 59 || sent > 61 {
		t.Errorf("got %d adverts in a minute, want one a second", sent)
	}
}

// lb1 has the highest priority, and the others have begun to serve behind a firewall.
func TestLeaseBeatsAWaiver(t *testing.T) {
	for name, repair := range map[string][]string{
		"all paths return":      {"all heal"},
		"only adverts return":   {"all heal", "WHO cut from the mesh"},
		"only the mesh returns": {"all heal", "all adverts filtered"},
		"it reboots":            {"WHO cut off", "WHO dies for 1s"},
	} {
		for seed := range uint64(4) {
			c, play := standaloneCluster(t, 3, []string{"quorum", "quick"}[seed/2], "lb1", seed)
			c.opt.Gateways = true // without a reply on its LAN, lb1 would lower its own priority
			play("REST die")
			play("WHO goes standalone")
			play("WHO cut from the mesh", "all adverts filtered", "REST start")
			repaired := c.now
			play(repair...)
			if got := c.answering(); len(got) != 1 || got[0] == "lb1" || c.nodes[0].VRRP.Standalone || len(takeovers(c, repaired)) > 0 {
				t.Errorf("%s, seed %d: %v hold, after the takeovers %v", name, seed, got, takeovers(c, repaired))
			}
		}
	}
}

func TestStandaloneEndsOnRequest(t *testing.T) {
	c, play := standaloneCluster(t, 3, "quorum", "lb2", 1)
	play("WHO goes standalone")
	if got := c.answering(); !slices.Equal(got, []string{"lb1"}) || c.nodes[1].VRRP.Standalone {
		t.Fatalf("with a majority, %v hold", got)
	}
	play("REST die")
	play("WHO goes standalone")
	play("WHO ends standalone")
	if got := c.answering(); len(got) > 0 {
		t.Errorf("%v hold without a majority", got)
	}
}

package sim

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"
)

// poolText returns a pool of count units. Each line of more is added to every instance.
func poolText(count int, interval time.Duration, more ...string) string {
	var b strings.Builder
	b.WriteString("global_defs {\n vrrp_version 3\n}\nvrrp_script chk {\n script /bin/true\n weight 20\n}\n")
	for k := range count {
		fmt.Fprintf(&b, "vrrp_instance VI_%d {\n state BACKUP\n interface eth0\n virtual_router_id %d\n advert_int %g\n %s\n virtual_ipaddress {\n  10.0.0.%d/24\n }\n}\n",
			k+1, 51+k, interval.Seconds(), strings.Join(more, "\n "), 100+k)
	}
	return b.String()
}

const tracksScript = "track_script {\n chk\n }"

func (c *Cluster) loads() map[string]int {
	out := map[string]int{}
	for _, a := range c.Addresses() {
		for _, name := range c.Holders(a) {
			out[name]++
		}
	}
	return out
}

// searchPools is search for a cluster with a pool. Besides the faults, checks fail, and single nodes
// switch between spread and fixed priorities.
func searchPools(t testing.TB, s *scenario, seed uint64, watch observers) string {
	t.Helper()
	rnd := rand.New(rand.NewPCG(seed, 1))
	opt := s.opt
	opt.Seed = seed
	opt.Log, opt.Wire = watch.log, watch.wire
	count, interval := 2+rnd.IntN(4), []time.Duration{300 * time.Millisecond, time.Second}[rnd.IntN(2)]
	pooled := nodes(t, s.nodes, s.policy, poolText(count, interval, "spread", "preempt_delay 2", tracksScript))
	fixed := nodes(t, s.nodes, s.policy, poolText(count, interval, "priority PRIORITY", tracksScript))
	c, err := New(slices.Clone(pooled), opt)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	faults := map[string]int{}
	defer func() { met.add(faults) }()
	reload := func(n *Node) {
		if err := c.Reload(n.Name, n.VRRP); err != nil {
			t.Fatal(err)
		}
	}
	pass(t, c, beginning)
	kinds := append([]string{"check", "check", "spread off", "spread on", "spread on"}, s.kinds...)
	for c.Now() < beginning+troubled/2 {
		who, kind := rnd.IntN(s.nodes), kinds[rnd.IntN(len(kinds))]
		lasts := 1 + rnd.IntN([]int{500, 5_000, 20_000}[rnd.IntN(3)])
		faults[kind]++
		switch kind {
		case "spread off":
			reload(&fixed[who])
		case "spread on":
			reload(&pooled[who])
		case "check":
			if err := c.Apply(Fault{Kind: Breaks, Nodes: []string{pooled[who].Name}, What: "script:chk", Text: pooled[who].Name + " fails its check", For: time.Duration(lasts) * time.Millisecond}); err != nil {
				t.Fatal(err)
			}
		default:
			suffer(t, c, fmt.Sprintf("%s %s for %dms", pooled[who].Name, kind, lasts))
		}
		pass(t, c, time.Duration(rnd.Int64N(int64(6*time.Second))))
	}
	c.Calm()
	pass(t, c, 20*time.Second) // the last faults end
	for _, end := range []string{"all heals", "all thaws", "all starts"} {
		suffer(t, c, end)
		pass(t, c, 100*time.Millisecond)
	}
	for n := range pooled {
		reload(&pooled[n])
	}
	since := c.Now() + 4*interval + s.settled
	isEven := func() bool {
		loads := []int{}
		for n := range pooled {
			loads = append(loads, c.loads()[pooled[n].Name])
		}
		return slices.Max(loads)-slices.Min(loads) <= 1
	}
	pass(t, c, since-c.Now()+5*time.Second)
	for end := c.Now() + 3*time.Minute; !isEven() && c.Now() < end; { // a backoff may still run
		pass(t, c, 5*time.Second)
	}
	if s.policy != "availability" && len(c.Forbidden()) > 0 {
		return "two holders: " + c.Forbidden()[0].String()
	}
	const handover = 10 * time.Millisecond
	for _, x := range c.Shifts(since) {
		if len(x.Nodes) > 0 || x.To-x.From > handover {
			return "not settled: " + x.String()
		}
	}
	if !isEven() {
		return fmt.Sprint("uneven: ", c.loads())
	}
	return searchRecovery(t, c, "")
}

// A node's units go straight to their heirs, whether it dies, stops or fails a check, and come back
// by planned handovers.
func TestPoolStaysEven(t *testing.T) {
	t.Parallel()
	for _, policy := range []string{"availability", "quick"} {
		c, err := New(nodes(t, 4, policy, poolText(12, time.Second, "spread", "preempt_delay 10", tracksScript)), Options{Seed: 1})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(c.Close)
		pass(t, c, 30*time.Second)
		for _, fault := range []Fault{{Kind: Dies}, {Kind: Stops}, {Kind: Breaks, What: "script:chk"}} {
			fault.Nodes, fault.For = []string{"lb2"}, 10*time.Second
			if got := c.loads(); !maps.Equal(got, map[string]int{"lb1": 3, "lb2": 3, "lb3": 3, "lb4": 3}) {
				t.Fatalf("%s, before %+v: loads %v", policy, fault, got)
			}
			changes := c.Changes()
			if err := c.Apply(fault); err != nil {
				t.Fatal(err)
			}
			pass(t, c, 4*time.Second)
			if got := c.loads(); !maps.Equal(got, map[string]int{"lb1": 4, "lb3": 4, "lb4": 4}) {
				t.Fatalf("%s, after %+v: loads %v", policy, fault, got)
			}
			pass(t, c, 35*time.Second)
			if got := c.Changes() - changes; got != 12 { // each move ends one tenure and begins one
				t.Errorf("%s, %+v: %d changes of tenure, want 12 for three units that leave and return", policy, fault, got)
			}
		}
	}
}

// A sync group is one unit. It leaves its holder even for a weight of 1, which VRRP alone ignores.
func TestPoolOfSyncGroups(t *testing.T) {
	t.Parallel()
	text := strings.Replace(poolText(12, time.Second, "preempt_delay 5"), "weight 20", "weight 1", 1)
	for k := range 6 {
		text += fmt.Sprintf("vrrp_sync_group G%d {\n group {\n VI_%d\n VI_%d\n }\n spread\n %s\n}\n", k, 2*k+1, 2*k+2, tracksScript)
	}
	c, err := New(nodes(t, 3, "quorum", text), Options{Seed: 1})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	even := map[string]int{"lb1": 4, "lb2": 4, "lb3": 4}
	for _, step := range []struct {
		fault Fault
		want  map[string]int
	}{
		{Fault{Kind: Heals}, even},
		{Fault{Kind: Breaks, What: "script:chk"}, map[string]int{"lb2": 6, "lb3": 6}},
		{Fault{Kind: Mends, What: "script:chk"}, even},
		{Fault{Kind: Dies}, map[string]int{"lb2": 6, "lb3": 6}},
	} {
		step.fault.Nodes = []string{"lb1"}
		if err := c.Apply(step.fault); err != nil {
			t.Fatal(err)
		}
		if pass(t, c, 25*time.Second); !maps.Equal(c.loads(), step.want) {
			t.Fatalf("after %+v: loads %v, want %v", step.fault, c.loads(), step.want)
		}
	}
}

// A node that is cut off holds everything on its side. Afterwards it must not keep the units of the
// others, although it has the highest address.
func TestPoolAfterANodeWasCutOff(t *testing.T) {
	t.Parallel()
	c, err := New(nodes(t, 3, "availability", poolText(9, time.Second, "spread", "preempt_delay 5")), Options{Seed: 1})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	pass(t, c, 25*time.Second)
	var before [][]string
	for _, a := range c.Addresses() {
		before = append(before, c.Holders(a))
	}
	suffer(t, c, "lb3 cut off for 40s")
	if pass(t, c, 39*time.Second); c.loads()["lb3"] != 9 {
		t.Fatalf("loads %v while lb3 is cut off", c.loads())
	}
	pass(t, c, 4*time.Second)
	for n, a := range c.Addresses() {
		if now := c.Holders(a); len(now) != 1 || before[n][0] != "lb3" && now[0] != before[n][0] {
			t.Errorf("%s was held by %v, and is held by %v", a, before[n], now)
		}
	}
}

// The holder's check fails while it cannot name the only healthy node as its heir.
func TestPoolLeavesAFailedHolderWithoutAnHeir(t *testing.T) {
	t.Parallel()
	for _, fault := range []string{"lb3 adverts filtered", "lb3 cut from the mesh", "lb3 deaf on the mesh"} {
		c, err := New(nodes(t, 3, "availability", poolText(6, time.Second, "spread", "preempt_delay 5", tracksScript)), Options{Seed: 1})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(c.Close)
		pass(t, c, 30*time.Second)
		suffer(t, c, fault)
		pass(t, c, 10*time.Second)
		suffer(t, c, "lb1 loses script:chk")
		suffer(t, c, "lb2 loses script:chk")
		pass(t, c, 20*time.Second)
		if got := c.loads(); !maps.Equal(got, map[string]int{"lb3": 6}) {
			t.Errorf("%s: got the loads %v, want all units on lb3", fault, got)
		}
	}
}

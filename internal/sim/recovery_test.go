package sim

import (
	"slices"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/outdated"
)

// timeToServe returns how long it takes until a node answers for the first address.
func timeToServe(t *testing.T, c *Cluster) time.Duration {
	t.Helper()
	began := c.now
	for len(c.Holders(c.Addresses()[0])) == 0 && c.now < began+10*time.Second {
		pass(t, c, time.Millisecond)
	}
	return c.now - began
}

func TestRecoveredNodeTakesAFreeAddress(t *testing.T) {
	const fails, ms = " loses " + checkID, time.Millisecond
	type step struct {
		fault string
		then  time.Duration
	}
	for name, x := range map[string]struct {
		count    int
		steps    []step
		recovers string
		most     time.Duration
		noProbes bool
	}{
		"the holder recovers":                {2, []step{{"lb2" + fails, ms}, {"lb1" + fails, 400 * ms}}, "lb1", 5 * ms, false},
		"the backup recovers":                {2, []step{{"lb2" + fails, ms}, {"lb1" + fails, 400 * ms}}, "lb2", 280 * ms, false},
		"the peer has left":                  {1, []step{{"lb1" + fails, 400 * ms}}, "lb1", 5 * ms, false},
		"the peer has just died":             {2, []step{{"lb2 dies", 100 * ms}, {"lb1" + fails, 400 * ms}}, "lb1", 160 * ms, false},
		"the peer has been dead for a while": {2, []step{{"lb2 dies", 3 * time.Second}, {"lb1" + fails, 400 * ms}}, "lb1", 45 * ms, false},
		"the peer is long gone":              {2, []step{{"lb2 dies", 6 * time.Second}, {"lb1" + fails, 400 * ms}}, "lb1", 160 * ms, true},
		"the successor of a dead holder":     {2, []step{{"lb1 dies", time.Second}, {"lb2" + fails, 400 * ms}}, "lb2", 160 * ms, false},
		"the holder dies during FAULT":       {2, []step{{"lb2" + fails, 5 * time.Second}, {"lb1 dies", 400 * ms}}, "lb2", 120 * ms, false},
		"the holder died long ago":           {2, []step{{"lb2" + fails, time.Second}, {"lb1 dies", 10 * time.Second}}, "lb2", 160 * ms, false},
		"three nodes":                        {3, []step{{"all" + fails, 400 * ms}}, "lb3", 280 * ms, false},
	} {
		t.Run(name, func(t *testing.T) {
			for seed := range uint64(5) {
				conf := withLines(tracked, "nopreempt")
				if x.noProbes {
					conf = withLines(conf, "lan_probe off")
				}
				c := startedWith(t, nodes(t, x.count, "pair", conf), Options{Seed: seed}, "lb1")
				for _, s := range x.steps {
					suffer(t, c, s.fault)
					pass(t, c, s.then)
				}
				suffer(t, c, x.recovers+" regains "+checkID)
				if got := timeToServe(t, c); got > x.most || got == 0 {
					t.Errorf("seed %d: served again after %v, want an outage that ends within %v", seed, got, x.most)
				}
				wantHolder(t, c, x.recovers)
			}
		})
	}
}

// Its clients' connections are still there, although the other node recovers first.
func TestRecoveredLastHolderGoesFirst(t *testing.T) {
	for _, policy := range []string{"pair", "quick"} {
		list := nodes(t, 2, policy, withLines(tracked, "nopreempt"))
		if policy == "quick" {
			list = append(list, Node{Name: "w", Mesh: true, Witness: true})
		}
		c := startedPair(t, list, 1)
		suffer(t, c, "lb1 loses "+checkID)
		pass(t, c, 3*time.Second)
		wantHolder(t, c, "lb2")
		since := c.now
		suffer(t, c, "lb2 loses "+checkID+" for 600ms")
		pass(t, c, 450*time.Millisecond)
		suffer(t, c, "lb1 regains "+checkID)
		pass(t, c, 170*time.Millisecond)
		if got := takeovers(c, since); !slices.Equal(got, []string{"lb2"}) {
			t.Errorf("%s: got the takeovers %v, want only that of lb2", policy, got)
		}
	}
}

// The service restarts on both nodes, and the holder's check notices that first.
func TestPairWaitsForTheBackupsFailingCheck(t *testing.T) {
	for _, policy := range []string{"pair", "quick"} {
		for _, passes := range []bool{false, true} {
			list := nodes(t, 2, policy, withLines(tracked, "nopreempt"))
			if policy == "quick" {
				list = append(list, Node{Name: "w", Mesh: true, Witness: true})
			}
			c := startedPair(t, list, 1)
			setFailing := func(on bool) { c.nodes[1].do(func(p *process) { p.speaker.Elections.SetFailing(checkID, on) }) }
			since, want := c.now, "lb1"
			setFailing(true)
			suffer(t, c, "lb1 loses "+checkID+" for 400ms")
			pass(t, c, 300*time.Millisecond)
			if hasHeldSince(c, "lb2", since) {
				t.Errorf("%s: lb2 has taken over with a failing check", policy)
			}
			if passes {
				setFailing(false)
				pass(t, c, 25*time.Millisecond)
				want = "lb2"
				wantHolder(t, c, want)
			} else {
				suffer(t, c, "lb2 loses "+checkID+" for 400ms")
			}
			pass(t, c, 120*time.Millisecond)
			wantHolder(t, c, want)
		}
	}
}

func TestRecoveredOutdatedNodeProbesForDuplicatesFirst(t *testing.T) {
	c := startedWith(t, nodes(t, 2, "pair", tracked), Options{}, "lb1")
	suffer(t, c, "lb2 loses "+checkID)
	c.nodes[0].do(func(p *process) { p.speaker.SetStanding(outdated.Standing{Behind: true}) })
	suffer(t, c, "lb1 loses "+checkID+" for 2s")
	pass(t, c, 2*time.Second)
	if got := timeToServe(t, c); got < 100*time.Millisecond || got > 200*time.Millisecond {
		t.Errorf("served again after %v, want the 180 ms of a check for duplicates", got)
	}
}

func TestRecoveredNodeLeavesAHeldAddress(t *testing.T) {
	for name, faults := range map[string][]string{
		"the holder works":          nil,
		"the mesh is cut":           {"lb1 cut from the mesh", "lb1 adverts filtered"},
		"this node is cut off":      {"lb1 cut off"},
		"the holder's daemon hangs": {"lb2 freezes for 2s"},
	} {
		c := startedWith(t, nodes(t, 2, "pair", withLines(tracked, "nopreempt")), Options{Backends: true}, "lb2")
		c.closed = true
		suffer(t, c, "lb1 loses "+checkID)
		for _, fault := range faults {
			suffer(t, c, fault)
		}
		since := c.now
		pass(t, c, 2500*time.Millisecond)
		suffer(t, c, "lb1 regains "+checkID)
		pass(t, c, 2*time.Second)
		if hasHeldSince(c, "lb1", since) {
			t.Errorf("%s: lb1 has taken over", name)
		}
	}
}

// A keepalived that has never been heard has taken over while the link was down.
func TestRecoveredLinkIsProbedBeforeATakeover(t *testing.T) {
	conf := withLines(one, "nopreempt")
	c := startedWith(t, append(nodes(t, 1, "pair", conf), nodes(t, 2, "", conf)[1]), Options{}, "lb1")
	setLink := func(up bool) {
		c.nodes[0].do(func(p *process) {
			links, _ := p.interfaces()
			links[0].Up = up
			p.speaker.SetLinks(links)
		})
	}
	suffer(t, c, "lb1 cut off for 5s")
	setLink(false)
	suffer(t, c, "lb1 loses link:eth0")
	pass(t, c, 5*time.Second)
	setLink(true)
	suffer(t, c, "lb1 regains link:eth0")
	pass(t, c, 5*time.Second)
	wantHolder(t, c, "lb2")
}

func TestRecoveredNodeKeepsVRRPsTimerWithoutATimedSpeed(t *testing.T) {
	c := startedWith(t, nodes(t, 2, "availability", tracked), Options{}, "lb1")
	suffer(t, c, "all lose "+checkID+" for 600ms")
	pass(t, c, 600*time.Millisecond)
	if got := timeToServe(t, c); got < 3*time.Second {
		t.Errorf("served again after %v, want VRRP's timer", got)
	}
}

func TestPairOvercomesALostResignation(t *testing.T) {
	c := startedWith(t, nodes(t, 2, "pair", tracked), Options{}, "lb1")
	suffer(t, c, "lb2 cut off for 100ms")
	suffer(t, c, "lb1 loses "+checkID)
	pass(t, c, 500*time.Millisecond)
	wantHolder(t, c, "lb2")
}

func TestPairNeedsTheGatewayForAQuickTakeover(t *testing.T) {
	for _, fault := range []string{"lb2 cut off", "lb2 cut from the lan"} {
		for seed := range uint64(10) {
			c := startedWith(t, nodes(t, 2, "pair", onLink), Options{Seed: seed, Backends: true}, "lb1")
			since := c.now
			suffer(t, c, fault+" for 2s")
			pass(t, c, 8*time.Second)
			if hasHeldSince(c, "lb2", since) {
				t.Errorf("%s, seed %d: got a takeover on the word of a neighbour", fault, seed)
			}
		}
	}
}

package sim

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"
)

// untracked returns a site with dont_track_primary, whose cluster has its own network.
func untracked(policy string, routers int, advertLAN string, keywords ...string) *site {
	s := &site{
		policy: policy, intervals: slices.Repeat([]time.Duration{time.Second}, routers), instances: 1, subnet: "169.254.5",
		advertLAN: advertLAN, keywords: append(keywords, "dont_track_primary"), renamedOn: -1, missingOn: -1,
	}
	s.witness = routers == 2 && s.hasLeases()
	return s
}

// eachPolicy runs a test on a site for each policy, once lb1 holds.
func eachPolicy(t *testing.T, of func(policy string) *site, test func(*testing.T, *Cluster)) {
	for _, policy := range []string{"availability", "pair", "quorum", "quick"} {
		s := of(policy)
		t.Run(fmt.Sprint(policy, s.keywords), func(t *testing.T) {
			c := s.start(t, policy, Options{Seed: 1})
			defer c.Close()
			pass(t, c, 25*time.Second)
			wantHolder(t, c, "lb1")
			test(t, c)
		})
	}
}

func wantTakeovers(t *testing.T, c *Cluster, within time.Duration, want ...string) {
	t.Helper()
	since := c.now
	pass(t, c, within)
	if got := takeovers(c, since); !slices.Equal(got, want) {
		t.Fatalf("got the takeovers %v within %v, want %v", got, within, want)
	}
}

func TestHolderWithoutALinkIsReplaced(t *testing.T) {
	for _, probes := range []string{"lan_probe auto", "lan_probe off"} {
		eachPolicy(t, func(policy string) *site { return untracked(policy, 2, clientLAN, probes) }, func(t *testing.T, c *Cluster) {
			c.nodes[0].setPort(clientLAN, pulledCable)
			wantTakeovers(t, c, 3500*time.Millisecond, "lb2")
			wantTakeovers(t, c, 20*time.Second)
			wantHolder(t, c, "lb2")
			c.opt.DeadGateway = probes == "lan_probe off"
			c.arp = func(*node, netip.Addr, netip.Addr) bool { return !c.opt.DeadGateway }
			c.nodes[0].setPort(clientLAN, portFault{})
			wantTakeovers(t, c, 5*time.Second, "lb1")
		})
	}
}

func TestNodeWithoutALinkDoesNotPreempt(t *testing.T) {
	for _, probes := range []string{"lan_probe auto", "lan_probe off"} {
		eachPolicy(t, func(policy string) *site { return untracked(policy, 2, clientLAN, probes) }, func(t *testing.T, c *Cluster) {
			suffer(t, c, "lb1 stops for 5s")
			wantTakeovers(t, c, 4*time.Second, "lb2")
			c.nodes[0].setPort(clientLAN, pulledCable)
			wantTakeovers(t, c, 20*time.Second)
		})
	}
}

func TestNodeWithoutALinkIsNoHeir(t *testing.T) {
	c := untracked("quick", 3, clientLAN).start(t, "quick", Options{Seed: 1})
	defer c.Close()
	pass(t, c, 25*time.Second)
	c.nodes[1].setPort(clientLAN, pulledCable)
	pass(t, c, time.Second)
	suffer(t, c, "lb1 dies")
	wantTakeovers(t, c, 10*time.Second, "lb3")
}

// The switch reboots. No node could do better than the holder.
func TestNothingMovesWhileAllLinksAreDown(t *testing.T) {
	eachPolicy(t, func(policy string) *site { return untracked(policy, 2, clientLAN) }, func(t *testing.T, c *Cluster) {
		for _, f := range []portFault{pulledCable, {}} {
			c.nodes[0].setPort(clientLAN, f)
			c.nodes[1].setPort(clientLAN, f)
			wantTakeovers(t, c, 20*time.Second)
			wantHolder(t, c, "lb1")
		}
	})
}

func TestLinkThatTheHolderHasLostTooBlocksNoPreemption(t *testing.T) {
	eachPolicy(t, func(policy string) *site { return untracked(policy, 2, clientLAN) }, func(t *testing.T, c *Cluster) {
		suffer(t, c, "lb1 loses "+checkID+" for 15s")
		wantTakeovers(t, c, 5*time.Second, "lb2")
		c.nodes[0].setPort(clientLAN, pulledCable)
		c.nodes[1].setPort(clientLAN, pulledCable)
		wantTakeovers(t, c, 30*time.Second, "lb1")
	})
}

// This is the purpose of dont_track_primary: the link goes down with the cable, or with the other machine.
func TestAdvertsOnALinkOfTheirOwn(t *testing.T) {
	for _, unplugged := range [][]int{{0}, {1}, {0, 1}} {
		eachPolicy(t, func(policy string) *site { return untracked(policy, 2, syncLAN) }, func(t *testing.T, c *Cluster) {
			for _, router := range unplugged {
				c.nodes[router].setPort(syncLAN, pulledCable)
			}
			wantTakeovers(t, c, 20*time.Second)
			wantHolder(t, c, "lb1")
			suffer(t, c, "lb1 dies")
			wantTakeovers(t, c, 4*time.Second, "lb2")
		})
	}
}

// The holder cannot tell whether the port of its addresses has died too, so it hands over while it can.
func TestNodeWithADeadPortForAdvertsIsALastResort(t *testing.T) {
	unequal := func(policy string) *site {
		s := untracked(policy, 2, syncLAN)
		s.intervals[0] = 200 * time.Millisecond
		return s
	}
	eachPolicy(t, unequal, func(t *testing.T, c *Cluster) {
		c.nodes[0].setPort(syncLAN, deadPort)
		wantTakeovers(t, c, 20*time.Second, "lb2")
		suffer(t, c, "lb2 dies")
		wantTakeovers(t, c, 5*time.Second, "lb1")
		wantTakeovers(t, c, 20*time.Second)
	})
}

func TestDeadPortAfterLostAdverts(t *testing.T) {
	for _, holders := range []time.Duration{time.Second, 3 * time.Second} {
		unequal := func(policy string) *site {
			s := untracked(policy, 2, clientLAN)
			s.intervals[0] = holders
			return s
		}
		eachPolicy(t, unequal, func(t *testing.T, c *Cluster) {
			for range 2 {
				suffer(t, c, fmt.Sprintf("lb1 adverts filtered for %v", holders))
				pass(t, c, 4*holders)
			}
			c.nodes[0].setPort(clientLAN, deadPort)
			wantTakeovers(t, c, 4*holders, "lb2")
		})
	}
}

// lb3 has learnt the short interval of lb1, and has its own again after a fault. That is also lb2's.
func TestVetoForgetsTheIntervalOfAnEarlierHolder(t *testing.T) {
	s := untracked("availability", 3, clientLAN)
	s.intervals[0] = 200 * time.Millisecond
	c := s.start(t, s.policy, Options{Seed: 1})
	defer c.Close()
	pass(t, c, 10*time.Second)
	suffer(t, c, "lb3 loses "+checkID+" for 3s")
	suffer(t, c, "lb1 stops")
	pass(t, c, 10*time.Second)
	suffer(t, c, "lb2 adverts filtered")
	wantTakeovers(t, c, 20*time.Second)
}

package sim

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"
)

// The LAN is split in two while the mesh stays connected. As with plain VRRP, each part has a
// holder; under the quorum policy there is only one.
func TestSplitLAN(t *testing.T) {
	for _, policy := range []string{"", "availability", "quorum"} {
		t.Run("policy "+policy, func(t *testing.T) {
			t.Parallel()
			for seed := uint64(1); seed <= 15; seed++ {
				if found := split(t, policy, seed, nil); found != "" {
					t.Errorf("seed %d: %s", seed, found)
					split(t, policy, seed, func(at time.Duration, text string) { t.Logf("%10.4f %s", at.Seconds(), text) })
					return
				}
			}
		})
	}
}

func split(t *testing.T, policy string, seed uint64, log func(time.Duration, string)) string {
	t.Helper()
	rnd := rand.New(rand.NewPCG(seed, 5))
	text, interval := draft(rnd)
	c, err := New(nodes(t, 5, policy, text), Options{Seed: seed, Log: log})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	pass(t, c, beginning+4*interval)
	whole := []string{"lb1", "lb2", "lb3", "lb4", "lb5"}
	away := slices.Clone(whole)
	rnd.Shuffle(len(away), func(i, j int) { away[i], away[j] = away[j], away[i] })
	away = away[:2] // a single node would get no replies, and cannot know that clients are there
	suffer(t, c, strings.Join(away, ",")+" cut from the lan")
	settle := 5*interval + 10*time.Second
	pass(t, c, settle)
	parts := [][]string{away, slices.DeleteFunc(slices.Clone(whole), func(n string) bool { return slices.Contains(away, n) })}
	if policy == "quorum" {
		parts = [][]string{whole}
	}
	steady := func(parts ...[]string) string {
		before := c.Changes()
		pass(t, c, 10*interval)
		for _, a := range c.Addresses() {
			for _, part := range parts {
				if who := among(c, a, part); len(who) != 1 {
					return fmt.Sprintf("%s has the holders %v among %v", a, who, part)
				}
			}
		}
		if c.Changes() != before {
			return fmt.Sprintf("the addresses go on moving among %v", parts)
		}
		return ""
	}
	if found := steady(parts...); found != "" {
		return found
	}
	if len(c.Forbidden()) > 0 {
		return "two holders: " + c.Forbidden()[0].String()
	}
	if policy == "quorum" {
		if found := unreportedSplit(c, away); found != "" {
			return found
		}
	}
	suffer(t, c, "all heals")
	pass(t, c, settle)
	if found := unreportedSplit(c, nil); found != "" {
		return found
	}
	return steady(whole)
}

func among(c *Cluster, a netip.Addr, part []string) []string {
	return slices.DeleteFunc(c.Holders(a), func(n string) bool { return !slices.Contains(part, n) })
}

// unreportedSplit describes a node that is wrong about whether the only holder is on its part of the LAN.
func unreportedSplit(c *Cluster, away []string) string {
	holder := c.Holders(c.Addresses()[0])[0]
	for _, n := range c.nodes {
		var want []string
		if slices.Contains(away, n.Name) != slices.Contains(away, holder) {
			want = []string{holder}
		}
		if got := n.process.speaker.Vetoes.HoldersApart(n.process.ids[0]); !slices.Equal(got, want) {
			return fmt.Sprintf("%s reports %v across a split, want %v", n.Name, got, want)
		}
	}
	return ""
}

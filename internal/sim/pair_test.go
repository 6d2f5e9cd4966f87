package sim

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/timing"
)

// startedPair returns a settled cluster with gateways, in which lb1 holds.
func startedPair(t *testing.T, list []Node, seed uint64) *Cluster {
	t.Helper()
	c, err := New(list, Options{Seed: seed, Gateways: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	pass(t, c, 12*time.Second+c.upTo(2*time.Second))
	return c
}

func withLines(conf, lines string) string {
	return strings.ReplaceAll(conf, "    advert_int", lines+"\n    advert_int")
}

// manyInstances returns instances on one port, of which the first two form a sync group.
func manyInstances(count int) string {
	conf := "vrrp_sync_group G {\ngroup {\nVI_0\nVI_1\n}\n}\n"
	for n := range count {
		conf += strings.NewReplacer("VI_1", fmt.Sprint("VI_", n), "id 51", fmt.Sprint("id ", 51+n), "0.100", fmt.Sprint("0.", 100+n)).Replace(one)
	}
	return conf
}

// timeToTakeOver returns how long it takes until lb2 answers for all addresses.
func timeToTakeOver(t *testing.T, c *Cluster) time.Duration {
	t.Helper()
	began, addresses := c.now, c.Addresses()
	isMissing := func(a netip.Addr) bool { return c.nodes[1].answersUntil(a) == 0 }
	for slices.ContainsFunc(addresses, isMissing) && c.now < began+10*time.Second {
		pass(t, c, time.Millisecond)
	}
	return c.now - began
}

func hasHeldSince(c *Cluster, node string, since time.Duration) bool {
	return slices.ContainsFunc(c.Tenures(), func(x Tenure) bool { return x.Node == node && x.From >= since })
}

func TestPairReplacesDeadHolder(t *testing.T) {
	const ms = time.Millisecond
	for name, x := range map[string]struct {
		conf, fault string
		least, most time.Duration
	}{
		"dead host":             {one, "dies", 200 * ms, 260 * ms},
		"dead port":             {one, "cut off", 200 * ms, 260 * ms},
		"separate mesh network": {one, "cut from the lan", 200 * ms, 280 * ms},
		"IPv6":                  {strings.ReplaceAll(one, "10.0.0.100/24", "fd00::100/64"), "dies", 200 * ms, 260 * ms},
		"nopreempt":             {withLines(one, "nopreempt"), "dies", 200 * ms, 260 * ms},
		"100 instances":         {manyInstances(100), "dies", 200 * ms, 260 * ms},
		"0.1 s":                 {withLines(one, "failover_speed 0.1"), "dies", 100 * ms, 160 * ms},
		"2 s on the holder":     {withLines(one, "@lb1 failover_speed 2"), "dies", time.Second, 2 * time.Second},
	} {
		for seed := range uint64(10) {
			c := startedPair(t, nodes(t, 2, "pair", x.conf), seed)
			suffer(t, c, "lb1 "+x.fault)
			if got := timeToTakeOver(t, c); got < x.least || got > x.most {
				t.Errorf("%s, seed %d: got a takeover after %v, want %v to %v", name, seed, got, x.least, x.most)
			}
		}
	}
}

func TestPairRidesOutDisturbances(t *testing.T) {
	faults := func(list ...string) func(*Cluster) {
		return func(c *Cluster) {
			for _, text := range list {
				suffer(t, c, text)
			}
		}
	}
	for name, disturb := range map[string]func(*Cluster){
		"the daemon stalls":                  faults("lb1 freezes for 1s"),
		"the holder restarts":                faults("lb1 restarts for 500ms"),
		"the holder is briefly gone":         faults("lb1 cut off for 195ms"),
		"the backup is cut off":              faults("lb2 cut off for 1s"),
		"the backup pauses and loses frames": faults("lb2 cut off for 4500ms", "lb2 freezes for 4500ms"),
		"VRRP is filtered":                   faults("lb1 adverts filtered"),
		"the mesh is cut":                    faults("lb1 cut from the mesh"),
		"the LAN fails": func(c *Cluster) {
			length := (time.Millisecond + c.upTo(1500*time.Millisecond)).String()
			faults("lb1 cut off for "+length, "lb2 cut off for "+length)(c)
		},
		"the holder reads no packets": func(c *Cluster) {
			block(c.nodes[1:], c.nodes[:1], 1, c.routes.lan, c.routes.mesh)
		},
		"30 % loss": func(c *Cluster) { c.drops = 30 },
	} {
		for seed := range uint64(20) {
			c := startedPair(t, nodes(t, 2, "pair", one), seed)
			since := c.now
			disturb(c)
			pass(t, c, 8*time.Second)
			if hasHeldSince(c, "lb2", since) {
				t.Errorf("%s, seed %d: got a takeover, want none", name, seed)
			}
		}
	}
}

// Each fallback to VRRP's timer is predicted.
func TestPairPredictsFallbacks(t *testing.T) {
	for _, x := range []struct {
		count    int
		lines    string
		gateways bool
		want     timing.Brake
	}{
		{2, "", true, ""},
		{2, "", false, timing.BrakeNoNeighbour},
		{2, "lan_probe off", true, timing.BrakeNoProbes},
		{2, "@lb1 failover_speed auto", true, timing.BrakePeer}, // an earlier release gossips the same
		{3, "", true, timing.BrakeNoPair},
	} {
		c, err := New(nodes(t, x.count, "pair", withLines(one, x.lines)), Options{Gateways: x.gateways})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(c.Close)
		pass(t, c, 12*time.Second)
		_, got := c.nodes[1].process.speaker.Availability.PairTimeout(0)
		suffer(t, c, "lb1 dies")
		if took := timeToTakeOver(t, c); got != x.want || (took > 2*time.Second) != (got != "") {
			t.Errorf("got the brake %q and a takeover after %v, want %q", got, took, x.want)
		}
	}
}

// Its heartbeats may be late, so its silence proves less.
func TestPairLeavesAHolderWithoutRealTimeSchedulingToVRRP(t *testing.T) {
	c := startedPair(t, nodes(t, 2, "pair", one), 1)
	c.nodes[0].do(func(p *process) { p.speaker.SetAbility(timing.Ability{Gated: true}) })
	pass(t, c, time.Second)
	suffer(t, c, "lb1 dies")
	if got := timeToTakeOver(t, c); got < 2*time.Second {
		t.Errorf("got a takeover after %v, want VRRP's timer", got)
	}
}

func TestReplacedHolderOfPairIsNotified(t *testing.T) {
	for seed := range uint64(10) {
		c := startedPair(t, nodes(t, 2, "pair", one), seed)
		length := []time.Duration{600 * time.Millisecond, 5 * time.Second}[seed%2]
		suffer(t, c, "lb1 cut off for "+length.String())
		pass(t, c, length+50*time.Millisecond)
		if got := c.Holders(c.Addresses()[0]); len(got) != 1 {
			t.Errorf("seed %d: got the holders %v 50 ms after the outage, want one", seed, got)
		}
	}
}

func TestShortAdvertsDoNotCloseTheGateDuringALease(t *testing.T) {
	c := startedPair(t, nodes(t, 3, "quorum", strings.ReplaceAll(one, "advert_int 1", "version 3\nadvert_int 0.1")), 1)
	since := c.now
	suffer(t, c, "lb1 freezes for 600ms")
	pass(t, c, 2*time.Second)
	if got := c.Shifts(since); len(got) > 0 {
		t.Errorf("got %v, want no outage", got)
	}
}

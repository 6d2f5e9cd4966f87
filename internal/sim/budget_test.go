package sim

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"
)

// arpMeter records the probes and replies of the vrrp processes.
type arpMeter struct {
	sent      map[string][]time.Duration // by node
	fromZero  []netip.Addr               // the targets of probes from 0.0.0.0
	dropsZero bool                       // as a switch that validates sender addresses
}

func metered(t *testing.T, count, instances int, policy, interval string, dropsZero bool) (*Cluster, *arpMeter) {
	t.Helper()
	conf := ""
	for n := range instances {
		conf += strings.NewReplacer("VI_1", fmt.Sprint("VI_", n), "id 51", fmt.Sprint("id ", 51+n), "0.100", fmt.Sprint("0.", 100+n), "advert_int 1", "version 3\nadvert_int "+interval).Replace(one)
	}
	list := nodes(t, min(count, 6), policy, conf)
	for len(list) < count { // with the lowest priority
		next := nodes(t, 1, policy, strings.ReplaceAll(conf, "PRIORITY", fmt.Sprint(40-len(list))))[0]
		next.Name = fmt.Sprint("lb", len(list)+1)
		list = append(list, next)
	}
	c, err := New(list, Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	m := &arpMeter{sent: map[string][]time.Duration{}, dropsZero: dropsZero}
	c.arp = func(from *node, sender, target netip.Addr) bool {
		m.sent[from.Name] = append(m.sent[from.Name], c.now)
		if !sender.IsValid() {
			m.fromZero = append(m.fromZero, target)
		}
		return sender.IsValid() || !m.dropsZero
	}
	pass(t, c, 30*time.Second) // until all takeovers are verified
	return c, m
}

// peak returns the most packets that any node sent within one second, and that node.
func (m *arpMeter) peak() (packets int, node string) {
	for name, times := range m.sent {
		for first, at := range times {
			if end, _ := slices.BinarySearch(times, at+time.Second); end-first > packets {
				packets, node = end-first, name
			}
		}
	}
	return packets, node
}

// killPort drops all frames to and from lb1 on the LAN.
func killPort(c *Cluster) {
	for k := 1; k < len(c.nodes); k++ {
		c.routes.lan[0][k]++
		c.routes.lan[k][0]++
	}
}

func heldOnlyBy(c *Cluster, node string) bool {
	for _, a := range c.Addresses() {
		if !slices.Equal(c.Holders(a), []string{node}) {
			return false
		}
	}
	return true
}

// Probes may add five packets a second to a port, or seven to the five announcements of a single
// address. One of them belongs to the control process.
func TestProbesAndRepliesStayWithinTheBudget(t *testing.T) {
	for _, size := range []struct {
		nodes, instances int
		policy, interval string
	}{
		{3, 1, "availability", "1"}, {3, 1, "availability", "0.1"}, {3, 20, "availability", "1"},
		{5, 1, "quick", "1"}, {5, 20, "quick", "1"}, {3, 20, "quick", "1"}, {9, 1, "availability", "1"},
	} {
		budget := 4
		if size.instances == 1 {
			budget = 6
		} else if size.nodes > 4 {
			budget++ // two groups of backups may overlap
		}
		for fault, holder := range map[string]string{"lb1 dies": "lb2", "lb1 stops": "lb2", "lb1 adverts filtered": "lb1", "dead port": "lb2"} {
			c, meter := metered(t, size.nodes, size.instances, size.policy, size.interval, false)
			if fault == "dead port" {
				killPort(c)
			} else {
				suffer(t, c, fault)
			}
			if pass(t, c, 3800*time.Millisecond); !heldOnlyBy(c, holder) {
				t.Errorf("%+v, %s: %s does not hold everything within VRRP's time", size, fault, holder)
			}
			pass(t, c, 8*time.Second)
			if packets, node := meter.peak(); packets > budget || !heldOnlyBy(c, holder) {
				t.Errorf("%+v, %s: %s sent %d packets in a second; held by %v", size, fault, node, packets, c.Holders(c.Addresses()[0]))
			}
			if own := c.nodes[0].links["eth0"].own[0].Addr(); fault == "lb1 dies" && slices.Contains(meter.fromZero, own) {
				t.Errorf("%+v: a dead member was probed from 0.0.0.0", size)
			}
		}
	}
}

// Only one of many instances gets to probe its address, and all of them have to move.
func TestDeadPortMovesAllInstancesQuickly(t *testing.T) {
	for _, dropsZero := range []bool{false, true} {
		c, _ := metered(t, 3, 20, "quick", "1", dropsZero)
		killPort(c)
		if pass(t, c, 1100*time.Millisecond); !heldOnlyBy(c, "lb2") {
			t.Errorf("probes from 0.0.0.0 dropped: %v; lb2 does not hold everything", dropsZero)
		}
	}
}

// A silent address means nothing where a live member does not reply to the same kind of probe.
func TestDroppedProbesMoveNothing(t *testing.T) {
	for _, count := range []int{2, 3, 5} {
		c, _ := metered(t, count, 1, "availability", "1", true)
		suffer(t, c, "lb1 adverts filtered")
		for range 200 {
			if pass(t, c, 100*time.Millisecond); !heldOnlyBy(c, "lb1") {
				t.Fatalf("%d nodes: held by %v", count, c.Holders(c.Addresses()[0]))
			}
		}
		killPort(c)
		if pass(t, c, 7*time.Second); !heldOnlyBy(c, "lb2") {
			t.Errorf("%d nodes: with a dead port it is held by %v", count, c.Holders(c.Addresses()[0]))
		}
	}
}

package sim

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"
)

// These tests model what TestOneFaultSearch in test/e2e tries on real daemons.

// instanceOn returns instance number n, whose address is in the subnet of its own interface.
func instanceOn(n int, lines ...string) string {
	return strings.NewReplacer(
		"VI_1", fmt.Sprint("VI_", n), "eth0", fmt.Sprint("eth", n), "id 51", fmt.Sprint("id ", 51+n),
		"10.0.0.100", addressOn(n).String(), "advert_int 1", strings.Join(lines, "\n"),
	).Replace(one)
}

func addressOn(n int) netip.Addr { return netip.AddrFrom4([4]byte{10, 0, byte(n), 100}) }

const notifies = "notify /bin/true"

// fencedTrio runs a test on three routers with leases, for several phases of their timers. The clocks
// differ a little, so that renewals are not exactly one interval apart.
func fencedTrio(t *testing.T, policy, text string, test func(c *Cluster)) {
	t.Helper()
	for seed := range uint64(4) {
		c, err := New(nodes(t, 3, policy, "global_defs {\n script_user root\n}\n"+text), Options{Seed: seed, Gateways: true, Skew: 0.001})
		if err != nil {
			t.Fatal(err)
		}
		pass(t, c, 45*time.Second+time.Duration(seed)*370*time.Millisecond)
		test(c)
		c.Close()
	}
}

func wantHolderOf(t *testing.T, c *Cluster, a netip.Addr, name string) {
	t.Helper()
	if got := c.Holders(a); !slices.Equal(got, []string{name}) {
		t.Errorf("%s is held by %v, want %s", a, got, name)
	}
}

func TestLongLeasesOutliveTheClustersNetwork(t *testing.T) {
	t.Parallel()
	for _, line := range []string{"failover_speed auto", "failover_speed vrrp", notifies} {
		fencedTrio(t, "quorum", instanceOn(0, line), func(c *Cluster) {
			since := c.Now()
			suffer(t, c, "all cut from the mesh")
			pass(t, c, 20*time.Second)
			if shifts := c.Shifts(since); len(shifts) > 0 {
				t.Errorf("%s: %v", line, shifts)
			}
		})
	}
}

// The holder still renews its lease over the other LAN, so its backups must reach it there too.
func TestHolderLeavesADeadPortThatAlsoCarriesTheCluster(t *testing.T) {
	t.Parallel()
	for _, policy := range []string{"quorum", "quick"} {
		fencedTrio(t, policy, instanceOn(0)+instanceOn(1), func(c *Cluster) {
			suffer(t, c, "lb1 cut from the mesh")
			c.nodes[0].setPort("eth0", portFault{mute: true, deaf: true})
			pass(t, c, 3700*time.Millisecond)
			wantHolderOf(t, c, addressOn(0), "lb2")
			wantHolderOf(t, c, addressOn(1), "lb1")
		})
	}
}

func TestLastHolderReturnsSoonAfterAnOutage(t *testing.T) {
	t.Parallel()
	for _, interval := range []string{"advert_int 5", "advert_int 10"} {
		for _, line := range []string{"", "failover_speed vrrp", notifies} {
			fencedTrio(t, "quorum", instanceOn(0, interval, "nopreempt", line), func(c *Cluster) {
				holder := c.Holders(addressOn(0))[0]
				for range 10 { // each at another point between two renewals
					suffer(t, c, "all cut off for 8s")
					pass(t, c, 8500*time.Millisecond)
					wantHolderOf(t, c, addressOn(0), holder)
					pass(t, c, 20130*time.Millisecond)
				}
			})
		}
	}
}

func TestSlowInstanceKeepsItsOwnLease(t *testing.T) {
	t.Parallel()
	slow := instanceOn(1, "advert_int 4", "nopreempt", notifies)
	for _, fast := range []string{"", "failover_speed quick"} {
		for _, paused := range []string{"lb1", "lb2,lb3"} {
			fencedTrio(t, "quorum", instanceOn(0, fast)+slow, func(c *Cluster) {
				since := c.Now()
				suffer(t, c, paused+" freeze for 3s")
				pass(t, c, 20*time.Second)
				if gap := c.longestOutage(addressOn(1), since); gap > 0 {
					t.Errorf("beside %q, a pause of %s has cost %s", fast, paused, gap)
				}
			})
		}
	}
}

func TestSlowInstanceDelaysNoOtherFailover(t *testing.T) {
	t.Parallel()
	slow := instanceOn(1, "advert_int 4")
	for text, limit := range map[string]time.Duration{
		instanceOn(0) + slow:                                       3400 * time.Millisecond,
		instanceOn(0, "failover_speed quick") + slow:               400 * time.Millisecond,
		instanceOn(0) + slow + instanceOn(2, "failover_speed 0.4"): 3400 * time.Millisecond,
	} {
		for _, history := range []string{"lb3 heals", "lb3 cut off for 4500ms"} {
			fencedTrio(t, "quorum", text, func(c *Cluster) {
				suffer(t, c, history)
				pass(t, c, 5500*time.Millisecond)
				suffer(t, c, "lb1 dies")
				pass(t, c, limit)
				wantHolderOf(t, c, addressOn(0), "lb2")
			})
		}
	}
}

package e2e

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

// groupPoolConf returns a pool of sync groups, each with the addresses 10.7.0.10N and 10.7.0.20N.
func groupPoolConf() string {
	var b strings.Builder
	for n := 1; n <= poolUnits; n++ {
		fmt.Fprintf(&b, "vrrp_sync_group pair_%d {\n group {\n  web_10%d\n  web_20%d\n }\n spread\n}\n", n, n, n)
		for _, id := range []int{100 + n, 200 + n} {
			fmt.Fprintf(&b, "vrrp_instance web_%d {\n interface eth0\n virtual_router_id %d\n version 3\n advert_int 0.4\n"+
				" fencing_policy quorum\n preempt_delay 2\n virtual_ipaddress {\n  10.7.0.%d/24\n }\n}\n", id, id, id)
		}
	}
	return b.String()
}

// groupsAreWhole waits until the second address of each group is on the node that has the first.
func (f *poolFleet) groupsAreWhole(placed map[string]string) {
	f.t.Helper()
	for ip, holder := range placed {
		f.holds(strings.Replace(ip, "10.7.0.10", "10.7.0.20", 1), holder)
	}
}

func TestPoolOfSyncGroupsSurvivesAPartition(t *testing.T) {
	t.Parallel()
	f := newPoolFleet(t, groupPoolConf())
	arp := f.recordARP()
	var placed map[string]string
	f.step("a sync group is one unit", func() {
		placed = f.even()
		f.groupsAreWhole(placed)
	})
	f.step("a node that is cut off loses its units to their heirs, and gets its share back", func() {
		cut := f.isolate(f.node(3)) // a backup that is cut off before the heir would time out first
		after := f.loads(3, 3, 0)
		f.onlyMoved("n3", placed, after)
		f.groupsAreWhole(after)
		f.heal(cut)
		f.groupsAreWhole(f.even())
	})
	f.step("probes leave room for a set of announcements below the limit of ARP inspection", func() {
		for _, m := range f.nodes {
			probes := arp.matching(func(p arpPacket) bool { return p.host == m.Name() && p.sender != p.target })
			if most := busiestSecond(probes); len(most) == 0 || len(most) > 10 {
				t.Errorf("%s sent up to %d ARP packets a second besides announcements, want 1 to 10: %v", m.Name(), len(most), most)
			}
		}
	})
}

// Every node of a pool is a holder, and gossip can spend seconds on probing a dead member. The
// survivors must not conclude that they are cut off. It depends on the order of the probes, so the
// test repeats it, and only make soak runs it.
func TestSurvivorsOfAPoolAreNotAlone(t *testing.T) {
	if os.Getenv("KEEPMESH_SOAK") == "" {
		t.Skip("slow: runs only in make soak")
	}
	t.Parallel()
	f := newPoolFleet(t, groupPoolConf())
	for range 4 {
		f.even()
		f.powerOff(f.node(3))
		f.cluster(f.node(1), "know that n3 is dead", func(s *statusOf) bool { return memberStatus(s, "n3") == "dead" })
		f.powerOn(f.node(3))
	}
	for _, m := range f.nodes[:2] {
		if all := f.history(m); contains(all, "is alone on") {
			t.Errorf("%s:\n%s", m.Name(), strings.Join(all, "\n"))
		}
	}
}

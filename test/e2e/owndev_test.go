package e2e

import (
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/reasoncode"
)

// The adverts use the cluster's network, so none is lost when the holder's port on the clients' LAN dies.
func TestDeadPortOfAnAddressWithItsOwnDev(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{nodes: 2, apart: true, conf: func(_ int, text string) string {
		return strings.NewReplacer("interface eth0", "interface eth1", fleetVIP+"/24", fleetVIP+"/24 dev eth0").Replace(text)
	}})
	f.startAll()
	n1, n2 := f.node(1), f.node(2)
	f.cluster(n1, "verify the address", func(s *statusOf) bool { return found(s).Verified != nil && found(s).Verified.By != "" })

	// This prefix would take the route to the other node from eth1.
	f.write(n1.Host, pushFile, 0o600, edit(t, n1.conf, fleetVIP+"/24 dev eth0", fleetVIP+"/24 dev eth0\n10.8.0.100/25 dev eth0"))
	f.exits(n1, "config push --yes "+pushFile, 1, "contains the voter", "Use the prefix length /26")

	f.exits(n1, "failover VI_1 --to n2", 0, "no holder for")
	f.run(n2.Host, "ping", "-c", "1", "10.7.0.200") // the holder knows a client
	f.pass(8 * time.Second)                         // the backup has probed the address a few times
	if _, err := n2.Blackhole(deadline(t, waitTimeout), "eth0"); err != nil {
		t.Fatal(err)
	}
	f.withinAMinute("the holder to hand over", func() bool { return f.sees(n1.Host, "ip -o addr show eth0", fleetVIP+"/") })
	f.cluster(n1, "report the dead port", func(s *statusOf) bool { return s.Service.Reason == reasoncode.DeadPort })
}

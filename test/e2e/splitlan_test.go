package e2e

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// The lease keeps the other side from taking over, so no second holder reveals the split.
func TestSplitLANUnderQuorumIsAnAlarm(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{apart: true, conf: func(_ int, text string) string {
		return strings.Replace(text, "    advert_int", "    fencing_policy quorum\n    advert_int", 1)
	}})
	f.startAll()
	holder := f.node(1)
	f.run(holder.Host, "ping", "-c", "1", "10.7.0.200") // the holder's side has another host
	f.run(f.Switch(), "nft", fmt.Sprintf(`table bridge split {
		chain c {
			type filter hook forward priority 0
			iifname %[1]s oifname != %[1]s drop
			oifname %[1]s iifname != %[1]s drop
		}
	}`, f.portSet("n1", "client")))
	for _, m := range f.nodes {
		f.cluster(m, "report the split", func(s *statusOf) bool { return s.Service.Reason == reasoncode.LANSplit })
	}
	f.still(fleetVIP, "n1")

	f.run(f.Switch(), "nft", "delete table bridge split")
	f.cluster(holder, "be redundant again", func(s *statusOf) bool { return s.Service.State == status.Redundant })
}

// portSet returns the switch ports of some hosts' eth0, as a set of nftables.
func (f *fleet) portSet(hosts ...string) string {
	f.t.Helper()
	var ports []string
	for _, name := range hosts {
		port, err := f.hostNamed(name).Port("eth0")
		if err != nil {
			f.t.Fatal(err)
		}
		ports = append(ports, strconv.Quote(port))
	}
	return "{ " + strings.Join(ports, ", ") + " }"
}

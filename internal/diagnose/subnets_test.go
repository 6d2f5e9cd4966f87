package diagnose

import (
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/reasoncode"
)

func TestStatusNamesWhatARoutedNetworkNeeds(t *testing.T) {
	const transport, route = "`advert_transport udp`", "`cloud_address`"
	hearsNothing := func(s *site) {
		i := s.inst("lb2")
		i.Heard = nil
		i.Verdict, i.VerdictCode = "vetoed", reasoncode.VerdictLANSilent
		i.VerdictText = "vetoed: no advert on the LAN"
	}
	heardEarlier := func(s *site) {
		s.inst("lb2").Heard = []ipc.Heard{{Source: s.inst("lb1").Source, Wire: ipc.WireLAN, Priority: 150, AgeMS: 60000}}
	}
	routed := func(s *site) { s.inst("lb1").OffLAN, s.inst("lb2").OffLAN = []string{"lb2"}, []string{"lb1"} }
	udp := func(s *site) { s.inst("lb1").UDP, s.inst("lb2").UDP = true, true }
	for name, c := range map[string]struct {
		site                       *site
		namesTransport, namesRoute bool
		alarms                     int
	}{
		"subnets with multicast":   {pair().with(routed).with(hearsNothing), true, true, 1},
		"subnets with UDP":         {pair().with(routed).with(udp), false, true, 0},
		"a provider routes":        {pair().with(routed).with(udp).with(func(s *site) { s.inst("lb1").Routed = true }), false, false, 0},
		"a script routes":          {pair().with(routed).with(udp).with(func(s *site) { s.inst("lb1").HasMasterScript = true }), false, false, 0},
		"two subnets of one LAN":   {pair().with(routed).with(heardEarlier), false, false, 0},
		"a subnet without it":      {pair().with(hearsNothing), true, false, 1},
		"a LAN that has just lost": {pair().with(hearsNothing).with(heardEarlier), false, false, 1},
		"a member of other LANs":   {pair().with(udp).with(func(s *site) { s.inst("lb1").OffLAN = []string{"lb9"} }), false, false, 0},
	} {
		_, all := printed(c.site.Input)
		alarms := len(Assemble(c.site.Input).Alarms)
		if strings.Contains(all, transport) != c.namesTransport || strings.Contains(all, route) != c.namesRoute || alarms != c.alarms {
			t.Errorf("%s: want %s: %t, %s: %t and %d alarms, got %s", name, transport, c.namesTransport, route, c.namesRoute, c.alarms, all)
		}
	}
}

package diagnose

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/reasoncode"
)

func TestStatusNamesErrorsInUnicastPeer(t *testing.T) {
	four := []string{"10.0.0.1/24", "10.0.0.2/24"} // the addresses of lb1 and lb2, with the source first
	six := []string{"fe80::1/64 fd00::1/64", "fe80::2/64 fd00::2/64"}
	routed := []string{six[0], "fe80::2/64 fd01::2/64"}
	for name, c := range map[string]struct {
		hosts       []string
		peers, want string
		isSilent    bool // lb2 hears no advert
	}{
		"all but the witness":     {hosts: four, peers: "10.0.0.1 10.0.0.2"},
		"a keepalived too":        {hosts: four, peers: "10.0.0.1 10.0.0.2 10.0.0.9"},
		"the backup is missing":   {hosts: four, peers: "10.0.0.1", isSilent: true, want: "lb2 is missing from unicast_peer"},
		"the holder was replaced": {hosts: four, peers: "10.0.0.9 10.0.0.2", want: "Add 10.0.0.1 to"},
		"NAT":                     {hosts: four, peers: "192.0.2.1 192.0.2.2"},
		"a wrong subnet":          {hosts: four, peers: "10.0.0.1 10.9.0.2", isSilent: true, want: "Add 10.0.0.2 to"},
		"IPv6":                    {hosts: six, peers: "fd00::1 fd00::2"},
		"missing in IPv6":         {hosts: six, peers: "fd00::1", isSilent: true, want: "Add fd00::2 to"},
		"a filter in IPv6":        {hosts: six, peers: "fd00::1 fd00::2", isSilent: true, want: "lb2 gets no adverts from lb1"},
		"IPv6 through a router":   {hosts: routed, peers: "fd00::1 fd01::2", isSilent: true, want: "Set unicast_src_ip"},
		"two prefixes on one LAN": {hosts: routed, peers: "fd00::1 fd01::2"},
	} {
		s := withWitness()
		for n, node := range []string{"lb1", "lb2"} {
			i, addresses := s.inst(node), strings.Fields(c.hosts[n])
			i.Source, i.Unicast = phrase.BareAddress(addresses[0]), strings.Fields(c.peers)
			i.Heard, i.DownMS = nil, 3600
			s.node(node).Networks = map[string][]string{i.Interface: addresses}
		}
		if i := s.inst("lb2"); c.isSilent {
			i.Verdict, i.VerdictCode = "vetoed", reasoncode.VerdictLANSilent
			i.VerdictText = "vetoed: no advert on the LAN"
		} else {
			i.Heard = []ipc.Heard{{Source: s.inst("lb1").Source, Wire: ipc.WireLAN, Priority: 150}}
		}
		got := Assemble(s.Input).Alarms
		if len(got) != phrase.Bit(c.want != "") || (c.want != "" && !strings.Contains(got[0].Text, c.want)) {
			t.Errorf("%s: got %+v, want only %q", name, got, c.want)
		}
	}
}

func TestListedAddressOfADeadMemberIsNoForeignRouter(t *testing.T) {
	s := withWitness().dies("lb2", time.Minute)
	s.inst("lb1").Unicast = []string{"fd00::2"}
	s.UnicastAddrs = []netip.Addr{netip.MustParseAddr("fd00::2")}
	s.addresses = s.ownAddresses
	if _, silent := matchRouters(&s.Input)[0].foreignRouters(&s.Input); len(silent) > 0 {
		t.Errorf("got the foreign routers %v", silent)
	}
}

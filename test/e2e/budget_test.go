package e2e

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab"
)

type arpPacket struct {
	at             time.Duration
	host           string
	request        bool
	sender, target netip.Addr
}

// arpLog holds the ARP packets that have entered the switch from the eth0 of any host.
type arpLog struct {
	mu      sync.Mutex
	packets []arpPacket
}

func (f *fleet) recordARP() *arpLog {
	f.t.Helper()
	log := &arpLog{}
	_, err := f.SniffARP(f.t.Context(), func(x lab.Frame) {
		if b := x.Bytes; x.Iface == "eth0" && len(b) >= 42 {
			log.mu.Lock()
			defer log.mu.Unlock()
			log.packets = append(log.packets, arpPacket{x.At, x.Host, b[21] == 1, netip.AddrFrom4([4]byte(b[28:32])), netip.AddrFrom4([4]byte(b[38:42]))})
		}
	})
	if err != nil {
		f.t.Fatal(err)
	}
	return log
}

func (l *arpLog) matching(match func(arpPacket) bool) []arpPacket {
	l.mu.Lock()
	defer l.mu.Unlock()
	list := slices.DeleteFunc(slices.Clone(l.packets), func(p arpPacket) bool { return !match(p) })
	slices.SortFunc(list, func(a, b arpPacket) int { return cmp.Compare(a.at, b.at) })
	return list
}

// busiestSecond returns the longest run of packets within one second.
func busiestSecond(list []arpPacket) (most []arpPacket) {
	for first, last := 0, 0; last < len(list); last++ {
		for list[last].at-list[first].at >= time.Second {
			first++
		}
		if last-first >= len(most) {
			most = list[first : last+1]
		}
	}
	return most
}

// A switch with ARP inspection disables a port above 15 packets a second, and a host that boots
// takes a probe for its address from 0.0.0.0 for a duplicate IP.
func TestPortsStayWithinTheirARPBudget(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{})
	log := f.recordARP()
	f.startAll()
	f.pushed(f.node(2), pushText(""), "--watch", "1s")
	f.moved(f.node(2), "failover", fleetVIP, "--to", "n3")
	died := f.powerOff(f.node(3))
	f.holds(fleetVIP, "n1")
	f.cluster(f.node(1), "find the host of n3 silent", func(s *statusOf) bool {
		return strings.Contains(strings.Join(s.Warnings, "\n"), "Its host is silent on the LAN too")
	})
	for _, m := range f.nodes {
		if most := busiestSecond(log.matching(func(p arpPacket) bool { return p.host == m.Name() })); len(most) > 12 {
			t.Errorf("%s sent %d ARP packets in a second: %v", m.Name(), len(most), most)
		}
	}
	const stillAlive = 4 * time.Second // for how long a member may serve as a control
	for _, p := range log.matching(func(p arpPacket) bool { return p.request && p.sender.IsUnspecified() }) {
		switch p.target.String() {
		case fleetVIP, "10.7.0.1", "10.7.0.2":
		default:
			if p.target.String() != "10.7.0.3" || p.at > died+stillAlive {
				t.Errorf("%s probed %s from 0.0.0.0", p.host, p.target)
			}
		}
	}
}

// The switch drops ARP from 0.0.0.0. Clients are served, so nothing is wrong.
func TestDroppedProbesRaiseNoAlarm(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{unfenced: true, advert: fast, apart: true})
	f.run(f.Switch(), "nft", "table bridge inspect { chain c { type filter hook forward priority 0; arp saddr ip 0.0.0.0 drop; }; }")
	f.startAll()
	for _, m := range f.nodes {
		f.happened(m, "drops ARP probes from 0.0.0.0 on eth0.*lan_probe off")
	}
	// A change of the VRRP version would make the first nodes that reload reject an advert, and say so.
	sameAdverts := edit(t, pushText("version 3", second+"/24"), "advert_int 1", "advert_int "+fast)
	f.pushed(f.node(2), sameAdverts, "--watch", "1s")
	f.holds(second, "n1")
	for _, m := range f.nodes {
		if code, text := f.cli(m, "status", "--check"); code != 0 {
			t.Errorf("status --check on %s exits with %d:\n%s", m.Name(), code, text)
		}
		if said := slices.DeleteFunc(f.history(m), func(line string) bool { return !strings.Contains(line, "lan_probe off") }); len(said) != 1 {
			t.Errorf("%s reports %q", m.Name(), said)
		}
	}
	// Total silence is still a dead port.
	heal := f.blackhole(f.node(1))
	f.holds(fleetVIP, "n2")
	heal()
	f.holds(fleetVIP, "n1")
}

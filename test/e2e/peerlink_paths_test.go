package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab"
)

// twoBinds gives every node two bind addresses: on the mesh's own switch first,
// and on the LAN.
func twoBinds(n int, text string) string {
	first := fmt.Sprintf("bind 10.8.0.%d", n)
	return strings.Replace(text, first, first+fmt.Sprintf("\n    bind 10.7.0.%d", n), 1)
}

// The first path carries gossip and the peer link, the second only the peer link. With the first
// path lost and protocol 112 blocked, the holder's messages still arrive. Nothing moves, and an
// alarm names the failed path.
func TestPeerLinkContinuesOverTheSecondBindAddress(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{advert: fast, apart: true, mesh: twoBinds})
	f.startAll()
	for _, m := range f.nodes {
		f.cluster(m, "know two paths to everybody", func(s *statusOf) bool {
			return !slices.ContainsFunc(s.Members, func(m memberOf) bool { return len(m.Wire) != 2 })
		})
	}
	for n := 2; n <= 3; n++ {
		f.cluster(f.node(n), "hear the holder on the second path", func(s *statusOf) bool {
			return slices.ContainsFunc(s.Paths, func(p pathOf) bool {
				return p.Node == "n1" && p.Local == fmt.Sprint("10.7.0.", n) && p.HeardMS != nil
			})
		})
	}
	from := lab.Now()
	var ports []string
	for _, m := range f.nodes {
		port, err := m.Port("eth1")
		if err != nil {
			t.Fatal(err)
		}
		ports = append(ports, `"`+port+`"`)
	}
	f.run(f.Switch(), "nft", "table bridge first { chain c { type filter hook forward priority 0; iifname { "+strings.Join(ports, ", ")+" } counter drop; }; }")
	block := f.drop(lab.ProtoVRRP)
	f.verdict(f.node(2), "vetoed")
	f.verdict(f.node(3), "vetoed")
	// Gossip and Raft go on too.
	f.pass(10 * time.Second) // much longer than it takes to declare a member dead
	f.cluster(f.node(2), "know everybody alive, and the quorum held", func(s *statusOf) bool {
		return s.Quorum.Have && s.Quorum.Alive == 3 && !slices.ContainsFunc(s.Members, func(m memberOf) bool { return m.Status != "alive" })
	})
	// So does status, which queries nodes on either address.
	f.cluster(f.node(2), "be answered by n1", func(s *statusOf) bool {
		i := found(s)
		return i != nil && slices.ContainsFunc(i.Peers, func(p peerOf) bool { return p.Node == "n1" && p.Live && p.State == "MASTER" })
	})
	f.happened(f.node(2), `ALARM  one of two paths is down: datagrams from n1 do not arrive at 10\.8\.0\.2, only at 10\.7\.0\.2`)
	f.alone(from, "n1", 4*f.down(3))
	f.cluster(f.node(2), "tell the silent path from the other", func(s *statusOf) bool {
		return slices.ContainsFunc(s.Paths, func(p pathOf) bool {
			return p.Node == "n1" && p.Local == "10.8.0.2" && p.HeardMS != nil && *p.HeardMS > 5000
		}) && slices.ContainsFunc(s.Paths, func(p pathOf) bool {
			return p.Node == "n1" && p.Local == "10.7.0.2" && p.HeardMS != nil && *p.HeardMS < 5000
		})
	})
	f.run(f.Switch(), "nft", "delete table bridge first")
	f.happened(f.node(2), `mesh  the path from n1 to 10\.8\.0\.2 works again`)
	f.heal(block)
	f.verdict(f.node(2), "")
	f.alone(from, "n1", 0)
}

// A datagram that is not from a member changes nothing, and is counted by cause.
func TestPeerLinkCountsRejectedDatagrams(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{advert: fast})
	f.startAll()
	count := func(s *statusOf) (sum uint64) {
		for _, r := range s.Refused {
			sum += r.Count
		}
		return sum
	}
	before := f.cluster(f.node(2), "answer", func(*statusOf) bool { return true })
	from := lab.Now()
	outsider := f.host("outsider", "eth0", "10.7.0.50/24")
	// Send garbage, and 80 bytes with a valid header but no known sender.
	f.run(outsider, "bash", "-c", `for i in $(seq 50); do echo garbage > /dev/udp/10.7.0.2/7947; printf 'KMW2\x01%075d' 0 > /dev/udp/10.7.0.2/7947; done`)
	after := f.cluster(f.node(2), "count them", func(s *statusOf) bool { return count(s) == count(&before)+100 })
	if len(after.Refused) < len(before.Refused)+2 {
		t.Errorf("by cause: %+v", after.Refused)
	}
	f.alone(from, "n1", f.down(3))
	f.verdict(f.node(2), "")
}

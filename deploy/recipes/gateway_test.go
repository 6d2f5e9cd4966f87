package recipes

import (
	"io"
	"net"
	"net/netip"
	"strconv"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab"
)

// twoGateways returns a site with gw1 and gw2, which have eth0 inside and eth1 outside.
func twoGateways(t *testing.T) *site {
	t.Helper()
	s := newSite(t, lab.LAN, "wan")
	for _, n := range []string{"1", "2"} {
		opts := onLAN("10.0.0.1" + n + "/24")
		opts.Interfaces = append(opts.Interfaces, lab.Iface{Name: "eth1", Switch: "wan", Addr: netip.MustParsePrefix("203.0.113.1" + n + "/24")})
		s.addNode("gw"+n, opts)
	}
	return s
}

func TestSyncGroup(t *testing.T) {
	s := twoGateways(t)
	s.formCluster()
	p := s.open("sync-groups.md")
	s.write("gw1", pushedConf, p.block("conf"))
	p.follow("")
	s.holds("10.0.0.1", "gw2")
	s.holds("203.0.113.1", "gw2")
}

func TestNATGateway(t *testing.T) {
	s := twoGateways(t)
	inside := onLAN("10.0.0.200/24")
	inside.Gateway = netip.MustParseAddr("10.0.0.1")
	s.add("client", inside)
	outside := onLAN("203.0.113.80/24")
	outside.Interfaces[0].Switch = "wan"
	server, err := s.Host(t.Context(), "server", outside)
	s.must(err)
	s.formCluster()
	p := s.open("recipes/nat-gateway.md")
	p.follow("Set it up")
	p.holds("10.0.0.1", "gw1")
	p.raisesNoAlert()

	const connections = 20
	listener, err := server.Listen("tcp", "0.0.0.0:8080")
	s.must(err)
	defer listener.Close()
	var pairs [][2]net.Conn
	for range connections {
		near, err := s.hosts["client"].network.DialContext(t.Context(), "tcp", "203.0.113.80:8080")
		s.must(err)
		far, err := listener.Accept()
		s.must(err)
		t.Cleanup(func() { near.Close(); far.Close() })
		pairs = append(pairs, [2]net.Conn{near, far})
	}
	// The server sends first, because a gateway without the conntrack entry cannot forward that
	// packet.
	exchange := func() {
		t.Helper()
		for _, pair := range pairs {
			for _, from := range []int{1, 0} {
				s.must(pair[1-from].SetReadDeadline(time.Now().Add(30 * time.Second)))
				_, err := pair[from].Write([]byte("x"))
				s.must(err)
				_, err = io.ReadFull(pair[1-from], make([]byte, 1))
				s.must(err)
			}
		}
	}
	exchange()
	p.await("gw2", "conntrackd -e | grep -c ESTABLISHED.*dport=8080", strconv.Itoa(connections))
	p.follow("Try it")
	p.holds("203.0.113.1", "gw2")
	exchange()
	p.await("gw1", "conntrackd -e | grep -c ESTABLISHED.*dport=8080", strconv.Itoa(connections))
	p.powerOff("gw2")
	p.holds("203.0.113.1", "gw1")
	exchange()
}

package guest

import (
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/lab"
)

// drainedService is a virtual server in front of the two servers of a pair.
type drainedService struct {
	name, address, options string // name is for virtual_server; empty means "ADDRESS 80"
	isUDP                  bool
}

// drainedServices has every scheduler, and each other feature that changes how a drain works. The
// hashing schedulers use the client's port, so that one client is enough.
func drainedServices() []drainedService {
	all := []drainedService{
		{options: "lvs_sched sh\nsh-port"},
		{options: "lvs_sched mh\nmh-port"},
		{options: "lvs_sched rr\npersistence_timeout 600"},
		{options: "lvs_sched sh\npersistence_timeout 600"},
		{options: "lvs_sched rr\nquorum 2\nsorry_server 10.2.0.99 80"},
		{options: "lvs_sched rr\nlvs_method TUN"},
		{options: "lvs_sched sh\nsh-port", isUDP: true},
		{options: "lvs_sched rr", name: "fwmark 7", address: "10.3.0.200"},
		{options: "lvs_sched rr", name: "fwmark 8", address: "10.3.0.201", isUDP: true},
		{options: "lvs_sched mh\nmh-port\nlvs_method NAT", address: "fd00:1::10"},
	}
	for scheduler := range strings.FieldsSeq("rr wrr lc wlc lblc lblcr dh sed nq fo ovf") {
		all = append(all, drainedService{options: "lvs_sched " + scheduler})
	}
	for n := range all {
		if all[n].address == "" {
			all[n].address = fmt.Sprint("10.3.0.", n+1)
		}
	}
	return all
}

// real returns the address of the first or the second server.
func (s *drainedService) real(n int) string {
	if strings.Contains(s.address, ":") {
		return fmt.Sprint("fd00:2::1", n)
	}
	return fmt.Sprint("10.2.0.1", n)
}

func (s *drainedService) conf() string {
	name, protocol := s.address+" 80", "TCP"
	if s.name != "" {
		name = s.name
	}
	if s.isUDP {
		protocol = "UDP"
	}
	method := "lvs_method DR"
	if strings.Contains(s.options, "lvs_method") {
		method = ""
	}
	return fmt.Sprintf("virtual_server %s {\n%s\n%s\nprotocol %s\nreal_server %s 80 {\n}\nreal_server %s 80 {\n}\n}\n", name, method, s.options, protocol, s.real(1), s.real(2))
}

// drainFarm is one director that balances the drainedServices.
type drainFarm struct {
	*farm
	director, client *lab.Host
	services         []drainedService
	conf             string
}

func newDrainFarm(t *testing.T) *drainFarm {
	t.Helper()
	c := &drainFarm{farm: newFarm(t), services: drainedServices(), conf: "global_defs {\nlvs_timeouts udp 3\n}\n"}
	c.director = c.host(machine{name: "director", sysctls: map[string]string{"net.ipv6.conf.all.forwarding": "1"},
		ports: []string{outside + " 10.1.0.1/24 fd00:1::1/64 fd00:1::10/128", inside + " 10.2.0.1/24 fd00:2::1/64"}})
	c.client = c.host(machine{name: "client", gateway: "10.1.0.1", ports: []string{outside + " 10.1.0.100/24 fd00:1::100/64"}})
	const acceptAll = "ip route add local 10.3.0.0/24 dev lo"
	c.run(c.director, "sh", "-ec", acceptAll+`; nft 'add table ip marks; add chain ip marks in { type filter hook prerouting priority 0; }
		add rule ip marks in ip daddr 10.3.0.200 meta mark set 7; add rule ip marks in ip daddr 10.3.0.201 meta mark set 8'`)
	for n := 1; n <= 2; n++ {
		h := c.host(machine{name: fmt.Sprint("s", n), gateway: "fd00:2::1", sysctls: quiet, ports: []string{
			fmt.Sprintf("%s fd00:2::1%d/64 10.2.0.1%[2]d/24", inside, n), fmt.Sprintf("%s 10.1.0.1%d/24", outside, n),
		}})
		c.run(h, "sh", "-ec", fmt.Sprintf("%s; ip link add decap up type ipip local 10.2.0.1%d", acceptAll, n))
		c.echo(h)
		for _, s := range c.services {
			if s.isUDP {
				c.replies(h, s.address+":80", func(line []byte) []byte { return fmt.Appendf(nil, "%s: %s", h.Name(), line) })
			}
		}
	}
	for _, s := range c.services {
		c.conf += s.conf()
	}
	return c
}

// open starts a connection or a flow, and returns the server that has it.
func (c *drainFarm) open(s *drainedService) (conn net.Conn, server string) {
	c.t.Helper()
	network := "tcp"
	if s.isUDP {
		network = "udp"
	}
	conn, err := c.client.DialContext(deadline(c.t), network, net.JoinHostPort(s.address, "80"))
	if err != nil {
		c.t.Fatalf("%q refuses a client: %v", s.options, err)
	}
	c.t.Cleanup(func() { conn.Close() })
	return conn, c.chat(conn, 1)
}

// stillOpen returns how many connections to a server the daemon would wait for, by service.
func (c *drainFarm) stillOpen(n int) (counts []uint32) {
	for _, v := range c.lvs(c.director).VirtualServers {
		counts = append(counts, v.RealServers[n-1].Connections.Open)
	}
	return counts
}

// Each server is drained in turn, since some schedulers use only one of them.
func TestDrainRefusesNoClientAndEndsNoConnection(t *testing.T) {
	t.Parallel()
	c := newDrainFarm(t)
	proc := c.start(keepmesh, c.director, c.conf)
	settings := func() string {
		return c.run(c.director, "sh", "-c", "ipvsadm -Sn | sort -u; cat /proc/sys/net/ipv4/vs/expire_nodest_conn /proc/sys/net/ipv4/vs/expire_quiescent_template")
	}
	var before string
	c.eventually("the table", func() bool {
		before, _ = c.rules(c.director)
		return strings.Count(before, "->") > 2*len(c.services)
	}, func() string { return before })
	before = settings()
	dir, err := c.director.Outside(lab.RunDir)
	if err != nil {
		t.Fatal(err)
	}
	api := client.New(dir)
	for n := 1; n <= 2; n++ {
		drained, addresses := fmt.Sprint("s", n), []string{fmt.Sprint("10.2.0.1", n), fmt.Sprint("fd00:2::1", n)}
		var kept []net.Conn
		for i := range 4 * len(c.services) {
			conn, server := c.open(&c.services[i/4])
			if _, isTCP := conn.(*net.TCPConn); isTCP && server == drained {
				kept = append(kept, conn)
			} else {
				conn.Close()
			}
		}
		for _, address := range addresses {
			if _, err := api.Drain(deadline(t), address, "", 0); err != nil {
				t.Fatal(err)
			}
		}
		c.reload(c.director, proc, c.conf+"# "+drained+"\n")
		for i := range 6 * len(c.services) {
			conn, server := c.open(&c.services[i/6])
			if conn.Close(); server == drained {
				t.Errorf("%q sends a new client to the drained %s", c.services[i/6].options, server)
			}
		}
		var open uint32
		c.eventually("the UDP flows to time out", func() bool {
			open = 0
			for _, count := range c.stillOpen(n) {
				open += count
			}
			return int(open) == len(kept)
		}, func() string { return fmt.Sprint(c.stillOpen(n), " for ", len(kept), " connections") })
		for _, conn := range kept {
			c.chat(conn, 1)
			conn.Close()
		}
		c.run(c.director, binary, "lvs", "drain", addresses[0], "--wait")
		for _, address := range addresses {
			if _, err := api.Undrain(deadline(t), address, ""); err != nil {
				t.Fatal(err)
			}
		}
		if after := settings(); after != before {
			t.Errorf("before the drain:\n%s\nafter it:\n%s", before, after)
		}
	}
	c.waitsForAFlow(api, &c.services[8])
}

// waitsForAFlow checks that a UDP flow counts as open for as long as its client sends.
func (c *drainFarm) waitsForAFlow(api *client.Client, s *drainedService) {
	c.t.Helper()
	flow, server := c.open(s)
	real := s.real(int(server[1] - '0'))
	c.eventually("the flow to count", func() bool {
		c.chat(flow, 1)
		d, err := api.Drain(deadline(c.t), real, s.name, time.Minute)
		return err == nil && d.Servers[0].Connections.Open > 0
	}, func() string { return c.run(c.director, "ipvsadm", "-Lnc") })
}

package guest

import (
	"fmt"
	"net"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/lab"
)

const vip6 = "fd01::10"

// virtualService is one kind of virtual server.
type virtualService struct {
	name, address, method string
	port                  int
	hasMark               bool
	options               string
	text                  string // replaces the generated block
}

var (
	directRouting = virtualService{name: "DR", address: vip, method: "DR", port: 80}
	masquerading  = virtualService{name: "NAT", address: vip, method: "NAT", port: 81}
	allServices   = []virtualService{
		directRouting, masquerading,
		{name: "TUN", address: vip, method: "TUN", port: 82},
		{name: "DR6", address: vip6, method: "DR", port: 83},
		{name: "NAT6", address: vip6, method: "NAT", port: 84},
		{name: "TUN6", address: vip6, method: "TUN", port: 85},
		{name: "fwmark", address: vip, method: "DR", port: 86, hasMark: true},
		{name: "persistent", address: vip, method: "NAT", port: 87, options: "persistence_timeout 300"},
	}
)

func (v *virtualService) conf() string {
	if v.text != "" {
		return v.text
	}
	name, reals, protocol, port := fmt.Sprint(v.address, " ", v.port), "10.2.0.1", "protocol TCP", v.port
	if v.hasMark {
		name, protocol, port = fmt.Sprint("fwmark ", v.port), "", 0
	}
	if v.address == vip6 {
		reals = "fd02::1"
	}
	return fmt.Sprintf(`virtual_server %s {
    lvs_sched rr
    lvs_method %s
    %s
    %s
    real_server %[5]s1 %[6]d {
    }
    real_server %[5]s2 %[6]d {
    }
}
`, name, v.method, protocol, v.options, reals, port)
}

// tunedKeepalived makes directors run keepalived with VRRPv3 and adverts every 0.1 s.
var tunedKeepalived = program{name: "keepalived tuned"}

// directors is a pair of directors, d1 and d2, between a client and two real servers. d1 has the
// higher priority. The servers reply to NAT through a floating gateway, and directly otherwise.
type directors struct {
	*farm
	d1, d2, client *lab.Host
	services       []virtualService
	program        string // the name of keepmesh, keepalived or tunedKeepalived
	globals        string
	procs          map[*lab.Host]*lab.Proc
	deadPorts      []*lab.Fault // of d1

	instanceOptions string
	failingChecks   sync.Map // of checkOf
}

func newDirectors(t *testing.T, p program, globals string, services ...virtualService) *directors {
	t.Helper()
	c := prepareDirectors(t, p, globals, services...)
	c.launch(c.d1)
	c.launch(c.d2)
	c.holds(c.d1)
	return c
}

// prepareDirectors starts no daemon yet.
func prepareDirectors(t *testing.T, p program, globals string, services ...virtualService) *directors {
	t.Helper()
	f := newFarm(t)
	c := &directors{farm: f, services: services, program: p.name, globals: globals, procs: map[*lab.Host]*lab.Proc{}}
	ports := func(n int) []string {
		return []string{fmt.Sprintf("%s 10.1.0.%d/24 fd01::%[2]d/64", outside, n), fmt.Sprintf("%s 10.2.0.%d/24 fd02::%[2]d/64", inside, n)}
	}
	forwarding := map[string]string{"net.ipv4.ip_forward": "1", "net.ipv6.conf.all.forwarding": "1"}
	c.d1 = f.host(machine{name: "d1", ports: ports(1), sysctls: forwarding})
	c.d2 = f.host(machine{name: "d2", ports: ports(2), sysctls: forwarding})
	c.client = f.host(machine{name: "client", ports: ports(100)[:1]})
	for n := 11; n <= 12; n++ {
		h := f.host(machine{name: fmt.Sprint("s", n), ports: ports(n), sysctls: quiet})
		c.batch(h, "-4", `addr add %[2]s/32 dev lo
			link add decap up type ipip local 10.2.0.%[1]d
			addr add 192.0.2.1/32 dev decap
			rule add from 10.2.0.%[1]d lookup 9
			route add 10.2.0.0/24 dev eth1 table 9
			route add default via 10.2.0.10 table 9`, n, vip)
		c.batch(h, "-6", `addr add %[2]s/128 dev lo
			link add decap6 up type ip6tnl mode ip6ip6 local fd02::%[1]d
			rule add from fd02::%[1]d lookup 9
			route add fd02::/64 dev eth1 table 9
			route add default via fd02::10 table 9`, n, vip6)
		for _, v := range services {
			f.serveLines(h, v.port, &c.failingChecks)
		}
	}
	return c
}

// batch runs several commands of ip at once, since each program is slow to start in a guest.
func (c *directors) batch(h *lab.Host, family, format string, args ...any) {
	c.t.Helper()
	c.write(h, "/run/batch", fmt.Sprintf(format+"\n", args...))
	c.run(h, "ip", family, "-batch", "/run/batch")
}

func (f *farm) write(h *lab.Host, name, text string) {
	f.t.Helper()
	if err := h.WriteFile(name, 0o600, []byte(text)); err != nil {
		f.t.Fatal(err)
	}
}

func (c *directors) number(h *lab.Host) int { return int(h.Name()[1] - '0') }

func (c *directors) conf(h *lab.Host) string {
	timing := "advert_int 1"
	if c.program == tunedKeepalived.name {
		timing = "version 3\n    advert_int 0.1"
	}
	var text strings.Builder
	fmt.Fprintf(&text, "global_defs {\n    %s\n}\nvrrp_sync_group G {\n    group {\n        VI_4\n        VI_6\n    }\n}\n", c.globals)
	for _, i := range [][3]string{{"VI_4", vip + "/24", "10.2.0.10/24"}, {"VI_6", vip6 + "/64", "fd02::10/64"}} {
		fmt.Fprintf(&text, `vrrp_instance %s {
    interface eth0
    virtual_router_id 51
    priority %d
    %s
    virtual_ipaddress {
        %s
        %s dev eth1
    }
}
`, i[0], 250-50*c.number(h), timing+"\n"+c.instanceOptions, i[1], i[2])
	}
	for _, v := range c.services {
		text.WriteString(v.conf())
	}
	return text.String()
}

// launch starts the daemon of a director.
func (c *directors) launch(h *lab.Host) {
	c.t.Helper()
	for _, v := range c.services {
		if v.hasMark {
			c.run(h, "nft", fmt.Sprintf("add table ip marks; add chain ip marks in { type filter hook prerouting priority 0; }; add rule ip marks in tcp dport %d meta mark set %[1]d", v.port))
		}
	}
	p := keepalived
	if c.program == keepmesh.name {
		p = c.member(h, fmt.Sprint("10.2.0.", c.number(h)), "10.2.0.1 10.2.0.2")
	}
	c.procs[h] = c.start(p, h, c.conf(h))
}

// member returns keepmesh as one of the two members of a mesh.
func (f *farm) member(h *lab.Host, bind, join string) program {
	f.t.Helper()
	f.write(h, "/etc/keepmesh/gossip.key", "q83vASNFZ4mrze8BI0VniavN7wEjRWeJq83vASNFZ4k=\n")
	mesh := fmt.Sprintf(`mesh {
    cluster_name edge
    node_name %s
    bind %s
    join { %s }
    bootstrap_expect 2
    encrypt_key_file /etc/keepmesh/gossip.key
}
`, h.Name(), bind, join)
	return program{keepmesh.name, func(h *lab.Host, conf string) (*lab.Proc, error) { return h.Keepmesh(binary, conf, mesh) }}
}

func (c *directors) other(h *lab.Host) *lab.Host {
	if h == c.d1 {
		return c.d2
	}
	return c.d1
}

// holds waits until one director has the addresses.
func (c *directors) holds(h *lab.Host) {
	c.t.Helper()
	var others []*lab.Host
	if c.other(h).Alive() {
		others = append(others, c.other(h))
	}
	c.holder(vip, h, others...)
	c.holder(vip6, h, others...)
}

func (c *directors) api(h *lab.Host) *client.Client {
	c.t.Helper()
	dir, err := h.Outside(lab.RunDir)
	if err != nil {
		c.t.Fatal(err)
	}
	return client.New(dir)
}

// command runs keepmesh on a director.
func (c *directors) command(h *lab.Host, args ...string) string {
	c.t.Helper()
	return c.run(h, append([]string{binary}, args...)...)
}

// copied waits until the holder reports a complete copy of at least some connections on the backup.
func (c *directors) copied(holder *lab.Host, atLeast int) {
	c.t.Helper()
	var open int
	var err error
	c.eventually("a complete copy of the connections of "+holder.Name(), func() (isComplete bool) {
		time.Sleep(400 * time.Millisecond) // a status is expensive in the emulator
		open, isComplete, err = c.copyState(holder)
		return isComplete && open >= atLeast
	}, func() string {
		return fmt.Sprintf("instances with %d connections have one; %v", open, err)
	})
}

// copyState reports whether the holder calls the copy of any instance complete, and how many connections
// those instances have.
func (c *directors) copyState(holder *lab.Host) (open int, isComplete bool, err error) {
	s, err := c.api(holder).Status(deadline(c.t))
	for _, i := range s.Instances {
		if i.Kept != nil && len(i.Kept.Copies) == 1 && i.Kept.Copies[0].Complete {
			open += i.Kept.Open
			isComplete = true
		}
	}
	return open, isComplete, err
}

func (c *directors) powerOff(h *lab.Host) {
	c.t.Helper()
	if err := h.Kill(); err != nil {
		c.t.Fatal(err)
	}
}

func (c *directors) powerOn(h *lab.Host) {
	c.t.Helper()
	if err := h.Boot(deadline(c.t)); err != nil {
		c.t.Fatal(err)
	}
	c.launch(h)
}

// open opens connections of these habits to all services.
func (c *directors) open(habits ...habit) *traffic {
	c.t.Helper()
	addresses := map[string]string{}
	for _, v := range c.services {
		addresses[v.name] = net.JoinHostPort(v.address, strconv.Itoa(v.port))
	}
	return c.openTraffic(c.client, addresses, habits...)
}

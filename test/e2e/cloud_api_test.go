package e2e

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab/cloud"
)

// options returns the cloud_address options that point node n at the test's mock API and metadata
// service.
func options(n, port int, path string) string {
	return fmt.Sprintf("endpoint http://%s:%d%s metadata http://%[1]s:%[4]d", cloudRouter, port, path, 100*port+n)
}

// behind makes the router follow the moves of a mock API. The last digit of a machine's name is the
// number of its node.
func (c *cloudFleet) behind(f *cloud.Fabric) {
	f.Deliver(func(m cloud.Move) {
		if m.To != "" {
			c.route(m.Address.String(), "n"+m.To[len(m.To)-1:])
		}
	})
}

func newAWSFleet(t *testing.T, opt fleetOptions) (*cloudFleet, *cloud.EC2) {
	t.Helper()
	c := newRoutedFleet(t, opt, func(n int) string { return "aws " + options(n, 80, "") })
	e := c.ec2(80)
	c.fabric, c.places = &e.Fabric, []string{"eni-01", "eni-02", "eni-03"}
	return c, e
}

// ec2 serves an API for the nodes at a port of the router.
func (c *cloudFleet) ec2(port int) *cloud.EC2 {
	c.t.Helper()
	var cards []cloud.Interface
	for n, m := range c.nodes {
		cards = append(cards, cloud.Interface{
			ID: fmt.Sprintf("eni-0%d", n+1), Subnet: "subnet-0a", V4: netip.MustParsePrefix("10.9.0.0/24"),
			First: netip.AddrFrom4([4]byte{10, 9, 0, byte(n + 1)}),
			MAC:   macOf(c.run(m.Host, "ip", "-o", "link", "show", "dev", "eth0").Stdout),
		})
	}
	e := cloud.NewEC2(cards...)
	c.behind(&e.Fabric)
	c.listen(port, e)
	for n, card := range cards {
		c.listen(100*port+n+1, e.Metadata(card.ID))
	}
	return e
}

// macOf extracts the MAC address from a line of ip link output.
func macOf(line string) string {
	_, after, _ := strings.Cut(line, "link/ether ")
	mac, _, _ := strings.Cut(after, " ")
	return mac
}

func newHetznerFleet(t *testing.T, opt fleetOptions) (*cloudFleet, *cloud.Hetzner) {
	t.Helper()
	c := newRoutedFleet(t, opt, func(n int) string { return "hetzner " + options(n, 80, "/v1") })
	h := c.hetzner(80, cloudVIP)
	c.fabric, c.places = &h.Fabric, []string{"4711001", "4711002", "4711003"}
	return c, h
}

// hetzner serves an API for the nodes and a floating IP at a port of the router.
func (c *cloudFleet) hetzner(port int, address string) *cloud.Hetzner {
	c.t.Helper()
	var servers []int
	for n := range c.nodes {
		servers = append(servers, 4711000+n+1)
	}
	h := cloud.NewHetzner(servers, cloud.FloatingIP{ID: 7, IP: netip.MustParsePrefix(address + "/32")})
	c.behind(&h.Fabric)
	c.listen(port, h)
	for n, m := range c.nodes {
		c.listen(100*port+n+1, h.Metadata(servers[n]))
		c.write(m.Host, "/etc/keepmesh/hetzner.token", 0o600, h.Token+"\n")
	}
	return h
}

var movingVIP = netip.MustParseAddr(cloudVIP)

// In a pair, which has no majority after a node dies, the address follows its holder. The test
// kills the process that calls the API, moves the address from the console, and powers off a node
// while the API applies the move but its reply is lost.
func TestAWSMovesTheAddressOfAPair(t *testing.T) {
	t.Parallel()
	// This route makes the VIP the holder's source address before the cloud delivers it. API
	// requests must not use that source.
	c, e := newAWSFleet(t, fleetOptions{advert: fast, expect: 2, conf: func(_ int, text string) string {
		return edit(t, text, "    virtual_ipaddress", "    virtual_routes {\n        "+cloudRouter+"/32 dev eth0 src "+cloudVIP+"\n    }\n    virtual_ipaddress")
	}})
	c.start(c.node(1))
	c.start(c.node(2))
	c.served("n1")
	c.killPID(c.node(1), c.pid(c.node(1), pidMesh))
	e.Put(movingVIP, "eni-02")
	c.eventually("the console's move to be reverted", func() bool { return e.Holder(movingVIP) == "eni-01" }, func() string { return fmt.Sprint(e.Moves()) })
	c.served("n1")
	e.Break(cloud.Fault{Call: "AssignPrivateIpAddresses", Times: 1, Made: true, Status: 500, Code: "InternalError", Message: "An internal error has occurred"})
	c.powerOff(c.node(1))
	c.served("n2")
}

// With three nodes, the test covers a node failure while the API is rate-limited, and a slow
// planned move that first gets a server error.
func TestHetznerMovesTheAddress(t *testing.T) {
	t.Parallel()
	c, h := newHetznerFleet(t, fleetOptions{advert: fast})
	for _, m := range c.nodes {
		c.start(m)
	}
	c.served("n1")
	h.Break(cloud.Fault{Call: "POST assign", Times: 2, Status: 429, Code: "rate_limit_exceeded", Message: "limit of 3600 requests per hour reached"})
	c.powerOff(c.node(1))
	c.served("n2")
	h.Slow(2 * time.Second)
	h.Break(cloud.Fault{Call: "POST assign", Times: 1, Status: 502, Code: "bad_gateway", Message: "bad gateway"})
	if code, text := c.cli(c.node(2), "failover", fleetName, "--to", "n3"); code != 0 {
		t.Errorf("a failover exits with %d: %s", code, text)
	}
	c.served("n3")
}

// A node with addresses at three providers enters maintenance. One provider moves at once, one is
// slow and one refuses. Each address is held where its provider routes it.
func TestMaintenanceFollowsEachProvider(t *testing.T) {
	t.Parallel()
	const byAWS, byHetzner = "10.9.0.101", "10.9.0.102"
	c := newCloudFleet(t, fleetOptions{advert: fast, conf: func(n int, text string) string {
		own := text[strings.Index(text, "vrrp_instance"):]
		for k, way := range []string{"aws " + options(n, 81, ""), "hetzner " + options(n, 82, "/v1")} {
			text += strings.NewReplacer(fleetName, fmt.Sprint("VI_", k+2), "virtual_router_id 51", fmt.Sprint("virtual_router_id ", k+52),
				cloudVIP, fmt.Sprint("10.9.0.", k+101), "exec /etc/keepmesh/move-address", way).Replace(own)
		}
		return text
	}})
	e, h := c.ec2(81), c.hetzner(82, byHetzner)
	for _, m := range c.nodes {
		c.start(m)
	}
	at := func(node string, addresses ...string) {
		t.Helper()
		for _, a := range addresses {
			c.holds(a, node)
			c.eventually(a+" to be sent to "+node, func() bool {
				c.mu.Lock()
				defer c.mu.Unlock()
				return c.at[a] == node
			}, c.moved)
		}
	}
	at("n1", cloudVIP, byAWS, byHetzner)
	c.joined()
	e.Slow(2 * time.Second)
	h.Break(cloud.Fault{Call: "POST assign", Status: 403, Code: "token_readonly", Message: "only GET requests"})
	code, text := c.cli(c.node(1), "maintenance", "on")
	if code != 1 || !strings.Contains(text, "VI_3 stays here") || !strings.Contains(text, "only GET requests") || !strings.Contains(text, "VI_2 has already moved") {
		t.Errorf("maintenance that one provider refuses exits with %d: %s", code, text)
	}
	at("n1", byHetzner)
	h.Mend()
	if code, text := c.cli(c.node(1), "maintenance", "on"); code != 0 {
		t.Errorf("a maintenance exits with %d: %s", code, text)
	}
	at("n2", cloudVIP, byAWS, byHetzner)
}

// AWS announces an address that it has moved, while the previous holder may still have it.
func TestAProvidersAnnouncementIsNoConflict(t *testing.T) {
	t.Parallel()
	c := newCloudFleet(t, fleetOptions{advert: fast, plain: true, conf: func(_ int, text string) string {
		return text + "vrrp_instance VI_lan {\n interface eth0\n virtual_router_id 52\n virtual_ipaddress {\n" + fleetVIP + "/24\n }\n}\n"
	}})
	p := c.start(c.node(1))
	c.served("n1")
	c.holds(fleetVIP, "n1")
	for n, address := range []string{cloudVIP, fleetVIP} {
		c.run(c.router, "ip", "addr", "add", address+"/32", "dev", "eth0")
		_, _ = c.code(c.router, "ping", "-c1", "-W1", "-I", address, fmt.Sprint("10.7.0.", 71+n)) // its ARP request is a claim
	}
	c.says(p, "address conflict.*"+fleetVIP)
	for line := range strings.Lines(p.Output()) {
		if strings.Contains(line, "address conflict") && strings.Contains(line, cloudVIP) {
			t.Error(line)
		}
	}
}

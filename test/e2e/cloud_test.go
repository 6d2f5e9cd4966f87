package e2e

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab"
	"github.com/keepmesh/keepmesh/lab/cloud"
)

// cloudVIP is outside the LAN's subnets, so clients reach it through the cloud router.
const cloudVIP = "10.9.0.100"

// cloudRouter is the host that plays the provider, and routes the address to a node.
const cloudRouter = "10.7.0.250"

// cloudFleet is a fleet behind a cloud router, which sends the address to the node that the
// provider's API or a load balancer has chosen.
type cloudFleet struct {
	*fleet
	vip      string
	client   *lab.Host
	router   *lab.Host
	fabric   *cloud.Fabric // of a mock API from lab/cloud; nil if serve is the API
	places   []string      // the fabric's names for the nodes
	balancer *lab.Balancer // used instead of an API

	mu     sync.Mutex
	at     map[string]string // the node that each address is routed to
	hung   string            // an address that the provider does not switch by itself
	refuse string            // the reason for refusing moves; empty: moves are accepted
	takes  time.Duration     // the delay until a move takes effect
	moves  []string
	had    []string // the nodes that cloudVIP was assigned to, in order
}

// moveAddress is a script that calls the API. The first line of the reply is its exit code.
const moveAddress = `#!/bin/bash
exec 3<>/dev/tcp/` + cloudRouter + `/80 || exit 75
IFS=/
printf 'GET /NODE/%s HTTP/1.0\r\n\r\n' "$*" >&3
while read -r line <&3 && [ "$line" != $'\r' ]; do :; done
read -r code <&3
cat <&3
exit "$code"
`

func newCloudFleet(t *testing.T, opt fleetOptions) *cloudFleet {
	t.Helper()
	c := newRoutedFleet(t, opt, func(int) string { return "exec /etc/keepmesh/move-address" })
	c.listen(80, http.HandlerFunc(c.serve))
	for _, m := range c.nodes {
		c.write(m.Host, "/etc/keepmesh/move-address", 0o755, strings.Replace(moveAddress, "NODE", m.Name(), 1))
	}
	return c
}

// newRoutedFleet returns a fleet without an API. way returns the arguments of cloud_address for
// node n.
func newRoutedFleet(t *testing.T, opt fleetOptions, way func(n int) string) *cloudFleet {
	t.Helper()
	inner := opt.conf
	opt.conf = func(n int, text string) string {
		text = strings.Replace(text, fleetVIP+"/24", cloudVIP+"/32", 1)
		text = edit(t, text, "    virtual_ipaddress", "    cloud_address "+way(n)+"\n    virtual_ipaddress")
		if inner != nil {
			text = inner(n, text)
		}
		return text
	}
	c := &cloudFleet{fleet: newFleet(t, opt), vip: cloudVIP, at: map[string]string{}}
	c.client = c.hostNamed("client")
	c.router = c.host("router", "eth0", cloudRouter+"/24")
	c.run(c.router, "sysctl", "-qw", "net.ipv4.ip_forward=1", "net.ipv4.conf.all.send_redirects=0", "net.ipv4.conf.eth0.send_redirects=0")
	c.run(c.client, "ip", "route", "add", cloudVIP, "via", cloudRouter)
	return c
}

// listen serves h on a port of the router.
func (c *cloudFleet) listen(port int, h http.Handler) {
	c.t.Helper()
	l, err := c.router.Listen("tcp", net.JoinHostPort(cloudRouter, strconv.Itoa(port)))
	if err != nil {
		c.t.Fatal(err)
	}
	api := &http.Server{Handler: h, ReadHeaderTimeout: time.Minute}
	go func() { _ = api.Serve(l) }()
	c.t.Cleanup(func() { _ = api.Close() })
}

// serve answers /NODE/self, /NODE/read/ADDRESS and /NODE/move/TARGET/ADDRESS.
func (c *cloudFleet) serve(w http.ResponseWriter, r *http.Request) {
	words := strings.Split(strings.Trim(r.URL.Path, "/"), "/")
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case words[1] == "self":
		fmt.Fprintf(w, "0\nvm-%s\n", words[0])
	case words[1] == "read" && len(words) == 2:
		fmt.Fprintln(w, "0")
	case words[1] == "read":
		at := "-"
		if c.at[words[2]] != "" {
			at = "vm-" + c.at[words[2]]
		}
		fmt.Fprintf(w, "0\n%s %s\n", words[2], at)
	case c.refuse != "":
		fmt.Fprintf(w, "77\n%s\n", c.refuse)
	default:
		to := strings.TrimPrefix(words[2], "vm-")
		c.moves = append(c.moves, words[0]+" to "+to)
		if words[3] != c.hung {
			time.AfterFunc(c.takes, func() { c.route(words[3], to) })
		}
		fmt.Fprintln(w, "0")
	}
}

// assign routes the VIP to a node, as the provider or a user of its console would.
func (c *cloudFleet) assign(to string) { c.route(cloudVIP, to) }

func (c *cloudFleet) route(address, to string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, err := c.router.Run(c.t.Context(), "ip", "route", "replace", address, "via", "10.7.0."+strings.TrimPrefix(to, "n")); err != nil {
		if c.t.Context().Err() != nil {
			return // the test is over
		}
		c.t.Errorf("routing %s to %s: %v", address, to, err)
	}
	if c.at[address] = to; address == cloudVIP {
		c.had = append(c.had, to)
	}
}

func (c *cloudFleet) set(refuse string, takes time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.refuse, c.takes = refuse, takes
}

// served waits until a node is the only holder, the provider routes the address to it, and the
// client reaches it.
func (c *cloudFleet) served(by string) {
	c.t.Helper()
	c.holds(c.vip, by)
	c.sends(by)
}

// sends is like served, but allows other nodes to have the address configured.
func (c *cloudFleet) sends(to string) {
	c.t.Helper()
	c.eventually("the client to reach "+c.vip+" at "+to, func() bool {
		return c.has(to) && c.reached()
	}, func() string { return c.moved() })
}

// has reports whether clients are sent to a node.
func (c *cloudFleet) has(node string) bool {
	if c.balancer != nil {
		return c.balancer.To() == mustAddr("10.7.0."+strings.TrimPrefix(node, "n"))
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.at[cloudVIP] == node
}

// reached reports whether a host replies on the address, even if only with a reset.
func (c *cloudFleet) reached() bool {
	conn, err := c.client.DialContext(deadline(c.t, time.Second), "tcp", net.JoinHostPort(c.vip, "9"))
	if err == nil {
		conn.Close()
	}
	return err == nil || errors.Is(err, syscall.ECONNREFUSED)
}

// A program moves the address after a node dies, and in a planned move before the holder releases
// it. If the provider refuses, the address stays.
func TestAProgramMovesTheAddress(t *testing.T) {
	t.Parallel()
	c := newCloudFleet(t, fleetOptions{advert: fast})
	for _, m := range c.nodes {
		c.start(m)
	}
	c.served("n1")
	c.cluster(c.node(1), "report the address as verified by the provider", func(s *statusOf) bool {
		i := found(s)
		return i != nil && i.Verified != nil && i.Verified.By == "exec"
	})
	if code, text := c.cli(c.node(1), "preflight"); code != 0 {
		t.Errorf("preflight exits with %d: %s", code, text)
	}
	c.powerOff(c.node(1))
	c.served("n2")

	c.set("no permission to assign it", 0)
	if code, text := c.cli(c.node(2), "failover", fleetName, "--to", "n3"); code == 0 || !strings.Contains(text, "no permission to assign it") {
		t.Errorf("a failover that the provider refuses exits with %d: %s", code, text)
	}
	c.served("n2")
	c.set("", 2*time.Second)
	if code, text := c.cli(c.node(2), "failover", fleetName, "--to", "n3"); code != 0 {
		t.Errorf("a failover exits with %d: %s", code, text)
	}
	c.served("n3")

	// A clean stop is a planned move too, even before gossip has reported the current backups.
	c.stop(c.node(3).proc)
	c.served("n2")
	if moves := c.allMoves(); !slices.Contains(moves, "n3 to n2") {
		t.Errorf("the stopping node did not hand the address over: %v", moves)
	}
}

// Two nodes yield their addresses to a third with a higher priority. When it enters maintenance,
// each address moves back as soon as its own switch is complete.
func TestSlowMoveDelaysNoOtherAddress(t *testing.T) {
	t.Parallel()
	const other = "10.9.0.101"
	priorities := strings.NewReplacer(fleetName, "VI_2", "virtual_router_id 51", "virtual_router_id 52", cloudVIP, other, "priority 200", "priority 150", "priority 150", "priority 200")
	c := newCloudFleet(t, fleetOptions{unfenced: true, advert: fast, conf: func(_ int, text string) string {
		return text + priorities.Replace(text[strings.Index(text, "vrrp_instance"):])
	}})
	c.run(c.client, "ip", "route", "add", other, "via", cloudRouter)
	c.start(c.node(2))
	c.start(c.node(3))
	c.served("n2")
	c.holds(other, "n3")
	c.start(c.node(1))
	c.served("n1")
	c.holds(other, "n1")
	c.eventually(other+" to be sent to n1", func() bool {
		c.mu.Lock()
		defer c.mu.Unlock()
		return c.at[other] == "n1"
	}, c.moved)
	c.joined()
	c.mu.Lock()
	c.hung = other
	c.mu.Unlock()
	done := make(chan string, 1)
	go func() {
		r, err := c.node(1).Run(deadline(t, 2*waitTimeout), binary, "maintenance", "on", "--run-dir", lab.RunDir)
		done <- fmt.Sprint(err, r.Stdout, r.Stderr)
	}()
	c.served("n2")
	c.holds(other, "n1", "n3") // the successor already accepts its traffic
	c.route(other, "n3")
	c.holds(other, "n3")
	if text := <-done; !strings.HasPrefix(text, "<nil>") || !strings.Contains(text, "VI_2: n1 released") {
		t.Errorf("maintenance on returned %s", text)
	}
	c.served("n2") // still
}

// moved describes where the address is and which moves were requested.
func (c *cloudFleet) moved() string {
	switch {
	case c.balancer != nil:
		return fmt.Sprint(c.balancer.Changes())
	case c.fabric != nil:
		return fmt.Sprint(c.fabric.Moves())
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return fmt.Sprintf("the provider has %v, moved by %v", c.at, c.moves)
}

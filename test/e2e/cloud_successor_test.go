package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// All nodes start together, and the one with the highest priority has an invalid or read-only
// token. Clients must reach another node, or this one if another node moved the address to it.
func TestANodeThatCannotMoveTheAddressGivesWay(t *testing.T) {
	t.Parallel()
	for _, missing := range []string{"login", "right to write"} {
		t.Run(missing, func(t *testing.T) {
			t.Parallel()
			c, h := newHetznerFleet(t, fleetOptions{advert: fast})
			token := "old"
			if missing != "login" {
				token = h.ReadOnly
			}
			c.write(c.node(1).Host, "/etc/keepmesh/hetzner.token", 0o600, token+"\n")
			for _, m := range c.nodes {
				c.start(m)
			}
			c.eventually("clients to reach a node", c.reached, c.moved)
		})
	}
}

// A node is stopped right after taking over from one that died or whose vrrp process stalled. It
// must not hand the address back to that node, although the mesh has not yet detected the failure.
func TestADeadNodeGetsNoAddress(t *testing.T) {
	t.Parallel()
	for name, fail := range map[string]func(c *cloudFleet){
		"power lost":                func(c *cloudFleet) { c.powerOff(c.node(1)) },
		"SIGSTOP to vrrp's process": func(c *cloudFleet) { c.freeze(c.node(1), c.pid(c.node(1), pidVRRP)) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newCloudFleet(t, fleetOptions{advert: fast})
			for _, m := range c.nodes {
				c.start(m)
			}
			c.served("n1")
			c.joined()
			fail(c)
			before := len(c.allMoves()) // n2 may have started first
			c.sends("n2")
			c.stop(c.node(2).proc)
			c.sends("n3")
			if moves := c.allMoves()[before:]; slices.Contains(moves, "n2 to n1") || !slices.Contains(moves, "n2 to n3") {
				t.Errorf("the stopping node did not hand the address to the live one: %v", moves)
			}
		})
	}
}

// The API returns stale data, and clients still reach the address throughout.
func TestPlannedMoveWithStaleAPIReplies(t *testing.T) {
	t.Parallel()
	c, e := newAWSFleet(t, fleetOptions{advert: fast})
	for _, m := range c.nodes {
		c.start(m)
	}
	c.served("n1")
	c.joined()
	e.Freeze()
	c.planned("failover", fleetName, "--to", "n2")
}

// Each node holds an address when a push adds a static route. The canary hands its address over first.
func TestCanaryHandsItsAddressOver(t *testing.T) {
	t.Parallel()
	text := "global_defs {\n    vrrp_version 3\n}\n"
	for k := range 3 {
		text += fmt.Sprintf("vrrp_instance VI_%d {\n    interface eth0\n    virtual_router_id %d\n    advert_int %s\n", k+1, 51+k, fast)
		for n := range 3 {
			text += fmt.Sprintf("@n%d priority %d\n", n+1, 200-50*((n-k+3)%3))
		}
		text += fmt.Sprintf("    cloud_address exec /etc/keepmesh/move-address\n    virtual_ipaddress {\n        10.9.0.%d/32\n    }\n}\n", 100+k)
	}
	c := newCloudFleet(t, fleetOptions{advert: fast, conf: func(int, string) string { return text }})
	for _, m := range c.nodes {
		c.start(m)
	}
	c.joined()
	for k := range 3 {
		c.holds(fmt.Sprint("10.9.0.", 100+k), fmt.Sprint("n", k+1))
	}
	c.eventually("each address to be at its holder", func() bool {
		c.mu.Lock()
		defer c.mu.Unlock()
		return c.at["10.9.0.100"] == "n1" && c.at["10.9.0.101"] == "n2" && c.at["10.9.0.102"] == "n3"
	}, c.moved)
	c.slow(4 * time.Second)
	c.pushed(c.node(1), text+"static_routes {\n    192.0.2.0/24 dev eth0\n}\n", "--watch", "3s")
	_, events := c.cli(c.node(1), "events")
	_, events, _ = strings.Cut(events, "pushes version 1")
	gone, tried := strings.Index(events, "MASTER -> BACKUP: its provider has given it"), strings.Index(events, "configuration is on trial")
	if gone < 0 || gone > tried {
		t.Errorf("the canary did not hand its address over before the trial:\n%s", events)
	}
}

// Removing an instance from the holder's file only moves its address, as a stop would.
func TestAReloadWithoutTheInstanceMovesItsAddress(t *testing.T) {
	t.Parallel()
	c := newCloudFleet(t, fleetOptions{advert: fast})
	for _, m := range c.nodes {
		c.start(m)
	}
	c.served("n1")
	c.joined()
	c.slow(time.Second)
	c.write(c.node(1).Host, "/etc/keepalived/keepalived.conf", 0o644, "global_defs {\n    vrrp_version 3\n}\n")
	c.planned("reload")
	if moves := c.allMoves(); !slices.Contains(moves, "n1 to n2") {
		t.Errorf("the address was not handed over: %v", moves)
	}
}

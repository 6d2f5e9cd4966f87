package e2e

import (
	"context"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/lab"
)

// newCloudPair starts the manual's pair at Hetzner, with the given node as the holder. n1 has the higher
// priority. A third host does not run yet.
func newCloudPair(t *testing.T, holder int) *cloudFleet {
	t.Helper()
	c, _ := newHetznerFleet(t, fleetOptions{expect: 2, conf: func(_ int, text string) string {
		return edit(t, text, "    virtual_ipaddress", "    nopreempt\n    advert_transport udp\n    virtual_ipaddress")
	}})
	for _, m := range c.nodes {
		c.run(m.Host, "ip", "route", "add", "10.9.0.0/24", "via", cloudRouter)
		c.echo(m.Host, "tcp", ":7", &echoServer{})
	}
	c.start(c.node(holder))
	c.served(c.node(holder).Name())
	c.start(c.node(3 - holder))
	c.cluster(c.node(holder), "have a backup", func(s *status.Status) bool { return isReady(s) && len(s.Pending()) == 0 })
	return c
}

// sendClients opens a connection five times a second, for the rest of the test.
func (c *cloudFleet) sendClients() {
	go func() {
		for range 1000 {
			ctx, cancel := context.WithTimeout(c.t.Context(), 200*time.Millisecond)
			if conn, err := c.client.DialContext(ctx, "tcp", net.JoinHostPort(c.vip, "7")); err == nil {
				conn.Close()
			}
			<-ctx.Done()
			cancel()
			if c.t.Context().Err() != nil {
				return
			}
		}
	}()
}

// A node of a pair loses its peer and the clients, but reaches the API. The address ends where the clients
// are, and stays there at the heal, although the other node has the higher priority.
func TestCloudPairIsPartitioned(t *testing.T) {
	t.Parallel()
	for name, x := range map[string]struct{ holder, moves int }{"holder is cut off": {1, 1}, "backup is cut off": {2, 2}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newCloudPair(t, x.holder)
			c.sendClients()
			want := len(c.fabric.Moves()) + x.moves
			cutOff := c.node(1)
			c.run(cutOff.Host, "nft", fmt.Sprintf("add table ip cut; add chain ip cut in { type filter hook input priority 0; }; "+
				"add chain ip cut out { type filter hook output priority 0; }; "+
				"add rule ip cut in ip saddr != %[1]s drop; add rule ip cut out ip daddr != %[1]s drop", cloudRouter))
			c.holds(c.vip, "n1", "n2")
			c.eventually("the moves", func() bool { return len(c.fabric.Moves()) >= want }, c.moved)
			c.sends("n2")
			c.cluster(cutOff, "know that it has lost the address", func(s *status.Status) bool { return found(s).EffectivePriority == 1 })
			c.run(cutOff.Host, "nft", "delete table ip cut")
			c.inState(cutOff.Host, fleetName, "BACKUP")
			c.served("n2")
			if got := len(c.fabric.Moves()); got != want {
				t.Errorf("%d moves, want %d: %s", got, want, c.moved())
			}
		})
	}
}

// The holder is cut off from everything, so only its successor knows where the provider has the address.
func TestCloudHolderReturnsAndConcedes(t *testing.T) {
	t.Parallel()
	c := newCloudPair(t, 1)
	want := len(c.fabric.Moves()) + 1
	api, err := c.DropAll(deadline(t, waitTimeout), lab.Between("n1", "router")...)
	if err != nil {
		t.Fatal(err)
	}
	peer := c.isolate(c.node(1))
	c.sends("n2")
	c.undo(peer)
	c.served("n2")
	c.undo(api)
	if got := len(c.fabric.Moves()); got != want {
		t.Errorf("%d moves, want %d: %s", got, want, c.moved())
	}
}

// A machine that cannot join leaves the address to the working holder, and serves when that has died.
func TestCloudNewcomerDoesNotFight(t *testing.T) {
	t.Parallel()
	for name, spoil := range map[string]func(c *cloudFleet, m *member){
		"wrong seeds": func(_ *cloudFleet, m *member) {
			m.mesh = strings.NewReplacer("10.7.0.1 10.7.0.2", "10.7.0.98 10.7.0.99", "    data_dir", "    port 7950\n    data_dir").Replace(m.mesh)
		},
		"old key": func(c *cloudFleet, _ *member) { c.mustCLI(c.node(1), "cluster", "keys", "rotate") },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newCloudPair(t, 1)
			newcomer := c.node(3)
			spoil(c, newcomer)
			want := len(c.fabric.Moves())
			c.says(c.start(newcomer), "FAULT.*another machine serves the addresses")
			c.served("n1")
			if got := len(c.fabric.Moves()); got != want {
				t.Errorf("the address has moved: %s", c.moved())
			}
			c.powerOff(c.node(2))
			c.powerOff(c.node(1))
			c.served("n3")
		})
	}
}

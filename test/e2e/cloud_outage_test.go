package e2e

import (
	"net/http"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/lab"
	"github.com/keepmesh/keepmesh/lab/cloud"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// cloudRecoveryBound is how soon after the last fault a healthy node serves an address that cannot move.
const cloudRecoveryBound = 20 * time.Second

// cloudHealthFile puts a node into FAULT unless it contains 0.
const cloudHealthFile = "/run/health"

// providerOutages are faults during an outage of the provider's API that never ends.
var providerOutages = []cloudFault{
	{name: "dead API, and the holder pauses", quick: "hetzner", moves: true, mesh: fences("release"), do: func(c *cloudFleet) {
		c.killAPI()
		c.pauseHolder()
	}},
	{name: "refused moves, a dead backup, and the holder pauses", quick: "aws", moves: true, alone: true, do: func(c *cloudFleet) {
		c.refuseMoves()
		c.powerOff(c.node(3))
		c.pauseHolder()
	}},
	{name: "dead API, and the holder boots late", quick: "exec", moves: true, do: func(c *cloudFleet) {
		c.killAPI()
		c.pass(3 * time.Second) // the backups learn where the address is
		c.powerOff(c.node(1))
		c.admitsOutage()
		c.powerOn(c.node(1))
		c.recovers("n1")
	}},
	{name: "dead API, and checks fail", moves: true, conf: withHealthFile, do: func(c *cloudFleet) {
		c.killAPI()
		c.write(c.node(3).Host, cloudHealthFile, 0o644, "1\n")
		c.write(c.node(1).Host, cloudHealthFile, 0o644, "1\n")
		c.admitsOutage()
		c.write(c.node(1).Host, cloudHealthFile, 0o644, "0\n")
		c.recovers("n1")
	}},
	{name: "dead API, and a forced failover", quick: "hetzner", moves: true, do: func(c *cloudFleet) {
		c.killAPI()
		c.assign("n3")
		// Only client traffic can confirm a move by the console now.
		ping, err := c.client.Start(lab.Cmd{Argv: []string{"ping", "-q", "-i", "0.2", "-c", "300", c.vip}})
		c.started(c.client, ping, err)
		if code, text := c.cli(c.node(1), "failover", fleetName, "--to", "n3", "--force"); code != 0 {
			c.t.Fatalf("the failover exits with %d: %s", code, text)
		}
		c.recovers("n3")
	}},
}

func withHealthFile(_ int, text string) string {
	tracked := strings.Replace(text, "    virtual_ipaddress", "    track_file {\n health weight 0\n }\n    virtual_ipaddress", 1)
	return "track_file health {\n file " + cloudHealthFile + "\n init_file 0\n}\n" + tracked
}

// killAPI makes the API refuse connections, once the holder has seen the address arrive.
func (c *cloudFleet) killAPI() {
	c.t.Helper()
	c.cluster(c.node(1), "have the address verified", func(s *status.Status) bool {
		i := found(s)
		return i != nil && i.Verified != nil && i.Verified.By != ""
	})
	c.run(c.router, "nft", "add table ip api; add chain ip api in { type filter hook input priority 0; }; add rule ip api in tcp dport 80 reject with tcp reset")
}

// refuseMoves makes the API reply to queries only.
func (c *cloudFleet) refuseMoves() {
	if c.fabric == nil {
		c.set("moves are suspended", 0)
		return
	}
	c.fabric.Break(cloud.Fault{Call: "POST assign", Status: http.StatusLocked, Code: "locked"})
	c.fabric.Break(cloud.Fault{Call: "AssignPrivateIpAddresses", Status: http.StatusServiceUnavailable, Code: "RequestLimitExceeded"})
}

// pauseHolder stops n1 until another node has taken over, and expects n1 to serve again.
func (c *cloudFleet) pauseHolder() {
	c.t.Helper()
	tree, err := c.node(1).proc.Tree()
	if err != nil {
		c.t.Fatal(err)
	}
	if err := c.node(1).Freeze(deadline(c.t, waitTimeout), tree...); err != nil {
		c.t.Fatal(err)
	}
	c.admitsOutage()
	if err := c.node(1).Thaw(deadline(c.t, waitTimeout), tree...); err != nil {
		c.t.Fatal(err)
	}
	c.recovers("n1")
}

// admitsOutage waits until a backup has replaced n1, and checks that status does not call that served.
func (c *cloudFleet) admitsOutage() {
	c.t.Helper()
	s := c.cluster(c.node(2), "report a new holder", func(s *status.Status) bool {
		i := found(s)
		if i == nil || i.Owner == "" || i.Owner == "n1" {
			return false
		}
		// Until the provider's first reply, the new holder can only say that the address is unconfirmed.
		awaitsReply := i.Cloud != nil && len(i.Cloud.Places) == 0 && s.Service.Reason == reasoncode.TakeoverUnverified
		return !awaitsReply
	})
	if s.Service.State != status.NotServed {
		c.t.Errorf("the provider sends the clients to n1, and the verdict is %+v: %s", s.Service, brief(&s))
	}
}

// recovers checks that a node serves within cloudRecoveryBound, and that status then says so.
func (c *cloudFleet) recovers(node string) {
	c.t.Helper()
	began := lab.Now()
	c.served(node)
	atMost(c.t, elapsed(began, lab.Now()), cloudRecoveryBound, "%s served late", node)
	c.cluster(c.node(2), "report the address as served", func(s *status.Status) bool {
		return c.reached() && s.Service.State != status.NotServed
	})
}

package e2e

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab"
)

// The new holder has the provider move the address even without a mesh.
func TestAProgramMovesTheAddressWithoutAMesh(t *testing.T) {
	t.Parallel()
	c := newCloudFleet(t, fleetOptions{advert: fast, plain: true})
	c.start(c.node(2))
	c.served("n2")
	c.start(c.node(1))
	c.served("n1")
	c.powerOff(c.node(1))
	c.served("n2")
}

// newBalancedFleet has a load balancer that probes the nodes.
func newBalancedFleet(t *testing.T, opt fleetOptions) *cloudFleet {
	t.Helper()
	inner := opt.mesh
	opt.mesh = func(n int, text string) string {
		if inner != nil {
			text = inner(n, text)
		}
		return edit(t, text, "    data_dir", "    probe_listen 0.0.0.0:"+probePort+" "+fleetVIP+"\n    data_dir")
	}
	c := &cloudFleet{fleet: newFleet(t, opt), vip: fleetVIP}
	c.balancer = c.fleet.balancer("google", "10.7.0.210/24")
	c.client = c.balancer.Host
	return c
}

// cloudKinds are the methods by which clients find the holder.
var cloudKinds = map[string]func(*testing.T, fleetOptions) *cloudFleet{
	"probe port": newBalancedFleet,
	"exec":       newCloudFleet,
	"aws": func(t *testing.T, opt fleetOptions) *cloudFleet {
		c, _ := newAWSFleet(t, opt)
		return c
	},
	"hetzner": func(t *testing.T, opt fleetOptions) *cloudFleet {
		c, _ := newHetznerFleet(t, opt)
		return c
	},
}

// cloudFault is a fault of the fleet's holder, n1.
type cloudFault struct {
	name  string
	quick string // the kind for which it is fast enough to run outside the soak
	moves bool   // only where a provider moves the address
	alone bool   // one of three nodes has to serve, which needs the policy availability
	mesh  func(n int, text string) string
	conf  func(n int, text string) string
	do    func(c *cloudFleet)
}

// later undoes a fault once n2 serves, and waits for n1 to take the address back.
func (c *cloudFleet) later(x *lab.Fault, err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
	c.sends("n2")
	c.undo(x)
	c.served("n1")
}

// unmoved keeps a fault for d, undoes it, and checks that the address never moved.
func (c *cloudFleet) unmoved(d time.Duration, x *lab.Fault, err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
	before := c.changes()
	c.pass(d)
	c.undo(x)
	c.served("n1")
	if now := c.changes(); now != before {
		c.t.Errorf("the address moved: %s", c.moved())
	}
}

// changes counts how often clients were sent to a node other than n1. On a busy machine a balancer
// may briefly lose n1, which does not count.
func (c *cloudFleet) changes() (n int) {
	if c.balancer != nil {
		for _, text := range c.balancer.Changes() {
			if strings.HasSuffix(text, "well: true") && !strings.HasPrefix(text, "10.7.0.1 ") {
				n++
			}
		}
		return n
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, node := range c.had {
		if node != "n1" {
			n++
		}
	}
	return n
}

func (c *cloudFleet) allMoves() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.moves)
}

// slow sets how long the provider takes to switch.
func (c *cloudFleet) slow(d time.Duration) {
	if c.fabric != nil {
		c.fabric.Slow(d)
		return
	}
	c.set("", d)
}

// planned runs a command that moves the address to n2, and checks that the client reaches it
// throughout. A load balancer is exempt, because it notices the move slightly late.
func (c *cloudFleet) planned(args ...string) {
	c.t.Helper()
	needsIdleMachine(c.t)
	done := make(chan struct{})
	go func() {
		defer close(done)
		r, err := c.node(1).Run(deadline(c.t, 3*time.Minute), append([]string{binary}, append(args, "--run-dir", lab.RunDir)...)...)
		if err != nil {
			c.t.Errorf("%v fails with %v: %s%s", args, err, r.Stdout, r.Stderr)
		}
	}()
	away := 0
	for waits := true; waits; {
		select {
		case <-done:
			waits = false
		case <-time.After(100 * time.Millisecond):
			if !c.reached() {
				away++
			}
		}
	}
	c.served("n2")
	if away > 2 && c.balancer == nil {
		c.t.Errorf("the client failed to reach the address %d times: %s", away, c.moved())
	}
}

// cloudFaults are the faults of docs/performance.md, plus those specific to providers.
var cloudFaults = []cloudFault{
	{name: "SIGTERM", do: func(c *cloudFleet) {
		c.stop(c.node(1).proc)
		c.served("n2")
	}},
	{name: "a pair loses one node", quick: "probe port", alone: true, do: func(c *cloudFleet) {
		c.powerOff(c.node(3))
		c.powerOff(c.node(1))
		c.served("n2")
	}},
	{name: "SIGKILL to all processes", quick: "hetzner", do: func(c *cloudFleet) {
		if err := c.node(1).proc.Crash(deadline(c.t, waitTimeout)); err != nil {
			c.t.Fatal(err)
		}
		c.sends("n2")
	}},
	{name: "SIGSTOP to all processes", do: func(c *cloudFleet) {
		tree, err := c.node(1).proc.Tree()
		if err != nil {
			c.t.Fatal(err)
		}
		if err := c.node(1).Freeze(deadline(c.t, waitTimeout), tree...); err != nil {
			c.t.Fatal(err)
		}
		c.sends("n2")
		if err := c.node(1).Thaw(deadline(c.t, waitTimeout), tree...); err != nil {
			c.t.Fatal(err)
		}
		c.served("n1")
	}},
	{name: "SIGSTOP to the vrrp process", do: func(c *cloudFleet) {
		pid := c.pid(c.node(1), pidVRRP)
		c.freeze(c.node(1), pid)
		c.sends("n2")
		c.thaw(c.node(1), pid)
		c.served("n1")
	}},
	{name: "SIGKILL to the vrrp process", do: func(c *cloudFleet) {
		c.killPID(c.node(1), c.pid(c.node(1), pidVRRP))
		c.served("n2")
		c.served("n1") // the higher priority takes it back
	}},
	{name: "VRRP blocked", do: func(c *cloudFleet) {
		x, err := c.DropProtocol(deadline(c.t, waitTimeout), lab.ProtoVRRP)
		c.unmoved(10*time.Second, x, err)
	}},
	{name: "adverts of the holder lost", do: func(c *cloudFleet) {
		x, err := c.DropProtocol(deadline(c.t, waitTimeout), lab.ProtoVRRP, lab.Path{From: "n1"})
		c.unmoved(10*time.Second, x, err)
	}},
	{name: "30 % of adverts lost", do: func(c *cloudFleet) {
		x, err := c.LossProtocol(deadline(c.t, waitTimeout), lab.ProtoVRRP, 30)
		c.unmoved(15*time.Second, x, err)
	}},
	{name: "carrier lost", do: func(c *cloudFleet) { c.later(c.node(1).CarrierDown("eth0")) }},
	{name: "port blackholed", do: func(c *cloudFleet) { c.later(c.node(1).Blackhole(deadline(c.t, waitTimeout), "eth0")) }},
	{name: "the control process of the MASTER dies", quick: "aws", do: func(c *cloudFleet) {
		before := c.changes()
		c.killPID(c.node(1), c.pid(c.node(1), pidMesh))
		c.joined()
		c.served("n1")
		if now := c.changes(); now != before {
			c.t.Errorf("the address moved: %s", c.moved())
		}
		c.powerOff(c.node(1))
		c.served("n2")
	}},
	{name: "the control process of the new MASTER is dead", do: func(c *cloudFleet) {
		c.killPID(c.node(2), c.pid(c.node(2), pidMesh))
		c.powerOff(c.node(1))
		c.served("n2")
	}},
	{name: "maintenance", do: func(c *cloudFleet) {
		c.planned("maintenance", "on")
		if code, text := c.cli(c.node(1), "maintenance", "off"); code != 0 {
			c.t.Errorf("maintenance off exits with %d: %s", code, text)
		}
		c.served("n1")
	}},
	{name: "a planned move of a minute", moves: true, do: func(c *cloudFleet) {
		c.slow(time.Minute)
		c.planned("failover", fleetName, "--to", "n2")
	}},
	{name: "a death with a move of a minute", moves: true, do: func(c *cloudFleet) {
		c.slow(time.Minute)
		c.powerOff(c.node(1))
		c.holds(c.vip, "n2")
		c.pass(70 * time.Second)
		c.served("n2")
	}},
	{name: "somebody moves it by the console", moves: true, do: func(c *cloudFleet) {
		if c.fabric != nil {
			c.fabric.Put(movingVIP, c.places[2])
		} else {
			c.assign("n3")
		}
		c.eventually("the network to follow", func() bool { return c.changes() > 0 }, func() string { return c.moved() })
		c.served("n1")
	}},
	{name: "quorum, and a majority dies", mesh: fences("release"), do: func(c *cloudFleet) {
		c.powerOff(c.node(1))
		c.served("n2")
		c.powerOff(c.node(2))
		c.pass(10 * time.Second)
		c.holds(c.vip)
	}},
	{name: "quorum, and holders would go on without", quick: "exec", mesh: fences("hold"), do: func(c *cloudFleet) {
		c.powerOff(c.node(1))
		c.served("n2")
	}},
}

func fences(onLoss string) func(int, string) string {
	return func(_ int, text string) string {
		return text[:len(text)-len("}\n")] + "    fencing {\n        policy quorum\n        on_mesh_loss " + onLoss + "\n    }\n}\n"
	}
}

// Every fault is combined with every cloud kind. That takes an hour, so only make soak runs them
// all. Otherwise a few faults run per kind.
func TestCloudFaults(t *testing.T) {
	t.Parallel()
	all := os.Getenv("KEEPMESH_SOAK") != ""
	for kind, open := range cloudKinds {
		for _, f := range slices.Concat(cloudFaults, providerOutages) {
			if !all && f.quick != kind || f.moves && kind == "probe port" {
				continue
			}
			t.Run(fmt.Sprintf("%s/%s", kind, f.name), func(t *testing.T) {
				t.Parallel()
				opt := fleetOptions{advert: "1", unfenced: f.alone, mesh: f.mesh, conf: f.conf}
				if !all {
					opt.advert = fast
				}
				c := open(t, opt)
				for _, m := range c.nodes {
					c.start(m)
				}
				c.served("n1")
				c.joined()
				f.do(c)
			})
		}
	}
}

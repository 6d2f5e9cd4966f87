package guest

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/keepmesh/keepmesh/lab"
)

// soak skips a test that is too long for CI.
func soak(t *testing.T) {
	t.Helper()
	if os.Getenv("KEEPMESH_SOAK") == "" {
		t.Skip("runs in make soak")
	}
}

// move is an operation that moves the addresses, or could.
type move struct {
	name string
	run  func(*directors)
}

var (
	manualFailover = move{"failover", func(c *directors) {
		out := c.command(c.d1, "failover", "G", "--to", "d2")
		if !strings.Contains(out, "expected to lose 0 of") {
			c.t.Errorf("failover does not predict that it loses nothing:\n%s", out)
		}
		c.holds(c.d2)
	}}
	failoverBack  = move{"failover back", func(c *directors) { c.command(c.d2, "failover", "G", "--to", "d1"); c.holds(c.d1) }}
	maintenanceOn = move{"maintenance on", func(c *directors) { c.command(c.d1, "maintenance", "on"); c.holds(c.d2) }}
	// The restarted backup has to rebuild its table from the kernel before it preempts.
	maintenanceOff = move{"restart and maintenance off", func(c *directors) {
		c.command(c.d1, "restart")
		c.command(c.d1, "maintenance", "off")
		c.holds(c.d1)
	}}
	restartAndStop = move{"restart and stop", func(c *directors) {
		c.command(c.d1, "restart")
		orderlyStop.run(c)
	}}
	orderlyStop = move{"orderly stop", func(c *directors) { c.stop(c.procs[c.d1]); c.holds(c.d2) }}
	// reboot follows a stop or a death.
	reboot = move{"preemption after a reboot", func(c *directors) {
		if c.d1.Alive() {
			c.powerOff(c.d1)
		}
		c.powerOn(c.d1)
		c.holds(c.d1)
	}}
	// d1 is cut off while the connections open, and must not return before it has them.
	portReturns = move{"preemption after a dead port", func(c *directors) {
		for _, f := range c.deadPorts {
			if err := f.Undo(); err != nil {
				c.t.Fatal(err)
			}
		}
		c.holds(c.d1)
	}}
	death = move{"death", func(c *directors) { c.powerOff(c.d1); c.holds(c.d2) }}
)

// safeAge is the age from which a connection must survive the death of its director.
const safeAge = 3 * time.Second

// measure carries out a move under traffic, and returns the lost connections that must not be lost.
func (c *directors) measure(m move) (unexpected []*flow) {
	c.t.Helper()
	tr := c.open(silent, idle, busy, download)
	if m.name == death.name || c.program == keepalived.name {
		time.Sleep(safeAge)
	}
	var began time.Time
	failed := tr.during(func() {
		began = time.Now()
		m.run(c)
	})
	lost, all := tr.finish()
	c.t.Logf("%s: lost %d of %d connections (%s); %d attempts to connect failed", m.name, len(lost), len(all), tally(lost), failed)
	return slices.DeleteFunc(lost, func(f *flow) bool {
		return m.name == death.name && f.openedAt.After(began.Add(-safeAge)) && f.openedAt.Before(began.Add(time.Second))
	})
}

// losesNothing makes the moves in turn. Some connections stay idle throughout, so that directors
// have to pass on entries that their own kernel has never used.
func (c *directors) losesNothing(moves ...move) {
	c.t.Helper()
	c.copied(c.d1, 0)
	veterans := c.open(silent, idle)
	for _, m := range moves {
		if lost := c.measure(m); len(lost) > 0 {
			c.t.Errorf("%s lost %s; the first of them: %v", m.name, tally(lost), lost[0].lost)
		}
		if m.name == reboot.name {
			c.copied(c.d1, 0)
		}
	}
	if lost, all := veterans.finish(); len(lost) > 0 {
		c.t.Errorf("of %d connections that were idle throughout, the moves lost %s", len(all), tally(lost))
	}
}

// footprint returns everything that keep_connections changes in the kernel.
func (c *directors) footprint(h *lab.Host) string {
	c.t.Helper()
	return c.run(h, "sh", "-c", "grep -r . /proc/sys/net/ipv4/vs; ipvsadm -Ln --daemon; nft list tables")
}

// This test is not parallel. A planned move waits only 10 s for the last copies, and a share of the
// guest's one emulated processor may not be enough for that.
func TestKeepConnections(t *testing.T) {
	c := newDirectors(t, keepmesh, "keep_connections", directRouting, masquerading)
	c.losesNothing(orderlyStop, reboot, manualFailover)
	c.stop(c.procs[c.d1])
	// IPVS has its defaults on the client, which has never run a daemon.
	if got, want := c.footprint(c.d1), c.footprint(c.client); got != want {
		t.Errorf("the stop has left changes in the kernel (-default +left):\n%s", cmp.Diff(want, got))
	}
}

func TestKeepConnectionsThroughEveryMove(t *testing.T) {
	soak(t)
	c := newDirectors(t, keepmesh, "keep_connections", allServices...)
	c.losesNothing(maintenanceOn, maintenanceOff, restartAndStop, reboot, death, reboot, manualFailover, failoverBack)
}

// TestConnectionLossesBesideKeepalived prints the figures of docs/performance.md.
func TestConnectionLossesBesideKeepalived(t *testing.T) {
	soak(t)
	moves := []move{orderlyStop, reboot, death, reboot}
	t.Run("keepmesh", func(t *testing.T) {
		newDirectors(t, keepmesh, "keep_connections", directRouting, masquerading).losesNothing(moves...)
	})
	for _, p := range []program{keepalived, tunedKeepalived} {
		t.Run(p.name, func(t *testing.T) {
			c := newDirectors(t, p, "lvs_sync_daemon eth1 VI_4", directRouting, masquerading)
			lost := 0
			for _, m := range moves {
				lost += len(c.measure(m))
			}
			if lost == 0 {
				t.Error("lvs_sync_daemon lost nothing, so this test cannot detect a loss")
			}
		})
	}
}

// The keyword replaces lvs_sync_daemon by a reload, after the connections were opened. Other programs
// then undo its changes to the kernel.
func TestKeepConnectionsStartsLateAndRepairsItself(t *testing.T) {
	soak(t)
	c := newDirectors(t, keepmesh, "lvs_sync_daemon eth1 VI_4", allServices...)
	before := c.open(silent, idle)
	c.globals += "\nkeep_connections"
	for _, h := range []*lab.Host{c.d1, c.d2} {
		c.reload(h, c.procs[h], c.conf(h))
	}
	c.copied(c.d1, len(before.flows))

	c.run(c.d1, "sh", "-c", "ipvsadm --stop-daemon master; echo 3 50 >/proc/sys/net/ipv4/vs/sync_threshold")
	c.run(c.d2, "sh", "-c", "ipvsadm --stop-daemon backup; nft delete table ip keepmesh_connections")
	meanwhile := c.open(silent, idle)
	c.eventually("the kernel of d2 to have all connections, and its rules", func() bool {
		known := strings.Count(c.run(c.d2, "ipvsadm", "-Lnc"), "ESTABLISHED")
		return known == len(before.flows)+len(meanwhile.flows) && strings.Contains(c.run(c.d2, "nft", "list", "tables"), "ip keepmesh_connections")
	}, func() string { return c.run(c.d2, "ipvsadm", "-Lnc") })
	if templates := c.run(c.d2, "ipvsadm", "-Lnc"); !strings.Contains(templates, "10.1.0.100:0 ") {
		t.Errorf("d2 lacks the client's persistence:\n%s", templates)
	}

	death.run(c)
	for _, tr := range []*traffic{before, meanwhile} {
		if lost, all := tr.finish(); len(lost) > 0 {
			t.Errorf("of %d connections, these are lost: %s", len(all), tally(lost))
		}
	}

	c.globals = "lvs_sync_daemon eth1 VI_4"
	c.reload(c.d2, c.procs[c.d2], c.conf(c.d2))
	c.syncs(c.d2, "master sync daemon (mcast=eth1")
	if left := c.footprint(c.d2); strings.Contains(left, "keepmesh_connections") || !strings.Contains(left, "sync_threshold:3\t50") {
		t.Errorf("turning the keyword off has left changes in the kernel:\n%s", left)
	}
}

func TestKeepConnectionsWhenADirectorReturnsFromIsolation(t *testing.T) {
	soak(t)
	c := newDirectors(t, keepmesh, "keep_connections", directRouting, masquerading)
	c.copied(c.d1, 0)
	for _, port := range []string{"eth0", "eth1"} {
		f, err := c.d1.CarrierDown(port)
		if err != nil {
			t.Fatal(err)
		}
		c.deadPorts = append(c.deadPorts, f)
	}
	c.holds(c.d2)
	time.Sleep(30 * time.Second) // until gossip has given up on d1
	if lost := c.measure(portReturns); len(lost) > 0 {
		t.Errorf("these connections are lost: %s", tally(lost))
	}
}

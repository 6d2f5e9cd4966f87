package e2e

import (
	"fmt"
	"maps"
	"net"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/lab"
)

// poolFleet runs deploy/examples/spread.conf, whose six addresses are 10.7.0.101 to 106 here.
type poolFleet struct {
	*fleet
	web map[*member]net.Listener // the service that the example checks
}

const poolUnits = 6

// poolConf returns the example with faster adverts, and with lines in place of its keyword spread.
func poolConf(t *testing.T, lines ...string) string {
	t.Helper()
	text, err := os.ReadFile("../../deploy/examples/spread.conf")
	if err != nil {
		t.Fatal(err)
	}
	lines = append(lines, "version 3", "advert_int 0.4")
	return edit(t, string(text), "192.0.2.", "10.7.0.", "    #keepmesh: spread \\\n", "    "+strings.Join(lines, " \\\n    ")+" \\\n")
}

func newPoolFleet(t *testing.T, conf string) *poolFleet {
	t.Helper()
	return startPoolFleet(newFleet(t, fleetOptions{conf: func(int, string) string { return conf }}))
}

func startPoolFleet(nodes *fleet) *poolFleet {
	nodes.t.Helper()
	f := &poolFleet{nodes, map[*member]net.Listener{}}
	for _, m := range f.nodes {
		f.notifyLog(m.Host)
		f.serve(m)
		f.start(m)
	}
	return f
}

func (f *poolFleet) serve(m *member) {
	f.t.Helper()
	l, err := m.Listen("tcp", "127.0.0.1:80")
	if err != nil {
		f.t.Fatal(err)
	}
	f.t.Cleanup(func() { l.Close() })
	f.web[m] = l
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			c.Close()
		}
	}()
}

// placed returns the node that has each address in its kernel; several are joined by "+".
func (f *poolFleet) placed() map[string]string {
	out := map[string]string{}
	for _, m := range f.nodes {
		if !m.Alive() {
			continue
		}
		for _, a := range f.addresses(m.Host) {
			if at := strings.Index(a, "10.7.0.10"); at >= 0 {
				ip := a[at : at+len("10.7.0.101")]
				out[ip] = strings.TrimPrefix(out[ip]+"+"+m.Name(), "+")
			}
		}
	}
	return out
}

// loads waits until the kernels of n1, n2 and n3 have the given numbers of addresses, and returns
// the holder of each.
func (f *poolFleet) loads(want ...int) (placed map[string]string) {
	f.t.Helper()
	f.eventually(fmt.Sprint("the loads to be ", want), func() bool {
		placed = f.placed()
		got := make([]int, len(want))
		for _, holder := range placed {
			if at := slices.Index(f.names(), holder); at >= 0 {
				got[at]++
			}
		}
		return len(placed) == poolUnits && slices.Equal(got, want)
	}, func() string { return fmt.Sprint(placed) })
	return placed
}

// even waits until the status and the kernels show an even pool, and returns the holder of each address.
func (f *poolFleet) even() map[string]string {
	f.t.Helper()
	f.evenStatus()
	return f.loads(2, 2, 2)
}

// evenStatus waits until each node holds two addresses, and each heir has its priority. It also waits for the
// default fence, whose start reloads every node and so delays its replies.
func (f *poolFleet) evenStatus() status.Status {
	f.t.Helper()
	return f.cluster(f.node(1), "have an even pool with heirs", func(s *status.Status) bool {
		if s.DefaultFence.State == status.FencePending {
			return false
		}
		return len(s.Pools) == 1 && s.Pools[0].Loads() == "n1 2, n2 2, n3 2" && s.Pools[0].MaxAfterLoss == 3 && s.Quorum.Have &&
			!slices.ContainsFunc(s.Instances, func(i status.Instance) bool {
				places := i.Places(s)
				return len(places) != 3 || places[0].EffectivePriority != 240 || places[1].EffectivePriority != 239 || places[1].Node != i.Pool.Heir || places[2].EffectivePriority > 200
			})
	})
}

// takeovers counts the transitions to MASTER that the running daemons have logged.
func (f *poolFleet) takeovers() (n int) {
	for _, m := range f.nodes {
		n += strings.Count(m.proc.Output(), "Entering MASTER")
	}
	return n
}

// onlyMoved checks that no address has moved but those that were on, or are now on, one node.
func (f *poolFleet) onlyMoved(node string, before, after map[string]string) {
	f.t.Helper()
	for ip := range before {
		if before[ip] != after[ip] && before[ip] != node && after[ip] != node {
			f.t.Errorf("%s has moved from %s to %s, although only %s has changed", ip, before[ip], after[ip], node)
		}
	}
}

func (f *poolFleet) prints(want string, args ...string) {
	f.t.Helper()
	if code, out := f.cli(f.node(1), args...); code != 0 || !strings.Contains(out, want) {
		f.t.Fatalf("keepmesh %s exits with %d and lacks %q:\n%s", strings.Join(args, " "), code, want, out)
	}
}

// step runs one property's part of a test whose cluster is shared, on the test's own goroutine.
func (f *poolFleet) step(property string, run func()) {
	f.t.Log("property: " + property)
	if run(); f.t.Failed() {
		f.t.FailNow()
	}
}

func TestPoolSpreadsItself(t *testing.T) {
	t.Parallel()
	f := newPoolFleet(t, poolConf(t, "spread", "preempt_delay 2"))
	var placed map[string]string
	f.step("the pool is even at rest", func() {
		s := f.evenStatus() // another reply would rightly leave out a node that is late
		var text strings.Builder
		s.Write(&text)
		if !strings.Contains(text.String(), "n1 2, n2 2, n3 2") {
			t.Errorf("status lacks the loads: %q", text.String())
		}
		text.Reset()
		s.ExplainAll(&text, "web_101")
		if !strings.Contains(text.String(), "(spread: heir)") {
			t.Errorf("explain lacks the heir: %q", text.String())
		}
		placed = f.loads(2, 2, 2)
		f.prints("4 of 6 instances stay where they are", "simulate", "n2 dies")
	})
	f.step("maintenance moves only that node's addresses, and leaves the pool even", func() {
		count := f.takeovers()
		f.prints("", "maintenance", "on", "n3")
		after := f.loads(3, 3, 0)
		f.onlyMoved("n3", placed, after)
		f.prints("", "maintenance", "off", "n3")
		placed = f.even()
		f.eventually("the takeovers to be logged", func() bool { return f.takeovers() >= count+4 }, f.node(3).proc.Output)
		if f.onlyMoved("n3", after, placed); f.takeovers() != count+4 {
			t.Errorf("%d takeovers, want two away from the node and two back", f.takeovers()-count)
		}
	})
	f.step("a returning node gets its share by planned handovers", func() {
		f.happened(f.node(1), "rebalancing pool spread to n3")
		f.happened(f.node(2), "rebalancing pool spread to n3")
		if all := f.history(f.node(2)); slices.ContainsFunc(all, func(e string) bool { return strings.HasPrefix(e, "priority ") }) {
			t.Errorf("changes of heir fill the events:\n%s", strings.Join(all, "\n"))
		}
	})
	f.step("a failover needs no control process, and so no gossip and no Raft", func() {
		for _, m := range f.nodes {
			f.freeze(m, f.pid(m, pidMesh))
		}
		f.powerOff(f.node(2))
		f.onlyMoved("n2", placed, f.loads(3, 0, 3))
		for _, n := range []int{1, 3} {
			f.thaw(f.node(n), f.pid(f.node(n), pidMesh))
		}
	})
}

func TestPoolWithNopreempt(t *testing.T) {
	t.Parallel()
	t.Run("quorum", func(t *testing.T) { poolWithNopreempt(t, "quorum", "--now") })
	if os.Getenv("KEEPMESH_SOAK") != "" {
		t.Run("availability", func(t *testing.T) { poolWithNopreempt(t, "availability", "--now") })
		t.Run("canary", func(t *testing.T) { poolWithNopreempt(t, "availability", "--watch=3s") })
	}
}

func poolWithNopreempt(t *testing.T, policy, pushFlag string) {
	common := []string{"fencing_policy " + policy, "nopreempt", "end_connections", "notify /etc/keepalived/notify.sh"}
	fixed := poolConf(t, append([]string{"@n1 priority 250", "@n2 priority 150"}, common...)...)
	pooled := poolConf(t, append([]string{"spread"}, common...)...)
	f := newPoolFleet(t, fixed)
	f.cluster(f.node(1), "have a holder for each address", func(s *status.Status) bool {
		return s.Quorum.Voters == 3 && s.Quorum.Have && !slices.ContainsFunc(s.Instances, func(i status.Instance) bool { return i.Held != status.ByOne || len(i.Peers) != 2 })
	})
	push := func(conf string, plan string) {
		f.write(f.node(1).Host, "/run/next.conf", 0o644, conf)
		f.prints(plan, "config", "plan", "/run/next.conf")
		f.prints("", "config", "push", "/run/next.conf", "--yes", pushFlag)
	}
	probes := []*lab.Prober{f.proberOf("10.7.0.101"), f.proberOf("10.7.0.104")}
	var placed map[string]string
	f.step("a push turns spread on, and rebalance evens a pool with nopreempt", func() {
		push(pooled, "web_101 (joins pool spread)")
		f.prints("n1 2, n2 2, n3 2", "rebalance", "--dry-run")
		f.prints("", "rebalance")
		placed = f.even()
	})
	f.step("restart and a crash of the control process change no priority", func() {
		count := f.takeovers()
		f.restarted(f.node(2).Host, f.node(2).proc)
		f.killPID(f.node(3), f.pid(f.node(3), pidMesh))
		if after := f.even(); !maps.Equal(after, placed) || f.takeovers() != count {
			t.Errorf("%d takeovers; the addresses were at %v and are at %v", f.takeovers()-count, placed, after)
		}
	})
	f.step("nopreempt keeps no address on a node whose check fails, and gives it nothing back", func() {
		var ip string
		for other, holder := range placed {
			if holder == "n3" {
				ip = other
			}
		}
		f.echo(f.node(3).Host, "tcp", ":7", &echoServer{})
		clients := f.waiters(f.hostNamed("client"), ip+":7", 2)
		f.shares(f.node(3), "web_"+strings.TrimPrefix(ip, "10.7.0."), 2, "n1", "n2")
		f.web[f.node(3)].Close()
		f.onlyMoved("n3", placed, f.loads(3, 3, 0))
		clients.areReset() // end_connections
		f.serve(f.node(3))
		f.cluster(f.node(3), "know that its version is no longer on trial", func(s *status.Status) bool { return !s.Config.Trial })
		f.cluster(f.node(1), "report why the pool is uneven", func(s *status.Status) bool {
			return len(s.Pools) == 1 && strings.Contains(s.Pools[0].Uneven, "n3 waits for its share because of nopreempt")
		})
	})
	f.step("failover outbids the heir, and the notify script follows", func() {
		f.prints("-> n3", "failover", "web_101", "--to", "n3")
		f.holds("10.7.0.101", "n3")
		f.text(f.node(3).Host, "/run/notify.log", `web_101 MASTER 241\n`)
	})
	f.step("turning spread on and off makes no second holder", func() {
		push(fixed, "web_101 (leaves pool spread)")
		f.reports(f.node(1).Host, "web_102", "to have its fixed priority", func(i *status.Instance) bool { return i.Pool == nil && i.EffectivePriority == 250 })
		for _, p := range probes {
			report, err := p.Stop()
			if err != nil {
				t.Fatal(err)
			}
			t.Log(report)
			f.singleHolder(report, handover)
		}
	})
}

// The provider moves a cloud address when the pool is rebalanced, and in maintenance. n2 holds first,
// because it has the highest hash.
func TestPoolOfCloudAddresses(t *testing.T) {
	t.Parallel()
	c := newCloudFleet(t, fleetOptions{advert: "0.4", conf: func(_ int, text string) string {
		return edit(t, text, "vrrp_version 3", "vrrp_version 3\n    @^n1 spread_weight 0", "state BACKUP", "state BACKUP\n    spread\n    preempt_delay 1")
	}})
	for _, m := range c.nodes {
		c.start(m)
	}
	c.cluster(c.node(1), "hold the address and have an heir", func(s *status.Status) bool {
		i := found(s)
		return i != nil && i.Owner == "n1" && len(i.Peers) == 2 && i.Peers[0].Node == i.Pool.Heir && i.Peers[0].EffectivePriority == 239
	})
	c.served("n1")
	c.mustRun(t, c.node(1), "maintenance on")
	heir := c.reports(c.node(1).Host, fleetName, "to have another holder", func(i *status.Instance) bool { return i.Owner != "" && i.Owner != "n1" }).Owner
	c.served(heir)
}

// A node whose weighted check flaps gets nothing back, a drill works, and a keepalived with the
// same file is the last resort. The test is slow, so only make soak runs it.
func TestPoolInTrouble(t *testing.T) {
	if os.Getenv("KEEPMESH_SOAK") == "" {
		t.Skip("slow: runs only in make soak")
	}
	t.Parallel()
	conf := edit(t, poolConf(t, "#keepmesh: spread", "preempt_delay 8"), "fall 2", "fall 1\n    weight -20", "rise 2", "rise 1")
	f := newPoolFleet(t, conf)
	placed := f.even()
	f.step("a flapping node gets nothing back", func() {
		for range 4 {
			f.web[f.node(3)].Close()
			f.reports(f.node(3).Host, "web_101", "to have a failed check", func(i *status.Instance) bool {
				return slices.ContainsFunc(i.Terms, func(x ipc.Term) bool { return x.Amount < 0 })
			})
			f.onlyMoved("n3", placed, f.loads(3, 3, 0))
			count := f.takeovers()
			f.serve(f.node(3))
			if f.pass(4 * time.Second); f.takeovers() != count {
				t.Fatalf("addresses have moved while the check flaps: %v", f.placed())
			}
		}
		placed = f.even()
	})
	f.step("keepalived is the last resort", func() {
		other := f.host("old", "eth0", "10.7.0.50/24")
		f.keepalived(other, conf)
		for _, m := range f.nodes {
			f.stop(m.proc)
		}
		for n := range poolUnits {
			f.holds(fmt.Sprint("10.7.0.", 101+n), "old")
		}
		for _, m := range f.nodes {
			f.start(m)
		}
		for ip, holder := range f.even() {
			f.holds(ip, holder)
		}
	})
	f.step("the pool is even again after a drill", func() {
		f.prints("", "drill", "web_101", "--way", "killed")
		f.loads(2, 2, 2)
	})
}

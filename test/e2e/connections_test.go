package e2e

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab"
)

// Each holder in turn loses the addresses: by a failover, by a stop, and by the death of its host.
// The clients of an instance without the keyword keep waiting.
func TestWaitingClientsAreReset(t *testing.T) {
	t.Parallel()
	for name, vmac := range map[string]string{"plain": "", "use_vmac": "use_vmac"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			const plainVIP, each = "10.7.0.110", 20
			f := newFleet(t, fleetOptions{unfenced: true, nodes: 4, apart: true, advert: "0.3", conf: func(n int, text string) string {
				instance := func(name string, vrid int, more, vips string) string {
					return fmt.Sprintf("vrrp_instance %s {\n state BACKUP\n interface eth0\n virtual_router_id %d\n priority %d\n advert_int 0.3\n %s\n virtual_ipaddress {\n %s\n }\n}\n",
						name, vrid, fleetPriority(n), more, vips)
				}
				return withEndConnections(vmac, "virtual_ipaddress_excluded {", singleVIP+"/32", "}")(n, text) +
					instance("VI_6", 52, vmac+"\n end_connections on", linkLocalVIP+"/64\n "+ipv6VIP+"/64") +
					instance("VI_plain", 53, "", plainVIP+"/24") +
					"vrrp_sync_group G {\n group {\n VI_1\n VI_6\n VI_plain\n }\n}\n"
			}, expect: 3})
			client, inner := f.hostNamed("client"), f.natClient()
			f.run(client, "sysctl", "-qw", "net.ipv6.conf.eth0.disable_ipv6=0")
			f.run(client, "ip", "addr", "add", "fd00:7::200/64", "dev", "eth0", "nodad")
			f.run(client, "ip", "addr", "add", "fe80::200/64", "dev", "eth0", "nodad")
			servers := make([]echoServer, len(f.nodes))
			for n, m := range f.nodes {
				f.run(m.Host, "sysctl", "-qw", "net.ipv6.conf.eth0.disable_ipv6=0")
				f.run(m.Host, "ip", "addr", "add", fmt.Sprintf("fe80::%d/64", n+1), "dev", "eth0", "nodad")
				f.echo(m.Host, "tcp4", ":4000", &servers[n])
				f.echo(m.Host, "tcp", ":6000", &servers[n])
				f.start(m)
			}
			f.holds(fleetVIP, "n1")
			f.joined()
			f.awaitSources()
			zone, _, _ := strings.Cut(f.run(client, "ip", "-o", "link", "show", "eth0").Stdout, ":")
			connect := func(holder *member, backups ...string) []*waiters {
				all := []*waiters{
					f.waiters(client, fleetVIP+":4000", each), f.waiters(client, singleVIP+":6000", each), f.waiters(inner, fleetVIP+":6000", each),
					f.waiters(client, net.JoinHostPort(ipv6VIP, "6000"), each), f.waiters(client, net.JoinHostPort(linkLocalVIP+"%"+zone, "6000"), each),
				}
				f.shares(holder, fleetName, 3*each, backups...)
				f.shares(holder, "VI_6", 2*each, backups...)
				return all
			}
			areReset := func(all []*waiters, successor string, since time.Duration) {
				t.Helper()
				first := f.next(t, since, waitTimeout, successor+" takes over", func(a heard) bool { return a.Host == successor && a.VRID == fleetVRID })
				for _, x := range all {
					x.areReset()
					t.Logf("%s: reset within %v of the takeover by %s", x.name, time.Duration(x.lastEnd.Load())-first.At, successor)
				}
			}

			// n4 is not one of the next two in line, so it has no copy.
			unlisted, own := f.waiters(client, plainVIP+":4000", 2), f.waiters(client, "10.7.0.1:4000", 2)
			all := connect(f.node(1), "n2", "n3")
			f.mustRun(t, f.node(1), "explain VI_1", "TCP connections: 60", "n2 and n3 have the list")
			f.mustRun(t, f.node(1), "failover G --to n4 --dry-run", "60 TCP connections to VI_1 will end")
			began := lab.Now()
			f.mustRun(t, f.node(1), "failover G --to n4", "VI_1: 60 connections closed on n1, ")
			areReset(all, "n4", began)
			f.aborted(&servers[0], 5*each)
			f.happened(f.node(1), `^connections VI_6 closed 40 TCP connections`)
			f.happened(f.node(4), `^connections VI_1 notified the clients of 60 TCP connections`)
			unlisted.stillWait()
			own.work()

			// The newest connections are only in the final list that the stopping daemon sends.
			all = append(connect(f.node(4), "n1", "n2"), f.waiters(client, fleetVIP+":4000", each))
			began = lab.Now()
			f.stop(f.node(4).proc)
			areReset(all, "n1", began)
			f.aborted(&servers[3], 6*each)

			all = connect(f.node(1), "n2", "n3")
			began = lab.Now()
			f.powerOff(f.node(1))
			areReset(all, "n2", began)
		})
	}
}

func TestWorkingConnectionsStay(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{unfenced: true, advert: "0.3", conf: withEndConnections()})
	n1, n2, client := f.node(1), f.node(2), f.hostNamed("client")
	var server echoServer
	f.echo(n1.Host, "tcp", ":4000", &server)
	f.startAll()
	clients := f.waiters(client, fleetVIP+":4000", 10)
	f.shares(n1, fleetName, 10, "n2", "n3")
	notified := func(m *member) (count uint64) {
		if i := f.instance(m.Host, fleetName); i != nil {
			c, _ := i.Connections.On(m.Name())
			count = c.Notified
		}
		return count
	}

	t.Log("the holder's control process restarts")
	control := f.pid(n1, pidMesh)
	f.killPID(n1, control)
	f.eventually("a new control process", func() bool { return f.pid(n1, pidMesh) != control }, func() string { return "" })
	f.shares(n1, fleetName, 10, "n2", "n3")
	clients.work()

	t.Log("a backup takes over beside the holder and notifies the clients, which still reach the holder")
	f.run(client, "ip", "neigh", "replace", fleetVIP, "lladdr", n1.MAC(0).String(), "dev", "eth0", "nud", "permanent")
	f.stop(f.node(3).proc)
	cut, err := f.DropAll(deadline(t, waitTimeout), lab.Between("n1", "n2")...)
	if err != nil {
		t.Fatal(err)
	}
	f.eventually("n2 to notify the clients", func() bool { return notified(n2) == 10 }, func() string { return fmt.Sprint(notified(n2)) })
	clients.work()
	f.heal(cut)
	f.holds(fleetVIP, "n1")
	clients.work()

	t.Log("a reload turns the keyword off and on")
	f.reload(n1.Host, n1.proc, edit(t, n1.conf, "end_connections", "end_connections off"))
	f.reports(n1.Host, fleetName, "to lose the keyword", func(i *instanceOf) bool { _, on := i.Connections.On("n1"); return !on })
	f.reload(n1.Host, n1.proc, n1.conf)
	f.shares(n1, fleetName, 10, "n2")
	clients.work()

	t.Log("the address moves, but stays on lo as on a real server")
	f.run(n1.Host, "sysctl", "-qw", "net.ipv4.conf.all.arp_ignore=1", "net.ipv4.conf.all.arp_announce=2")
	f.run(n1.Host, "ip", "addr", "add", fleetVIP+"/32", "dev", "lo")
	before := notified(n2)
	f.mustRun(t, n1, "failover VI_1 --to n2", "0 connections closed on n1")
	f.eventually("n2 to notify the clients", func() bool { return notified(n2) > before }, func() string { return fmt.Sprint(notified(n2)) })
	clients.work()
	f.stop(n1.proc)
	clients.work()
	f.aborted(&server, 0)
}

// Without a mesh nobody can notify the clients, but the old holder frees its own side.
func TestSocketsAreClosedWithoutAMesh(t *testing.T) {
	t.Parallel()
	const excluded = "virtual_ipaddress_excluded {\n" + singleVIP + "/32\n}"
	f := newFleet(t, fleetOptions{plain: true, advert: "0.3", conf: withEndConnections(excluded)})
	n1, client := f.node(1), f.hostNamed("client")
	var server echoServer
	f.echo(n1.Host, "tcp", ":4000", &server)
	f.start(n1)
	f.holds(singleVIP, "n1")
	if code, out := f.code(n1.Host, binary, "check", lab.KeepalivedConf); code != 0 || !strings.Contains(out, "cannot notify its clients") {
		t.Errorf("check exits with %d:\n%s", code, out)
	}
	remote, onRemoved, local := f.waiters(client, fleetVIP+":4000", 3), f.waiters(client, singleVIP+":4000", 2), f.waiters(n1.Host, singleVIP+":4000", 1)
	f.shares(n1, fleetName, 7) // with both ends of the local connection

	// The address leaves the host for a while, but no other router takes it.
	flap, err := n1.CarrierDown("eth0")
	if err != nil {
		t.Fatal(err)
	}
	f.holds(fleetVIP)
	f.undo(flap)
	f.holds(fleetVIP, "n1")
	n1.conf = edit(t, n1.conf, fleetName, "VI_other", "virtual_router_id 51", "virtual_router_id 52")
	f.reload(n1.Host, n1.proc, n1.conf)
	f.inState(n1.Host, "VI_other", "MASTER")
	remote.work()
	onRemoved.work()

	f.reload(n1.Host, n1.proc, edit(t, n1.conf, excluded, ""))
	f.eventually("the local client to be released", func() bool { return local.reset.Load()+local.failed.Load() == 1 }, local.String)
	f.aborted(&server, 3)
	remote.work()

	n2 := f.node(2)
	n2.conf = edit(t, n1.conf, excluded, "", "priority 250", "priority 254")
	f.keepalived(n2.Host, n2.conf)
	f.holds(fleetVIP, "n2")
	f.aborted(&server, 6)
	remote.stillWait()
	onRemoved.stillWait()
}

// The holder loses the address to a failed check, to a crash of its vrrp process, and to a stall.
func TestConnectionsEndAfterFaults(t *testing.T) {
	t.Parallel()
	const health = "/run/health"
	f := newFleet(t, fleetOptions{advert: "0.3", conf: func(n int, text string) string {
		return "track_file health {\n file " + health + "\n init_file 0\n}\n" + withEndConnections("nopreempt", "track_file {", "health weight 0", "}")(n, text)
	}})
	servers := map[*member]*echoServer{}
	for _, m := range f.nodes {
		servers[m] = &echoServer{}
		f.echo(m.Host, "tcp", ":4000", servers[m])
	}
	f.start(f.node(1))
	f.holds(fleetVIP, "n1")
	f.start(f.node(2))
	f.start(f.node(3))
	f.joined()
	f.awaitSources()
	n1, n2 := f.node(1), f.node(2)
	fault := func(holder *member, backups []string, inject, afterTakeover func()) {
		t.Helper()
		clients, before := f.waiters(f.hostNamed("client"), fleetVIP+":4000", 10), int(servers[holder].aborted.Load())
		f.shares(holder, fleetName, 10, backups...)
		began := lab.Now()
		inject()
		clients.areReset()
		afterTakeover()
		f.aborted(servers[holder], before+10)
		t.Logf("clients reset after %v, sockets closed after %v", time.Duration(clients.lastEnd.Load())-began, lab.Now()-began)
	}
	fault(n1, []string{"n2", "n3"}, func() { f.write(n1.Host, health, 0o644, "1\n") }, func() { f.write(n1.Host, health, 0o644, "0\n") })
	fault(n2, []string{"n1", "n3"}, func() { f.killPID(n2, f.pid(n2, pidVRRP)) }, func() { f.holds(fleetVIP, "n1") })
	vrrp := f.pid(n1, pidVRRP)
	fault(n1, []string{"n2", "n3"}, func() { f.freeze(n1, vrrp) }, func() { f.write(n1.Host, health, 0o644, "1\n"); f.thaw(n1, vrrp) })
}

// The cloud has put the address on every node, where the gate silences it unless the node holds.
func TestConnectionsEndInACloud(t *testing.T) {
	t.Parallel()
	lab.Require(t, lab.Root) // for the gate
	c := newCloudFleet(t, fleetOptions{unfenced: true, advert: "0.3", conf: withEndConnections()})
	n1, n2 := c.node(1), c.node(2)
	var server echoServer
	for _, m := range c.nodes {
		c.run(m.Host, "ip", "addr", "add", cloudVIP+"/32", "dev", "lo")
		c.echo(m.Host, "tcp", ":4000", &server)
		c.start(m)
	}
	c.sends("n1")
	c.joined()
	clients, local := c.waiters(c.client, cloudVIP+":4000", 10), c.waiters(n1.Host, cloudVIP+":4000", 1)
	c.shares(n1, fleetName, 12, "n2", "n3")
	began := lab.Now()
	c.mustRun(t, n1, "failover VI_1 --to n2", "10 connections closed on n1")
	clients.areReset()
	t.Logf("reset %v after the command began", time.Duration(clients.lastEnd.Load())-began)
	c.aborted(&server, 10)
	local.work()

	c.stop(n1.proc)
	clients = c.waiters(c.client, cloudVIP+":4000", 10)
	c.shares(n2, fleetName, 10, "n3")
	c.mu.Lock()
	c.hung = cloudVIP
	c.mu.Unlock()
	c.powerOff(n2)
	c.inState(c.node(3).Host, fleetName, "MASTER")
	c.pass(300 * time.Millisecond)
	if n3, _ := c.instance(c.node(3).Host, fleetName).Connections.On("n3"); n3.Notified > 0 {
		t.Error("n3 has notified the clients before the provider has switched")
	}
	c.assign("n3")
	clients.areReset()
}

// A backup takes over while it is cut off, and is reconnected just before it would repeat its notice.
// The holder has served the clients throughout.
func TestReturningBackupResetsNothing(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{unfenced: true, conf: withEndConnections("use_vmac")})
	n1, n2 := f.node(1), f.node(2)
	var server echoServer
	f.echo(n1.Host, "tcp", ":4000", &server)
	f.startAll()
	clients := f.waiters(f.hostNamed("client"), fleetVIP+":4000", 5)
	f.shares(n1, fleetName, 5, "n2", "n3")
	cut, err := f.DropAll(deadline(t, waitTimeout), slices.Concat(lab.Between("n2", "n1"), lab.Between("n2", "n3"), lab.Between("n2", "client"))...)
	if err != nil {
		t.Fatal(err)
	}
	f.holds(fleetVIP, "n1", "n2")
	f.pass(700 * time.Millisecond)
	f.undo(cut)
	f.holds(fleetVIP, "n1")
	f.pass(time.Second)
	clients.work()
	if c, _ := f.instance(n2.Host, fleetName).Connections.On("n2"); c.Notified > 0 {
		t.Errorf("n2 notified %d clients of the working holder", c.Notified)
	}
}

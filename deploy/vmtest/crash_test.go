package vmtest

import (
	"errors"
	"net/netip"
	"os"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/lab"
)

// The host's own address is also a virtual address that needs a lease. It must be silent from the
// moment the whole daemon is killed until the unit restarts it. It must reply after a stop, even if
// the unit is stopped before the restart. From the second start on, the unit has the hardening
// drop-in, which saves booting another system.
func TestKilledDaemonSilencesLeasedAddresses(t *testing.T) {
	l, err := lab.New(t.Context(), lab.Options{Name: "crash", Switches: []string{lab.LAN, "mesh", "vmac"}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	address := func(name, addr, network string) lab.Iface {
		return lab.Iface{Name: name, Addr: netip.MustParsePrefix(addr), Switch: network}
	}
	node, err := l.Host(t.Context(), "n1", lab.HostOptions{Interfaces: []lab.Iface{
		address("eth0", "10.9.0.100/24", lab.LAN), address("eth1", "10.8.0.1/24", "mesh"), address("eth2", "10.7.0.1/24", "vmac"),
	}})
	if err != nil {
		t.Fatal(err)
	}
	client, err := l.Host(t.Context(), "client", lab.HostOptions{Interfaces: []lab.Iface{
		address("eth0", "10.9.0.200/24", lab.LAN), address("eth1", "10.7.0.200/24", "vmac"),
	}})
	if err != nil {
		t.Fatal(err)
	}
	const program = "/usr/bin/keepmesh"
	if err := os.Symlink(os.Getenv("KEEPMESH_BIN"), program); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := errors.Join(os.Remove(program), os.RemoveAll(unitDir), os.RemoveAll("/etc/keepalived"), os.RemoveAll("/etc/keepmesh")); err != nil {
			t.Error(err)
		}
	})
	copyTo(t, unitDir, "../systemd/keepmesh.service")
	copyTo(t, unitDir, "../systemd/keepmesh-leftovers.service")
	write(t, unitDir+"/keepmesh.service.d/slow.conf", "[Service]\nRestartSec=1h\n")
	const owner = "vrrp_instance VI {\n interface eth0\n virtual_router_id 7\n virtual_ipaddress { 10.9.0.100/24 }\n}\n"
	write(t, confFile, owner)
	write(t, "/etc/keepmesh/mesh.conf", "mesh {\n cluster_name edge\n node_name lb1\n bind 10.8.0.1\n bootstrap_expect 1\n encrypt_key_file /etc/keepmesh/gossip.key\n fencing { policy quorum }\n}\n")
	h := boot(t, node)
	write(t, "/etc/keepmesh/gossip.key", h.run(program, "cluster", "keys", "generate")+"\n")
	if err := os.Chmod("/etc/keepmesh/gossip.key", 0o600); err != nil {
		t.Fatal(err)
	}
	ping := func(address string) (bool, string) {
		r, err := client.Run(t.Context(), "ping", "-n", "-c1", "-W1", address)
		return err == nil && r.Status.Code == 0, r.Stdout + r.Stderr
	}
	answers := func() (bool, string) { return ping("10.9.0.100") }
	holds := func(times int) func() (bool, string) {
		return func() (bool, string) {
			out, _ := h.try("journalctl", "--no-pager", "-u", "keepmesh", "-o", "cat")
			return strings.Count(out, "(VI) Entering MASTER STATE") >= times, out
		}
	}

	killed := func() {
		t.Helper()
		h.run("systemctl", "kill", "-s", "KILL", "keepmesh")
		h.becomes("keepmesh", "SubState", "auto-restart")
		if ok, out := answers(); ok {
			t.Errorf("the dead daemon's address answers without a lease:\n%s", out)
		}
	}

	h.run("systemctl", "start", "keepmesh")
	h.eventually("the lease", holds(1))
	h.eventually("an answer", answers)
	killed()
	write(t, confFile, owner+vmacInstance)
	h.installHardening()
	h.run("systemctl", "restart", "keepmesh")
	h.eventually("the lease again", holds(2))
	h.eventually("an answer again", answers)
	h.checkHardened(t, ping)
	killed()
	h.run("systemctl", "stop", "keepmesh")
	h.eventually("an answer after the unit is stopped", answers)
	h.run("systemctl", "start", "keepmesh")
	h.eventually("the lease after the last start", holds(3))
	h.run("systemctl", "stop", "keepmesh")
	if ok, out := answers(); !ok {
		t.Errorf("after the stop, the host's own address does not reply:\n%s", out)
	}
}

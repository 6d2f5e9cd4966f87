package guest

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/lab"
)

// This file tests behaviour that keepmesh has and keepalived does not.

const shopTable = `
	TCP 10.1.0.10:80 wrr
	-> 10.2.0.11:80 Masq 3
	-> 10.2.0.12:80 Masq 2`

func (f *farm) says(proc *lab.Proc, expr string) {
	f.t.Helper()
	if _, err := proc.WaitOutput(deadline(f.t), regexp.MustCompile(expr)); err != nil {
		f.t.Fatal(err)
	}
}

// lvs returns the daemon's load balancing status.
func (f *farm) lvs(h *lab.Host) status.LVS {
	f.t.Helper()
	dir, err := h.Outside(lab.RunDir)
	if err != nil {
		f.t.Fatal(err)
	}
	l, err := client.New(dir).LVS(deadline(f.t))
	if err != nil {
		f.t.Fatal(err)
	}
	return l
}

// The table follows the configuration and the checks, even if other programs change it.
func TestTableIsRepairedAfterForeignChanges(t *testing.T) {
	t.Parallel()
	c, _, _ := newShop(t)
	p := c.start(keepmesh, c.director, farmConf)
	c.table(c.director, nil, shopTable)
	for n, command := range []string{
		"ipvsadm -d -t 10.1.0.10:80 -r 10.2.0.11:80",
		"ipvsadm -e -t 10.1.0.10:80 -r 10.2.0.12:80 -m -w 99",
		"ipvsadm -a -t 10.1.0.10:80 -r 10.2.0.99:80 -m",
		"ipvsadm -E -t 10.1.0.10:80 -s sh",
		"ipvsadm -C",
	} {
		c.run(c.director, "sh", "-c", command)
		// The repair may happen before the test can see the change.
		c.says(p, fmt.Sprintf("(?s)(another program changed the IPVS table.*){%d}", n+1))
		c.table(c.director, nil, shopTable)
	}
	c.answered(c.client, farmURL, map[string]int{"s1": 3, "s2": 2})
}

// A killed daemon leaves the services in place and connections continue. The next daemon adopts the
// table without a gap.
func TestServicesOutliveTheDaemon(t *testing.T) {
	t.Parallel()
	c := newPair(t)
	d := c.directors[0]
	c.run(d, "ip", "addr", "add", vip+"/32", "dev", "eth0")
	conf := service("DR", "")
	first := c.start(keepmesh, d, conf)
	c.table(d, nil, bothRoute)
	conn := c.dial(c.client, vip+":80")
	who := c.chat(conn, 3)
	if err := first.Crash(deadline(t)); err != nil {
		t.Fatal(err)
	}
	c.table(d, nil, bothRoute)
	if again := c.chat(conn, 3); again != who {
		t.Errorf("the connection moved from %s to %s", who, again)
	}
	second := c.start(keepmesh, d, conf)
	c.says(second, "check changed .*10.2.0.11.* up=true")
	c.table(d, nil, bothRoute)
	if again := c.chat(conn, 3); again != who {
		t.Errorf("the connection moved from %s to %s", who, again)
	}
	// Entries that were already correct were not touched.
	counts := regexp.MustCompile(`10\.2\.0\.1[12]:80 +Route +1 +1 `)
	if list := c.run(d, "ipvsadm", "-Ln"); !counts.MatchString(list) {
		t.Errorf("the kernel has forgotten the connection:\n%s", list)
	}
}

// To switch back to another program, an operator purges what a dead daemon has left.
func TestPurgeRemovesWhatADeadDaemonBalances(t *testing.T) {
	t.Parallel()
	f := newFarm(t)
	h := f.directorOnly()
	conf := "global_defs {\n    nftables_ipvs\n    lvs_sync_daemon eth0\n}\nvirtual_server_group web {\n    " + vip + " 80\n}\n" +
		strings.Replace(service("NAT", ""), "virtual_server "+vip+" 80", "virtual_server group web", 1)
	proc := f.start(keepmesh, h, conf)
	f.eventually("the service", func() bool { list, _ := f.rules(h); return strings.Contains(list, "FWM  1000 rr") }, func() string { return "" })
	f.syncs(h, "master sync daemon")
	if err := proc.Crash(deadline(t)); err != nil {
		t.Fatal(err)
	}
	f.run(h, "ipvsadm", "-A", "-f", "7", "-s", "rr")
	if text := f.run(h, binary, "purge", "--ipvs"); !strings.Contains(text, "removed 1 services from the IPVS table") {
		t.Errorf("purge reports %q", text)
	}
	f.table(h, nil, "FWM 7 rr")
	if left := f.run(h, "nft", "list", "ruleset") + f.run(h, "ipvsadm", "-Ln", "--daemon"); strings.TrimSpace(left) != "" {
		t.Errorf("left behind:\n%s", left)
	}
}

// The control process manages the table. If it has died, a stop restarts it to clear the table.
func TestStopClearsTheTableOfADeadProcess(t *testing.T) {
	t.Parallel()
	f := newFarm(t)
	h := f.directorOnly()
	proc := f.start(keepmesh, h, service("NAT", ""))
	f.eventually("the service", func() bool { return strings.Contains(f.run(h, "ipvsadm", "-Ln"), vip+":80 ") }, proc.Output)
	f.run(h, "sh", "-c", "kill -9 $(cat /run/keepalived/checkers.pid)")
	if _, err := proc.Stop(deadline(t)); err != nil {
		t.Fatal(err)
	}
	f.table(h, nil, "")
}

// A drained server gets no new connections, keeps those that it has, and stays
// drained over a reload and a restart.
func TestDrainedServerStaysDrained(t *testing.T) {
	t.Parallel()
	c := newPair(t)
	d := c.directors[0]
	c.run(d, "ip", "addr", "add", vip+"/32", "dev", "eth0")
	conf := service("DR", "")
	proc := c.start(keepmesh, d, conf)
	c.table(d, nil, bothRoute)
	old := c.dial(c.client, vip+":80")
	who := c.chat(old, 2)
	address := map[string]string{"s1": "10.2.0.11", "s2": "10.2.0.12"}[who]
	drained := strings.Replace(bothRoute, address+":80 Route 1", address+":80 Route 0", 1)

	c.run(d, binary, "lvs", "drain", address+":80", "--for", "1h")
	c.table(d, nil, drained)
	for range 4 {
		if got := c.chat(c.dial(c.client, vip+":80"), 1); got == who {
			t.Errorf("a new connection goes to the drained %s", got)
		}
	}
	if got := c.chat(old, 2); got != who {
		t.Errorf("the old connection moved to %s", got)
	}

	c.reload(d, proc, conf+"# changed\n")
	c.says(proc, "(?i)reload")
	c.table(d, nil, drained)
	c.stop(proc)
	proc = c.start(keepmesh, d, conf)
	c.says(proc, "check changed .*10.2.0.11.* up=true")
	c.says(proc, "check changed .*10.2.0.12.* up=true")
	c.table(d, nil, drained)

	c.run(d, binary, "lvs", "undrain", address+":80")
	c.table(d, nil, bothRoute)
}

// Without IPVS everything else runs. The virtual servers report what is missing, and work as soon
// as it is available. The test is not parallel, because the whole guest shares its modules.
func TestHostWithoutIPVS(t *testing.T) {
	f := newFarm(t)
	h := f.directorOnly()
	const setting = "/proc/sys/kernel/modprobe"
	usual, err := os.ReadFile(setting)
	if err != nil {
		t.Fatal(err)
	}
	unload(t)
	if err := os.WriteFile(setting, []byte("/nowhere/modprobe"), 0); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.WriteFile(setting, usual, 0) })
	proc := f.start(keepmesh, h, pairConf(1, ""))
	f.says(proc, "no IPVS on this host: /nowhere/modprobe")
	f.holder(vip, h)
	if l := f.lvs(h); len(l.VirtualServers) != 1 {
		t.Errorf("keepmesh lvs knows %d virtual servers", len(l.VirtualServers))
	}
	if text := f.run(h, binary, "lvs"); !strings.Contains(text, "load the kernel module ip_vs") {
		t.Errorf("keepmesh lvs does not say what to do:\n%s", text)
	}
	if err := os.WriteFile(setting, usual, 0); err != nil {
		t.Fatal(err)
	}
	f.run(h, "modprobe", "ip_vs")
	f.says(proc, "IPVS is available again")
	// The real servers of this configuration do not exist.
	f.table(h, nil, "TCP 10.1.0.10:80 rr")
	f.stop(proc)
}

// unload removes IPVS and its schedulers.
func unload(t *testing.T) {
	t.Helper()
	loaded, err := os.ReadFile("/proc/modules")
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for line := range strings.Lines(string(loaded)) {
		name, _, _ := strings.Cut(line, " ")
		if strings.HasPrefix(name, "ip_vs") {
			names = append(names, name) // schedulers are listed before the module they use
		}
	}
	if len(names) == 0 {
		return
	}
	if out, err := exec.Command("modprobe", append([]string{"-r"}, names...)...).CombinedOutput(); err != nil {
		t.Fatalf("removing %v: %v: %s", names, err, out)
	}
}

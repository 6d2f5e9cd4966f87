package guest

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/lab"
)

// checkerMIB is the half of KEEPALIVED-MIB that has virtual and real servers.
const checkerMIB = ".1.3.6.1.4.1.9586.100.5.3"

// newer matches the columns that keepalived added in 2.3.
var newer = regexp.MustCompile(`^\.1\.3\.6\.1\.4\.1\.9586\.100\.5\.3\.(3\.1\.7[2-8]|4\.1\.(5[6-9]|6[0-3]))\.`)

// alive matches the number of real servers that are up when a trap is sent.
var alive = regexp.MustCompile(`(3\.3\.1\.21 = Gauge32:) \d+`)

func (f *farm) snmp(h *lab.Host, command, community string, args ...string) string {
	f.t.Helper()
	return f.run(h, append([]string{command, "-m", "", "-v2c", "-c", community, "-On", "-r", "3", "-t", "5", "127.0.0.1"}, args...)...)
}

// Compares every object of virtual and real servers, a write of a weight, and the trap for a server
// that goes down.
func TestServersBySNMPEqualKeepalived(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("testdata/dump.conf")
	if err != nil {
		t.Fatal(err)
	}
	conf := edit(t, string(text), "    router_id LB\n", "    router_id LB\n    enable_snmp_checker\n    enable_traps\n    snmp_socket unix:/run/agentx\n",
		"    virtualhost vs.example\n", "    virtualhost vs.example\n    snmp_name service\n",
		"        virtualhost rs.example\n", "        virtualhost rs.example\n        snmp_name server\n")
	f := newFarm(t)
	h, err := f.Host(deadline(t), "director", lab.HostOptions{
		Interfaces: []lab.Iface{port("eth0", outside+" 10.1.0.1/24"), port("eth1", inside+" 10.2.0.1/24")}, PrivateTmp: true,
	})
	if err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{
		"/etc/load": "4\n", "/etc/broken": "1\n",
		"/run/snmpd.conf": "rocommunity public\nrwcommunity private\nmaster agentx\nagentXSocket /run/agentx\ndontLogTCPWrappersConnects yes\ntrap2sink 127.0.0.1:1162 public\n",
		"/run/trapd.conf": "disableAuthorization yes\nformat2 TRAP %v\\n\n",
	} {
		if err := h.WriteFile(name, 0o644, []byte(text)); err != nil {
			t.Fatal(err)
		}
	}
	start := func(argv ...string) *lab.Proc {
		proc, err := h.Start(lab.Cmd{Argv: argv})
		if err != nil {
			t.Fatal(err)
		}
		f.says(proc, "NET-SNMP version")
		return proc
	}
	traps := start("snmptrapd", "-m", "", "-f", "-X", "-Lo", "-On", "-C", "-c", "/run/trapd.conf", "udp:127.0.0.1:1162")
	start("snmpd", "-m", "", "-f", "-Lo", "-C", "-c", "/run/snmpd.conf", "-I", "-smux", "udp:127.0.0.1:161")
	f.asKeepalived(func(f *farm, p program, tape *tape) {
		before := len(traps.Output())
		proc := f.start(p, h, conf)
		f.says(proc, "Activating BFD healthchecker|Startup complete config")
		f.checkData(h, proc, func(text string) bool {
			return strings.Contains(text, "------< Checker track BFDs >------") && !strings.Contains(text, "Has run = no")
		})
		var walk []string
		f.eventually("a walk", func() bool {
			walk = strings.Split(f.snmp(h, "snmpbulkwalk", "public", checkerMIB), "\n")
			return len(walk) > 100
		}, func() string { return strings.Join(walk, "\n") })
		walk = slices.DeleteFunc(walk, newer.MatchString)
		*tape = append(*tape, strings.Join(walk, "\n"))
		f.snmp(h, "snmpset", "private", checkerMIB+".4.1.7.1.2", "i", "9")
		f.eventually("the weight", func() bool { list, _ := f.rules(h); return strings.Contains(list, "  9") }, func() string { return f.run(h, "ipvsadm", "-Ln") })
		f.stop(proc)
		// Checks finish in any order, so the number of live servers in a trap varies.
		var received []string
		for line := range strings.SplitSeq(traps.Output()[before:], "\n") {
			if _, trap, ok := strings.Cut(line, "OID: "+checkerMIB); ok {
				received = append(received, alive.ReplaceAllString(trap, "$1 N"))
			}
		}
		slices.Sort(received)
		*tape = append(*tape, received...)
	})
}

package e2e

import (
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/keepmesh/keepmesh/lab"
)

// Compares the interfaces and static objects in the dumps, and the parent process's whole dump.
func TestInterfaceAndParentDumpsMatchKeepalived(t *testing.T) {
	t.Parallel()
	lab.Require(t, lab.Netns, lab.Root, lab.Keepalived)
	shown := regexp.MustCompile(`debounce|NIC |promote|rp_filter|Static|track_group|Tracking|encap|proto 18|lookup|no_track|VRRP member`)
	seen := map[string][2]string{}
	for _, program := range []string{"keepalived", "keepmesh"} {
		w := newWorld(t, "lan", "other")
		a := w.twoPorts(1)
		w.write(a, "/etc/keepalived/life.sh", 0o755, "#!/bin/sh\n")
		p := programs[program](w, a, `
global_defs {
    router_id here
    script_user root
    startup_script /etc/keepalived/life.sh
    startup_script_timeout 7
    shutdown_script "/etc/keepalived/life.sh 'two words'"
    vrrp_garp_lower_prio_repeat 3
}
interface_up_down_delays {
    eth0 0.1 0.15
}
linkbeat_interfaces {
    eth1 ETHTOOL
}
track_group G {
    group {
        VI_1
    }
}
static_ipaddress {
    10.8.0.77/24 dev eth1 track_group G
}
static_routes {
    172.20.0.0/16 via 10.8.0.254 dev eth1 no_track
}
static_rules {
    from 10.8.0.77 iif eth1 table 99 priority 99 track_group G
}
`+quick("VI_1", 51, 100, "promote_secondaries\n    virtual_routes {\n        10.77.0.0/16 encap ip id 5 dst 10.9.0.3 dev eth1\n"+
			"        10.78.0.0/16 nexthop via 10.9.0.3 dev eth0 weight 1 nexthop via 10.9.0.4 dev eth0\n"+
			"        10.79.0.0/16 via 10.9.0.3 dev eth0 rtt 100ms rttvar 50\n    }\n    virtual_rules {\n"+
			"        from all table 98 priority 901\n        to 10.1.1.1 table 98\n        l3mdev priority 900\n    }", "10.9.0.100/24"))
		w.holds(pairVIP, "n1")
		w.readyToDump(a, program, "VI_1")
		w.run(a, "rm", "-f", "/tmp/keepalived.data", "/tmp/keepalived_parent.data") // left by another run
		w.signal(p, sigUSR1)
		parent := w.text(a, "/tmp/keepalived_parent.data", `umask`)
		var lines []string
		for line := range strings.Lines(w.text(a, "/tmp/keepalived.data", `(?s)Interfaces >.*eth1.*weight`)) {
			if shown.MatchString(line) {
				lines = append(lines, line)
			}
		}
		seen[program] = [2]string{parent, strings.Join(lines, "")}
		w.stop(p)
	}
	if d := cmp.Diff(seen["keepalived"], seen["keepmesh"]); d != "" {
		t.Errorf("(-keepalived +keepmesh):\n%s", d)
	}
	if got := seen["keepmesh"][1]; !strings.Contains(got, "Down debounce timer = 100000us") || !strings.Contains(got, "Static Track Group = G") {
		t.Errorf("only these interface lines were compared:\n%s", got)
	}
}

// The dump lists each address with the interface that carries it, and each virtual interface with
// its type.
func TestDumpsNameVirtualInterfacesAsKeepalived(t *testing.T) {
	t.Parallel()
	lab.Require(t, lab.Netns, lab.Root, lab.Keepalived)
	shown := regexp.MustCompile(`VMAC type|created by|10\.9\.0\.1\d\d/24|fd00::5`)
	seen := map[string]string{}
	for _, program := range []string{"keepalived", "keepmesh"} {
		w := newWorld(t)
		a := w.hostWith("n1", lab.HostOptions{Interfaces: []lab.Iface{{Name: "eth0", Addr: mustPrefix("10.9.0.1/24")}}, PrivateTmp: true})
		p := programs[program](w, a,
			quick("VI_1", 51, 100, "use_vmac\n    virtual_ipaddress_excluded {\n        fd00::5/64 use_vmac\n    }", "10.9.0.100/24", "10.9.0.101/24 use_vmac")+
				quick("VI_2", 52, 100, "", "10.9.0.110/24 use_vmac", "10.9.0.111/24"))
		w.holds(pairVIP, "n1")
		w.holds("10.9.0.111", "n1")
		w.readyToDump(a, program, "VI_2")
		w.signal(p, sigUSR1)
		var lines strings.Builder
		for line := range strings.Lines(w.text(a, "/tmp/keepalived.data", `(?s)Interfaces >(.*created by keepalived){3}`)) {
			if shown.MatchString(line) {
				lines.WriteString(line)
			}
		}
		seen[program] = lines.String()
		w.stop(p)
	}
	if d := cmp.Diff(seen["keepalived"], seen["keepmesh"]); d != "" {
		t.Errorf("(-keepalived +keepmesh):\n%s", d)
	}
	if strings.Count(seen["keepmesh"], "\n") < 8 {
		t.Errorf("only this was compared:\n%s", seen["keepmesh"])
	}
}

// A dump is also written if the signal goes directly to the vrrp process, found by its own pid
// file.
func TestSignalToTheVRRPProcessWritesADump(t *testing.T) {
	t.Parallel()
	lab.Require(t, lab.Netns, lab.Root, lab.Keepalived)
	for _, program := range []string{"keepalived", "keepmesh"} {
		w := newWorld(t)
		a := w.hostWith("n1", lab.HostOptions{Interfaces: []lab.Iface{{Name: "eth0", Addr: mustPrefix("10.9.0.1/24")}}, PrivateTmp: true})
		p := programs[program](w, a, quick("VI_1", 51, 100, "", "10.9.0.100/24"))
		w.holds(pairVIP, "n1")
		w.readyToDump(a, program, "VI_1")
		for signal, file := range map[string]string{"USR1": "data", "USR2": "stats", "36": "json"} {
			w.run(a, "sh", "-c", "kill -"+signal+" $(cat /run/keepalived/vrrp.pid)")
			w.text(a, "/tmp/keepalived."+file, "VI_1")
		}
		w.stop(p)
	}
}

// readyToDump waits until the control process of keepmesh reports an instance as MASTER. That
// process writes the dumps, and an address can precede its startup.
func (w *world) readyToDump(h *lab.Host, program, instance string) {
	w.t.Helper()
	if program == "keepmesh" {
		w.inState(h, instance, "MASTER")
	}
}

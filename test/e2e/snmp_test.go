package e2e

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/lab"
)

// The roots of the MIBs that keepalived serves.
const (
	keepalivedMIB = ".1.3.6.1.4.1.9586.100.5"
	vrrpMIB       = ".1.3.6.1.2.1.68"
	vrrpv3MIB     = ".1.3.6.1.2.1.207"
)

// master is a host with snmpd as master agent, and snmptrapd.
type master struct {
	*world
	h     *lab.Host
	traps *lab.Proc
	agent *lab.Proc
}

const snmpdConf = `rocommunity public
rwcommunity private
master agentx
dontLogTCPWrappersConnects yes
agentXSocket /run/agentx
trap2sink 127.0.0.1:1162 public
`

func newMaster(t *testing.T) *master {
	t.Helper()
	lab.Require(t, lab.Netns, lab.Root, lab.NetSNMP)
	w := newWorld(t)
	m := &master{world: w, h: w.hostWith("n1", lab.HostOptions{Interfaces: []lab.Iface{{Name: "eth0", Addr: mustPrefix("10.9.0.1/24")}}, PrivateTmp: true})}
	w.write(m.h, "/run/snmpd.conf", 0o644, snmpdConf)
	w.write(m.h, "/run/trapd.conf", 0o644, "disableAuthorization yes\nformat2 TRAP %v\\n\n")
	m.traps = m.start("snmptrapd", "-m", "", "-f", "-X", "-Lo", "-On", "-C", "-c", "/run/trapd.conf", "udp:127.0.0.1:1162")
	m.says(m.traps, `NET-SNMP version`)
	m.restart()
	return m
}

// start runs a daemon of net-snmp. Its default directory, /var/lib/snmp, would be the machine's.
func (m *master) start(argv ...string) *lab.Proc {
	m.t.Helper()
	p, err := m.h.Start(lab.Cmd{Argv: argv, Env: []string{"SNMP_PERSISTENT_DIR=/run/snmp"}})
	return m.started(m.h, p, err)
}

// restart starts snmpd, after stopping the running one.
func (m *master) restart() {
	m.t.Helper()
	if m.agent != nil {
		m.stop(m.agent)
	}
	m.agent = m.start("snmpd", "-m", "", "-f", "-Lo", "-C", "-c", "/run/snmpd.conf", "-I", "-smux", "udp:127.0.0.1:161")
	m.says(m.agent, `NET-SNMP version`)
}

func (m *master) walk(root string) []string {
	m.t.Helper()
	var out []string
	for line := range strings.Lines(m.run(m.h, "snmpbulkwalk", "-m", "", "-v2c", "-c", "public", "-On", "127.0.0.1", root).Stdout) {
		out = append(out, strings.TrimSpace(line))
	}
	return out
}

// serves waits until a subagent answers for an object.
func (m *master) serves(object, expr string) {
	m.t.Helper()
	re, last := regexp.MustCompile(expr), ""
	m.eventually(object+" to be "+expr, func() bool {
		_, last = m.code(m.h, "snmpget", "-m", "", "-v2c", "-c", "public", "-On", "127.0.0.1", object)
		return re.MatchString(last)
	}, func() string { return last })
}

// snmpConf has each kind of object that a host without IPVS can have.
const snmpConf = `global_defs {
    router_id lb1
    enable_snmp_vrrp
    enable_snmp_rfc
    enable_snmp_checker
    enable_traps
    snmp_socket unix:/run/agentx
    notification_email {
        one@example.com
        two@example.com
    }
    notification_email_from from@example.com
    smtp_server 127.0.0.1
    smtp_connect_timeout 7
    script_user root
    vrrp_garp_master_delay 0
}
vrrp_script chk {
    script "/bin/true x"
    interval 2
    weight 5
    rise 2
}
track_file file {
    file /run/level
    weight 2
}
vrrp_track_process none {
    process no-such-program with words
    weight 3
}
static_ipaddress {
    10.9.0.77/24 dev eth0
}
static_routes {
    10.51.0.0/16 via 10.9.0.1 dev eth0
}
vrrp_sync_group G {
    group {
        VI
        V6
    }
    notify_master "/bin/true g"
}
vrrp_instance VI {
    state BACKUP
    interface eth0
    virtual_router_id 51
    priority 100
    advert_int 1
    authentication {
        auth_type PASS
        auth_pass secret
    }
    virtual_ipaddress {
        10.9.0.100/24
        10.9.0.101/32 label eth0:1
    }
    virtual_ipaddress_excluded {
        10.9.0.102/24 brd 10.9.0.255
    }
    virtual_routes {
        10.50.0.0/16 via 10.9.0.1 dev eth0 metric 5 mtu lock 1400 advmss 1300 hoplimit 9 rtt 300ms
        blackhole 10.52.0.0/16
        10.53.0.0/16 nexthop via 10.9.0.2 dev eth0 weight 3 nexthop via 10.9.0.3 dev eth0
    }
    virtual_rules {
        from 10.9.0.100 table 100 priority 77
        to 10.9.9.0/24 iif eth0 fwmark 5/7 goto 900 priority 78
    }
    notify "/bin/true 'two words'"
}
vrrp_instance V6 {
    state BACKUP
    interface eth0
    virtual_router_id 52
    version 3
    priority 100
    advert_int 0.5
    virtual_ipaddress {
        fe80::77/64
        fd99::100/64
    }
}
vrrp_instance V3 {
    state BACKUP
    interface eth0
    virtual_router_id 53
    version 3
    priority 90
    advert_int 0.4
    nopreempt
    track_script {
        chk
    }
    track_file {
        file weight 1
    }
    track_process {
        none
    }
    virtual_ipaddress {
        10.9.0.110/24
    }
}
`

// newerObjects are not in keepalived 2.2.7, but in its later releases.
var newerObjects = regexp.MustCompile(`^\` + keepalivedMIB + `\.(1\.12|2\.3\.1\.36|2\.9\.1\.1[012])\.`)

// times matches time ticks, which advance between two walks.
var times = regexp.MustCompile(`Timeticks: \(\d+\) \S+`)

func comparable(lines []string) []string {
	out := slices.DeleteFunc(slices.Clone(lines), newerObjects.MatchString)
	for n := range out {
		out[n] = times.ReplaceAllString(out[n], "Timeticks")
	}
	return out
}

// Compares every object of the three MIBs, at rest and in FAULT, and every trap.
func TestSNMPEqualsKeepalived(t *testing.T) {
	t.Parallel()
	seen := map[string]map[string][]string{}
	for _, program := range []string{"keepalived", "keepmesh"} {
		m := newMaster(t)
		m.write(m.h, "/run/level", 0o644, "3\n")
		p := programs[program](m.world, m.h, snmpConf)
		of := map[string][]string{}
		seen[program] = of
		m.serves(keepalivedMIB+".2.3.1.4.1", `INTEGER: 2\b`)
		m.serves(keepalivedMIB+".2.3.1.4.3", `INTEGER: 2\b`)
		m.serves(keepalivedMIB+".2.9.1.6.1", `INTEGER: 3\b`)
		m.serves(keepalivedMIB+".2.6.1.10.1.3", `INTEGER: 1\b`)
		of["keepalived"], of["version 2"], of["version 3"] = m.walk(keepalivedMIB), m.walk(vrrpMIB), m.walk(vrrpv3MIB)
		m.run(m.h, "ip", "link", "set", "eth0", "down")
		m.serves(keepalivedMIB+".2.1.1.3.1", `INTEGER: 3\b`)
		m.serves(keepalivedMIB+".2.3.1.4.3", `INTEGER: 3\b`)
		of["in FAULT"] = m.walk(keepalivedMIB + ".2.3")
		m.stop(p)
		m.says(m.traps, `(?s)9586\.100\.5\.2\.1\.1\.3 = INTEGER: 5`)
		for _, line := range regexp.MustCompile(`(?m)^TRAP \S+ = Timeticks\S* \S+ \S+\s+(.*9586\.100.*|.*\.1\.2\.1\.(?:68|207).*)$`).FindAllStringSubmatch(m.traps.Output(), -1) {
			of["traps"] = append(of["traps"], line[1])
		}
	}
	for part, want := range seen["keepalived"] {
		if d := cmp.Diff(comparable(want), comparable(seen["keepmesh"][part])); d != "" {
			t.Errorf("%s (-keepalived +keepmesh):\n%s", part, d)
		}
	}
	if n, traps := len(seen["keepmesh"]["keepalived"]), len(seen["keepmesh"]["traps"]); n < 250 || traps < 15 {
		t.Errorf("only %d objects and %d traps were compared", n, traps)
	}
}

// received matches the counters of received adverts, which keep rising.
var received = regexp.MustCompile(`(?m)^(\.1\.3\.6\.1\.2\.1\.(?:68\.2\.4\.1\.2|207\.1\.2\.5\.1\.3)\.\S+ = \w+:) \d+`)

// The objects match after a failover, a failback and a reload. A restart of snmpd changes none.
func TestSNMPEqualsKeepalivedAfterChanges(t *testing.T) {
	t.Parallel()
	conf := func(priority int, more string) string {
		return "global_defs {\n    router_id lb\n    enable_snmp_vrrp\n    enable_snmp_rfc\n    snmp_socket unix:/run/agentx\n}\n" +
			strings.Replace(strings.Replace(quick("V2", 51, priority, "", "10.9.0.100/24"), "version 3", "version 2", 1), "advert_int 0.1", "advert_int 1", 1) +
			quick("V3", 52, priority, "", "10.9.0.101/24") + more
	}
	const state = keepalivedMIB + ".2.3.1.4."
	seen := map[string]map[string][]string{}
	for _, program := range []string{"keepalived", "keepmesh"} {
		m := newMaster(t)
		other := m.host("n2", "eth0", "10.9.0.2/24")
		of := map[string][]string{}
		seen[program] = of
		look := func(when string, states string, instances ...string) {
			for _, n := range instances {
				m.serves(state+n, states)
			}
			for _, root := range []string{keepalivedMIB, vrrpMIB, vrrpv3MIB} {
				of[when] = append(of[when], m.walk(root)...)
			}
			for n, line := range of[when] {
				of[when][n] = received.ReplaceAllString(line, "$1 N")
			}
			if strings.HasPrefix(when, "after") { // keepalived forgets the previous master on reload
				of[when] = slices.DeleteFunc(of[when], func(line string) bool { return strings.HasPrefix(line, vrrpMIB+".1.3.1.7.") })
			}
		}
		p := programs[program](m.world, m.h, conf(100, ""))
		m.serves(state+"1", `INTEGER: 2\b`)
		m.serves(state+"2", `INTEGER: 2\b`)
		better := m.keepalived(other, conf(200, ""))
		var heard string // keepalived serves this object only in a walk
		m.eventually("V2 to know its master", func() bool {
			heard = strings.Join(m.walk(vrrpMIB+".1.3.1.7"), "\n")
			return strings.Contains(heard, " 10.9.0.2")
		}, func() string { return heard })
		look("another one is master", `INTEGER: 1\b`, "1", "2")
		m.stop(better)
		look("master again", `INTEGER: 2\b`, "1", "2")
		m.reload(m.h, p, conf(110, quick("New", 53, 90, "", "10.9.0.102/24")))
		look("after a reload", `INTEGER: 2\b`, "1", "2", "3")
		if program == "keepmesh" {
			m.restart()
			look("after a restart of snmpd", `INTEGER: 2\b`, "1", "2", "3")
			if d := cmp.Diff(comparable(of["after a reload"]), comparable(of["after a restart of snmpd"])); d != "" {
				t.Errorf("a restart of snmpd (-before +after):\n%s", d)
			}
		}
	}
	for when, want := range seen["keepalived"] {
		if d := cmp.Diff(comparable(want), comparable(seen["keepmesh"][when])); d != "" {
			t.Errorf("%s (-keepalived +keepmesh):\n%s", when, d)
		}
	}
}

// A neighbour with another password or another version triggers the RFCs' error traps.
func TestSNMPErrorTrapsEqualKeepalived(t *testing.T) {
	t.Parallel()
	conf := func(version int, password string) string {
		return fmt.Sprintf("vrrp_instance VI {\n    state BACKUP\n    interface eth0\n    virtual_router_id 51\n    version %d\n    priority 90\n    advert_int 1\n"+
			"    authentication {\n        auth_type PASS\n        auth_pass %s\n    }\n    virtual_ipaddress {\n        10.9.0.100/24\n    }\n}\n", version, password)
	}
	seen := map[string][]string{}
	for _, program := range []string{"keepalived", "keepmesh"} {
		m := newMaster(t)
		programs[program](m.world, m.h, "global_defs {\n    enable_snmp_rfcv2\n    enable_snmp_rfcv3\n    enable_traps\n    snmp_socket unix:/run/agentx\n}\n"+conf(2, "right"))
		m.serves(vrrpMIB+".1.1.0", "INTEGER: 2")
		for n, neighbour := range []string{conf(2, "wrong"), conf(3, "right")} {
			h := m.host(fmt.Sprintf("n%d", n+2), "eth0", fmt.Sprintf("10.9.0.%d/24", n+2))
			p := m.keepalived(h, neighbour)
			kind := []string{`\.68\.0\.2\b`, `\.207\.0\.2\b`}[n]
			trap := m.says(m.traps, `TRAP [^\n]*= OID: \S*`+kind+`\s+([^\n]+)`)
			seen[program] = append(seen[program], trap[1])
			m.stop(p)
		}
	}
	if d := cmp.Diff(seen["keepalived"], seen["keepmesh"]); d != "" {
		t.Errorf("(-keepalived +keepmesh):\n%s", d)
	}
}

// A write to a writable object lasts until the next reload. Other writes are refused with
// keepalived's errors.
func TestSNMPWritesPriorityAndPreemption(t *testing.T) {
	t.Parallel()
	priority, effective, preempt := keepalivedMIB+".2.3.1.7.1", keepalivedMIB+".2.3.1.8.1", keepalivedMIB+".2.3.1.13.1"
	answers := map[string][]string{}
	for _, program := range []string{"keepalived", "keepmesh"} {
		m := newMaster(t)
		p := programs[program](m.world, m.h, "global_defs {\n    enable_snmp_keepalived\n    snmp_socket unix:/run/agentx\n}\n"+quick("VI", 51, 100, "", "10.9.0.100/24")+quick("V2", 52, 255, "", "10.9.0.101/24"))
		m.serves(priority, `INTEGER: 100\b`)
		for _, x := range []struct {
			object, kind, value string
			taken               bool
		}{
			{priority, "i", "0", false}, {priority, "i", "256", false}, {priority, "u", "7", false}, {priority, "s", "7", false},
			{preempt, "i", "0", false}, {preempt, "i", "3", false},
			{effective, "i", "7", false}, {keepalivedMIB + ".2.3.1.7.9", "i", "7", false}, {keepalivedMIB + ".2.3.1.27.1", "i", "2", false}, {keepalivedMIB + ".2.3.1.28.1", "i", "2", false}, {keepalivedMIB + ".2.3.1.29.1", "i", "2", false},
			{priority, "i", "-256", false}, {preempt, "i", "-1", false},
			// The lowest eight bits count.
			{priority, "i", "263", true}, {preempt, "i", "-255", true}, {preempt, "i", "2", true},
		} {
			code, out := m.code(m.h, "snmpset", "-m", "", "-v2c", "-c", "private", "-On", "127.0.0.1", x.object, x.kind, x.value)
			answers[program] = append(answers[program], fmt.Sprintf("%s %s %s: %s", x.object, x.kind, x.value, out))
			if (code == 0) != x.taken {
				t.Errorf("%s: setting %s to %s: exit %d, %s", program, x.object, x.value, code, out)
			}
		}
		m.serves(effective, `INTEGER: 7\b`)
		m.serves(preempt, `INTEGER: 2\b`)
		// 255 does not make the node an address owner, so the advertised priority stays.
		for _, x := range [][3]string{{"-1", "255", "7"}, {"130", "130", "130"}} {
			m.run(m.h, "snmpset", "-m", "", "-v2c", "-c", "private", "-On", "127.0.0.1", priority, "i", x[0])
			m.serves(priority, "INTEGER: "+x[1]+`\b`)
			m.serves(effective, "INTEGER: "+x[2]+`\b`)
		}
		owner := keepalivedMIB + ".2.3.1.7.2"
		m.run(m.h, "snmpset", "-m", "", "-v2c", "-c", "private", "-On", "127.0.0.1", owner, "i", "130")
		m.serves(owner, `INTEGER: 130\b`)
		m.serves(keepalivedMIB+".2.3.1.8.2", `INTEGER: 130\b`)
		if program == "keepmesh" {
			m.reports(m.h, "VI", "to have priority 130", func(i *status.Instance) bool { return i.EffectivePriority == 130 })
		}
		m.signal(p, sigHUP)
		m.serves(priority, `INTEGER: 100\b`)
		m.serves(preempt, `INTEGER: 1\b`)
	}
	if d := cmp.Diff(answers["keepalived"], answers["keepmesh"]); d != "" {
		t.Errorf("(-keepalived +keepmesh):\n%s", d)
	}
}

// snmpd may start late, stop and return. It gets the trap for a takeover from before it started.
func TestSNMPOutlivesTheMasterAgent(t *testing.T) {
	t.Parallel()
	m := newMaster(t)
	m.stop(m.agent)
	m.agent = nil
	m.keepmesh(m.h, "global_defs {\n    enable_traps\n}\n"+quick("VI", 51, 100, "", "10.9.0.100/24"), "-x", "-A", "unix:/run/agentx")
	m.holds("10.9.0.100", "n1")
	m.restart()
	m.says(m.traps, `TRAP [^\n]*`+regexp.QuoteMeta(keepalivedMIB)+`\.2\.3\.1\.4 = INTEGER: 2\b`)
	name := keepalivedMIB + ".2.3.1.2.1"
	m.serves(name, `"VI"`)
	m.restart()
	m.serves(name, `"VI"`)
	m.holds("10.9.0.100", "n1")
}

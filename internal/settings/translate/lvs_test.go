package translate

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/keepmesh/keepmesh/checks"
	"github.com/keepmesh/keepmesh/checks/probe"
	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/lvs"
)

var addrs = cmpopts.EquateComparable(netip.Addr{}, netip.AddrPort{})

const servers = `
global_defs {
    lvs_timeouts tcp 100 udp 20
    lvs_flush
    lvs_flush_on_stop VS
    rs_init_notifies
    checker_log_all_failures
}
track_file load {
    file "/run/load"
    weight -2
}
bfd_instance near {
    neighbor_ip 192.0.2.2
}
virtual_server 10.0.0.1 80 {
    delay_loop 7
    retry 4
    lvs_sched wrr
    lvs_method NAT
    protocol TCP
    persistence_timeout 300
    persistence_granularity 255.255.255.0
    persistence_engine sip
    alpha
    omega
    quorum 3
    hysteresis 1
    virtualhost vs.example
    sorry_server 10.0.0.9 8080
    sorry_server_inhibit
    inhibit_on_failure
    real_server 10.0.0.2 {
        weight 5
        lthreshold 10
        uthreshold 20
        TCP_CHECK {
            connect_timeout 2
        }
        SSL_GET {
            enable_sni
            virtualhost check.example
            url {
                path /a
                digest 9b3a0c85a887a256d6939da88aabd8cd
                virtualhost url.example
            }
            url {
                path /b
                status_code 200-204 301
                regex "^up$"
            }
            delay_before_retry 1
            alpha false
        }
    }
    real_server 10.0.0.3 8080 {
        weight 1
        inhibit_on_failure false
        alpha false
        virtualhost rs.example
        HTTP_GET {
            url {
                path /
            }
            http_protocol 1.1
            connect_ip 10.0.0.33
            connect_port 81
            bindto 10.0.0.7
            fwmark 3
        }
        MISC_CHECK {
            misc_path "/bin/check x"
            misc_dynamic
        }
        FILE_CHECK {
            track_file load
        }
        BFD_CHECK {
            name near
        }
    }
}
`

func balancing(t *testing.T, text string, host Host) *Balancing {
	t.Helper()
	return LVS(load(t, text), host)
}

func TestVirtualServersAreTranslated(t *testing.T) {
	b := balancing(t, servers, Host{FileValue: func(path string) int {
		if path != "/run/load" {
			t.Errorf("the value of %s was asked for", path)
		}
		return 3
	}})
	if len(b.Notes) > 0 {
		t.Errorf("notes %q", b.Notes)
	}
	c := b.Config
	if c.Timeouts != (lvs.Timeouts{TCP: 100, UDP: 20}) || !c.Flush || c.FlushOnStop != lvs.FlushServices || !c.InitNotifies || c.Sync != nil {
		t.Errorf("globals %+v", c)
	}
	ip := netip.MustParseAddr
	ids := make([]string, len(b.Checks))
	for i := range b.Checks {
		ids[i] = b.Checks[i].ID
	}
	if len(ids) != 6 || len(slices.Compact(slices.Sorted(slices.Values(ids)))) != 6 {
		t.Fatalf("IDs %q", ids)
	}
	want := lvs.VirtualServer{
		ID: "10.0.0.1 80 TCP", Targets: []lvs.Target{{First: ip("10.0.0.1"), Port: 80}}, Protocol: lvs.TCP, Scheduler: "wrr",
		Engine: "sip", Persistence: 5 * time.Minute, Granularity: 0xffffff00, Quorum: 3, Hysteresis: 1, Omega: true,
		Sorry: &lvs.Sorry{Addr: ip("10.0.0.9"), Port: 8080, Inhibit: true},
		Reals: []lvs.Real{
			{Addr: ip("10.0.0.2"), Port: 80, Inhibit: true, Weight: 5, Lower: 10, Upper: 20, Checkers: []lvs.Checker{
				{ID: ids[0], Alpha: true}, {ID: ids[1]},
			}},
			{Addr: ip("10.0.0.3"), Port: 8080, Weight: 1, Checkers: []lvs.Checker{
				{ID: ids[2]}, {ID: ids[3]}, {ID: ids[4], Known: true, Weight: -6}, {ID: ids[5]},
			}},
		},
	}
	if d := cmp.Diff(want, c.VirtualServers[0], addrs); d != "" {
		t.Error(d)
	}
	if got := b.Virtual[0].Name + " " + b.Virtual[0].RealName(&c.VirtualServers[0].Reals[1]); got != "[10.0.0.1]:tcp:80 [10.0.0.3]:tcp:8080" {
		t.Errorf("names %s", got)
	}
}

func TestCheckersAreTranslated(t *testing.T) {
	b := balancing(t, servers, Host{})
	second := time.Second
	base := checks.Config{DelayLoop: 7 * second, DelayBeforeRetry: second, Warmup: 7 * second, Retry: 4, LogAll: true}
	with := func(kind checks.Kind, change func(*checks.Config)) checks.Config {
		c := base
		c.Kind = kind
		change(&c)
		return c
	}
	want := []checks.Config{
		with(checks.TCP, func(c *checks.Config) { c.Alpha = true }),
		with(checks.SSL, func(c *checks.Config) { c.Parts = 2 }),
		with(checks.HTTP, func(c *checks.Config) { c.Parts, c.DelayBeforeRetry = 1, 3*second }),
		with(checks.Misc, func(*checks.Config) {}),
		with(checks.File, func(*checks.Config) {}),
		with(checks.BFD, func(*checks.Config) {}),
	}
	if d := cmp.Diff(want, b.Checks, cmpopts.IgnoreFields(checks.Config{}, "ID", "Print")); d != "" {
		t.Error(d)
	}
	to := netip.MustParseAddrPort
	regex, err := probe.Compile("^up$", nil)
	if err != nil {
		t.Fatal(err)
	}
	ssl := b.Targets[1].(*probe.HTTP)
	if ssl.URLs[1].Regex == nil || regex == nil {
		t.Error("the regex is gone")
	}
	ssl.URLs[1].Regex = nil
	targets := []probe.Target{
		&probe.TCP{To: to("10.0.0.2:80"), Timeout: 2 * second},
		&probe.HTTP{To: to("10.0.0.2:80"), Timeout: 5 * second, TLS: &probe.TLS{SNI: true}, URLs: []probe.URL{
			{Path: "/a", Host: "url.example", ServerName: "url.example", Status: []probe.StatusRange{{First: 200, Last: 299}},
				Digest: []byte("\x9b\x3a\x0c\x85\xa8\x87\xa2\x56\xd6\x93\x9d\xa8\x8a\xab\xd8\xcd")},
			{Path: "/b", Host: "check.example", ServerName: "check.example", Status: []probe.StatusRange{{First: 200, Last: 204}, {First: 301, Last: 301}}},
		}},
		&probe.HTTP{To: to("10.0.0.33:81"), Timeout: 5 * second, Via: &probe.Via{Source: to("10.0.0.7:0"), Mark: 3}, Protocol: probe.HTTP11,
			URLs: []probe.URL{{Path: "/", Host: "rs.example", Status: []probe.StatusRange{{First: 200, Last: 299}}}}},
		&probe.Misc{Timeout: 7 * second, Dynamic: true},
		nil, nil,
	}
	if d := cmp.Diff(targets, b.Targets, addrs, cmpopts.IgnoreUnexported(probe.Pattern{})); d != "" {
		t.Error(d)
	}
	if d := cmp.Diff(CheckOwner{0, 1, 3}, b.Owners[5]); d != "" {
		t.Error(d)
	}
}

// A checker keeps its ID as long as its parameters stay the same, regardless of its position and its
// timing.
func TestCheckersKeepTheirIDs(t *testing.T) {
	ids := func(text string) map[checks.Kind]string {
		out := map[checks.Kind]string{}
		for _, c := range balancing(t, text, Host{}).Checks {
			out[c.Kind] = c.ID
		}
		return out
	}
	before := ids(servers)
	if d := cmp.Diff(before, ids(strings.NewReplacer("retry 4", "retry 5", "delay_loop 7", "delay_loop 8\n    warmup 1", "weight 5", "weight 6",
		"enable_sni", "", "http_protocol 1.1", "http_protocol 1.0", "virtualhost vs.example", "", "virtualhost rs.example", "").Replace(servers))); d != "" {
		t.Errorf("after changing times, weights and request options: %s", d)
	}
	after := ids(strings.NewReplacer("connect_timeout 2", "connect_timeout 3", "/bin/check x", "/bin/check y", "path /b", "path /c").Replace(servers))
	for kind, id := range before {
		if changed := kind == checks.TCP || kind == checks.Misc || kind == checks.SSL; (after[kind] != id) != changed {
			t.Errorf("%v: %s became %s", kind, id, after[kind])
		}
	}
	twice := strings.Replace(servers, "        TCP_CHECK {", "        TCP_CHECK {\n            connect_timeout 2\n        }\n        TCP_CHECK {", 1)
	b := balancing(t, twice, Host{})
	if b.Checks[0].ID == b.Checks[1].ID || b.Checks[0].ID != before[checks.TCP] {
		t.Errorf("two equal checkers have the IDs %s and %s", b.Checks[0].ID, b.Checks[1].ID)
	}
}

func TestServicesOfMarksAndGroups(t *testing.T) {
	b := balancing(t, `
virtual_server_group web {
    10.0.1.1 80
    10.0.1.8-10 81
    10.0.2.0/30 82
    fwmark 5
}
virtual_server_group six {
    2001:db8::10-12 80
    fwmark 6 inet6
}
virtual_server group web {
    lvs_sched rr
    lvs_method DR
    protocol TCP
    real_server 10.0.0.2 8080 {
    }
}
virtual_server group web {
    lvs_sched rr
    lvs_method DR
    protocol UDP
    real_server 10.0.0.2 8080 {
    }
}
virtual_server group six {
    lvs_sched rr
    lvs_method TUN type gue port 6080 remcsum
    protocol TCP
    real_server 10.0.0.2 80 {
        lvs_method TUN type gre csum
    }
    real_server 2001:db8::2 80 {
    }
}
virtual_server fwmark 7 {
    lvs_sched mh
    mh-port
    mh-fallback
    lvs_method DR
    ha_suspend
    persistence_timeout 60
    persistence_granularity 64
    real_server 2001:db8::2 80 {
        PING_CHECK {
        }
    }
}
virtual_server 10.0.0.1 53 {
    lvs_sched sh
    sh-port
    ops
    lvs_method DR
    protocol UDP
    ha_suspend
    sorry_server 10.0.0.9 99
    real_server 10.0.0.2 53 {
        UDP_CHECK {
            payload 0af
            require_reply 0XfXb
            min_reply_length 2
        }
        DNS_CHECK {
            type txt
            name example.org
        }
        SMTP_CHECK {
            helo_name me
            host {
                connect_ip 10.0.0.40
            }
            host {
                connect_port 2525
            }
        }
    }
}
`, Host{})
	if len(b.Notes) != 1 || !strings.Contains(b.Notes[0], "FWM 7: ha_suspend is ignored") {
		t.Errorf("notes %q", b.Notes)
	}
	ip := netip.MustParseAddr
	type service struct {
		name, id string
		targets  []lvs.Target
		reals    []netip.AddrPort
		forward  lvs.Forward // of the first real server
		flags    lvs.Flags
		mask     uint32
		suspend  bool
	}
	web := []lvs.Target{
		{First: ip("10.0.1.1"), Last: ip("10.0.1.1"), Port: 80}, {First: ip("10.0.1.8"), Last: ip("10.0.1.10"), Port: 81},
		{First: ip("10.0.2.0"), Last: ip("10.0.2.3"), Port: 82}, {FWMark: 5, Family: lvs.IPv4},
	}
	six := []lvs.Target{{First: ip("2001:db8::10"), Last: ip("2001:db8::12"), Port: 80}, {FWMark: 6, Family: lvs.IPv6}}
	at := func(list ...string) (out []netip.AddrPort) {
		for _, a := range list {
			out = append(out, netip.MustParseAddrPort(a))
		}
		return out
	}
	want := []service{
		{name: "[web]:0", id: "group web TCP", targets: web, reals: at("10.0.0.2:8080"), forward: lvs.Forward{Method: lvs.DR}},
		{name: "[web]:1", id: "group web UDP", targets: web, reals: at("10.0.0.2:8080"), forward: lvs.Forward{Method: lvs.DR}},
		{name: "[six]:0", id: "group six TCP", targets: six, reals: at("10.0.0.2:80", "[2001:db8::2]:80"),
			forward: lvs.Forward{Method: lvs.TUN, Tunnel: lvs.GRE, Checksum: lvs.WithChecksum}},
		{name: "FWM 7", id: "fwmark 7", targets: []lvs.Target{{FWMark: 7, Family: lvs.IPv6}}, reals: at("[2001:db8::2]:0"),
			forward: lvs.Forward{Method: lvs.DR}, flags: lvs.MHPort | lvs.MHFallback, mask: 64},
		{name: "[10.0.0.1]:udp:53", id: "10.0.0.1 53 UDP", targets: []lvs.Target{{First: ip("10.0.0.1"), Port: 53}}, reals: at("10.0.0.2:53"),
			forward: lvs.Forward{Method: lvs.DR}, flags: lvs.SHPort | lvs.OnePacket, suspend: true},
	}
	var got []service
	for i, v := range b.Config.VirtualServers {
		s := service{name: b.Virtual[i].Name, id: v.ID, targets: v.Targets, forward: v.Reals[0].Forward, flags: v.Flags, mask: v.Granularity, suspend: v.HASuspend}
		for j := range v.Reals {
			s.reals = append(s.reals, v.Reals[j].ID())
		}
		got = append(got, s)
	}
	if d := cmp.Diff(want, got, addrs, cmp.AllowUnexported(service{})); d != "" {
		t.Error(d)
	}
	if s := b.Config.VirtualServers[4].Sorry; s.Port != 53 {
		t.Errorf("the sorry server behind DR has port %d", s.Port)
	}
	five := 5 * time.Second
	conn := func(to string) probe.Conn { return probe.Conn{To: netip.MustParseAddrPort(to), Timeout: five} }
	targets := []probe.Target{
		&probe.Ping{Conn: conn("[2001:db8::2]:80")},
		&probe.UDP{Conn: conn("10.0.0.2:53"), Payload: []byte{0x0a, 0x0f}, RequireReply: true, Reply: []byte{0, 0xf0, 0x0b}, Mask: []byte{0x0f, 0x0f, 0}, MinLength: 2, MaxLength: 255},
		&probe.DNS{Conn: conn("10.0.0.2:53"), Type: 16, Name: "example.org"},
		&probe.SMTP{Conn: conn("10.0.0.40:53"), Helo: "me"}, &probe.SMTP{Conn: conn("10.0.0.2:2525"), Helo: "me"},
	}
	if d := cmp.Diff(targets, b.Targets, addrs); d != "" {
		t.Error(d)
	}
}

func TestSyncDaemonInBothForms(t *testing.T) {
	instance := "vrrp_instance VI_1 {\n interface eth0\n virtual_router_id 51\n %s virtual_ipaddress { 10.9.9.9 }\n}\n"
	for text, want := range map[string]*lvs.Sync{
		"global_defs {\n lvs_sync_daemon eth1\n}\n":        {Interface: "eth1"},
		"global_defs {\n lvs_sync_daemon eth1 VI_1\n}\n":   {Interface: "eth1", Instance: "VI_1", ID: 51},
		"global_defs {\n lvs_sync_daemon eth1 VI_1 9\n}\n": {Interface: "eth1", Instance: "VI_1", ID: 9},
		"global_defs {\n lvs_sync_daemon eth1 inst VI_1 id 7 maxlen 1400 port 9999 ttl 3 group 224.0.0.99\n}\n": {
			Interface: "eth1", Instance: "VI_1", ID: 7, MaxLen: 1400, Port: 9999, TTL: 3, Group: netip.MustParseAddr("224.0.0.99"),
		},
		"": nil,
	} {
		b := balancing(t, text+fmt.Sprintf(instance, ""), Host{})
		if d := cmp.Diff(want, b.Config.Sync, addrs); d != "" || len(b.Notes) > 0 {
			t.Errorf("%s: %s, notes %q", text, d, b.Notes)
		}
	}
	b := balancing(t, fmt.Sprintf(instance, "lvs_sync_daemon_interface eth2\n"), Host{})
	if d := cmp.Diff(&lvs.Sync{Interface: "eth2", Instance: "VI_1"}, b.Config.Sync, addrs); d != "" {
		t.Error(d)
	}
	b = balancing(t, "global_defs {\n lvs_sync_daemon eth1 NONE\n}\n", Host{})
	if b.Config.Sync != nil || len(b.Notes) != 1 {
		t.Errorf("without the instance: %+v, notes %q", b.Config.Sync, b.Notes)
	}
}

func TestAMiscCheckThatCannotRunIsLeftOut(t *testing.T) {
	why := errors.New("no such file")
	b := balancing(t, servers, Host{Script: func(m *config.MiscCheck) (probe.Script, error) {
		if m.Script.Line != "/bin/check x" {
			t.Errorf("the script is %q", m.Script.Line)
		}
		return nil, why
	}})
	if len(b.Notes) != 1 || !strings.Contains(b.Notes[0], why.Error()) {
		t.Errorf("notes %q", b.Notes)
	}
	for _, c := range b.Checks {
		if c.Kind == checks.Misc {
			t.Error("the checker is still there")
		}
	}
	if n := len(b.Config.VirtualServers[0].Reals[1].Checkers); n != 3 {
		t.Errorf("the real server has %d checkers", n)
	}
}

// As with keepalived, an alpha server waits for a success of every checker.
func TestAnAlphaMiscCheckThatCannotRunKeepsItsServerOut(t *testing.T) {
	b := balancing(t, `virtual_server 10.0.0.1 80 {
    lvs_sched rr
    lvs_method NAT
    protocol TCP
    alpha
    real_server 10.0.0.2 80 {
        MISC_CHECK {
            misc_path "/bin/check x"
        }
        MISC_CHECK {
            misc_path "/bin/check x"
        }
        TCP_CHECK {
        }
    }
    real_server 10.0.0.3 80 {
        alpha no
        MISC_CHECK {
            misc_path "/bin/check x"
        }
    }
}
`, Host{Script: func(*config.MiscCheck) (probe.Script, error) { return nil, errors.New("no such file") }})
	if len(b.Checks) != 1 || len(b.Config.VirtualServers[0].Reals[1].Checkers) != 0 {
		t.Fatalf("%d checkers run, those of the second server are %+v", len(b.Checks), b.Config.VirtualServers[0].Reals[1].Checkers)
	}
	p := lvs.New()
	plan, err := p.Prepare(b.Config)
	if err != nil {
		t.Fatal(err)
	}
	p.Commit(time.Now(), plan)
	p.Step(time.Now(), lvs.Start{})
	p.Step(time.Now(), lvs.CheckerChanged{ID: b.Checks[0].ID, Up: true})
	if reals := p.Status()[0].Reals; reals[0].Alive || !reals[1].Alive {
		t.Errorf("alive: %v with alpha, %v without", reals[0].Alive, reals[1].Alive)
	}
}

func TestFileResultSetsWeightOrFailure(t *testing.T) {
	add := func(n int32) checks.Weight { return checks.Weight{Mode: checks.WeightAdd, Value: n} }
	for _, c := range []struct {
		weight  int
		reverse bool
		value   int
		ok      bool
		want    checks.Weight
	}{
		{0, false, 0, true, checks.Weight{}}, {0, false, 3, false, checks.Weight{}},
		{0, true, 0, false, checks.Weight{}}, {0, true, -1, true, checks.Weight{}},
		{2, false, 3, true, add(6)}, {2, true, 3, true, add(-6)}, {-2, false, 3, true, add(-6)},
		{1, false, -1 << 31, false, checks.Weight{}}, {2, false, 1 << 31, true, add(1<<31 - 1)},
	} {
		r := FileResult(c.weight, c.reverse, c.value)
		if r.OK != c.ok || r.Weight != c.want {
			t.Errorf("weight %d reverse %t value %d: %+v", c.weight, c.reverse, c.value, r)
		}
	}
}

// A checker inherits unset values from its real server, and the real server from its virtual server.
func TestCheckerSettingsAreInherited(t *testing.T) {
	const times = "delay_loop %[1]d\n retry %[1]d\n delay_before_retry %[1]d\n warmup %[1]d\n connect_timeout %[1]d\n"
	at := func(n int) string { return fmt.Sprintf(times, n) }
	checker := func(name, body string) string { return name + " {\n" + body + "}\n" }
	b := balancing(t, "bfd_instance near {\n neighbor_ip 192.0.2.2\n}\nvirtual_server 10.0.0.1 80 {\n lvs_sched rr\n lvs_method NAT\n protocol TCP\n weight 9\n virtualhost vs\n alpha\n"+at(11)+
		"real_server 10.0.0.2 80 {\n virtualhost rs\n alpha false\n"+at(12)+
		checker("TCP_CHECK", at(13)+"alpha\n log_all_failures\n bindto 10.0.0.7\n bind_port 1024\n bind_if lo\n fwmark 4\n")+
		checker("SMTP_CHECK", checker("host", "bindto 10.0.0.8\n bind_port 1025\n bind_if lo\n fwmark 5\n"+at(14)+"alpha\n log_all_failures\n"))+
		checker("SSL_GET", "url {\n path /\n}\n")+
		checker("BFD_CHECK", "name near\n alpha\n")+"}\n"+
		"real_server 10.0.0.3 80 {\n"+checker("HTTP_GET", "nb_get_retry 7\n url {\n path /\n}\n")+"}\n}\n", Host{})
	type found struct {
		Loop, Again, Warmup, Connect time.Duration
		Retry                        int
		Alpha, LogAll                bool
		Host                         string
		Via                          probe.Via
	}
	var got []found
	for i, c := range b.Checks {
		f := found{Loop: c.DelayLoop, Again: c.DelayBeforeRetry, Warmup: c.Warmup, Retry: c.Retry, Alpha: c.Alpha, LogAll: c.LogAll}
		var conn *probe.Conn
		switch target := b.Targets[i].(type) {
		case *probe.TCP:
			conn = &target.Conn
		case *probe.HTTP:
			conn, f.Host = &target.Conn, target.URLs[0].Host
		case *probe.SMTP:
			conn = &target.Conn
		}
		if conn != nil {
			f.Connect = conn.Timeout
			if conn.Via != nil {
				f.Via = *conn.Via
			}
		}
		if c.Kind != checks.BFD {
			got = append(got, f)
		} else if !c.Alpha {
			t.Error("the BFD_CHECK is not alpha")
		}
	}
	all := func(n int) found {
		d := time.Duration(n) * time.Second
		return found{Loop: d, Again: d, Warmup: d, Connect: d, Retry: n}
	}
	want := []found{all(13), all(14), all(12), all(11)}
	source := netip.MustParseAddrPort
	want[0].Alpha, want[0].LogAll, want[0].Via = true, true, probe.Via{Source: source("10.0.0.7:1024"), Interface: "lo", Mark: 4}
	want[1].Alpha, want[1].LogAll, want[1].Via = true, true, probe.Via{Source: source("10.0.0.8:1025"), Interface: "lo", Mark: 5}
	want[2].Host = "rs"
	want[3].Alpha, want[3].Retry, want[3].Host = true, 7, "vs"
	if d := cmp.Diff(want, got, addrs); d != "" {
		t.Error(d)
	}
	if w := b.Config.VirtualServers[0].Reals[1].Weight; w != 9 {
		t.Errorf("the weight is %d", w)
	}
}

// Two real_server blocks that map to one kernel entry become one real server. The checks of the next
// server still belong to it.
func TestDuplicateRealServersAreMerged(t *testing.T) {
	b := balancing(t, "virtual_server fwmark 3 {\n lvs_sched rr\n lvs_method DR\n real_server 10.0.0.2 80 {\n }\n real_server 10.0.0.2 443 {\n }\n"+
		" real_server 10.0.0.3 80 {\n weight 5\n TCP_CHECK {\n }\n }\n}\n", Host{})
	v := b.Config.VirtualServers[0]
	if len(v.Reals) != 2 || v.Reals[1].Weight != 5 || len(b.Notes) != 1 || b.Owners[0] != (CheckOwner{0, 1, 0}) || b.Virtual[0].Model.RealServers[1].Weight != 5 {
		t.Errorf("%+v, notes %q, owners %v", v.Reals, b.Notes, b.Owners)
	}
	if to := b.Targets[0].(*probe.TCP).To.String(); to != "10.0.0.3:80" {
		t.Errorf("the check goes to %s", to)
	}
}

// Direct routing cannot change the port of the traffic, but a check uses the configured port.
func TestDirectRoutingKeepsTheCheckPort(t *testing.T) {
	b := balancing(t, "virtual_server 10.0.0.1 443 {\n lvs_sched rr\n lvs_method DR\n protocol TCP\n real_server 10.0.0.3 80 {\n TCP_CHECK {\n }\n }\n}\n", Host{})
	if port := b.Config.VirtualServers[0].Reals[0].Port; port != 443 {
		t.Errorf("the traffic goes to port %d", port)
	}
	if to := b.Targets[0].(*probe.TCP).To.String(); to != "10.0.0.3:80" {
		t.Errorf("the check goes to %s", to)
	}
}

// A range that is too large for the kernel's table disables only its own virtual server.
func TestAVirtualServerOfTooManyAddressesIsLeftOutAndNamed(t *testing.T) {
	const text = "virtual_server_group wide {\n  10.0.0.0/8 80\n}\n" +
		"virtual_server group wide {\n  protocol TCP\n  real_server 192.0.2.1 80 {\n  }\n}\n" +
		"virtual_server 10.0.0.1 81 {\n  protocol TCP\n  real_server 192.0.2.1 81 {\n  }\n}\n"
	got := LVS(load(t, text), Host{})
	if _, err := lvs.New().Prepare(got.Config); err != nil || len(got.Virtual) != 1 || len(got.Notes) != 1 || !strings.Contains(got.Notes[0], "larger than 65536") {
		t.Errorf("%d virtual servers, %v, notes %q", len(got.Virtual), err, got.Notes)
	}
	marked := LVS(load(t, text), Host{Mark: func(string, lvs.Protocol) uint32 { return 7 }})
	if len(marked.Virtual) != 2 || len(marked.Notes) != 0 {
		t.Errorf("under nftables_ipvs: %d virtual servers, notes %q", len(marked.Virtual), marked.Notes)
	}
}

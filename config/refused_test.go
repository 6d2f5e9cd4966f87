package config

import (
	"reflect"
	"strings"
	"testing"
	"time"
)

// After an invalid value, a setting has the same value as in a running keepalived 2.2.7.
func TestInvalidValuesFallBackAsInKeepalived(t *testing.T) {
	instance := func(lines string) string {
		return "vrrp_instance A {\n interface eth0\n virtual_router_id 3\n" + lines + "\n virtual_ipaddress {\n 10.0.0.1\n }\n}\n"
	}
	vips := func(lines string) string {
		return "vrrp_instance A {\n interface eth0\n virtual_router_id 3\n virtual_ipaddress {\n" + lines + "\n}\n}\n"
	}
	server := func(lines string) string {
		return "virtual_server 10.1.0.1 80 {\n lvs_sched rr\n protocol TCP\n" + lines + "\n real_server 10.1.0.2 80 {\n }\n}\n"
	}
	script := func(line string) string {
		return "vrrp_script S {\n script /bin/true\n" + line + "\n}\n" + instance("track_script {\n S\n}")
	}
	first := func(of func(*Instance) any) func(*Config) any {
		return func(c *Config) any { return of(c.Instances[0]) }
	}
	service := func(of func(*VirtualServer) any) func(*Config) any {
		return func(c *Config) any { return of(c.VirtualServers[0]) }
	}
	priority := first(func(i *Instance) any { return i.Priority })
	state := first(func(i *Instance) any { return i.State })
	addresses := first(func(i *Instance) any { return len(i.VIPs) })
	method := service(func(v *VirtualServer) any { return v.Forward })
	weight := first(func(i *Instance) any { return i.TrackScripts[0].Weight })
	for _, c := range []struct {
		text string
		got  func(*Config) any
		want any
	}{
		{instance("state MASTER\n priority 300"), priority, 100},
		{instance("priority 150\n priority x"), priority, 100},
		{instance("state BACKUP\n state MASTER"), state, Master},
		{instance("state MASTER\n state BACKUP"), state, Master},
		{instance("state MASTER\n state SLAVE"), state, Backup},
		{instance("garp_master_delay -1"), first(func(i *Instance) any { return i.GARP.MasterDelay }), 5 * time.Second},
		{instance("garp_master_delay 3s"), first(func(i *Instance) any { return i.GARP.MasterDelay }), 3 * time.Second},
		{instance("unicast_peer {\n 10.0.0.8 10.0.0.9\n 10.0.0.7 min_ttl\n}"), first(func(i *Instance) any { return len(i.UnicastPeers) }), 2},
		{instance("}\ninterface_up_down_delays {\n eth0\n}\nvrrp_instance B {"), func(c *Config) any { return len(c.UpDownDelays) }, 0},
		{instance("old_unicast_checksum x"), first(func(i *Instance) any { return i.OldUnicastChecksum }), ChecksumAuto},
		{script("weight -300"), weight, -300},
		{script("weight \" 7\""), weight, 7},
		{script("weight -20\u00a0"), weight, -20},
		{script("script \"/bin/true a \"b\" c\""), func(c *Config) any { return c.Scripts[0].Spec.Args }, []string{"/bin/true", "a", "b", "c"}},
		{script("script '/bin/true a b'"), func(c *Config) any { return c.Scripts[0].Spec.Args }, []string{"/bin/true", "a", "b"}},
		{instance("notify '/bin/true a' root"), first(func(i *Instance) any { return i.Notify.Any.User }), "root"},
		{instance("dont_track_primary\n track_interface {\n eth0\n eth1\n}"), first(func(i *Instance) any { return len(i.TrackInterfaces) }), 1},
		{instance("use_vmac\n promote_secondaries"), first(func(i *Instance) any { return i.PromoteSecondaries }), false},
		{"vrrp_track_process P {\n process sshd -D\n}\n", func(c *Config) any { return c.TrackProcesses[0].FullCommand }, true},
		{script("interval 5s"), func(c *Config) any { return c.Scripts[0].Interval }, 5 * time.Second},
		{instance("strict_mode on\n use_vmac 02:00:5e:00:01"), first(func(i *Instance) any { return i.VMAC.MAC }), ""},
		{strings.Replace(vips("fe80::1"), "3\n", "3\n strict_mode on\n version 2\n", 1), first(func(i *Instance) any { return i.Version }), 3},
		{vips("10.0.0.1\n10.0.0.2 dev"), addresses, 1},
		{vips("10.0.0.1\n10.0.0.2 dev eth0 dev eth1"), addresses, 1},
		{vips("fe80::1\nfe80::2 brd +"), addresses, 1},
		{vips("10.0.0.1\n10.0.0.2 peer x"), addresses, 2},
		{instance("virtual_routes {\n10.1.0.0/16 via fe80::1 dev eth0\n}"), first(func(i *Instance) any { return len(i.VirtualRoutes) }), 0},
		{instance("virtual_rules {\nfrom 10.0.0.1 table 7 fwmark x priority 9\n}"), first(func(i *Instance) any { return len(i.VirtualRules) }), 0},
		{"virtual_server_group G {\n 10.0.0.1 80x\n 10.0.0.2 80\n}\n", func(c *Config) any { return len(c.VirtualServerGroups[0].Entries) }, 1},
		{server("persistence_timeout 0"), service(func(v *VirtualServer) any { return v.Persistence }), time.Duration(0)},
		{server("lb_kind TUN type x"), method, Forward{Method: "TUN", Tunnel: "ipip"}},
		{server("lb_kind DR x"), method, Forward{Method: "DR"}},
		{"global_defs {\n max_auto_priority x\n}\n" + instance(""), func(c *Config) any { return c.Global.MaxAutoPriority }, 0},
		{"global_defs {\n lvs_flush_on_stop x\n}\n" + instance(""), func(c *Config) any { return c.Global.LVSFlushOnStop }, FlushOnStop(0)},
	} {
		cfg, _ := Load(bundleOf(c.text), bench())
		if got := c.got(cfg); !reflect.DeepEqual(got, c.want) {
			t.Errorf("got %v, want %v for\n%s", got, c.want, c.text)
		}
	}
}

// Nothing can refer to a block with an empty name, so it is reported.
func TestEmptyNamesAreReported(t *testing.T) {
	for _, k := range []string{"vrrp_script", "vrrp_track_process", "track_file", "bfd_instance", "virtual_server_group"} {
		_, problems := Load(bundleOf(k+" \"\" {\n}\n"), Options{})
		if len(problems) != 1 || problems[0].Severity != Error || problems[0].Message != "has an empty name, it is ignored" {
			t.Errorf("%s: %v", k, problems)
		}
	}
}

func TestUnspecifiedVirtualAddressGetsAWarning(t *testing.T) {
	const text = "vrrp_instance VI {\n interface eth0\n virtual_router_id 5\n virtual_ipaddress {\n 10.0.0.1\n 0.0.0.0 dev wan\n }\n}\n"
	cfg, problems := Load(bundleOf(text), Options{})
	if len(problems) != 1 || problems[0].Code != OursOnly || problems[0].Pos.Line != 6 {
		t.Errorf("got %v, want one warning for line 6", problems)
	}
	if got := len(cfg.Instances[0].VIPs); got != 2 {
		t.Errorf("the adverts would have %d addresses, want 2 as in keepalived's", got)
	}
}

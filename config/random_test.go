package config

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
)

// grammar maps each name to alternatives, of which one is picked at random. <NAME> expands to one
// alternative, and <NAME*3> to up to three.
var grammar = map[string][]string{
	"file":   {"<global*1><script*3><tracker*2><group*2><inst*4><static*1><vs*2><vsg*1>"},
	"global": {"global_defs {\n<gline*6>}\n"},
	"gline": {
		"    router_id <word>\n", "    vrrp_strict\n", "    vrrp_version <n23>\n", "    script_user root\n", "    enable_script_security\n",
		"    vrrp_garp_interval <sec>\n", "    vrrp_garp_master_refresh <num>\n", "    vrrp_mcast_group4 224.0.0.<num>\n", "    smtp_server <ip> <num>\n",
		"    notification_email {\n<mail*3>    }\n", "    notification_email_from <mailaddr>\n", "    dynamic_interfaces\n", "    vrrp_skip_check_adv_addr\n",
		"    lvs_sync_daemon <if> <iname> id <num>\n", "    vrrp_check_unicast_src\n", "    vrrp_min_garp\n", "    max_auto_priority\n", "    <junk>\n", "    default_interface <if>\n",
	},
	"mail":     {"        <mailaddr>\n"},
	"mailaddr": {"root@localhost", "a@b.c", "someone", "\"A B\" <a@b>"},
	"script":   {"vrrp_script <sname> {\n<sline*5>}\n"},
	"sline": {
		"    script \"<cmd>\"\n", "    script <cmd1>\n", "    interval <num>\n", "    weight <weight>\n", "    fall <num>\n", "    rise <num>\n", "    timeout <num>\n",
		"    user root\n", "    init_fail\n", "    <junk>\n", "    script \"<cmd>\"\n", "    script \"<cmd>\"\n",
	},
	"cmd":     {"/bin/true", "killall -0 haproxy", "/etc/keepalived/check.sh a b", "/usr/bin/env true", "pidof x"},
	"cmd1":    {"/bin/true", "/etc/keepalived/nothing.sh", "true"},
	"tracker": {"track_file <tname> {\n    file /tmp/x\n<twline*2>}\n", "vrrp_track_process <tname> {\n    process <word>\n<twline*2>}\n", "bfd_instance <tname> {\n    neighbor_ip <ip>\n<bline*2>}\n", "track_group <tname> {\n    group {\n        <iname>\n    }\n}\n"},
	"twline":  {"    weight <weight>\n", "    <junk>\n", "    weight <weight> reverse\n"},
	"bline":   {"    weight <weight>\n", "    min_rx <num>\n", "    source_ip <ip>\n", "    multiplier <num>\n", "    passive\n"},
	"group":   {"vrrp_sync_group <gname> {\n    group {\n<gmember*3>    }\n<grline*3>}\n"},
	"gmember": {"        <iname>\n"},
	"grline":  {"    smtp_alert\n", "    notify_master \"<cmd>\"\n", "    global_tracking\n", "    track_interface {\n        <if><tw>\n    }\n", "    track_script {\n        <sname><tw>\n    }\n", "    sync_group_tracking_weight\n"},
	"inst":    {"vrrp_instance <iname> {\n    interface <if>\n    virtual_router_id <vrid>\n<iline*7><vips>}\n", "vrrp_instance <iname> {\n<iline*5>    virtual_router_id <vrid>\n    interface <if>\n<vips>}\n", "vrrp_instance <iname> {\n    interface <if>\n    virtual_router_id <vrid>\n<vips><iline*6>}\n"},
	"vips":    {"    virtual_ipaddress {\n<vip*3>    }\n", "    virtual_ipaddress {\n<vip*3>    }\n", "    virtual_ipaddress {\n<vip*2>    }\n    virtual_ipaddress_excluded {\n<vip*3>    }\n", ""},
	"vip":     {"        <ip>\n", "        <ip>/24\n", "        <ip>/32 dev <if>\n", "        <ip>/24 brd + label <if>:1\n", "        <ip6>/64\n", "        <ip> <vword>\n"},
	"vword":   {"scope link", "scope foo", "no_track", "home", "dev", "label x", "peer <ip>", "track_group <tname>", "foo"},
	"iline": {
		"    state <state>\n", "    state <state>\n", "    priority <prio>\n", "    priority <prio>\n", "    advert_int <sec>\n", "    nopreempt\n", "    preempt_delay <num>\n", "    version <n23>\n",
		"    authentication {\n        auth_type <atype>\n        auth_pass <word>\n    }\n", "    unicast_src_ip <ip>\n", "    unicast_peer {\n        <ip>\n        <ip>\n    }\n",
		"    mcast_src_ip <ip>\n", "    track_interface {\n        <if><tw>\n        <if><tw>\n    }\n", "    track_script {\n        <sname><tw>\n        <sname><tw>\n    }\n",
		"    track_file {\n        tf<tw>\n    }\n", "    track_process {\n        tp<tw>\n    }\n", "    track_bfd {\n        tb<tw>\n    }\n", "    dont_track_primary\n", "    use_vmac\n", "    use_vmac <word>\n    vmac_xmit_base\n",
		"    native_ipv6\n", "    smtp_alert\n", "    garp_master_delay <num>\n", "    garp_lower_prio_repeat <num>\n", "    notify \"<cmd>\"\n", "    notify_master <cmd1> root\n", "    virtual_routes {\n<route*2>    }\n",
		"    virtual_rules {\n<rule*2>    }\n", "    strict_mode <bool>\n", "    accept\n", "    no_accept\n", "    <junk>\n", "    debug <num>\n", "    unicast_ttl <num>\n", "    check_unicast_src\n", "    track_src_ip\n", "    higher_prio_send_advert <bool>\n",
	},
	"tw":     {"", "", " weight <weight>", " weight <weight> reverse", " weight"},
	"route":  {"        <ip>/24 via <ip>\n", "        <ip>/24 dev <if>\n", "        default via <ip> dev <if>\n", "        blackhole <ip>/32\n", "        src <ip> to <ip>/24 via <ip> dev <if>\n", "        <ip>/24 via <ip> metric <num> table <num>\n", "        <ip>/24 <junk>\n"},
	"rule":   {"        from <ip>/24 table <num>\n", "        from <ip> to <ip> lookup main priority <num>\n", "        iif <if> table <num>\n", "        fwmark <num> table <num> pref <num>\n"},
	"static": {"static_ipaddress {\n    <ip>/24 dev <if>\n    <ip>\n}\n", "static_routes {\n<route*3>}\n", "static_rules {\n<rule*2>}\n"},
	"vsg":    {"virtual_server_group <gname> {\n    <ip> <num>\n    fwmark <num>\n}\n"},
	"vs": {
		"virtual_server <ip> <num> {\n<vline*6><rs*3>}\n", "virtual_server <ip> <num> {\n    lvs_sched rr\n    lvs_method <fwd>\n    protocol TCP\n<vline*4><rs*3>}\n", "virtual_server fwmark <num> {\n    lvs_sched rr\n    lvs_method <fwd>\n<rs*2>}\n",
		"virtual_server group <gname> {\n    lvs_sched rr\n    lvs_method NAT\n    protocol TCP\n<rs*2>}\n",
	},
	"vline": {
		"    delay_loop <sec>\n", "    lb_algo <sched>\n", "    lb_kind <fwd>\n", "    protocol <proto>\n", "    persistence_timeout <num>\n", "    ops\n", "    quorum <num>\n", "    hysteresis <num>\n", "    alpha\n", "    omega\n", "    sorry_server <ip> <num>\n",
		"    virtualhost <word>\n", "    <junk>\n", "    retry <num>\n", "    weight <num>\n", "    ha_suspend\n", "    quorum_up \"<cmd>\"\n", "    sh-port\n", "    inhibit_on_failure\n",
	},
	"rs": {"    real_server <ip> <num> {\n<rline*4>    }\n", "    real_server 10.0.7.1 80 {\n<rline*4>    }\n", "    real_server <ip6> 80 {\n    }\n"},
	"rline": {
		"        weight <num>\n", "        inhibit_on_failure\n", "        notify_down \"<cmd>\"\n", "        lvs_method <fwd>\n", "        uthreshold <num>\n", "        TCP_CHECK {\n<cline*4>        }\n", "        HTTP_GET {\n            url {\n<uline*3>            }\n<cline*3>        }\n",
		"        MISC_CHECK {\n            misc_path \"<cmd>\"\n            misc_timeout <num>\n        }\n", "        SMTP_CHECK {\n<cline*3>            helo_name <word>\n        }\n", "        DNS_CHECK {\n            name <word>\n            type <dtype>\n<cline*2>        }\n",
		"        UDP_CHECK {\n<cline*2>        }\n", "        PING_CHECK {\n<cline*2>        }\n", "        <junk>\n", "        SSL_GET {\n            url {\n                path /\n                status_code <num>\n            }\n            enable_sni\n        }\n", "        FILE_CHECK {\n            track_file tf\n        }\n", "        BFD_CHECK {\n            name tb\n        }\n",
	},
	"cline": {"            connect_timeout <sec>\n", "            connect_port <num>\n", "            retry <num>\n", "            delay_before_retry <sec>\n", "            bindto <ip>\n", "            connect_ip <ip>\n", "            warmup <sec>\n", "            nb_get_retry <num>\n", "            fwmark <num>\n", "            alpha\n", "            <junk>\n"},
	"uline": {"                path /\n", "                path /x\n", "                status_code 200\n", "                status_code <num>-<num>\n", "                digest 640205b7b0fc66c1ea91c463fac6334d\n", "                digest x\n", "                virtualhost <word>\n"},
	"dtype": {"A", "SOA", "mx", "FOO"}, "sched": {"rr", "wlc", "sh", "mh", "foo"}, "fwd": {"NAT", "DR", "TUN", "nat", "TUN type gre"}, "proto": {"TCP", "UDP", "tcp", "SCTP", "ICMP"},
	"junk": {"foo", "foo bar", "interface", "priority 100", "weight", "state MASTER", "router_id x", "delay_loop 3"},
	"word": {"abc", "LVS_1", "a.b.c", "x1", "\"a b\"", "0123456789abcdef"}, "bool": {"on", "off", "true", "maybe", ""}, "n23": {"2", "3", "4"},
	"num": {"0", "1", "2", "3", "50", "80", "100", "255", "300", "65536"}, "sec": {"0", "1", "3", "0.5", "1.5", "10", "300"}, "prio": {"100", "99", "255", "0", "254", "256", "1"}, "weight": {"0", "2", "-2", "10", "-20", "253", "254", "300"},
	"vrid": {"51", "52", "1", "255", "10", "11", "12", "13"}, "state": {"MASTER", "BACKUP", "BACKUP", "Master"}, "atype": {"PASS", "AH", "pass"},
	"ip": {"10.0.0.1", "10.0.0.2", "10.0.1.5", "192.168.1.10", "192.168.1.11", "172.16.3.4", "10.9.8.7"}, "ip6": {"2001:db8::1", "2001:db8::2", "fe80::5"}, "if": {"eth0", "eth0", "eth1", "ens33", "eth9"},
	"iname": {"VI_1", "VI_2", "VI_3"}, "sname": {"chk_a", "chk_b"}, "tname": {"tf", "tp", "tb", "tg"}, "gname": {"G1", "G2"},
}

func grow(r *rand.Rand, name string) string {
	text := grammar[name][r.IntN(len(grammar[name]))]
	var b strings.Builder
	for {
		before, rest, ok := strings.Cut(text, "<")
		b.WriteString(before)
		if !ok {
			return b.String()
		}
		word, after, _ := strings.Cut(rest, ">")
		word, most, many := strings.Cut(word, "*")
		if grammar[word] == nil { // a literal <
			b.WriteByte('<')
			text = rest
			continue
		}
		times := 1
		if n, err := strconv.Atoi(most); many && err == nil {
			times = r.IntN(n + 1)
		}
		for range times {
			b.WriteString(grow(r, word))
		}
		text = after
	}
}

// TestRandomConfigurationsAgreeWithKeepalived combines statements of all kinds at random, and
// compares verdicts and reported lines. KEEPMESH_RANDOM=N generates N configurations, starting at
// KEEPMESH_SEED.
func TestRandomConfigurationsAgreeWithKeepalived(t *testing.T) {
	count, seed := sampleSize(80), 0
	if n, err := strconv.Atoi(os.Getenv("KEEPMESH_RANDOM")); err == nil {
		count = n
	}
	if n, err := strconv.Atoi(os.Getenv("KEEPMESH_SEED")); err == nil {
		seed = n
	}
	dir := os.Getenv("KEEPMESH_KEEP")
	if dir == "" {
		dir = t.TempDir()
	}
	for i := seed; i < seed+count; i++ {
		text := grow(rand.New(rand.NewPCG(11, uint64(i))), "file")
		if err := os.WriteFile(filepath.Join(dir, fmt.Sprintf("random-%05d.conf", i)), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	compare(t, dir, nil)
}

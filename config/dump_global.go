package config

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"
)

func (d *dumper) root(g *Global) {
	d.put("net_namespace")
	if g.Has("net_namespace_ipvs") {
		d.line(joined("net_namespace_ipvs", g.NetNamespaceIPVS))
	}
	d.put("namespace_with_ipsets", "instance", "use_pid_dir", "linkbeat_use_polling", "child_wait_time")
}

// differs writes a boolean only if it differs from the inherited value. It is for keywords that
// keepalived 2.2.7 lacks or whose value it ignores.
func (d *dumper) differs(keyword string, on, inherited bool) {
	if on != inherited {
		d.set(keyword, truthText(on))
	}
}

func (d *dumper) global(g *Global) {
	d.open("global_defs")
	d.put("router_id", "process_names", "process_name", "vrrp_process_name", "checker_process_name", "bfd_process_name")
	if g.ScriptUser != "" {
		d.line(joined("script_user", g.ScriptUser, g.ScriptGroup))
	}
	d.some("enable_script_security", "use_symlink_paths", "set_supplementary_groups")

	d.put("notification_email_from")
	d.list("notification_email", each(g.NotificationEmail, quote))
	if s := g.SMTPServer; s != nil {
		d.set("smtp_server", fmt.Sprintf("%s %d", quote(s.Host), s.Port))
	}
	d.put("smtp_helo_name")
	if g.SMTPServer != nil || g.Has("smtp_connect_timeout") {
		d.set("smtp_connect_timeout", secsText(g.SMTPConnectTimeout))
	}
	d.some("smtp_alert", "smtp_alert_vrrp", "smtp_alert_checker", "no_email_faults", "no_checker_emails")

	d.put("startup_script", "startup_script_timeout", "shutdown_script", "shutdown_script_timeout", "notify_alarm",
		"notify_fifo", "notify_fifo_script", "vrrp_notify_fifo", "vrrp_notify_fifo_script", "lvs_notify_fifo", "lvs_notify_fifo_script",
		"vrrp_notify_priority_changes", "fifo_write_vrrp_states_on_reload")
	d.flag("rs_init_notifies", g.RSInitNotifies)
	d.flag("checker_log_all_failures", g.CheckerLogAllFailures)

	d.put("vrrp_mcast_group4", "vrrp_mcast_group6", "vrrp_version", "default_interface", "dynamic_interfaces", "disable_local_igmp")
	d.garp("vrrp_", &g.GARP, &GARP{LowerPrioDelay: g.GARP.MasterDelay, LowerPrioRepeat: g.GARP.MasterRepeat}, time.Second)
	d.some("vrrp_min_garp", // last, because it changes the settings above
		"vrrp_garp_interval", "vrrp_gna_interval", "vrrp_down_timer_adverts", "vrrp_startup_delay", "vrrp_delay_after_boot",
		"gate_on_stall", "gate_interfaces", "metrics_listen", "lost_address", "end_connections", "keep_connections", "spread_weight", "vrrp_strict", "vrrp_skip_check_adv_addr")
	d.put("vrrp_lower_prio_no_advert", "vrrp_higher_prio_send_advert")
	d.some("vrrp_owner_ignore_adverts")
	d.differs("v3_checksum_as_v2", g.V3ChecksumAsV2, false)
	d.put("vrrp_check_unicast_src", "log_unknown_vrids")
	d.changed("vmac_prefix")
	if g.VMACAddrPrefix != g.VMACPrefix {
		d.put("vmac_addr_prefix")
	}
	d.put("vrrp_rx_bufs_policy", "vrrp_rx_bufs_multiplier", "max_auto_priority", "min_auto_priority_delay")

	t := &g.IPTables
	if t.On {
		d.line(joined("vrrp_iptables", t.In, t.Out))
	}
	if t.NoSets || len(t.IPSets) > 0 {
		d.line(joined("vrrp_ipsets", rawLine(t.IPSets)))
	}
	d.put("nftables")
	d.changed("nftables_priority")
	d.put("nftables_counters", "nftables_ifindex")

	if t := g.LVSTimeouts; t != (LVSTimeouts{}) {
		d.line(joined("lvs_timeouts", with("tcp", t.TCP, 0), with("tcpfin", t.TCPFin, 0), with("udp", t.UDP, 0)))
	}
	d.put("lvs_flush", "lvs_flush_on_stop")
	if y := g.LVSSync; y != nil {
		inst := ""
		if y.Instance != "" {
			inst = "inst " + quote(y.Instance)
		}
		d.line(joined("lvs_sync_daemon", quote(y.Interface), inst, with("id", y.ID, -1), with("maxlen", y.MaxLen, 0),
			with("port", y.Port, 0), with("ttl", y.TTL, 0), with("group", y.Group, netip.Addr{})))
	}
	d.put("nftables_ipvs")
	d.changed("nftables_ipvs_priority", "nftables_ipvs_start_fwmark")

	for _, process := range []string{"vrrp", "checker", "bfd"} {
		d.some(process+"_priority", process+"_no_swap", process+"_rt_priority", process+"_cpu_affinity")
		d.changed(process + "_rlimit_rttime")
	}

	d.put("snmp_socket", "enable_traps", "enable_snmp_vrrp", "enable_snmp_rfcv2", "enable_snmp_rfcv3", "enable_snmp_checker")
	d.changed("snmp_vs_stats_update_interval")
	if g.SNMPRSInterval != g.SNMPVSInterval {
		d.some("snmp_rs_stats_update_interval")
	}
	d.put("enable_dbus")
	d.changed("dbus_service_name")
	d.put("dbus_no_interface_name")
	for _, name := range slices.Sorted(maps.Keys(g.RcvBufs)) {
		if n := g.RcvBufs[name]; strings.HasSuffix(name, "_force") {
			d.set(name, truthText(n != 0))
		} else {
			d.set(name, n)
		}
	}

	if g.Umask != nil {
		d.set("umask", fmt.Sprintf("0%o", *g.Umask))
	}
	d.put("random_seed")
	if g.ReloadCheckConfig {
		d.line(joined("reload_check_config", strings.Trim(quote(g.ReloadCheckLog), `"`)))
	}
	d.put("reload_time_file", "reload_repeat", "reload_file", "include_check", "config_save_dir", "tmp_config_directory", "data_use_instance")
	d.changed("json_version")
	d.put("iproute_usr_dir", "iproute_etc_dir", "state_dump_file", "stats_dump_file", "json_dump_file", "health_agreement", "check_sharding")
	d.close()
}

// objects writes what belongs to the host rather than to an instance.
func (d *dumper) objects(c *Config) {
	for _, g := range c.TrackGroups {
		d.open("track_group", quote(g.Name))
		d.list("group", each(g.Members, func(r Ref) string { return quote(r.Name) }))
		d.close()
	}
	d.list("static_ipaddress", each(c.StaticAddresses, func(a Address) string { return rawLine(a.Raw) }))
	d.list("static_routes", each(c.StaticRoutes, func(r Route) string { return rawLine(r.Raw) }))
	d.list("static_rules", each(c.StaticRules, func(r Rule) string { return rawLine(r.Raw) }))
	for _, g := range c.GARPGroups {
		d.open("garp_group")
		d.from.garp = g
		d.some("garp_interval", "gna_interval", "interface")
		d.list("interfaces", each(g.Interfaces, func(r Ref) string { return quote(r.Name) }))
		d.close()
	}
	d.list("linkbeat_interfaces", each(c.LinkBeat, func(l LinkBeat) string { return joined(quote(l.Interface), l.Method) }))
	d.list("interface_up_down_delays", each(c.UpDownDelays, func(u UpDownDelay) string {
		return joined(quote(u.Interface), secsText(u.Down), secsText(u.Up))
	}))
}

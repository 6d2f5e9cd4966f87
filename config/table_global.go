package config

import (
	"math"
	"net/netip"
	"slices"
	"time"
)

func globalKeywords() []Keyword {
	return section("global_defs", []Keyword{
		{Name: "process_names", does: "processes are named after their roles in ps", value: setTrue(func(d *decoder) *bool { return &d.cfg.Global.ProcessNames })},
		{Name: "process_name", Args: "NAME", does: "name of the process in ps", value: str(func(d *decoder) *string { return &d.cfg.Global.ProcessName })},
		{Name: "vrrp_process_name", Args: "NAME", value: str(func(d *decoder) *string { return &d.cfg.Global.VRRPProcessName })},
		{Name: "checker_process_name", Args: "NAME", does: "name of the process in ps", value: str(func(d *decoder) *string { return &d.cfg.Global.CheckerProcessName })},
		{Name: "lvs_process_name", Args: "NAME", does: "name of the process in ps", set: str(func(d *decoder) *string { return &d.cfg.Global.CheckerProcessName }).read},
		{Name: "bfd_process_name", Args: "NAME", Instead: "BFD runs in the vrrp process, which vrrp_process_name names", value: str(func(d *decoder) *string { return &d.cfg.Global.BFDProcessName })},
		{Name: "use_symlink_paths", Since: "2.3.0", Args: "[BOOL]", does: "scripts are called by the path as written, without resolving symbolic links", value: boolean(func(d *decoder) *bool { return &d.cfg.Global.UseSymlinkPaths })},
		{Name: "set_supplementary_groups", Since: "2.4.4", does: "scripts get all supplementary groups of their user", value: setTrue(func(d *decoder) *bool { return &d.cfg.Global.SupplementaryGroups })},
		{Name: "router_id", bare: "report", Args: "STRING", does: "name of this node in mails", value: str(func(d *decoder) *string { return &d.cfg.Global.RouterID })},
		{Name: "notification_email_from", bare: "report", Args: "ADDRESS (may be quoted with display name)", does: "sender of mails", value: str(func(d *decoder) *string { return &d.cfg.Global.NotificationEmailFrom })},
		{Name: "smtp_server", Args: "HOST [PORT]", does: "relay that takes the mails", exact: true, set: withValue(smtpServer)},
		{Name: "smtp_helo_name", bare: "quiet", Args: "STRING", does: "name sent in HELO", value: str(func(d *decoder) *string { return &d.cfg.Global.SMTPHelo })},
		{Name: "smtp_connect_timeout", Args: "SECS 1..UINT_MAX/1e6", does: "SMTP timeout", set: withValue(smtpTimeout)},
		{Name: "notification_email", Args: "{ addresses }", does: "recipients of mails", lines: emailLine, done: notEmpty("notification_email", "no mail will be sent")},
		{Name: "smtp_alert", Args: "[BOOL]", does: "default for mails about instances and servers", value: optBool(func(d *decoder) **bool { return &d.cfg.Global.SMTPAlert })},
		{Name: "startup_script", bare: "report", Args: "SCRIPT [USER [:][GROUP]]", does: "script that runs first at startup, or last at shutdown", value: script(func(d *decoder) **ScriptSpec { return &d.cfg.Global.StartupScript })},
		{Name: "startup_script_timeout", bare: "report", Args: "SECS 1-1000", does: "timeout of that script", value: wholeSecs(1, 1000, func(d *decoder) *time.Duration { return &d.cfg.Global.StartupTimeout })},
		{Name: "shutdown_script", bare: "report", Args: "SCRIPT [USER [:][GROUP]]", does: "script that runs first at startup, or last at shutdown", value: script(func(d *decoder) **ScriptSpec { return &d.cfg.Global.ShutdownScript })},
		{Name: "shutdown_script_timeout", bare: "report", Args: "SECS 1-1000", does: "timeout of that script", value: wholeSecs(1, 1000, func(d *decoder) *time.Duration { return &d.cfg.Global.ShutdownTimeout })},
		{Name: "max_auto_priority", Args: "[-1..99]", does: "highest real-time priority that a delayed process may raise itself to; 0 disables this", value: optional(func(d *decoder) *int { return &d.cfg.Global.MaxAutoPriority }, valueText, maxAutoPriority)},
		{Name: "min_auto_priority_delay", bare: "report", Args: "USECS 1-10000000", does: "delay after which a process raises its priority", value: num(1, 10000000, func(d *decoder) *uint { return &d.cfg.Global.MinAutoPriorityDelay })},
		{Name: "smtp_alert_vrrp", Args: "[BOOL]", does: "default for mails about instances", value: optBool(func(d *decoder) **bool { return &d.cfg.Global.SMTPAlertVRRP })},
		{Name: "smtp_alert_checker", Args: "[BOOL]", does: "default for mails about servers", value: optBool(func(d *decoder) **bool { return &d.cfg.Global.SMTPAlertChecker })},
		{Name: "checker_log_all_failures", Args: "[BOOL]", does: "each failed attempt of a check is logged, not only the last", value: boolean(func(d *decoder) *bool { return &d.cfg.Global.CheckerLogAllFailures })},
		{Name: "dynamic_interfaces", Args: "[allow_if_changes]", does: "instances may name interfaces that do not exist yet", value: dynamicInterfaces()},
		{Name: "no_email_faults", does: "no mails about FAULT", value: setTrue(func(d *decoder) *bool { return &d.cfg.Global.NoEmailFaults })},
		{Name: "default_interface", bare: "report", Args: "IFNAME", does: "default interface of static addresses and routes", value: str(func(d *decoder) *string { return &d.cfg.Global.DefaultInterface })},
		{Name: "disable_local_igmp", does: "no IGMP or MLD reports on the host's own interfaces", value: setTrue(func(d *decoder) *bool { return &d.cfg.Global.DisableLocalIGMP })},
		{Name: "v3_checksum_as_v2", Since: "2.2.8", Args: "[BOOL]", does: "VRRPv3 over IPv4 uses the checksum of version 2", value: setTrue(func(d *decoder) *bool { return &d.cfg.Global.V3ChecksumAsV2 })},
		{Name: "lvs_timeouts", Args: "[tcp N] [tcpfin N] [udp N], N 0..2678400", does: "how long IPVS remembers idle connections", exact: true, set: lvsTimeouts},
		{Name: "lvs_flush", does: "flush the whole IPVS table at startup", value: setTrue(func(d *decoder) *bool { return &d.cfg.Global.LVSFlush })},
		{Name: "lvs_flush_on_stop", Args: "[VS]", does: "flush the IPVS table at shutdown; with VS, only the configured services", value: flushOnStop()},
		{Name: "lvs_flush_onstop", Args: "[VS]", does: "flush the IPVS table at shutdown; with VS, only the configured services", set: flushOnStop().read},
		{Name: "lvs_sync_daemon", bare: "report", Args: "IF [[inst] VI] [id 0-255] [maxlen 1-65507] [port 1-65535]...", does: "synchronize IPVS connections between master and backup", repeats: firstCounts, exact: true, set: withValue(lvsSync)},
		{Name: "vrrp_mcast_group4", Args: "IPV4", does: "multicast group of adverts", value: mcastGroup(IPv4, func(d *decoder) *netip.Addr { return &d.cfg.Global.McastGroup4 })},
		{Name: "vrrp_mcast_group6", Args: "IPV6", does: "multicast group of adverts", value: mcastGroup(IPv6, func(d *decoder) *netip.Addr { return &d.cfg.Global.McastGroup6 })},
		{Name: "vrrp_garp_master_delay", Args: "SECS 0..UINT_MAX/1e6", does: "delay of the second round of announcements after a takeover", value: wholeSecs(0, maxSeconds, func(d *decoder) *time.Duration { return &d.cfg.Global.GARP.MasterDelay })},
		{Name: "vrrp_garp_master_repeat", Args: "N", does: "how many announcements of each address are sent at a takeover, and again after garp_master_delay", value: atLeastOne(func(d *decoder) *int { return &d.cfg.Global.GARP.MasterRepeat })},
		{Name: "vrrp_garp_master_refresh", Args: "SECS", does: "time between announcements while MASTER; 0: none", value: wholeSecs(0, math.MaxUint32, func(d *decoder) *time.Duration { return &d.cfg.Global.GARP.MasterRefresh })},
		{Name: "vrrp_garp_master_refresh_repeat", Args: "N", does: "how many announcements are sent at each refresh", value: atLeastOne(func(d *decoder) *int { return &d.cfg.Global.GARP.MasterRefreshRepeat })},
		{Name: "vrrp_garp_lower_prio_delay", Args: "SECS", does: "delay of the second round of announcements after a lower-priority advert", value: wholeSecs(0, maxSeconds, func(d *decoder) *time.Duration { return &d.cfg.Global.GARP.LowerPrioDelay })},
		{Name: "vrrp_garp_lower_prio_repeat", Args: "N 0..INT_MAX", does: "how many announcements are sent after a lower-priority advert", value: num(0, math.MaxInt32, func(d *decoder) *int { return &d.cfg.Global.GARP.LowerPrioRepeat })},
		{Name: "vrrp_down_timer_adverts", Args: "1-100", does: "how many adverts may be missing before a backup takes over", value: num(1, 100, func(d *decoder) *int { return &d.cfg.Global.DownTimerAdverts })},
		{Name: "vrrp_garp_interval", zeroIsOff: true, Args: "SECS (µs resolution)", does: "minimum interval between gratuitous ARPs on an interface", value: garpGap(func(d *decoder) *time.Duration { return &d.cfg.Global.GARPInterval })},
		{Name: "vrrp_gna_interval", zeroIsOff: true, Args: "SECS (µs resolution)", does: "minimum interval between unsolicited neighbour advertisements on an interface", value: garpGap(func(d *decoder) *time.Duration { return &d.cfg.Global.GNAInterval })},
		{Name: "vrrp_min_garp", Args: "[BOOL]", does: "one announcement after a takeover, and no second round", value: optional(func(d *decoder) *bool { return &d.cfg.Global.MinGARP }, bare, minGARP)},
		{Name: "vrrp_garp_extra_if", bare: "report", Args: "[all] SECS 1-86400", does: "while MASTER, how often addresses are announced on interfaces other than that of the adverts", set: garpExtraIf(1, func(d *decoder) *GARP { return &d.cfg.Global.GARP })},
		{Name: "vrrp_vmac_garp_intvl", bare: "report", Args: "[all] SECS", does: "old name of garp_extra_if", set: deprecated("vrrp_garp_extra_if", garpExtraIf(1, func(d *decoder) *GARP { return &d.cfg.Global.GARP }))},
		{Name: "vrrp_lower_prio_no_advert", Args: "[BOOL]", does: "a master does not reply to lower-priority adverts", value: boolean(func(d *decoder) *bool { return &d.cfg.Global.LowerPrioNoAdvert })},
		{Name: "vrrp_higher_prio_send_advert", Args: "[BOOL]", does: "a master that hears a higher priority sends one more advert before it yields", value: boolean(func(d *decoder) *bool { return &d.cfg.Global.HigherPrioSendAdv })},
		{Name: "vrrp_version", Args: "2|3", does: "version of the VRRP protocol", value: num(2, 3, func(d *decoder) *int { return &d.cfg.Global.Version })},
		{Name: "vrrp_iptables", Args: "[INCHAIN [OUTCHAIN]]", Instead: "with no_accept, nftables drops all traffic to and from the addresses before iptables sees it; " +
			"to allow some, use accept and your own rules", set: ipTables},
		{Name: "vrrp_ipsets", Args: "[NAME [NAME6 [IF6 [IGMP [MLD [VMAC_ND]]]]]]", Instead: "nftables is always used, with its own sets", set: ipSets},
		{Name: "nftables", Args: "[TABLE]", does: "name of the table for the rules of VRRP", repeats: firstCounts, value: nfTables("keepalived", func(d *decoder) *NFTables { return &d.cfg.Global.NFTables })},
		{Name: "nftables_priority", Args: "INT32", does: "priority of the chains of VRRP", exact: true, value: num(math.MinInt32, math.MaxInt32, func(d *decoder) *int { return &d.cfg.Global.NFTables.Priority })},
		{Name: "nftables_ifindex", Instead: "link-local addresses are always filtered by interface index", value: setTrue(func(d *decoder) *bool { return &d.cfg.Global.NFTablesIfindex })},
		{Name: "vrrp_check_unicast_src", does: "accept adverts only from addresses in unicast_peer", value: setTrue(func(d *decoder) *bool { return &d.cfg.Global.CheckUnicastSrc })},
		{Name: "vrrp_skip_check_adv_addr", Args: "[BOOL]", does: "skip the address list check for further adverts from the same master", value: looseBoolean(func(d *decoder) *bool { return &d.cfg.Global.SkipCheckAdvAddr })},
		{Name: "vrrp_strict", Args: "[BOOL]", does: "enforce the standard, and drop packets to virtual addresses unless accept is set", value: looseBoolean(func(d *decoder) *bool { return &d.cfg.Global.Strict })},
	}, scheduling("vrrp", "USECS 1..UINT32_MAX", func(d *decoder) *Sched { return &d.cfg.Global.VRRP }), []Keyword{
		{Name: "nftables_ipvs", Args: "[TABLE]", does: "name of the table that marks packets for groups of addresses", repeats: firstCounts, value: nfTables("keepalived_ipvs", func(d *decoder) *NFTables { return &d.cfg.Global.NFTablesIPVS })},
		{Name: "nftables_ipvs_priority", Args: "INT32", does: "priority of the chains that mark packets for groups of addresses", exact: true, value: num(math.MinInt32, math.MaxInt32, func(d *decoder) *int { return &d.cfg.Global.NFTablesIPVS.Priority })},
		{Name: "nftables_ipvs_start_fwmark", Args: "1..UINT32_MAX", does: "the first firewall mark that groups of addresses get", exact: true, value: num(1, math.MaxUint32, func(d *decoder) *uint32 { return &d.cfg.Global.IPVSFwmark })},
		{Name: "nftables_counters", does: "rules of nftables count packets", value: setTrue(func(d *decoder) *bool { return &d.cfg.Global.NFTablesCounters })},
		{Name: "notify_fifo", bare: "report", Args: "PATH [USER [GROUP]]", does: "FIFO that gets a line for each change of instances, servers or both", value: fifo(func(d *decoder) *FIFO { return &d.cfg.Global.NotifyFIFO })},
		{Name: "notify_fifo_script", bare: "report", Args: "SCRIPT [USER [GROUP]]", does: "program that reads the FIFO; it starts and stops with the daemon", value: script(func(d *decoder) **ScriptSpec { return &d.cfg.Global.NotifyFIFO.Script })},
		{Name: "vrrp_notify_fifo", bare: "report", Args: "PATH [USER [GROUP]]", value: fifo(func(d *decoder) *FIFO { return &d.cfg.Global.VRRPNotifyFIFO })},
		{Name: "vrrp_notify_fifo_script", bare: "report", Args: "SCRIPT [USER [GROUP]]", value: script(func(d *decoder) **ScriptSpec { return &d.cfg.Global.VRRPNotifyFIFO.Script })},
		{Name: "vrrp_notify_priority_changes", Args: "[BOOL]", does: "also write priority changes to the FIFO", value: boolean(func(d *decoder) *bool { return &d.cfg.Global.NotifyPriorityChanges })},
		{Name: "fifo_write_vrrp_states_on_reload", does: "write all states to the FIFO after a reload", value: setTrue(func(d *decoder) *bool { return &d.cfg.Global.FIFOStatesOnReload })},
		{Name: "lvs_notify_fifo", bare: "report", Args: "PATH [USER [GROUP]]", does: "FIFO that gets a line for each change of instances, servers or both", value: fifo(func(d *decoder) *FIFO { return &d.cfg.Global.LVSNotifyFIFO })},
		{Name: "lvs_notify_fifo_script", bare: "report", Args: "SCRIPT [USER [GROUP]]", does: "program that reads the FIFO; it starts and stops with the daemon", value: script(func(d *decoder) **ScriptSpec { return &d.cfg.Global.LVSNotifyFIFO.Script })},
	}, scheduling("checker", "USECS", func(d *decoder) *Sched { return &d.cfg.Global.Checker }),
		scheduling("bfd", "USECS", func(d *decoder) *Sched { return &d.cfg.Global.BFD }), []Keyword{
			{Name: "snmp_socket", bare: "report", Args: "SPEC", does: "AgentX socket of snmpd", repeats: firstCounts, value: oneWord(func(d *decoder) *string { return &d.cfg.Global.SNMPSocket })},
			{Name: "enable_traps", does: "changes of state are sent as SNMP traps", value: setTrue(func(d *decoder) *bool { return &d.cfg.Global.Traps })},
			{Name: "enable_snmp_vrrp", does: "the VRRP part of KEEPALIVED-MIB", value: setTrue(func(d *decoder) *bool { return &d.cfg.Global.SNMPVRRP })},
			{Name: "enable_snmp_keepalived", does: "the VRRP part of KEEPALIVED-MIB", set: outdated("enable_snmp_vrrp", setTrue(func(d *decoder) *bool { return &d.cfg.Global.SNMPVRRP }).read)},
			{Name: "enable_snmp_rfc", does: "both standard VRRP MIBs", set: snmpRFC},
			{Name: "enable_snmp_rfcv2", does: "VRRP-MIB, of version 2", value: setTrue(func(d *decoder) *bool { return &d.cfg.Global.SNMPRFCv2 })},
			{Name: "enable_snmp_rfcv3", does: "VRRPV3-MIB", value: setTrue(func(d *decoder) *bool { return &d.cfg.Global.SNMPRFCv3 })},
			{Name: "enable_snmp_checker", does: "the virtual server part of KEEPALIVED-MIB", value: setTrue(func(d *decoder) *bool { return &d.cfg.Global.SNMPChecker })},
			{Name: "snmp_vs_stats_update_interval", Since: "2.3.0", Args: "TIMER 0.001-30", Instead: "counters are read on demand, at most once a second", value: secs(0.001, 30, func(d *decoder) *time.Duration { return &d.cfg.Global.SNMPVSInterval })},
			{Name: "snmp_rs_stats_update_interval", Since: "2.3.0", Args: "TIMER 0.001-30", Instead: "counters are read on demand, at most once a second", value: secs(0.001, 30, func(d *decoder) *time.Duration { return &d.cfg.Global.SNMPRSInterval })},
			{Name: "enable_dbus", does: "instances appear on D-Bus", value: setTrue(func(d *decoder) *bool { return &d.cfg.Global.DBus })},
			{Name: "dbus_service_name", bare: "report", Args: "NAME", does: "name on the bus", value: str(func(d *decoder) *string { return &d.cfg.Global.DBusServiceName })},
			{Name: "dbus_no_interface_name", Since: "2.3.0", Args: "NAME", does: "placeholder in the object paths of instances without an interface", value: str(func(d *decoder) *string { return &d.cfg.Global.DBusNoInterface })},
			{Name: "script_user", bare: "report", Args: "USER [:][GROUP]", does: "default user of scripts", set: withValue(scriptUser)},
			{Name: "enable_script_security", does: "do not run scripts as root if other users can modify them", value: setTrue(func(d *decoder) *bool { return &d.cfg.Global.ScriptSecurity })},
		}, receiveBuffers(), []Keyword{
			{Name: "rs_init_notifies", does: "notify_up and notify_down run for the first state of a server as well", value: boolean(func(d *decoder) *bool { return &d.cfg.Global.RSInitNotifies })},
			{Name: "no_checker_emails", does: "no mails about servers", value: boolean(func(d *decoder) *bool { return &d.cfg.Global.NoCheckerEmails })},
			{Name: "vrrp_rx_bufs_policy", bare: "report", Args: "MTU|ADVERT|BYTES", does: "how the receive buffers of VRRP sockets are sized", exact: true, value: optional(func(d *decoder) *string { return &d.cfg.Global.RxBufsPolicy }, quote, withValue(rxBufsPolicy))},
			{Name: "vrrp_rx_bufs_multiplier", bare: "report", Args: "N>=1", does: "how many adverts the receive buffer has room for", exact: true, value: num(1, math.MaxInt32, func(d *decoder) *int { return &d.cfg.Global.RxBufsMultiplier })},
			{Name: "vrrp_startup_delay", zeroIsOff: true, Args: "SECS (fraction)", does: "how long instances wait after the daemon starts", value: secs(0.001, maxSeconds, func(d *decoder) *time.Duration { return &d.cfg.Global.StartupDelay })},
			{Name: "vrrp_delay_after_boot", Since: "2.4.0", Args: "SECS (fraction)", does: "how long instances wait after the machine boots", value: secs(0, maxSeconds, func(d *decoder) *time.Duration { return &d.cfg.Global.DelayAfterBoot })},
			{Name: "log_unknown_vrids", does: "adverts of virtual routers that are not configured are logged", value: setTrue(func(d *decoder) *bool { return &d.cfg.Global.LogUnknownVRIDs })},
			{Name: "vrrp_owner_ignore_adverts", Since: "2.3.3", Args: "[BOOL]", does: "an address owner ignores adverts of others", value: boolean(func(d *decoder) *bool { return &d.cfg.Global.OwnerIgnoreAdverts })},
			{Name: "vmac_prefix", Args: "STRING", does: "name prefix of virtual interfaces", repeats: firstCounts, value: ifPrefix(func(d *decoder) *string { return &d.cfg.Global.VMACPrefix })},
			{Name: "vmac_addr_prefix", Args: "STRING", does: "name prefix of virtual interfaces for single addresses", repeats: firstCounts, value: ifPrefix(func(d *decoder) *string { return &d.cfg.Global.VMACAddrPrefix })},
			{Name: "umask", Args: "NUMBER | I{R,W,X}{USR,GRP,OTH} | IRWX{U,G,O} joined by '|'", does: "umask of the daemon and of scripts", set: withValue(umaskArg)},
			{Name: "random_seed", Args: "UINT", does: "seed of all random numbers", exact: true, value: optional(func(d *decoder) **uint { return &d.cfg.Global.RandomSeed }, pointed(valueText[uint]), randomSeed)},
			{Name: "reload_check_config", Args: "[LOGFILE]", does: "a reload validates the file first, and is refused if it has errors", set: reloadCheck},
			{Name: "reload_time_file", bare: "report", Args: "ABS_PATH", does: "a file that schedules a reload", value: str(func(d *decoder) *string { return &d.cfg.Global.ReloadTimeFile })},
			{Name: "reload_repeat", does: "keep the file of reload_time_file, and repeat a time without a date daily", value: setTrue(func(d *decoder) *bool { return &d.cfg.Global.ReloadRepeat })},
			{Name: "reload_file", Args: "[ABS_PATH]", does: "file that exists while the configuration is being read", value: optStr("-", func(d *decoder) *string { return &d.cfg.Global.ReloadFile })},
			{Name: "include_check", Args: "[+|-]{read,match,wildcard_match,brace_match}...", does: "how to treat include lines that match no file", value: shown(func(d *decoder) *[]string { return &d.cfg.Global.IncludeCheck }, rawLine, includeCheck)},
			{Name: "config_save_dir", Args: "DIR", does: "directory for a copy of each configuration that is read", value: str(func(d *decoder) *string { return &d.cfg.Global.ConfigSaveDir })},
			{Name: "tmp_config_directory", bare: "report", Args: "DIR", Instead: "the processes' copy of the configuration is discarded once they have read it", repeats: firstCounts, value: str(func(d *decoder) *string { return &d.cfg.Global.TmpConfigDir })},
			{Name: "data_use_instance", Args: "[BOOL]", does: "dump file names contain the instance name", value: boolean(func(d *decoder) *bool { return &d.cfg.Global.DataUseInstance })},
			{Name: "json_version", Since: "2.2.8", Args: "1|2", does: "format of the JSON dump", value: num(1, 2, func(d *decoder) *int { return &d.cfg.Global.JSONVersion })},
			{Name: "iproute_usr_dir", Since: "2.3.2", Args: "DIR", does: "directory with the names of tables, protocols and scopes", value: str(func(d *decoder) *string { return &d.cfg.Global.IPRouteUsrDir })},
			{Name: "iproute_etc_dir", Since: "2.3.2", Args: "DIR", does: "directory with the names of tables, protocols and scopes", value: str(func(d *decoder) *string { return &d.cfg.Global.IPRouteEtcDir })},
			{Name: "state_dump_file", Since: "2.3.3", Args: "PATH", does: "path of the dump", value: str(func(d *decoder) *string { return &d.cfg.Global.StateDumpFile })},
			{Name: "stats_dump_file", Since: "2.3.3", Args: "PATH", does: "path of the dump", value: str(func(d *decoder) *string { return &d.cfg.Global.StatsDumpFile })},
			{Name: "json_dump_file", Since: "2.3.3", Args: "PATH", does: "path of the dump", value: str(func(d *decoder) *string { return &d.cfg.Global.JSONDumpFile })},
		})
}

// scheduling returns the scheduling keywords of one keepalived process.
func scheduling(process, limit string, of field[Sched]) []Keyword {
	longest := num(1, math.MaxUint32, func(d *decoder) *uint { return &of(d).RLimitRTTime })
	return []Keyword{
		{Name: process + "_priority", bare: "report", Args: "-20..19", does: "niceness of the process", value: num(-20, 19, func(d *decoder) *int { return &of(d).Nice })},
		{Name: process + "_no_swap", does: "the memory of the process is locked", value: setTrue(func(d *decoder) *bool { return &of(d).NoSwap })},
		{Name: process + "_rt_priority", bare: "report", Args: "1-99", does: "real-time priority of the process", value: rtPriority(func(d *decoder) *int { return &of(d).RTPriority })},
		{Name: process + "_cpu_affinity", bare: "report", Args: "CPU...", does: "processors on which the process may run", value: cpuList(func(d *decoder) *[]int { return &of(d).CPUAffinity })},
		{Name: process + "_rlimit_rttime", Args: limit, does: "real-time CPU limit of the process without sleeping", value: longest},
		{Name: process + "_rlimit_rtime", Args: "USECS", does: "alias of rlimit_rttime", set: outdated(process+"_rlimit_rttime", longest.read)},
	}
}

// receiveBuffers returns the keywords for the sizes of keepalived's socket buffers.
func receiveBuffers() (rows []Keyword) {
	for _, socket := range []string{"vrrp_netlink_cmd", "vrrp_netlink_monitor", "process_monitor", "lvs_netlink_cmd", "lvs_netlink_monitor"} {
		rows = append(rows,
			Keyword{Name: socket + "_rcv_bufs", bare: "report", Args: "BYTES", does: "size of a socket's receive buffer", set: withValue(rcvBufs)},
			Keyword{Name: socket + "_rcv_bufs_force", Args: "[BOOL]", does: "the receive buffer may exceed the system's limit", set: rcvBufsForce})
	}
	return rows
}

func rootKeywords() []Keyword {
	return []Keyword{
		{Section: "root", Name: "global_defs", Args: "{ statements }", does: "settings of the daemon, and defaults for all instances and checks", sub: "global_defs", set: beginGlobal},
		{Section: "root", Name: "linkbeat_use_polling", does: "poll the driver for the carrier of each instance's interface once a second", value: setTrue(func(d *decoder) *bool { return &d.cfg.Global.LinkBeatPolling })},
		{Section: "root", Name: "net_namespace", bare: "report", Args: "NAME", does: "network namespace in which the daemon runs", repeats: firstCounts, value: str(func(d *decoder) *string { return &d.cfg.Global.NetNamespace })},
		{Section: "root", Name: "net_namespace_ipvs", Args: "[NAME]", does: "network namespace that has the IPVS table", repeats: firstCounts, set: optStr("", func(d *decoder) *string { return &d.cfg.Global.NetNamespaceIPVS }).read},
		{Section: "root", Name: "namespace_with_ipsets", Instead: "nftables is always used, with its own sets", value: setTrue(func(d *decoder) *bool { return &d.cfg.Global.NamespaceIPSets })},
		{Section: "root", Name: "use_pid_dir", does: "PID files are written to /run/keepalived", value: setTrue(func(d *decoder) *bool { return &d.cfg.Global.UsePidDir })},
		{Section: "root", Name: "instance", bare: "report", Args: "NAME", does: "distinguishes this daemon's file names from those of others on the host", repeats: firstCounts, value: str(func(d *decoder) *string { return &d.cfg.Global.Instance })},
		{Section: "root", Name: "child_wait_time", Args: "SECS (>=0)", does: "how long the daemon's processes may take to exit", exact: true, value: wholeSecs(0, math.MaxInt32, func(d *decoder) *time.Duration { return &d.cfg.Global.ChildWaitTime })},
		{Section: "root", Name: "track_group", Args: "NAME { statements }", does: "instances that are in FAULT while a static address, route or rule is missing", sub: "track_group", set: beginTrackGroup},
		{Section: "root", Name: "static_ipaddress", Args: "{ address lines }", does: "addresses that exist in every state", lines: into(func(d *decoder) *[]Address { return &d.cfg.StaticAddresses }, (*decoder).addressLine)},
		{Section: "root", Name: "static_routes", Args: "{ route lines }", does: "routes that exist in every state", exact: true, lines: into(func(d *decoder) *[]Route { return &d.cfg.StaticRoutes }, (*decoder).routeLine)},
		{Section: "root", Name: "static_rules", Args: "{ rule lines }", does: "routing rules that exist in every state", exact: true, lines: into(func(d *decoder) *[]Rule { return &d.cfg.StaticRules }, (*decoder).ruleLine)},
		{Section: "root", Name: "vrrp_sync_group", Args: "NAME { statements }", does: "instances that change their state together", sub: "vrrp_sync_group", set: beginSyncGroup},
		{Section: "root", Name: "garp_group", Args: "{ statements }", does: "interfaces that share one rate limit for announcements", sub: "garp_group", set: beginGARPGroup, done: endGARPGroup},
		{Section: "root", Name: "linkbeat_interfaces", Args: "{ lines: IF [MII|ETHTOOL|IOCTL] }", does: "interfaces whose carrier is polled, and the method", lines: linkBeatLine},
		{Section: "root", Name: "vrrp_instance", Args: "NAME { statements }", does: "a virtual router with its addresses", sub: "vrrp_instance", set: beginInstance},
		{Section: "root", Name: "vrrp_script", Args: "NAME { statements }", does: "a periodic check that instances can track", sub: "vrrp_script", set: beginScript, done: endScript},
		{Section: "root", Name: "vrrp_track_process", Args: "NAME { statements }", does: "processes that are counted, for instances to track", sub: "vrrp_track_process", set: beginProcess, done: endProcess},
		{Section: "root", Name: "interface_up_down_delays", Args: "{ lines: IF DOWN_SECS [UP_SECS] }", does: "how long an interface must be down or up before the change takes effect", lines: upDownLine},
		{Section: "root", Name: "SSL", Args: "{ statements }", does: "client certificates for SSL_GET", sub: "SSL", set: beginSSL},
		{Section: "root", Name: "virtual_server_group", Args: "NAME { entries }", does: "several addresses or marks that are balanced over the same servers", exact: true, lines: groupEntryLine, set: beginServerGroup, done: endServerGroup},
		{Section: "root", Name: "virtual_server", Args: "IP [PORT] { | fwmark N { | group NAME {", does: "an IPVS service with its real servers", exact: true, sub: "virtual_server", set: beginServer, done: endServer},
		{Section: "root", Name: "bfd_instance", Args: "NAME { statements }", does: "a BFD session with a neighbour, for instances to track", sub: "bfd_instance", set: beginBFD, done: endBFD},
		{Section: "root", Name: "track_file", Args: "NAME { statements }", does: "a file with a number in it, for instances to track", sub: "track_file", set: beginTrackFile, done: endTrackFile},
		{Section: "root", Name: "vrrp_track_file", Args: "NAME { statements }", sub: "vrrp_track_file", set: outdated("track_file", beginTrackFile), done: endTrackFile},
		{Section: "track_group", Name: "group", Args: "{ instance names }", does: "the instances of the group", repeats: firstCounts, lines: refs(func(d *decoder) *[]Ref { return &d.tg.Members })},
		{Section: "SSL", Name: "password", bare: "report", Args: "STRING", does: "password of the private key", repeats: replaced, value: str(func(d *decoder) *string { return &d.cfg.SSL.Password }).holding(secretPassword)},
		{Section: "SSL", Name: "ca", bare: "report", Args: "FILE", does: "CA certificates", repeats: replaced, value: str(func(d *decoder) *string { return &d.cfg.SSL.CA })},
		{Section: "SSL", Name: "certificate", bare: "report", Args: "FILE", does: "client certificate", repeats: replaced, value: str(func(d *decoder) *string { return &d.cfg.SSL.Certificate })},
		{Section: "SSL", Name: "key", bare: "report", Args: "FILE", does: "private key of the certificate", repeats: replaced, value: str(func(d *decoder) *string { return &d.cfg.SSL.Key })},
		{Section: "garp_group", Name: "garp_interval", Args: "SECS (µs)", does: "minimum interval between gratuitous ARPs", value: secs(0, maxSeconds, func(d *decoder) *time.Duration { return &d.garp.GARPInterval })},
		{Section: "garp_group", Name: "gna_interval", Args: "SECS (µs)", does: "minimum interval between unsolicited neighbour advertisements", value: secs(0, maxSeconds, func(d *decoder) *time.Duration { return &d.garp.GNAInterval })},
		{Section: "garp_group", Name: "interface", Args: "IF", does: "the interfaces of the group", value: optional(func(d *decoder) *string { return &d.garp.Interface }, quote, withValue(garpGroupOwn))},
		{Section: "garp_group", Name: "interfaces", Args: "{ IF... }", does: "the interfaces of the group", lines: refs(func(d *decoder) *[]Ref { return &d.garpNames }), done: endGARPInterfaces},
	}
}

func trackerKeywords() []Keyword {
	file := []Keyword{
		{Name: "file", bare: "report", Args: "PATH", does: "path of the file", set: withValue(trackedPath)},
		{Name: "weight", bare: "report", Args: "-254..254 [reverse]", does: "multiplier for the file's number; with 0, any nonzero number causes a FAULT", repeats: firstCounts, set: weight(254, func(d *decoder) *int { return &d.tf.Weight }, func(d *decoder) *bool { return &d.tf.Reverse }).read},
		{Name: "init_file", Args: "[VALUE] [overwrite]", does: "create the file if it is missing, or overwrite it", exact: true, set: initFile},
	}
	return slices.Concat(
		section("vrrp_script", []Keyword{
			{Name: "script", bare: "quiet", Args: "SCRIPT", does: "the command; it succeeds with exit code 0", value: checkCommand(func(d *decoder) *ScriptSpec { return &d.scr.Spec }, scriptCommand)},
			{Name: "interval", Args: "SECS (ms resolution)", does: "time between two runs", value: scriptInterval(func(d *decoder) *time.Duration { return &d.scr.Interval })},
			{Name: "timeout", Args: "SECS (ms resolution)", does: "timeout of one run", value: scriptInterval(func(d *decoder) *time.Duration { return &d.scr.Timeout })},
			{Name: "weight", Args: "-253..253 [reverse]", does: "added to the priority on success, or subtracted on failure; with 0, failure causes a FAULT", value: weightCodec(func(d *decoder) *int { return &d.scr.Weight }, func(d *decoder) *bool { return &d.scr.Reverse }, withValue(scriptWeight))},
			{Name: "rise", Args: "N>=1", does: "consecutive successes needed to pass", value: num(1, math.MaxInt32, func(d *decoder) *int { return &d.scr.Rise })},
			{Name: "fall", Args: "N>=1", does: "consecutive failures needed to fail", value: num(1, math.MaxInt32, func(d *decoder) *int { return &d.scr.Fall })},
			{Name: "user", Args: "USER [GROUP]", does: "user that runs the script", value: scriptOnly(runUser(
				func(d *decoder) *ScriptSpec { return &d.scr.Spec }, func(d *decoder) *bool { return &d.scr.badUser }))},
			{Name: "init_fail", does: "the script counts as failed until it has succeeded", value: setTrue(func(d *decoder) *bool { return &d.scr.InitFail })},
		}),
		section("vrrp_track_process", []Keyword{
			{Name: "process", Args: "PATH [PARAMS]", does: "name or command line of the processes", value: shown(func(d *decoder) *[]string { return &d.proc.Process }, rawLine, withValue(processCommand)).holding(secretProcess)},
			{Name: "param_match", Args: "[initial|partial]", does: "how arguments are compared", set: paramMatch},
			{Name: "weight", bare: "report", Args: "-254..254 [reverse]", does: "added to the priority with enough processes, or subtracted with too few; with 0, too few cause a FAULT", repeats: firstCounts, value: weight(254, func(d *decoder) *int { return &d.proc.Weight }, func(d *decoder) *bool { return &d.proc.Reverse })},
			{Name: "quorum", Args: "1-65535", does: "minimum number of processes", value: optional(func(d *decoder) *int { return &d.proc.Quorum }, valueText, withValue(processQuorum))},
			{Name: "quorum_max", Args: "0-65535", does: "maximum number of processes", set: withValue(processQuorumMax)},
			{Name: "delay", zeroIsOff: true, Args: "SECS 0.000001-3600", does: "how long a change must last before it takes effect", set: withValue(processDelay)},
			{Name: "terminate_delay", zeroIsOff: true, Args: "SECS", does: "delay before an exited process is counted as gone", value: secs(0.000001, 3600, func(d *decoder) *time.Duration { return &d.proc.TerminateDelay })},
			{Name: "fork_delay", zeroIsOff: true, Args: "SECS", does: "delay before a new process is counted", value: secs(0.000001, 3600, func(d *decoder) *time.Duration { return &d.proc.ForkDelay })},
			{Name: "full_command", does: "the whole command line is compared", value: setTrue(func(d *decoder) *bool { return &d.proc.FullCommand })},
		}),
		section("bfd_instance", []Keyword{
			{Name: "source_ip", Args: "ADDR", does: "address of this end", value: addr(func(d *decoder) *netip.Addr { return &d.bfd.Source })},
			{Name: "neighbor_ip", Args: "ADDR", does: "address of the other end", value: addr(func(d *decoder) *netip.Addr { return &d.bfd.Neighbor })},
			{Name: "neighbour_ip", Args: "ADDR", does: "address of the other end", set: addr(func(d *decoder) *netip.Addr { return &d.bfd.Neighbor }).read},
			{Name: "min_rx", Args: "MS 1-4294967 (µs decimals)", does: "minimum receive interval", value: span(time.Millisecond, 1, 4294967, func(d *decoder) *time.Duration { return &d.bfd.MinRx })},
			{Name: "min_tx", Args: "MS 1-4294967", does: "minimum transmit interval", value: span(time.Millisecond, 1, 4294967, func(d *decoder) *time.Duration { return &d.bfd.MinTx })},
			{Name: "idle_tx", Args: "MS >=1000", does: "time between packets while the session is down", value: span(time.Millisecond, 1000, 4294967, func(d *decoder) *time.Duration { return &d.bfd.IdleTx })},
			{Name: "multiplier", Args: "1-255", does: "how many packets may be missing before the session is down", exact: true, value: num(1, 255, func(d *decoder) *int { return &d.bfd.Multiplier })},
			{Name: "passive", does: "wait for the neighbour to start the session", value: setTrue(func(d *decoder) *bool { return &d.bfd.Passive })},
			{Name: "ttl", Args: "1-255", does: "TTL of the packets that are sent", exact: true, value: num(1, 255, func(d *decoder) *int { return &d.bfd.TTL })},
			{Name: "hoplimit", Args: "1-255", does: "TTL of the packets that are sent", set: num(1, 255, func(d *decoder) *int { return &d.bfd.TTL }).read},
			{Name: "max_hops", Args: "-1..255", does: "maximum number of hops to the neighbour", exact: true, value: num(-1, 255, func(d *decoder) *int { return &d.bfd.MaxHops })},
			{Name: "multihop", Since: "2.2.8", does: "the neighbour may be several hops away", value: setTrue(func(d *decoder) *bool { return &d.bfd.Multihop })},
			{Name: "weight", Args: "-253..253 [reverse]", does: "added to the priority while the session is up, or subtracted while it is down; with 0, its loss causes a FAULT", value: weight(253, func(d *decoder) *int { return &d.bfd.Weight }, func(d *decoder) *bool { return &d.bfd.Reverse })},
			{Name: "vrrp", does: "only instances may track it", value: setTrue(func(d *decoder) *bool { return &d.bfd.VRRP })},
			{Name: "checker", does: "only server checks may track it", value: setTrue(func(d *decoder) *bool { return &d.bfd.Checker })},
		}),
		section("track_file", file),
		section("vrrp_track_file", file),
	)
}

package dump

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
)

// globals writes the section of global_defs, in keepalived's order.
func (d *dumper) globals() {
	g := &d.c.Global
	d.line("------< Global definitions >------")
	d.given(" Config save dir = %s", g.ConfigSaveDir)
	d.line(" Network namespace = %s", cmp.Or(g.NetNamespace, "(default)"))
	d.line(" Network namespace ipvs = %s", phrase.Either(g.Has("net_namespace_ipvs"), cmp.Or(g.NetNamespaceIPVS, "(default)"), "(main namespace)"))
	d.given(" Instance name = %s", g.Instance)
	d.given(" Parent process name = %s", g.ProcessName)
	d.processName("VRRP", g.VRRPProcessName, "keepalived_vrrp")
	d.processName("LVS", g.CheckerProcessName, "keepalived_lvs")
	d.processName("BFD", g.BFDProcessName, "keepalived_bfd")
	d.line(" Router ID = %s", cmp.Or(g.RouterID, d.env.Hostname))
	d.globalMail()
	d.globalReload()
	d.globalInterfaces()
	d.globalLVS()
	d.fifo("Global", &g.NotifyFIFO)
	d.fifo("VRRP", &g.VRRPNotifyFIFO)
	d.fifo("LVS", &g.LVSNotifyFIFO)
	d.globalVRRP()
	d.globalFirewall()
	d.line(" VRRP check unicast_src = %t", g.CheckUnicastSrc)
	d.line(" VRRP skip check advert addresses = %t", g.SkipCheckAdvAddr)
	d.line(" VRRP strict mode = %t", g.Strict)
	d.line(" Max auto priority = %s", phrase.Either(g.MaxAutoPriority == -1, "Disabled", strconv.Itoa(g.MaxAutoPriority)))
	d.line(" Min auto priority delay = %d usecs", g.MinAutoPriorityDelay)
	d.sched("VRRP", &g.VRRP)
	d.sched("Checker", &g.Checker)
	d.sched("BFD", &g.BFD)
	d.globalAgents()
	d.globalBuffers()
}

// processName shows the name of a child, or the default that process_names sets.
func (d *dumper) processName(kind, name, otherwise string) {
	if name == "" && d.c.Global.ProcessNames {
		name = otherwise
	}
	d.given(" "+kind+" process name = %s", name)
}

// Relay returns the host and port of smtp_server, with an empty host for none. keepalived shows the
// resolved address, but keepmesh resolves a name for each mail.
func (f *Facts) Relay() (host string, port int) {
	srv := f.c.Global.SMTPServer
	if srv == nil {
		return "", 0
	}
	host = srv.Host
	if a, err := netip.ParseAddr(host); err == nil {
		host = a.String()
	}
	return host, cmp.Or(srv.Port, 25)
}

// MailFrom is the sender of alert mails.
func (f *Facts) MailFrom() string {
	from := f.c.Global.NotificationEmailFrom
	if host, _ := f.Relay(); from == "" && host != "" && f.env.Hostname != "" {
		from = f.env.Username + "@" + f.env.Hostname
	}
	return from
}

func (d *dumper) globalMail() {
	g := &d.c.Global
	helo := g.SMTPHelo
	if host, port := d.Relay(); host != "" {
		d.line(" Smtp server = %s", host)
		d.line(" Smtp server port = %d", port)
		helo = cmp.Or(helo, d.env.Hostname)
	}
	d.given(" Smtp HELO name = %s", helo)
	if host, _ := d.Relay(); host != "" || g.Has("smtp_connect_timeout") {
		d.line(" Smtp server connection timeout = %d", seconds(g.SMTPConnectTimeout))
	}
	if from := d.MailFrom(); from != "" {
		d.line(" Email notification from = %s", from)
		d.line(" Email notification to:")
		for _, to := range g.NotificationEmail {
			d.line("   %s", to)
		}
	}
	d.line(" Default smtp_alert = %s", toggle(g.SMTPAlert))
	d.line(" Default smtp_alert_vrrp = %s", toggle(g.SMTPAlertVRRP))
	d.line(" Default smtp_alert_checker = %s", toggle(g.SMTPAlertChecker))
	d.line(" Checkers log all failures = %t", g.CheckerLogAllFailures)
}

func (d *dumper) globalReload() {
	g := &d.c.Global
	d.when(g.ReloadCheckConfig, " Test config before reload, log to %s", cmp.Or(g.ReloadCheckLog, "/dev/null"))
	d.when(!g.ReloadCheckConfig, " No test config before reload")
	if g.ReloadTimeFile != "" {
		d.line(" Reload time file = %s%s", g.ReloadTimeFile, phrase.Either(g.ReloadRepeat, " (repeat)", ""))
		d.line(" No reload scheduled")
	}
	d.given(" Reload_file = %s", phrase.Either(g.ReloadFile == "-", "/run/keepalived.reload", g.ReloadFile))
	d.given(" config save directory = %s", g.TmpConfigDir)
	d.when(g.DataUseInstance, " Use instance name in data dumps")
}

// notFilled is the marker in keepalived's other processes for a default that only its VRRP process
// fills in.
const notFilled = 1<<32 - 1

// globalInterfaces writes the startup and shutdown scripts only to the parent's file, because
// keepalived's VRRP process has dropped them.
func (d *dumper) globalInterfaces() {
	g := &d.c.Global
	if d.by == parent {
		d.runner(" Startup", g.StartupScript, fmt.Sprintf(", timeout %d", seconds(g.StartupTimeout)))
		d.runner(" Shutdown", g.ShutdownScript, fmt.Sprintf(" timeout %d", seconds(g.ShutdownTimeout)))
	}
	d.line(" Dynamic interfaces = %t", g.DynamicInterfaces != config.DynamicOff)
	d.when(g.DynamicInterfaces != config.DynamicOff, " Allow interface changes = %t", g.DynamicInterfaces == config.DynamicAllowChanges)
	d.when(g.NoEmailFaults, " Send emails for fault transitions = off")
}

func (d *dumper) globalLVS() {
	g := &d.c.Global
	// The third line's wording is keepalived's own.
	d.when(g.LVSTimeouts.TCP != 0, " LVS TCP timeout = %d", g.LVSTimeouts.TCP)
	d.when(g.LVSTimeouts.TCPFin != 0, " LVS TCP FIN timeout = %d", g.LVSTimeouts.TCPFin)
	d.when(g.LVSTimeouts.UDP != 0, " LVS TCP timeout = %d", g.LVSTimeouts.UDP)
	d.when(d.by == vrrp, " Default interface = %s", g.DefaultInterface)
	d.line(" Disable local IGMP = %s", phrase.Either(g.DisableLocalIGMP, "yes", "no"))
	if s := g.LVSSync; s != nil && s.Interface != "" {
		d.lvsSync(s)
	} else if i := slices.IndexFunc(d.c.Instances, func(i *config.Instance) bool { return i.LVSSyncInterface != "" }); i >= 0 && d.by == vrrp {
		d.lvsSync(&config.LVSSync{Interface: d.c.Instances[i].LVSSyncInterface, Instance: d.c.Instances[i].Name})
	}
	flush := map[config.FlushOnStop]string{config.FlushNone: "disabled", config.FlushAll: "full", config.FlushVS: "VS"}
	d.line(" LVS flush = %t", g.LVSFlush)
	d.line(" LVS flush on stop = %s", flush[g.LVSFlushOnStop])
}

func (d *dumper) lvsSync(s *config.LVSSync) {
	id := int64(max(s.ID, 0))
	switch {
	case d.by != vrrp:
		d.when(s.Instance != "", " LVS syncd vrrp name = %s", s.Instance)
		if s.ID < 0 && (s.Instance != "" || d.by == parent) {
			id = notFilled
		}
	case s.Instance != "":
		d.line(" LVS syncd vrrp instance = %s", s.Instance)
		for _, i := range d.c.Instances {
			if i.Name == s.Instance && s.ID < 0 {
				id = int64(i.VRID)
			}
		}
	}
	d.line(" LVS syncd interface = %s", s.Interface)
	d.line(" LVS syncd syncid = %d", id)
	d.when(s.MaxLen != 0, " LVS syncd maxlen = %d", s.MaxLen)
	d.when(s.Group.IsValid(), " LVS mcast group %s", s.Group)
	d.when(s.Port != 0, " LVS syncd mcast port = %d", s.Port)
	d.when(s.TTL != 0, " LVS syncd mcast ttl = %d", s.TTL)
}

func (d *dumper) fifo(kind string, f *config.FIFO) {
	if f.Path == "" {
		return
	}
	uid, gid := d.owner(&config.ScriptSpec{User: f.User, Group: f.Group})
	d.line(" %s notify fifo = %s, uid:gid %d:%d", kind, f.Path, uid, gid)
	d.runner(" "+kind+" notify fifo", f.Script, "")
}

func (d *dumper) globalVRRP() {
	g := &d.c.Global
	d.line(" FIFO write vrrp states on reload = %t", g.FIFOStatesOnReload)
	d.line(" VRRP notify priority changes = %t", g.NotifyPriorityChanges)
	d.line(" VRRP IPv4 mcast group = %s", g.McastGroup4)
	d.line(" VRRP IPv6 mcast group = %s", g.McastGroup6)
	d.line(" Gratuitous ARP delay = %d", seconds(g.GARP.MasterDelay))
	d.line(" Gratuitous ARP repeat = %d", g.GARP.MasterRepeat)
	d.line(" Gratuitous ARP refresh timer = %d", seconds(g.GARP.MasterRefresh))
	d.line(" Gratuitous ARP refresh repeat = %d", g.GARP.MasterRefreshRepeat)
	filled := func(keyword string) bool { return d.by == vrrp || g.Has(keyword) }
	d.line(" Gratuitous ARP lower priority delay = %d", phrase.Either(filled("vrrp_garp_lower_prio_delay"), seconds(g.GARP.LowerPrioDelay), notFilled))
	d.line(" Gratuitous ARP lower priority repeat = %d", phrase.Either(filled("vrrp_garp_lower_prio_repeat"), int64(g.GARP.LowerPrioRepeat), notFilled))
	d.line(" Num adverts before down = %d", g.DownTimerAdverts)
	d.line(" Gratuitous ARP for each secondary %s = %ds", phrase.Either(g.GARP.ExtraIfAll, "i/f", "VMAC"), seconds(g.GARP.ExtraIf))
	d.line(" Send advert after receive lower priority advert = %t", !g.LowerPrioNoAdvert)
	d.line(" Send advert after receive higher priority advert = %t", g.HigherPrioSendAdv)
	d.line(" Gratuitous ARP interval = %f", g.GARPInterval.Seconds())
	d.line(" Gratuitous NA interval = %f", g.GNAInterval.Seconds())
	d.line(" VRRP default protocol version = %d", g.Version)
}

// globalFirewall writes the table that keepalived creates as soon as an instance has a VMAC or does
// not accept traffic to its addresses.
func (d *dumper) globalFirewall() {
	g := &d.c.Global
	table := g.NFTables.Table
	filters := func(i *config.Instance) bool { return !i.Accept || i.VMAC != nil }
	if table == "" && (g.IPTables.On || slices.ContainsFunc(d.c.Instances, filters)) {
		table = "keepalived"
	}
	if table != "" {
		d.line(" nftables table name = %s", table)
		d.line(" nftables base chain priority = %d", g.NFTables.Priority)
		d.line(" nftables %sforce use ifindex for link local IPv6", phrase.Either(g.NFTablesIfindex, "", "don't "))
	}
	if t := g.NFTablesIPVS; t.Table != "" {
		d.line(" ipvs nftables table name = %s", t.Table)
		d.line(" ipvs nftables base chain priority = %d", t.Priority)
		d.line(" ipvs nftables start fwmark = %d", g.IPVSFwmark)
	}
	d.line(" nftables with%s counters", phrase.Either(g.NFTablesCounters, "", "out"))
	d.line(" libnftnl version 1.2.3") // that of Debian 12's keepalived 2.2.7
}

func (d *dumper) sched(kind string, s *config.Sched) {
	d.line(" %s process priority = %d", kind, s.Nice)
	d.line(" %s don't swap = %t", kind, s.NoSwap)
	d.line(" %s realtime priority = %d", kind, s.RTPriority)
	d.when(len(s.CPUAffinity) > 0, " %s CPU Affinity = %s ", kind, strings.Trim(fmt.Sprint(s.CPUAffinity), "[]"))
	d.line(" %s realtime limit = %d", kind, s.RLimitRTTime)
}

func (d *dumper) globalAgents() {
	g := &d.c.Global
	d.line(" SNMP vrrp %s", enabled(g.SNMPVRRP))
	d.line(" SNMP checker %s", enabled(g.SNMPChecker))
	d.line(" SNMP RFCv2 %s", enabled(g.SNMPRFCv2))
	d.line(" SNMP RFCv3 %s", enabled(g.SNMPRFCv3))
	d.line(" SNMP traps %s", enabled(g.Traps))
	d.line(" SNMP socket = %s", cmp.Or(g.SNMPSocket, "default (unix:/var/agentx/master)"))
	d.line(" DBus %s", enabled(g.DBus))
	d.line(" DBus service name = %s", phrase.Either(g.Has("dbus_service_name"), g.DBusServiceName, ""))
	d.line(" Script security %s", enabled(g.ScriptSecurity))
	if uid, gid, ok := d.defaultOwner(); ok {
		d.line(" Default script uid:gid %d:%d", uid, gid)
	}
}

func (d *dumper) globalBuffers() {
	g := &d.c.Global
	for _, name := range []string{"vrrp_netlink_cmd_rcv_bufs", "vrrp_netlink_monitor_rcv_bufs", "process_monitor_rcv_bufs", "lvs_netlink_cmd_rcv_bufs", "lvs_netlink_monitor_rcv_bufs"} {
		d.line(" %s = %d", name, g.RcvBufs[name])
		d.line(" %s_force = %d", name, g.RcvBufs[name+"_force"])
	}
	d.line(" rs_init_notifies = %d", phrase.Bit(g.RSInitNotifies))
	d.line(" no_checker_emails = %d", phrase.Bit(g.NoCheckerEmails))
	d.given(phrase.Either(g.RxBufsPolicy == config.RxBufsMTU || g.RxBufsPolicy == config.RxBufsAdvert, " rx_bufs_policy = %s", " rx_bufs_size = %s"), g.RxBufsPolicy)
	d.line(" rx_bufs_multiples = %d", g.RxBufsMultiplier)
	d.line(" umask = 0%o", g.FileMask())
	d.when(g.StartupDelay > 0, " vrrp_startup_delay = %s", general(g.StartupDelay.Seconds()))
	d.when(g.LogUnknownVRIDs, " log_unknown_vrids")
	d.when(g.Has("vmac_prefix"), " VMAC prefix = %s", g.VMACPrefix)
	d.when(g.Has("vmac_addr_prefix"), " VMAC address prefix = %s", g.VMACAddrPrefix)
}

func enabled(b bool) string { return phrase.Either(b, "enabled", "disabled") }

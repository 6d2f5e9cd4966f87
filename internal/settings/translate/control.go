package translate

import (
	"net"
	"net/netip"
	"slices"
	"strconv"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/settings"
	"github.com/keepmesh/keepmesh/lvs"
)

// Control translates a configuration into the settings of the control process.
func Control(c *config.Config, mesh *config.Mesh, nodeID string) settings.Control {
	out := settings.Control{
		Bundle: c.Bundle, NodeID: nodeID, ScriptSecurity: c.Global.ScriptSecurity,
		ScriptUser: c.Global.ScriptUser, ScriptGroup: c.Global.ScriptGroup,
		ScriptAllGroups: c.Global.SupplementaryGroups, ScriptKeepLinks: c.Global.UseSymlinkPaths, Mesh: mesh, Checker: c.Global.Checker,
		Umask: c.Global.FileMask(), SaveDir: c.Global.ConfigSaveDir, StatesOnReload: c.Global.FIFOStatesOnReload, Mail: mail(c),
		NotifyAlarm: command(c.Global.NotifyAlarm), Metrics: metricsAddress(c, mesh),
		SNMP: settings.SNMP{
			VRRP: c.Global.SNMPVRRP, Checker: c.Global.SNMPChecker, RFCv2: c.Global.SNMPRFCv2, RFCv3: c.Global.SNMPRFCv3,
			Traps: c.Global.Traps, Socket: c.Global.SNMPSocket,
		},
	}
	_, _, out.ProcessName = c.Global.Processes()
	if c.Global.DBus {
		out.DBus = dbus(c)
	}
	t, tracked := newTranslator(c, mesh, &Machine{}), map[string]bool{}
	out.Clouds = t.clouds()
	out.Floating = t.virtualAddresses()
	mark := func(tr *config.Tracking) {
		for _, x := range t.tracking(tr) {
			tracked[string(x.ID)] = true
		}
	}
	for _, i := range c.Instances {
		mark(&i.Tracking)
		h := hooks("INSTANCE", i.Name, &i.Notify)
		h.Priority, h.Mail, h.NotifyPriority = i.Priority, i.SMTPAlert, i.NotifyPriorityChanges
		h.Leased = t.configuredPolicy(i) == config.PolicyQuorum
		out.Hooks = append(out.Hooks, h)
	}
	for _, g := range c.SyncGroups {
		mark(&g.Tracking)
		h := hooks("GROUP", g.Name, &g.Notify)
		h.Mail = g.SMTPAlert
		h.Leased = slices.ContainsFunc(t.members(g), func(n int) bool { return t.configuredPolicy(c.Instances[n]) == config.PolicyQuorum })
		out.Hooks = append(out.Hooks, h)
	}
	for _, v := range c.VirtualServers {
		for _, r := range v.RealServers {
			for _, x := range r.Checkers {
				if x.Kind == config.CheckFile {
					tracked[FileTracker(x.Name)] = true
				}
			}
		}
	}
	for _, s := range c.Scripts {
		if id := string(tracker("script", s.Name)); tracked[id] {
			out.Scripts = append(out.Scripts, settings.Script{
				ID: id, Name: s.Name, Command: *command(&s.Spec), Interval: s.Interval, Timeout: s.Timeout,
				Rise: s.Rise, Fall: s.Fall, InitFail: s.InitFail, PrimaryOnly: s.PrimaryOnly, StopsDaemon: s.StopsDaemon, Check: s.Check,
			})
		}
	}
	for _, f := range c.TrackFiles {
		if id := string(tracker("file", f.Name)); tracked[id] {
			out.Files = append(out.Files, settings.File{ID: id, Path: f.Path})
		}
	}
	for _, p := range c.TrackProcesses {
		if id := string(tracker("process", p.Name)); tracked[id] {
			out.Processes = append(out.Processes, settings.Process{
				ID: id, Args: p.Process, Full: p.FullCommand, Match: p.Match, Quorum: p.Quorum,
				Max: p.QuorumMax, ForkDelay: p.ForkDelay, TerminateDelay: p.TerminateDelay,
			})
		}
	}
	out.Graces = t.graces(gracedChecks(&out))
	for n, f := range []config.FIFO{c.Global.NotifyFIFO, c.Global.VRRPNotifyFIFO, c.Global.LVSNotifyFIFO} {
		// The last FIFO belongs to keepalived's checker process, which runs only if there are
		// virtual servers.
		if f.Path == "" || n == 2 && len(c.VirtualServers) == 0 {
			continue
		}
		out.FIFOs = append(out.FIFOs, settings.FIFO{
			Path: f.Path, VRRPOnly: n == 1, LVSOnly: n == 2, User: f.User, Group: f.Group, Script: command(f.Script),
		})
	}
	return out
}

// metricsAddress returns the metrics_listen of mesh.conf, or else that of global_defs.
func metricsAddress(c *config.Config, mesh *config.Mesh) netip.AddrPort {
	switch {
	case mesh != nil && mesh.MetricsListen.IsValid():
		return mesh.MetricsListen
	case c.Global.MetricsListen != nil:
		return *c.Global.MetricsListen
	}
	return netip.AddrPort{}
}

func dbus(c *config.Config) settings.DBus {
	g := &c.Global
	out := settings.DBus{On: true, Name: g.DBusServiceName, NoInterface: g.DBusNoInterface, Namespace: g.NetNamespace, Instance: g.Instance}
	for _, i := range c.Instances {
		out.Routers = append(out.Routers, settings.Router{
			Name: i.Name, Interface: i.Interface, VRID: i.VRID, V6: i.Family == config.IPv6, TellDeleted: i.Notify.Deleted != nil || i.Notify.DeletedBare,
		})
	}
	return out
}

// Life translates startup_script and shutdown_script; nil where there is none.
func Life(c *config.Config) (startup, shutdown *settings.Once) {
	once := func(s *config.ScriptSpec, limit time.Duration) *settings.Once {
		if s == nil {
			return nil
		}
		return &settings.Once{Command: *command(s), Timeout: limit}
	}
	return once(c.Global.StartupScript, c.Global.StartupTimeout), once(c.Global.ShutdownScript, c.Global.ShutdownTimeout)
}

func mail(c *config.Config) settings.Mail {
	g := &c.Global
	out := settings.Mail{
		Timeout: g.SMTPConnectTimeout, Helo: g.SMTPHelo, From: g.NotificationEmailFrom, To: g.NotificationEmail,
		RouterID: g.RouterID, NoFaults: g.NoEmailFaults,
	}
	if s := g.SMTPServer; s != nil {
		out.Server = net.JoinHostPort(s.Host, strconv.Itoa(s.Port))
	}
	isOn := func(setting *bool) bool { return setting != nil && *setting }
	out.Alarms = isOn(g.SMTPAlert) || isOn(g.SMTPAlertVRRP) || isOn(g.SMTPAlertChecker) ||
		slices.ContainsFunc(c.SyncGroups, func(x *config.SyncGroup) bool { return x.SMTPAlert }) ||
		slices.ContainsFunc(c.VirtualServers, func(v *config.VirtualServer) bool { return v.SMTPAlert })
	for _, i := range c.Instances {
		out.Alarms = out.Alarms || i.SMTPAlert
		if i.Has("smtp_alert") && !i.SMTPAlert {
			out.Muted = append(out.Muted, i.Name)
		}
	}
	return out
}

func hooks(kind, name string, n *config.Notify) settings.Hooks {
	return settings.Hooks{
		Kind: kind, Name: name, Master: command(n.Master), Backup: command(n.Backup), Fault: command(n.Fault),
		Stop: command(n.Stop), Any: command(n.Any), MasterRxLowerPri: command(n.MasterRxLowerPri), Deleted: command(n.Deleted),
		DeletedBare: n.DeletedBare,
	}
}

func command(s *config.ScriptSpec) *settings.Command {
	if s == nil {
		return nil
	}
	return &settings.Command{Args: s.Args, Line: s.Label(), User: s.User, Group: s.Group}
}

func (b *balancer) globals() {
	g := &b.c.Global
	b.out.Config.Timeouts = lvs.Timeouts{TCP: uint32(g.LVSTimeouts.TCP), TCPFin: uint32(g.LVSTimeouts.TCPFin), UDP: uint32(g.LVSTimeouts.UDP)}
	b.out.Config.Flush = g.LVSFlush
	b.out.Config.InitNotifies = g.RSInitNotifies
	b.out.Config.FlushOnStop = map[config.FlushOnStop]lvs.FlushOnStop{config.FlushAll: lvs.FlushAll, config.FlushVS: lvs.FlushServices}[g.LVSFlushOnStop]
	b.out.Config.Sync = b.sync(g.LVSSync)
}

// sync translates the connection sync daemon. As in keepalived, its default ID is the instance's
// VRID for lvs_sync_daemon, and 0 for the older lvs_sync_daemon_interface.
func (b *balancer) sync(s *config.LVSSync) *lvs.Sync {
	if s == nil {
		for _, i := range b.c.Instances {
			if i.LVSSyncInterface != "" {
				return &lvs.Sync{Interface: i.LVSSyncInterface, Instance: i.Name}
			}
		}
		return nil
	}
	out := &lvs.Sync{Interface: s.Interface, Instance: s.Instance, MaxLen: uint16(s.MaxLen), Port: uint16(s.Port), TTL: uint8(s.TTL), Group: s.Group}
	if s.Instance != "" {
		at := slices.IndexFunc(b.c.Instances, func(i *config.Instance) bool { return i.Name == s.Instance })
		if at < 0 {
			b.note("lvs_sync_daemon: there is no vrrp_instance %s, connections are not synchronised", s.Instance)
			return nil
		}
		out.ID = uint8(b.c.Instances[at].VRID)
	}
	if s.ID >= 0 {
		out.ID = uint8(s.ID)
	}
	return out
}

// Balances reports whether there is anything to balance: a virtual server, or a sync daemon to run.
func Balances(c *config.Config) bool {
	return len(c.VirtualServers) > 0 || c.Global.LVSSync != nil ||
		slices.ContainsFunc(c.Instances, func(i *config.Instance) bool { return i.LVSSyncInterface != "" })
}

// virtualAddresses returns all virtual addresses if mesh.conf leaves the choice of its own address to the node.
func (t *translator) virtualAddresses() (out []netip.Addr) {
	if t.mesh == nil || len(t.mesh.BindTo) == 0 {
		return nil
	}
	for _, i := range t.c.Instances {
		for _, a := range i.Addresses() {
			out = append(out, a.Prefix.Addr())
		}
	}
	return out
}

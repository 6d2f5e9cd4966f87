package snmp

import (
	"cmp"
	"net/netip"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/dump"
	"github.com/keepmesh/keepmesh/internal/settings"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/lvs/ipvs"
)

// View is the snapshot of a node from which a tree is built.
type View struct {
	Serves   settings.SNMP
	Model    *config.Config
	Snapshot *ipc.Snapshot
	Env      dump.Env
	Servers  []dump.Server
	Counters []ipvs.Counters // parallel to Servers
	Begun    time.Time       // the start time of the process
	Now      time.Time
	*History
	// Version is the value of KEEPALIVED-MIB's version object.
	Version string
	Set     Writer
}

// Writer applies SNMP writes. It is called only after all variables have passed the test.
type Writer interface {
	Priority(instance string, priority int)
	Preempt(instance string, on bool)
	Weight(virtual *config.VirtualServer, real *config.RealServer, weight int)
}

// The roots of the three MIBs.
var (
	keepalived = oid{1, 3, 6, 1, 4, 1, 9586, 100, 5}
	vrrpMIB    = oid{1, 3, 6, 1, 2, 1, 68}
	vrrpv3MIB  = oid{1, 3, 6, 1, 2, 1, 207}
)

// scope is what the tables of one tree share.
type scope struct {
	View
	*dump.Facts
	t *tree
}

func newScope(v View) *scope {
	return &scope{View: v, Facts: dump.NewFacts(v.Model, v.Snapshot, v.Env), t: &tree{}}
}

func build(v View) *tree {
	s := newScope(v)
	g := &v.Serves
	if g.VRRP || g.Checker {
		s.globals()
	}
	if g.VRRP {
		s.groups()
		s.instances()
		s.addresses()
		s.routes()
		s.rules()
		s.trackers()
	}
	if g.Checker {
		s.serverGroups()
		s.servers()
		s.syncDaemon()
	}
	if g.RFCv2 {
		s.rfc2787()
	}
	if g.RFCv3 {
		s.rfc6527()
	}
	s.t.sort()
	return s.t
}

// globals is K.1: scalars, whose only index is 0.
func (s *scope) globals() {
	g := &s.Model.Global
	scalars(s.t, keepalived.Add(1), map[uint32]value{
		1: text(s.Version),
		2: text(s.routerID()),
		4: yes(s.Serves.Traps),
		5: integer(phrase.Either(g.LinkBeatPolling, 2, 1)),
		6: yes(g.LVSFlush),
		7: yes(true), // distributions build keepalived with 64-bit statistics
		8: text(g.NetNamespace),
		9: yes(g.DBus), 10: yes(g.DynamicInterfaces != config.DynamicOff),
		11: integer(map[config.FlushOnStop]int{config.FlushAll: 1, config.FlushNone: 2, config.FlushVS: 3}[g.LVSFlushOnStop]),
		12: yes(g.V3ChecksumAsV2),
	})
	host, port := s.Relay()
	relay, _ := netip.ParseAddr(host)
	kind, addr, timeout := family(relay), address(relay), g.SMTPConnectTimeout
	if !relay.IsValid() { // keepalived's value without a relay
		kind, addr = integer(2), address(netip.IPv4Unspecified())
		if timeout == config.DefaultSMTPTimeout {
			timeout = 0
		}
	}
	mail := keepalived.Add(1, 3)
	scalars(s.t, mail, map[uint32]value{
		1: kind, 2: addr,
		3: gauge(secondsOf(timeout)),
		4: optionalText(s.MailFrom()),
		6: gauge(port),
		7: yes(!g.NoEmailFaults),
		8: alert(g.SMTPAlert), 9: alert(g.SMTPAlertVRRP), 10: alert(g.SMTPAlertChecker),
	})
	add(s.t, mail.Add(5, 1), numbered(len(g.NotificationEmail)), g.NotificationEmail, []cell[string]{
		{2, func(to *string) value { return text(*to) }},
	})
}

func (s *scope) routerID() string { return cmp.Or(s.Model.Global.RouterID, s.Env.Hostname) }

// alert returns the value of an smtp_alert setting, which may be unset.
func alert(p *bool) value {
	if p == nil {
		return integer(3)
	}
	return yes(*p)
}

// scalars adds single objects below a root.
func scalars(t *tree, root oid, all map[uint32]value) {
	for id, v := range all {
		t.columns = append(t.columns, column{root: root.Add(id), index: []oid{{0}}, get: func(int) value { return v }})
	}
}

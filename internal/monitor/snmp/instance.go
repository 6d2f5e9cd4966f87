package snmp

import (
	"math"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/dump"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
)

// stateNumbers are VrrpState.
var stateNumbers = map[ipc.RouterState]int{ipc.Init: 0, ipc.Backup: 1, ipc.Master: 2, ipc.Fault: 3, ipc.Stopped: 5, ipc.Deleted: 6}

func state(word ipc.RouterState) value {
	if n, ok := stateNumbers[word]; ok {
		return integer(n)
	}
	return integer(4) // unknown
}

type group struct {
	*config.SyncGroup
	state ipc.RouterState
	s     *scope
}

func (s *scope) groups() {
	var rows []group
	var members indexed[config.Ref]
	for n, g := range s.Model.SyncGroups {
		rows = append(rows, group{g, s.Group(g), s})
		members.add(n+1, g.Members...)
	}
	add(s.t, keepalived.Add(2, 1, 1), numbered(len(rows)), rows, groupCells)
	add(s.t, keepalived.Add(2, 2, 1), members.at, members.rows, []cell[config.Ref]{{2, func(r *config.Ref) value { return text(r.Name) }}})
}

var groupCells = []cell[group]{
	{2, func(g *group) value { return text(g.Name) }},
	{3, func(g *group) value { return state(g.state) }},
	{4, func(g *group) value { return yes(g.SMTPAlert) }},
	{5, func(g *group) value { return yes(notifies(g.s, &g.Notify)) }},
	{6, func(g *group) value { return optionalText(g.s.Command(g.Notify.Master)) }},
	{7, func(g *group) value { return optionalText(g.s.Command(g.Notify.Backup)) }},
	{8, func(g *group) value { return optionalText(g.s.Command(g.Notify.Fault)) }},
	{9, func(g *group) value { return optionalText(g.s.Command(g.Notify.Any)) }},
	{10, func(g *group) value { return yes(g.GlobalTracking) }},
	{11, func(g *group) value { return optionalText(g.s.Command(g.Notify.Stop)) }},
}

func notifies(s *scope, n *config.Notify) bool {
	return slices.ContainsFunc([]*config.ScriptSpec{n.Master, n.Backup, n.Fault, n.Stop, n.Any, n.MasterRxLowerPri, n.Deleted},
		func(x *config.ScriptSpec) bool { return s.Command(x) != "" })
}

type instance struct {
	*config.Instance
	now   *ipc.InstanceStatus
	s     *scope
	state ipc.RouterState // as keepalived would report it
	want  ipc.RouterState
}

func (s *scope) rows() []instance {
	out := make([]instance, 0, len(s.Model.Instances))
	for _, i := range s.Model.Instances {
		x := instance{Instance: i, now: s.Status(i), s: s}
		x.state, x.want = dump.States(i, x.now)
		out = append(out, x)
	}
	return out
}

func (s *scope) instances() {
	rows := s.rows()
	at := numbered(len(rows))
	entry := keepalived.Add(2, 3, 1)
	add(s.t, entry, at, rows, instanceCells)
	for n := range s.t.columns {
		c := &s.t.columns[n]
		switch {
		case s.Set == nil:
		case c.root.Compare(entry.Add(columnPriority)) == 0:
			c.set = func(row int, v value) (agentxError, func()) {
				n, code := octet(v, 1, math.MaxUint8)
				return code, func() { s.Set.Priority(rows[row].Name, n) }
			}
		case c.root.Compare(entry.Add(columnPreempt)) == 0:
			c.set = func(row int, v value) (agentxError, func()) {
				n, code := octet(v, 1, 2)
				return code, func() { s.Set.Preempt(rows[row].Name, n == 1) }
			}
		case c.root.Compare(entry.Add(columnAccept)) == 0:
			// keepalived returns noAccess here, but notWritable for the other columns that are
			// writable only in the MIB.
			c.set = func(int, value) (agentxError, func()) { return noAccess, nil }
		}
	}
}

// Columns of vrrpInstanceTable that are writable or have a special error.
const (
	columnPriority = 7
	columnPreempt  = 13
	columnAccept   = 27
)

var instanceCells = []cell[instance]{
	{2, func(i *instance) value { return text(i.Name) }},
	{3, func(i *instance) value { return gauge(i.VRID) }},
	{4, func(i *instance) value { return state(i.state) }},
	{5, func(i *instance) value { return integer(phrase.Either(i.State == config.Master, 2, 1)) }},
	{6, func(i *instance) value { return state(i.want) }},
	{columnPriority, func(i *instance) value { return integer(i.Priority) }},
	{8, func(i *instance) value { return integer(i.now.Effective) }},
	{9, func(i *instance) value { return yes(i.now.IsMaster()) }},
	{10, func(i *instance) value { return optionalText(i.s.Device(i.Instance)) }},
	{11, func(i *instance) value { return yes(len(i.s.Tracking(i.Instance).TrackInterfaces) > 0) }},
	{12, func(i *instance) value {
		if i.Version == 2 {
			return gauge(secondsOf(i.AdvertInterval))
		}
		return gauge(int64(i.AdvertInterval / (10 * time.Millisecond)))
	}},
	{columnPreempt, func(i *instance) value { return yes(!i.NoPreempt) }},
	{14, func(i *instance) value { return gauge(secondsOf(phrase.Either(i.NoPreempt, 0, i.PreemptDelay))) }},
	{15, func(i *instance) value {
		return integer(map[config.AuthType]int{config.AuthPass: 1, config.AuthAH: 2}[i.Auth.Type])
	}},
	{16, func(i *instance) value { return yes(i.syncs() != "") }},
	{17, func(i *instance) value { return optionalText(i.syncs()) }},
	{18, func(i *instance) value { return optionalText(i.SyncGroup) }},
	{19, func(i *instance) value { return gauge(secondsOf(i.GARP.MasterDelay)) }},
	{20, func(i *instance) value { return yes(i.SMTPAlert) }},
	{21, func(i *instance) value { return yes(notifies(i.s, &i.Notify)) }},
	{22, func(i *instance) value { return optionalText(i.s.Command(i.Notify.Master)) }},
	{23, func(i *instance) value { return optionalText(i.s.Command(i.Notify.Backup)) }},
	{24, func(i *instance) value { return optionalText(i.s.Command(i.Notify.Fault)) }},
	{25, func(i *instance) value { return optionalText(i.s.Command(i.Notify.Stop)) }},
	{26, func(i *instance) value { return optionalText(i.s.Command(i.Notify.Any)) }},
	{27, func(i *instance) value { return phrase.Either(i.Version == 2, integer(0), yes(i.Accept)) }},
	{28, func(i *instance) value { return yes(i.PromoteSecondaries) }},
	{29, func(i *instance) value { return yes(i.LinkBeatPolling) }},
	{30, func(i *instance) value { return integer(i.Version) }},
	{31, func(i *instance) value { return optionalText(i.s.Command(i.Notify.MasterRxLowerPri)) }},
	{32, func(i *instance) value { return optionalText(i.s.Command(i.Notify.Deleted)) }},
	{33, func(i *instance) value { return yes(i.Notify.Deleted != nil || i.Notify.DeletedBare) }},
	{34, func(i *instance) value { return when(!i.Unicast, family(i.McastDstIP)) }},
	{35, func(i *instance) value { return when(!i.Unicast, address(i.McastDstIP)) }},
	{36, func(i *instance) value { return yes(i.V3ChecksumAsV2) }},
}

// syncs returns the interface of the connection sync daemon that follows the instance.
func (i *instance) syncs() string {
	if sync := i.s.Model.Global.LVSSync; sync != nil && sync.Instance == i.Name {
		return sync.Interface
	}
	return ""
}

type virtualAddress struct {
	*config.Address
	s          *scope
	dev        string
	set        bool
	advertised bool
}

// addresses is vrrpAddressTable: static ones in row 0, then those of each instance,
// excluded ones last.
func (s *scope) addresses() {
	var rows indexed[virtualAddress]
	for n := range s.Model.StaticAddresses {
		rows.add(0, s.virtualAddress(&s.Model.StaticAddresses[n], nil))
	}
	for n, i := range s.Model.Instances {
		for k, a := range i.Addresses() {
			x := s.virtualAddress(a, i)
			// keepalived sets this flag only for its first instance.
			x.advertised = k < len(i.VIPs) && n == 0
			rows.add(n+1, x)
		}
	}
	add(s.t, keepalived.Add(2, 6, 1), rows.at, rows.rows, addressCells)
}

func (s *scope) virtualAddress(a *config.Address, i *config.Instance) virtualAddress {
	x := virtualAddress{Address: a, s: s, dev: s.AddressDevice(a, i)}
	if dev := s.Interface(x.dev); dev != nil {
		for _, has := range dev.Addrs {
			x.set = x.set || has.Addr().WithZone("") == a.Prefix.Addr()
		}
	}
	return x
}

var addressCells = []cell[virtualAddress]{
	{2, func(a *virtualAddress) value { return family(a.Prefix.Addr()) }},
	{3, func(a *virtualAddress) value { return address(a.Prefix.Addr()) }},
	{4, func(a *virtualAddress) value {
		if b := dump.Broadcast(a.Address); b.IsValid() {
			return address(b)
		}
		return when(a.Prefix.Addr().Is4(), octets(make([]byte, 4)))
	}},
	{5, func(a *virtualAddress) value { return gauge(a.Prefix.Bits()) }},
	{6, func(a *virtualAddress) value { return integer(scopeNumbers[a.Scope]) }},
	{7, func(a *virtualAddress) value { return a.s.ifIndex(a.dev) }},
	{8, func(a *virtualAddress) value { return optionalText(a.dev) }},
	{9, func(a *virtualAddress) value { return optionalText(a.Label) }},
	{10, func(a *virtualAddress) value { return yes(a.set) }},
	{11, func(a *virtualAddress) value { return yes(a.advertised) }},
	{12, func(a *virtualAddress) value { return address(a.Peer.Addr()) }},
}

// ifIndex is absent for an interface that is not there.
func (s *scope) ifIndex(name string) value {
	x := s.Interface(name)
	if x == nil {
		return absent
	}
	return integer(x.Index)
}

// scopeNumbers are the MIB's, by the kernel's scope (-1: unset).
var scopeNumbers = map[int]int{-1: 14, 0: 14, 200: 5, 253: 2, 254: 1}

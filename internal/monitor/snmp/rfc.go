package snmp

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
)

// router is a virtual router in the RFCs' tables: an instance with its interface.
type router struct {
	instance
	at       oid
	mac      []byte
	own      netip.Addr // first address of the interface
	addrs    []netip.Addr
	statuses int // 1 initialize, 2 backup, 3 master
}

// routers returns the instances that a MIB covers, sorted by index. Of two with the same index only
// the first is shown.
func (s *scope) routers(index func(*instance, uint32) oid, known func(*instance) bool) []router {
	var out []router
	for _, i := range s.rows() {
		parent, carrier := s.Interface(i.Interface), s.Interface(s.Device(i.Instance))
		if parent == nil || len(i.VIPs) == 0 || !known(&i) {
			continue
		}
		r := router{instance: i, at: index(&i, uint32(parent.Index)), statuses: cmp.Or(map[ipc.RouterState]int{ipc.Backup: 2, ipc.Master: 3}[i.state], 1)}
		if carrier != nil {
			r.mac = carrier.MAC
		}
		mine := make([]netip.Addr, 0, len(i.VIPs))
		for _, a := range i.VIPs {
			mine = append(mine, a.Prefix.Addr())
		}
		for _, a := range parent.Addrs {
			if x := a.Addr().WithZone(""); x.Is4() == (i.Family == config.IPv4) && (x.Is4() || x.IsLinkLocalUnicast()) && !slices.Contains(mine, x) {
				r.own = x
				break
			}
		}
		slices.SortFunc(mine, netip.Addr.Compare)
		r.addrs = slices.Compact(mine)
		out = append(out, r)
	}
	slices.SortStableFunc(out, func(a, b router) int { return a.at.Compare(b.at) })
	return slices.CompactFunc(out, func(a, b router) bool { return a.at.Compare(b.at) == 0 })
}

func indexes(rows []router) []oid {
	out := make([]oid, len(rows))
	for n := range rows {
		out[n] = rows[n].at
	}
	return out
}

// associated returns a row for each virtual address.
func associated(t *tree, root oid, rows []router) {
	var at []oid
	for _, r := range rows {
		for _, a := range r.addrs {
			index := r.at
			for _, b := range a.AsSlice() {
				index = index.Add(uint32(b))
			}
			at = append(at, index)
		}
	}
	t.columns = append(t.columns, column{root: root, index: at, get: func(int) value { return integer(1) }})
}

// master returns the source of the last advert heard, even while this node is MASTER.
func (r *router) master() netip.Addr {
	if r.now.Master != "" {
		return parse(r.now.Master)
	}
	var last *ipc.Heard
	for n := range r.now.Heard {
		if h := &r.now.Heard[n]; h.Wire == ipc.WireLAN && (last == nil || h.AgeMS < last.AgeMS) {
			last = h
		}
	}
	if last == nil {
		return netip.Addr{}
	}
	return parse(last.Source)
}

// sums adds what RFC 2787 and 6527 count for the whole node.
func sums(rows []router, number func(uint64) value) map[uint32]value {
	var checksum, version uint64
	for _, r := range rows {
		checksum += r.now.Stats.ChecksumErrors
		version += r.now.Stats.VersionErrors
	}
	// keepalived never counts unknown VRIDs, since other routers on the LAN use them.
	return map[uint32]value{1: number(checksum), 2: number(version), 3: number(0)}
}

// routers2787 are those of version 2 over IPv4.
func (s *scope) routers2787() []router {
	return s.routers(func(i *instance, dev uint32) oid { return oid{dev, uint32(i.VRID)} },
		func(i *instance) bool { return i.Version == 2 && i.Family == config.IPv4 })
}

// rfc2787 is VRRP-MIB.
func (s *scope) rfc2787() {
	rows := s.routers2787()
	at := indexes(rows)
	scalars(s.t, vrrpMIB.Add(1), map[uint32]value{1: integer(2), 2: yes(s.Serves.Traps)})
	add(s.t, vrrpMIB.Add(1, 3, 1), at, rows, operationCells)
	associated(s.t, vrrpMIB.Add(1, 4, 1, 2), rows)
	scalars(s.t, vrrpMIB.Add(2), sums(rows, counter32))
	var cells []cell[router]
	for n, get := range counters {
		cells = append(cells, cell[router]{uint32(n + 1), func(r *router) value { return counter32(get(r)) }})
	}
	add(s.t, vrrpMIB.Add(2, 4, 1), at, rows, cells)
}

// counters are the columns of vrrpRouterStatsTable.
var counters = []func(*router) uint64{
	func(r *router) uint64 { return r.now.Stats.BecameMaster },
	func(r *router) uint64 { return r.now.Stats.AdvertsReceived },
	func(r *router) uint64 { return r.now.Stats.IntervalErrors },
	func(r *router) uint64 { return r.now.Stats.AuthFailure },
	func(r *router) uint64 { return r.now.Stats.TTLErrors },
	func(r *router) uint64 { return r.now.Stats.PriZeroReceived },
	func(r *router) uint64 { return r.now.Stats.PriZeroSent },
	func(r *router) uint64 { return r.now.Stats.TypeErrors },
	func(r *router) uint64 { return r.now.Stats.AddrListErrors },
	func(r *router) uint64 { return r.now.Stats.AuthTypeInvalid },
	func(r *router) uint64 { return r.now.Stats.AuthTypeMismatch },
	func(r *router) uint64 { return r.now.Stats.PacketLenErrors },
}

var operationCells = []cell[router]{
	{2, func(r *router) value { return octets(r.mac) }},
	{3, func(r *router) value { return integer(r.statuses) }},
	{4, func(r *router) value { return integer(1) }},
	{5, func(r *router) value { return integer(r.now.Priority) }},
	{6, func(r *router) value { return integer(len(r.VIPs)) }},
	{7, func(r *router) value { return ipv4(r.master()) }},
	{8, func(r *router) value { return ipv4(r.own) }},
	{9, func(r *router) value {
		return integer(map[config.AuthType]int{config.AuthNone: 1, config.AuthPass: 2, config.AuthAH: 3}[r.Auth.Type])
	}},
	{10, func(*router) value { return absent }}, // keys are never revealed
	{11, func(r *router) value { return integer(secondsOf(r.AdvertInterval)) }},
	{12, func(r *router) value { return yes(!r.NoPreempt) }},
	// Unlike the RFC, keepalived reports how long after its own start the router left INIT.
	{13, func(r *router) value {
		left := r.s.Past(r.Name).Left
		return ticks(phrase.Either(r.statuses == 1 || left.IsZero(), 0, left.Sub(r.s.Begun)))
	}},
	{14, func(r *router) value { return integer(1) }},
	{15, func(r *router) value { return integer(1) }},
}

// routers6527 are those of both families, of version 2 too, as Debian's keepalived has it.
func (s *scope) routers6527() []router {
	return s.routers(func(i *instance, dev uint32) oid {
		return oid{dev, uint32(i.VRID), phrase.Either[uint32](i.Family == config.IPv4, 1, 2)}
	}, func(*instance) bool { return true })
}

// rfc6527 is VRRPV3-MIB.
func (s *scope) rfc6527() {
	rows := s.routers6527()
	at := indexes(rows)
	add(s.t, vrrpv3MIB.Add(1, 1, 1, 1), at, rows, operationCells3)
	associated(s.t, vrrpv3MIB.Add(1, 1, 2, 1, 2), rows)
	all := sums(rows, counter64)
	all[4] = ticks(0)
	scalars(s.t, vrrpv3MIB.Add(1, 2), all)
	add(s.t, vrrpv3MIB.Add(1, 2, 5, 1), at, rows, statisticsCells3)
}

var operationCells3 = []cell[router]{
	{3, func(r *router) value { return address(phrase.Either(r.statuses == 3, r.own, r.master())) }},
	{4, func(r *router) value { return address(r.own) }},
	{5, func(r *router) value { return octets(r.mac) }},
	{6, func(r *router) value { return integer(r.statuses) }},
	{7, func(r *router) value { return gauge(r.now.Priority) }},
	{8, func(r *router) value { return integer(len(r.VIPs)) }},
	{9, func(r *router) value { return integer(int64(r.AdvertInterval / (10 * time.Millisecond))) }},
	{10, func(r *router) value { return yes(!r.NoPreempt) }},
	{11, func(r *router) value { return yes(r.Accept) }},
	{12, func(r *router) value {
		left := r.s.Past(r.Name).Left
		return ticks(phrase.Either(r.statuses == 1 || left.IsZero(), 0, r.s.Now.Sub(left)))
	}},
	{13, func(r *router) value { return integer(1) }},
}

var statisticsCells3 = []cell[router]{
	{1, func(r *router) value { return counter32(r.now.Stats.BecameMaster) }},
	{2, func(r *router) value { return integer(int(r.s.Past(r.Name).Reason)) }},
	{3, func(r *router) value { return counter64(r.now.Stats.AdvertsReceived) }},
	{4, func(r *router) value { return counter64(r.now.Stats.IntervalErrors) }},
	{5, func(r *router) value { return counter64(r.now.Stats.TTLErrors) }},
	{6, func(r *router) value { return integer(int(r.s.Past(r.Name).Refused)) }},
	{7, func(r *router) value { return counter64(r.now.Stats.PriZeroReceived) }},
	{8, func(r *router) value { return counter64(r.now.Stats.PriZeroSent) }},
	{9, func(r *router) value { return counter64(r.now.Stats.TypeErrors) }},
	{10, func(r *router) value { return counter64(r.now.Stats.AddrListErrors) }},
	{11, func(r *router) value { return counter64(r.now.Stats.PacketLenErrors) }},
	{12, func(r *router) value { return ticks(0) }},
	{13, func(r *router) value { return gauge(r.AdvertInterval.Milliseconds()) }},
}

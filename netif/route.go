package netif

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// NextHop is one path of a multipath route.
type NextHop struct {
	Via    netip.Addr // the zero Addr: on link
	Dev    string     // empty: found by the kernel from Via
	Index  int        // as of a Route
	Weight int        // 1 to 256; 0 is taken as 1
	OnLink bool       // Via is reachable on Dev although no address covers it
	Realms uint32     // as of a Route
	Encap  Encap
}

// Metric is one RTAX_* value of a route, such as RTAX_MTU.
type Metric struct {
	Kind   int    // RTAX_*
	Value  uint32 // in the kernel's unit for that metric
	Locked bool   // the kernel does not adapt it
}

// Route describes a route for the kernel. Zero fields select keepalived's defaults: unicast, the
// main table, global scope even for an on-link destination, protocol keepalived, and the kernel's
// default metric.
type Route struct {
	Dst      netip.Prefix // the zero Prefix, 0.0.0.0/0 and ::/0 are the default route
	Via      netip.Addr   // gateway, also of the other family; the zero Addr: on link
	Dev      string       // interface name; empty: found by the kernel
	Index    int          // interface index, in case it was renamed; 0 looks up Dev
	Src      netip.Addr   // preferred source; the zero Addr: chosen by the kernel
	Metric   int          // RTA_PRIORITY, 0 is unset (IPv6 then has 1024)
	Table    int          // routing table, 0 is main
	Scope    int          // RT_SCOPE_*, IPv4 only
	Proto    int          // RTPROT_*, 0 is ProtocolKeepalived
	Type     int          // RTN_*, 0 is RTN_UNICAST
	TOS      int          // 0 to 255
	OnLink   bool         // Via is reachable on Dev although no address covers it
	V6       bool         // family of a default route without Dst, Via or Src
	NextHops []NextHop    // a multipath route; Via and Dev are then unused
	Metrics  []Metric
	CongCtl  string // RTAX_CC_ALGO
	// CongCtlLocked keeps programs from choosing another one.
	CongCtlLocked bool
	From          netip.Prefix // sources that the route is for, IPv6 only; the zero Prefix: all
	Realms        uint32       // source realm << 16 | destination realm, IPv4 only
	Pref          RouterPref   // IPv6 only
	Expires       uint32       // seconds until the kernel removes it, IPv6 only; 0: never
	// TTLPropagate says whether MPLS copies the TTL: 0 leaves it to the system,
	// 1 is yes, -1 is no.
	TTLPropagate int
	Exclusive    bool // left out where there is a route to Dst with the same metric
	Append       bool // put behind equal routes; keepalived's default is in front
	Encap        Encap
	VRF          string // the route goes into the table of this VRF; Table is then unused
}

// RouterPref is the preference of a router (RFC 4191).
type RouterPref uint8

// The preferences; without one the kernel takes medium.
const (
	PrefUnset RouterPref = iota
	PrefLow
	PrefMedium
	PrefHigh
)

// String returns the identifying fields of the route in the syntax of `ip route`.
func (r Route) String() string {
	s := r.Dst.String()
	if !r.Dst.IsValid() || r.Dst.Bits() == 0 {
		s = "default"
	}
	if r.Via.IsValid() {
		s += " via " + r.Via.String()
	}
	if r.Dev != "" {
		s += " dev " + r.Dev
	}
	if r.Table != 0 && r.Table != unix.RT_TABLE_MAIN {
		s += fmt.Sprintf(" table %d", r.Table)
	}
	return s
}

// AddRoutes adds routes in order and returns one error per route. An identical existing route is
// not an error. As with keepalived, other routes to the same destination are kept behind the new
// one. Add the addresses first, because the kernel rejects a gateway or preferred source that
// depends on a missing one.
func (k *Kernel) AddRoutes(routes []Route) []error { return errorsOf(k.RestoreRoutes(routes)) }

// RestoreRoutes is like AddRoutes, but also returns how many routes were missing.
func (k *Kernel) RestoreRoutes(routes []Route) (missing int, errs []error) {
	return k.changeRoutes(routes, unix.RTM_NEWROUTE, exists, "adding")
}

// ReplaceRoute adds a route, replacing any with the same destination and metric. IPv6 would
// otherwise balance traffic over them.
func (k *Kernel) ReplaceRoute(r Route) error {
	req, err := k.routeRequest(r, unix.RTM_NEWROUTE, map[string]int{})
	if err == nil {
		req.Flags |= unix.NLM_F_REPLACE
		err = k.batch.run([]*nl.NetlinkRequest{req})[0]
	}
	if err != nil {
		return fmt.Errorf("replacing route %s: %w", r, err)
	}
	return nil
}

// DelRoutes removes routes in reverse order and returns one error per route. A missing route or
// interface is not an error. Only routes with the same protocol number are removed, so those of
// other programs stay.
func (k *Kernel) DelRoutes(routes []Route) []error { return errorsOf(k.delRoutes(routes)) }

func (k *Kernel) delRoutes(routes []Route) (removed int, errs []error) {
	reversed := slices.Clone(routes)
	slices.Reverse(reversed)
	removed, errs = k.changeRoutes(reversed, unix.RTM_DELROUTE, absent, "removing")
	slices.Reverse(errs)
	return removed, errs
}

// changeRoutes sends the requests for the routes that can be encoded, and settles the results.
func (k *Kernel) changeRoutes(routes []Route, msgType int, already func(error) bool, doing string) (changed int, errs []error) {
	reqs := make([]*nl.NetlinkRequest, len(routes))
	errs = make([]error, len(routes))
	indexes := make(map[string]int, 4)
	for i, r := range routes {
		var err error
		if reqs[i], err = k.routeRequest(r, msgType, indexes); err != nil {
			errs[i] = fmt.Errorf("route %s: %w", r, err)
		}
	}
	for i, err := range k.batch.run(reqs) {
		switch {
		case already(errs[i]) || already(err):
			errs[i] = nil
		case errs[i] != nil:
		case err != nil:
			errs[i] = fmt.Errorf("%s route %s: %w", doing, routes[i], err)
		default:
			changed++
		}
	}
	return changed, errs
}

func (k *Kernel) routeRequest(r Route, msgType int, indexes map[string]int) (*nl.NetlinkRequest, error) {
	if r.VRF != "" {
		table, err := k.tableOf(r.VRF)
		if err != nil {
			return nil, err
		}
		r.Table = table
	}
	flags := 0
	if msgType == unix.RTM_NEWROUTE {
		flags = unix.NLM_F_CREATE
		switch {
		case r.Exclusive:
			flags |= unix.NLM_F_EXCL
		case r.Append:
			flags |= unix.NLM_F_APPEND
		}
	}
	req := nl.NewNetlinkRequest(msgType, flags)
	msg := r.header()
	req.AddData(msg)
	attr := func(typ int, value []byte) { req.AddData(nl.NewRtAttr(typ, value)) }

	if r.Dst.IsValid() && r.Dst.Bits() > 0 {
		attr(unix.RTA_DST, r.Dst.Masked().Addr().WithZone("").AsSlice())
	}
	if r.Table > 255 {
		attr(unix.RTA_TABLE, nl.Uint32Attr(uint32(r.Table)))
	}
	if r.Metric != 0 {
		attr(unix.RTA_PRIORITY, nl.Uint32Attr(uint32(r.Metric)))
	}
	if r.Src.IsValid() {
		attr(unix.RTA_PREFSRC, r.Src.WithZone("").AsSlice())
	}
	r.encodeRest(attr)
	if len(r.NextHops) > 0 {
		paths, err := k.encodeNextHops(r.NextHops, int(msg.Family), indexes)
		if err != nil {
			return nil, err
		}
		attr(unix.RTA_MULTIPATH, paths)
	} else {
		if r.Via.IsValid() {
			typ, value := gateway(r.Via, int(msg.Family))
			attr(typ, value)
		}
		if r.Dev != "" {
			index, err := k.indexOf(r.Index, indexes, r.Dev)
			if err != nil {
				return nil, err
			}
			attr(unix.RTA_OIF, nl.Uint32Attr(uint32(index)))
		}
		for _, a := range r.Encap.encode() {
			req.AddData(a)
		}
	}
	if m := r.encodeMetrics(); m != nil && msgType == unix.RTM_NEWROUTE {
		req.AddData(m)
	}
	return req, nil
}

// tableOf returns the routing table of a VRF.
func (k *Kernel) tableOf(name string) (int, error) {
	link, err := k.linkNamed(name)
	if err != nil {
		return 0, err
	}
	v, ok := link.(*netlink.Vrf)
	if !ok {
		return 0, fmt.Errorf("VRF %s does not exist: %w", name, unix.ENODEV)
	}
	return int(v.Table), nil
}

// encodeRest adds the attributes that few routes have.
func (r Route) encodeRest(attr func(int, []byte)) {
	if r.From.IsValid() && r.From.Bits() > 0 {
		attr(unix.RTA_SRC, r.From.Masked().Addr().AsSlice())
	}
	if r.Realms != 0 {
		attr(unix.RTA_FLOW, nl.Uint32Attr(r.Realms))
	}
	if r.Pref != PrefUnset {
		// ICMPV6_ROUTER_PREF_LOW, _MEDIUM and _HIGH
		attr(unix.RTA_PREF, nl.Uint8Attr(map[RouterPref]uint8{PrefLow: 3, PrefMedium: 0, PrefHigh: 1}[r.Pref]))
	}
	if r.Expires != 0 {
		attr(unix.RTA_EXPIRES, nl.Uint32Attr(r.Expires))
	}
	if r.TTLPropagate != 0 {
		attr(unix.RTA_TTL_PROPAGATE, nl.Uint8Attr(uint8(max(r.TTLPropagate, 0))))
	}
}

func (r Route) header() *nl.RtMsg {
	msg := &nl.RtMsg{
		Family:   unix.AF_INET,
		Dst_len:  uint8(max(r.Dst.Bits(), 0)),
		Src_len:  uint8(max(r.From.Bits(), 0)),
		Tos:      uint8(r.TOS),
		Table:    unix.RT_TABLE_MAIN,
		Scope:    uint8(r.Scope),
		Protocol: uint8(cmp.Or(r.Proto, ProtocolKeepalived)),
		Type:     uint8(cmp.Or(r.Type, unix.RTN_UNICAST))}
	if r.Is6() {
		msg.Family = unix.AF_INET6
	}
	switch {
	case r.Table > 255:
		msg.Table = unix.RT_TABLE_UNSPEC
	case r.Table != 0:
		msg.Table = uint8(r.Table)
	}
	if r.OnLink {
		msg.Flags |= unix.RTNH_F_ONLINK
	}
	return msg
}

// Is6 reports whether this is an IPv6 route. The destination decides if there is one, since an IPv4
// route may have an IPv6 gateway.
func (r Route) Is6() bool {
	switch {
	case r.Dst.IsValid():
		return r.Dst.Addr().Is6()
	case r.Src.IsValid():
		return r.Src.Is6()
	case r.Via.IsValid():
		return r.Via.Is6()
	case len(r.NextHops) > 0 && r.NextHops[0].Via.IsValid():
		return r.NextHops[0].Via.Is6()
	}
	return r.V6
}

// ipv6DefaultMetric is what the kernel gives an IPv6 route without a metric.
const ipv6DefaultMetric = 1024

// destination returns Dst with its host bits zero, 0.0.0.0/0 or ::/0 for a
// default route.
func (r Route) destination() netip.Prefix {
	switch {
	case r.Dst.IsValid():
		return netip.PrefixFrom(r.Dst.Addr().WithZone(""), r.Dst.Bits()).Masked()
	case r.Is6():
		return netip.PrefixFrom(netip.IPv6Unspecified(), 0)
	}
	return netip.PrefixFrom(netip.IPv4Unspecified(), 0)
}

// gateway returns the attribute for a gateway, which is RTA_VIA with a family
// where it is not of the route's own.
func gateway(via netip.Addr, fam int) (int, []byte) {
	b := via.WithZone("").AsSlice()
	if family(via) == fam {
		return unix.RTA_GATEWAY, b
	}
	return unix.RTA_VIA, append(binary.NativeEndian.AppendUint16(nil, uint16(family(via))), b...)
}

func (k *Kernel) encodeNextHops(hops []NextHop, fam int, indexes map[string]int) ([]byte, error) {
	var out []byte
	for _, h := range hops {
		hop := nl.RtNexthop{Hops: uint8(max(h.Weight, 1) - 1)}
		if h.OnLink {
			hop.Flags |= unix.RTNH_F_ONLINK
		}
		if h.Dev != "" {
			index, err := k.indexOf(h.Index, indexes, h.Dev)
			if err != nil {
				return nil, err
			}
			hop.Ifindex = int32(index)
		}
		if h.Via.IsValid() {
			typ, value := gateway(h.Via, fam)
			hop.Children = append(hop.Children, nl.NewRtAttr(typ, value))
		}
		if h.Realms != 0 {
			hop.Children = append(hop.Children, nl.NewRtAttr(unix.RTA_FLOW, nl.Uint32Attr(h.Realms)))
		}
		for _, a := range h.Encap.encode() {
			hop.Children = append(hop.Children, a)
		}
		out = append(out, hop.Serialize()...)
	}
	return out, nil
}

func (r Route) encodeMetrics() *nl.RtAttr {
	if len(r.Metrics) == 0 && r.CongCtl == "" {
		return nil
	}
	all := nl.NewRtAttr(unix.RTA_METRICS, nil)
	var lock uint32
	for _, m := range r.Metrics {
		all.AddRtAttr(m.Kind, nl.Uint32Attr(m.Value))
		if m.Locked {
			lock |= 1 << m.Kind
		}
	}
	if r.CongCtl != "" {
		all.AddRtAttr(unix.RTAX_CC_ALGO, nl.ZeroTerminated(r.CongCtl))
		if r.CongCtlLocked {
			lock |= 1 << unix.RTAX_CC_ALGO
		}
	}
	if lock != 0 {
		all.AddRtAttr(unix.RTAX_LOCK, nl.Uint32Attr(lock))
	}
	return all
}

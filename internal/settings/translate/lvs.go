package translate

import (
	"cmp"
	"crypto/tls"
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/keepmesh/keepmesh/checks"
	"github.com/keepmesh/keepmesh/checks/probe"
	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/lvs"
	"github.com/keepmesh/keepmesh/netif"
)

// Balancing is the load balancing part of a configuration. It refers to the model and must not be
// modified.
type Balancing struct {
	Config  lvs.Config
	Virtual []Virtual // parallel to Config.VirtualServers
	// Checks, SharedIDs, Targets and Owners are parallel slices. A checker whose result comes from
	// elsewhere (FILE_CHECK, BFD_CHECK) has no target.
	Checks    []checks.Config
	SharedIDs []string // name the checks in the cluster; unlike their IDs, they ignore bindto and bind_if
	Targets   []probe.Target
	Owners    []CheckOwner
	Marks     []netif.ServiceMark // for nftables, of the groups that Host.Mark gave a firewall mark
	Notes     []string            // settings that cannot be applied as written
}

// Virtual is a virtual server as operators and scripts see it. The real servers of its Model are
// parallel to those of the engine.
type Virtual struct {
	Name     string // keepalived's: "[10.0.0.1]:tcp:80", "FWM 7" or "[group]:0"
	Model    *config.VirtualServer
	Protocol string // in the real servers' names
}

// RealName returns keepalived's name for a real server, such as "[10.0.0.2]:tcp:80".
func (v *Virtual) RealName(r *lvs.Real) string { return serviceName(r.Addr, r.Port, v.Protocol) }

// Host provides what a translation needs from this host. Nil functions are skipped.
type Host struct {
	FileValue func(path string) int // the number in a track_file
	// Script makes a MISC_CHECK's command ready to run. A checker whose command
	// cannot run is left out, with a note (as with keepalived).
	Script func(*config.MiscCheck) (probe.Script, error)
	// Mark gives a virtual_server_group and a protocol their firewall mark
	// (nftables_ipvs); nil without that keyword.
	Mark func(group string, p lvs.Protocol) uint32
	// the client certificate for SSL_GET (the SSL block)
	Certificate func(*config.SSL) ([]tls.Certificate, error)
}

// CheckOwner locates a checker in the model, by the indexes of its virtual server, its real server
// and itself.
type CheckOwner struct{ Virtual, Real, Checker int32 }

// serviceName formats an address, a protocol and a port as keepalived does.
func serviceName(a netip.Addr, port uint16, protocol string) string {
	return "[" + a.String() + "]:" + protocol + ":" + strconv.Itoa(int(port))
}

type balancer struct {
	c       *config.Config
	out     Balancing
	groups  map[string]*config.VirtualServerGroup
	nth     map[string]int // counts virtual servers with the same name
	members map[string]int // those of a group
	vias    map[probe.Via]*probe.Via
	regexes map[string]*probe.Pattern
	files   map[string]*config.TrackFile
	prints  map[uint64]int
	host    Host
	shown   []tls.Certificate

	sharedPrints map[uint64]int // like prints, for the shared IDs
}

// LVS translates the virtual servers of a configuration into the planner's and the checkers'
// settings.
func LVS(c *config.Config, host Host) *Balancing {
	b := &balancer{
		c: c, groups: map[string]*config.VirtualServerGroup{}, nth: map[string]int{}, members: map[string]int{},
		vias: map[probe.Via]*probe.Via{}, regexes: map[string]*probe.Pattern{}, files: map[string]*config.TrackFile{},
		prints: map[uint64]int{}, sharedPrints: map[uint64]int{}, host: host,
	}
	for _, g := range c.VirtualServerGroups {
		b.groups[g.Name] = g
	}
	for _, f := range c.TrackFiles {
		b.files[f.Name] = f
	}
	checkers := 0 // there may be tens of thousands, so allocate once
	for _, v := range c.VirtualServers {
		for _, r := range v.RealServers {
			checkers += len(r.Checkers)
		}
	}
	b.out.Config.VirtualServers, b.out.Virtual = make([]lvs.VirtualServer, 0, len(c.VirtualServers)), make([]Virtual, 0, len(c.VirtualServers))
	b.out.Checks, b.out.Targets, b.out.Owners = make([]checks.Config, 0, checkers), make([]probe.Target, 0, checkers), make([]CheckOwner, 0, checkers)
	b.out.SharedIDs = make([]string, 0, checkers)
	b.globals()
	b.certificate()
	for _, v := range c.VirtualServers {
		b.virtual(v)
	}
	return &b.out
}

func (b *balancer) note(format string, args ...any) {
	b.out.Notes = append(b.out.Notes, fmt.Sprintf(format, args...))
}

func (b *balancer) virtual(v *config.VirtualServer) {
	if len(v.RealServers) == 0 {
		return // package config has reported it
	}
	protocol := protocols[v.Protocol]
	name := Virtual{Protocol: cmp.Or(strings.ToLower(v.Protocol), "none")}
	out := lvs.VirtualServer{
		Protocol: protocol, Scheduler: v.Scheduler, Flags: flagsOf(v), Engine: v.Engine, Persistence: v.Persistence,
		Quorum: v.Quorum, Hysteresis: v.Hysteresis, Omega: v.Omega, HASuspend: v.HASuspend,
	}
	var words string
	switch {
	case v.Group != "":
		g := b.groups[v.Group]
		if g == nil {
			return // package config has reported it
		}
		targets, ok := b.groupTargets(v, g)
		if !ok {
			return
		}
		words = "group " + v.Group
		name.Name = "[" + v.Group + "]:" + strconv.Itoa(b.members[v.Group])
		b.members[v.Group]++
		out.Targets, out.Grouped = b.marked(v.Group, protocol, targets)
		for _, t := range out.Targets {
			if err := t.Check(); err != nil {
				b.note("virtual_server %s does not run: %v; nftables_ipvs turns such a group into one service", name.Name, err)
				return
			}
		}
	case v.FwMark != 0:
		words = "fwmark " + strconv.FormatUint(uint64(v.FwMark), 10)
		name.Name = "FWM " + strconv.FormatUint(uint64(v.FwMark), 10)
		out.Targets = []lvs.Target{{FWMark: v.FwMark, Family: markFamily(v)}}
	default:
		words = v.Addr.String() + " " + strconv.Itoa(v.Port)
		name.Name = serviceName(v.Addr, uint16(v.Port), name.Protocol)
		out.Targets = []lvs.Target{{First: v.Addr, Port: uint16(v.Port)}}
	}
	key := words + " " + v.Protocol
	out.ID = lvs.MakeID(words, protocol, b.nth[key])
	b.nth[key]++
	if v.HASuspend && slices.ContainsFunc(out.Targets, byMark) {
		b.note("virtual_server %s: ha_suspend is ignored, because a firewall mark has no address", name.Name)
		out.HASuspend = false
	}
	out.Granularity, out.OneClient = granularity(v.Granularity, out.Targets), strings.Trim(v.Granularity, "0.x") == "" && v.Granularity != ""
	out.Sorry = sorry(v)
	v = b.distinct(v, name.Name)
	name.Model = v
	out.Reals = make([]lvs.Real, len(v.RealServers))
	for n, r := range v.RealServers {
		b.real(&out.Reals[n], v, r, out.ID, int32(n))
	}
	b.out.Config.VirtualServers = append(b.out.Config.VirtualServers, out)
	b.out.Virtual = append(b.out.Virtual, name)
}

// distinct drops real servers that would be the same entry in the kernel. Without NAT a server's
// port is that of the service, or none for a firewall mark.
func (b *balancer) distinct(v *config.VirtualServer, name string) *config.VirtualServer {
	seen := make(map[netip.AddrPort]bool, len(v.RealServers))
	twice := func(r *config.RealServer) bool {
		id := netip.AddrPortFrom(r.Addr, portFor(v, r.Port, forwardOf(v, r)))
		known := seen[id]
		seen[id] = true
		if known {
			b.note("virtual_server %s: real_server %s %d duplicates an earlier one and is ignored", name, r.Addr, r.Port)
		}
		return known
	}
	kept := slices.DeleteFunc(slices.Clone(v.RealServers), twice)
	if len(kept) == len(v.RealServers) {
		return v
	}
	out := *v
	out.RealServers = kept
	return &out
}

// forwardOf is a real server's own forwarding method or its virtual server's.
func forwardOf(v *config.VirtualServer, r *config.RealServer) *config.Forward {
	return cmp.Or(r.Forward, &v.Forward)
}

func byMark(t lvs.Target) bool { return t.FWMark != 0 }

var protocols = map[string]lvs.Protocol{"TCP": lvs.TCP, "UDP": lvs.UDP, "SCTP": lvs.SCTP}

// flagBits maps the keywords of the scheduler flags to their bits.
var flagBits = map[string]lvs.Flags{
	"flag-1": lvs.Sched1, "flag-2": lvs.Sched2, "flag-3": lvs.Sched3,
	"sh-fallback": lvs.SHFallback, "sh-port": lvs.SHPort, "mh-fallback": lvs.MHFallback, "mh-port": lvs.MHPort,
}

func flagsOf(v *config.VirtualServer) (out lvs.Flags) {
	for _, f := range v.Flags {
		out |= flagBits[f]
	}
	if v.OnePacket {
		out |= lvs.OnePacket
	}
	return out
}

var families = map[config.Family]lvs.Family{config.IPv4: lvs.IPv4, config.IPv6: lvs.IPv6}

// markFamily is the family of a service without address: as given, or that of the servers that are
// not behind a tunnel, or the one that all tunnelled ones have, or IPv4.
func markFamily(v *config.VirtualServer) lvs.Family {
	if f := families[v.Family]; f != lvs.FamilyNone {
		return f
	}
	var all []netip.Addr
	for _, r := range v.RealServers {
		if forwardOf(v, r).Method != config.MethodTUN {
			return lvs.FamilyOf(r.Addr)
		}
		all = append(all, r.Addr)
	}
	if s := v.SorryServer; s != nil {
		if cmp.Or(v.SorryForward, &v.Forward).Method != config.MethodTUN {
			return lvs.FamilyOf(s.Addr)
		}
		all = append(all, s.Addr)
	}
	if len(all) == 0 || slices.ContainsFunc(all, func(a netip.Addr) bool { return lvs.FamilyOf(a) == lvs.IPv4 }) {
		return lvs.IPv4
	}
	return lvs.IPv6
}

// groupTargets returns the services of a group in configuration order. It returns false if their
// families conflict, in which case keepalived ignores the virtual server.
func (b *balancer) groupTargets(v *config.VirtualServer, g *config.VirtualServerGroup) ([]lvs.Target, bool) {
	var out []lvs.Target
	want := families[v.Family]
	for i := range g.Entries {
		e := &g.Entries[i]
		if e.FwMark != 0 {
			out = append(out, lvs.Target{FWMark: e.FwMark, Family: cmp.Or(families[e.Family], groupFamily(v, g))})
			continue
		}
		t := lvs.Target{First: e.First, Last: e.Last, Port: uint16(e.Port)}
		if e.Prefix.IsValid() && e.Prefix.Bits() < e.First.BitLen() && e.First == e.Last {
			t.Last = lastOf(e.Prefix)
		}
		if f := lvs.FamilyOf(e.First); want != lvs.FamilyNone && f != want {
			b.note("virtual_server group %s: %s of the group is not of its ip_family, the virtual server does not run", g.Name, e.First)
			return nil, false
		}
		out = append(out, t)
	}
	return out, len(out) > 0
}

// groupFamily returns the family for a firewall mark that names none: that of the group's
// addresses, or else of the virtual server.
func groupFamily(v *config.VirtualServer, g *config.VirtualServerGroup) lvs.Family {
	if v.Family == config.FamilyUnset {
		for i := range g.Entries {
			if f := families[g.Entries[i].Family]; f != lvs.FamilyNone {
				return f
			}
		}
	}
	return markFamily(v)
}

func lastOf(p netip.Prefix) netip.Addr {
	b := p.Addr().AsSlice()
	for bit := p.Bits(); bit < len(b)*8; bit++ {
		b[bit/8] |= 1 << (7 - bit%8)
	}
	a, _ := netip.AddrFromSlice(b)
	return a
}

// granularity returns the persistence netmask. 0 treats each client separately.
func granularity(text string, targets []lvs.Target) uint32 {
	if text == "" || len(targets) == 0 {
		return 0
	}
	f := targets[0].Family
	if targets[0].First.IsValid() {
		f = lvs.FamilyOf(targets[0].First)
	}
	if mask, err := netip.ParseAddr(text); err == nil && mask.Is4() {
		m := mask.As4()
		return binary.BigEndian.Uint32(m[:])
	}
	bits, err := strconv.Atoi(text)
	switch {
	case err != nil || bits < 1 || bits > 128:
		return 0
	case f == lvs.IPv6:
		return uint32(bits)
	}
	return ^uint32(0) << (32 - min(bits, 32))
}

func forward(f *config.Forward) lvs.Forward {
	out := lvs.Forward{Method: methods[f.Method], Tunnel: tunnels[f.Tunnel], Checksum: checksums[f.Csum]}
	if out.Tunnel == lvs.GUE {
		out.Port = uint16(f.Port)
	}
	return out
}

// The defaults are in none of these tables: NAT, and an IPIP tunnel without a checksum.
var (
	methods   = map[string]lvs.Method{config.MethodDR: lvs.DR, config.MethodTUN: lvs.TUN}
	tunnels   = map[string]lvs.Tunnel{"gue": lvs.GUE, "gre": lvs.GRE}
	checksums = map[string]lvs.Checksum{"csum": lvs.WithChecksum, "remcsum": lvs.RemoteChecksum}
)

func sorry(v *config.VirtualServer) *lvs.Sorry {
	s := v.SorryServer
	if s == nil {
		return nil
	}
	fw := cmp.Or(v.SorryForward, &v.Forward)
	return &lvs.Sorry{Addr: s.Addr, Port: portFor(v, s.Port, fw), Forward: forward(fw), Inhibit: v.SorryInhibit}
}

// portFor returns the port of a real server's kernel entry. Only NAT can change the port; for a
// firewall mark the other methods have none.
func portFor(v *config.VirtualServer, port int, fw *config.Forward) uint16 {
	switch {
	case fw.Method == config.MethodNAT:
		return uint16(port)
	case v.FwMark != 0:
		return 0
	case v.Addr.IsValid():
		return uint16(v.Port)
	}
	return uint16(port)
}

func (b *balancer) real(out *lvs.Real, v *config.VirtualServer, r *config.RealServer, vs string, n int32) {
	fw := forwardOf(v, r)
	*out = lvs.Real{
		Addr: r.Addr, Port: portFor(v, r.Port, fw), Forward: forward(fw), Inhibit: deref(r.InhibitOnFailure, v.InhibitOnFailure),
		Weight: int32(r.Weight), Upper: uint32(r.UThreshold), Lower: uint32(r.LThreshold),
	}
	if len(r.Checkers) == 0 {
		return
	}
	out.Checkers = make([]lvs.Checker, 0, len(r.Checkers))
	for i, c := range r.Checkers {
		alpha := deref(cmp.Or(c.Alpha, r.Alpha), v.Alpha)
		x := checkContext{v: v, r: r, c: c, vs: vs, real: out.ID(), alpha: alpha, owner: CheckOwner{int32(len(b.out.Virtual)), n, int32(i)}}
		if made, ok := b.checker(&x); ok {
			out.Checkers = append(out.Checkers, made)
		}
	}
}

// marked replaces the addresses of a group with one firewall mark per family, if nftables_ipvs is
// set. A group that has its own marks, or no protocol, is not changed. It returns false if the
// group has become a single service.
func (b *balancer) marked(group string, p lvs.Protocol, targets []lvs.Target) ([]lvs.Target, bool) {
	if b.host.Mark == nil || p == 0 || slices.ContainsFunc(targets, byMark) {
		return targets, true
	}
	mark := b.host.Mark(group, p)
	var out []lvs.Target
	for _, t := range targets {
		out = withNew(out, lvs.Target{FWMark: mark, Family: lvs.FamilyOf(t.First)})
		m := netif.ServiceMark{First: t.First, Last: t.Last, Port: t.Port, Protocol: uint8(p), Mark: mark}
		if !m.Last.IsValid() {
			m.Last = m.First
		}
		b.out.Marks = withNew(b.out.Marks, m)
	}
	return out, false
}

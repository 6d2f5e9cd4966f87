package dump

import (
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
)

// Interface describes a network interface for a dump.
type Interface struct {
	Name  string
	Index int
	// Addrs are the interface's addresses. The dump omits those that the configuration manages.
	Addrs []netip.Prefix
	MAC   net.HardwareAddr
	Flags net.Flags
	MTU   int
	// Base is the interface below a macvlan or ipvlan.
	Base string
	// Kind is VMAC or IPVLAN, Mode its mode (private, "L2 bridge", ...); both
	// are empty for other interfaces.
	Kind, Mode string
	// Ours is set if this daemon created it.
	Ours bool
}

// Interface returns an interface of the host, or nil.
func (f *Facts) Interface(name string) *Interface {
	for n := range f.env.Interfaces {
		if f.env.Interfaces[n].Name == name {
			return &f.env.Interfaces[n]
		}
	}
	return nil
}

func (d *dumper) index(name string) int {
	if x := d.Interface(name); x != nil {
		return x.Index
	}
	return 0
}

// sockets writes the socket pool. Instances with the same interface, family, protocol and unicast
// source share a pair of sockets.
func (d *dumper) sockets() {
	type key struct{ device, vrf, family, protocol, source string }
	var order []key
	users := map[key][]*config.Instance{}
	for _, i := range d.c.Instances {
		k := key{d.Device(i), i.VRF, phrase.Either(i.Family == config.IPv6, "IPv6", "IPv4"), phrase.Either(i.Auth.Type == config.AuthAH, "AH", "VRRP"), ""}
		if i.VMACXmitBase {
			k.device = i.Interface
		}
		if i.Unicast {
			k.source = phrase.Either(i.UnicastSrcIP.IsValid(), i.UnicastSrcIP.String(), d.Status(i).Source)
		}
		if users[k] == nil {
			order = append(order, k)
		}
		users[k] = append(users[k], i)
	}
	for _, k := range order {
		d.line(" fd_in %d fd_out = %d", noDescriptor, noDescriptor)
		d.line("   Interface = %s", k.device)
		d.given("   VRF = %s", k.vrf)
		d.line("   Family = %s", k.family)
		d.line("   Protocol = %s", k.protocol)
		unicast := users[k][0].Unicast
		d.line("   Type = %sicast", phrase.Either(unicast, "Un", "Mult"))
		d.when(unicast, "   Address = %s", k.source)
		d.line("   Rx buf size = 0")
		d.line("   VRRP instances")
		slices.SortStableFunc(users[k], func(a, b *config.Instance) int { return a.VRID - b.VRID })
		for _, i := range users[k] {
			d.line("     %s vrid %d", i.Name, i.VRID)
		}
	}
}

func (d *dumper) interfaces() {
	ours := d.managed()
	for n := range d.env.Interfaces {
		d.iface(&d.env.Interfaces[n], ours)
	}
}

// managed lists the addresses that the configuration sets.
func (d *dumper) managed() map[netip.Addr]bool {
	out := map[netip.Addr]bool{}
	for _, a := range d.c.StaticAddresses {
		out[a.Prefix.Addr()] = true
	}
	for _, i := range d.c.Instances {
		for _, a := range i.Addresses() {
			out[a.Prefix.Addr()] = true
		}
	}
	return out
}

func (d *dumper) iface(f *Interface, ours map[netip.Addr]bool) {
	d.line(" Name = %s", f.Name)
	d.line("   index = %d%s", f.Index, phrase.Either(f.Index == 0, " (deleted)", ""))
	d.ifaceAddrs(f, ours)
	if len(f.MAC) > 0 {
		d.line("   MAC = %s", f.MAC)
		d.line("   MAC broadcast = %s", net.HardwareAddr(strings.Repeat("\xff", len(f.MAC))))
	}
	d.line("   State = %s", ifaceState(f))
	d.line("   Seen up = %d", phrase.Bit(f.Flags&net.FlagUp != 0 && f.Flags&net.FlagRunning != 0))
	d.line("   Delayed state change running = false")
	var up, down int64
	for _, u := range d.c.UpDownDelays {
		if u.Interface == f.Name {
			up, down = u.Up.Microseconds(), u.Down.Microseconds()
		}
	}
	d.line("   Up debounce timer = %dus", up)
	d.line("   Down debounce timer = %dus", down)
	if f.Kind != "" {
		base := "down, not RUNNING"
		if b := d.Interface(f.Base); b != nil {
			base = upAndRunning(b)
		}
		d.line("   %s type %s, underlying interface = %s, state = %s", f.Kind, f.Mode, f.Base, base)
	}
	d.when(f.Ours, "   I/f created by keepalived")
	d.line("   MTU = %d", f.MTU)
	switch {
	case f.Flags&net.FlagLoopback != 0:
		d.line("   HW Type = LOOPBACK")
	case len(f.MAC) == 6:
		d.line("   HW Type = ETHERNET")
	default:
		d.line("   HW Type = UNKNOWN (65534)") // ARPHRD_NONE
	}
	d.line("   NIC %s", d.statusSource(f.Name))
	d.ifaceGARP(f.Name)
	d.line("   Reset ARP config counter 0")
	d.line("   Original arp_ignore 0")
	d.line("   Original arp_filter 0")
	promoted := d.promoted(f.Name)
	d.when(promoted > 0, "   rp_filter 0")
	d.line("   Original promote_secondaries %d", min(promoted, 1))
	d.line("   Reset promote_secondaries counter %d", promoted)
	d.trackerLines("Tracking VRRP instances", d.ifaceTrackers(f.Name))
}

// ifaceAddrs writes the first address of each family, and the others below it. For IPv6, keepalived
// keeps only link-local addresses.
func (d *dumper) ifaceAddrs(f *Interface, ours map[netip.Addr]bool) {
	var four, six []string
	for _, p := range f.Addrs {
		a := p.Addr().WithZone("")
		switch {
		case ours[a]:
		case a.Is4():
			four = append(four, a.String())
		case a.IsLinkLocalUnicast():
			six = append(six, a.String())
		}
	}
	for n, list := range [][]string{four, six} {
		family := [...]string{"IPv4", "IPv6"}[n]
		d.line("   %s address = %s", family, append(list, "(none)")[0])
		d.list("   Additional "+family+" addresses :", list[min(1, len(list)):])
	}
}

func upAndRunning(f *Interface) string {
	return phrase.Either(f.Flags&net.FlagUp != 0, "UP", "not UP") + ", " + phrase.Either(f.Flags&net.FlagRunning != 0, "RUNNING", "not RUNNING")
}

func ifaceState(f *Interface) string {
	return upAndRunning(f) + phrase.Either(f.Flags&net.FlagBroadcast == 0, ", no broadcast", "") + phrase.Either(f.Flags&net.FlagLoopback != 0, ", loopback", "") +
		phrase.Either(f.Flags&net.FlagPointToPoint != 0, ", point to point", "") + phrase.Either(f.Flags&net.FlagMulticast == 0, ", no multicast", "")
}

// statusSource describes how an interface's link state is detected.
func (d *dumper) statusSource(name string) string {
	polled := d.c.Global.LinkBeatPolling
	for _, l := range d.c.LinkBeat {
		if l.Interface != name {
			continue
		}
		switch l.Method {
		case "MII":
			return "support MII regs"
		case "ETHTOOL":
			return "support ETHTOOL GLINK interface"
		}
		polled = true
	}
	polled = polled || slices.ContainsFunc(d.c.Instances, func(i *config.Instance) bool { return i.LinkBeatPolling && i.Interface == name })
	return phrase.Either(polled, "ioctl refresh polling", "netlink status update")
}

// promoted counts the instances that ask for promote_secondaries.
func (d *dumper) promoted(name string) (n int) {
	for _, i := range d.c.Instances {
		if i.PromoteSecondaries && i.VMAC == nil && i.Interface == name {
			n++
		}
	}
	return n
}

// notTracked is the weight by which keepalived marks dont_track_primary.
const notTracked = 255

// ifaceTrackers lists the instances that track an interface, run on it, or have addresses, routes
// or rules on it. The weights are the configured ones, even if a sync group ignores them.
func (d *dumper) ifaceTrackers(name string) []tracker {
	var out []tracker
	for _, i := range d.c.Instances {
		for _, t := range i.TrackInterfaces {
			if t.Name == name {
				out = append(out, tracker{i.Name, t.Weight, t.Reverse})
			}
		}
		if i.Interface == name || d.Device(i) == name {
			out = addTracker(out, tracker{i.Name, phrase.Either(i.DontTrackPrimary, notTracked, 0), false})
		}
		if slices.Contains(d.dependencies(i), name) {
			out = addTracker(out, tracker{i.Name, 0, false})
		}
	}
	for _, g := range d.c.SyncGroups {
		for _, t := range g.TrackInterfaces {
			for _, m := range g.Members {
				if t.Name == name {
					out = addTracker(out, tracker{m.Name, t.Weight, t.Reverse})
				}
			}
		}
	}
	return out
}

// dependencies returns the interfaces that an instance's addresses, routes and rules name.
func (d *dumper) dependencies(i *config.Instance) []string {
	out := addressDevices(i)
	for n := range i.VirtualRoutes {
		if r := &i.VirtualRoutes[n]; !r.NoTrack && r.Dev != "" {
			out = append(out, r.Dev)
		}
	}
	for n := range i.VirtualRules {
		if r := &i.VirtualRules[n]; !r.NoTrack {
			out = append(out, r.IIF, r.OIF)
		}
	}
	return out
}

// addressDevices returns the other interfaces on which an instance has tracked addresses.
func addressDevices(i *config.Instance) []string {
	var out []string
	for _, a := range i.Addresses() {
		if !a.NoTrack && a.Dev != "" && a.Dev != i.Interface {
			out = append(out, a.Dev)
		}
	}
	return out
}

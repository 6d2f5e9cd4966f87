package translate

import (
	"cmp"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/netif"
)

// interfacesOf returns the configured interface names, which a virtual interface must not take.
func interfacesOf(c *config.Config) map[string]bool {
	out := config.MadeBy(c.Instances)
	out[c.Global.DefaultInterface] = true
	for _, i := range c.Instances {
		out[i.Interface] = true
	}
	return out
}

// Carriers returns, for dumps, the virtual interfaces that a configuration creates and the
// interface that carries each address.
func Carriers(c *config.Config, mesh *config.Mesh, on *Machine) (made map[string]netif.Virtual, of func(instance string, a netip.Prefix) string) {
	v, _ := VRRPOn(c, mesh, on)
	made = map[string]netif.Virtual{}
	type place struct {
		instance string
		at       netip.Prefix
	}
	carriers := map[place]string{}
	for n, i := range v.Instances {
		for _, x := range i.Virtuals {
			made[x.Name] = x
		}
		for _, x := range i.Addresses() {
			carriers[place{v.Router.Instances[n].Name, x.Prefix}] = x.Dev
		}
	}
	return made, func(instance string, a netip.Prefix) string { return carriers[place{instance, a}] }
}

type virtuals struct {
	t      *translator
	i      *config.Instance
	main   string // that of use_vmac or use_ipvlan; empty for none
	made   []netif.Virtual
	source netip.Prefix
}

func (t *translator) virtuals(i *config.Instance) *virtuals {
	on := &virtuals{t: t, i: i}
	switch {
	case i.VMAC != nil:
		v := netif.Virtual{Parent: i.Interface, Kind: netif.MACVLAN, MAC: netif.VirtualMAC(uint8(i.VRID), i.Family == config.IPv6)}
		if i.VMAC.MAC != "" {
			v.MAC = on.mac(i.VMAC.MAC, v.MAC)
		}
		on.add(v, i.VMAC)
	case i.IPVlan != nil:
		on.source = i.IPVlan.Addr
		on.add(netif.Virtual{Parent: i.Interface, Kind: netif.IPVLAN, Mode: i.IPVlan.Mode}, i.IPVlan)
	}
	return on
}

func (on *virtuals) add(v netif.Virtual, words *config.VMAC) {
	v.V6 = on.i.Family == config.IPv6
	v.Name = on.name(words.Name, on.t.c.Global.VMACPrefix, &v)
	if words.Group != "" {
		group, err := strconv.ParseUint(words.Group, 0, 32)
		if err != nil {
			on.t.note(on.i.Pos, "interface group %q is not a number, so the group of %s is used", words.Group, v.Parent)
		}
		v.Group, v.HasGroup = uint32(group), err == nil
	}
	on.main = v.Name
	on.made = append(on.made, v)
}

// name returns the configured name, unless an interface of another kind has it. Otherwise it
// returns the name of a matching existing interface, or the first free name in keepalived's order
// (create_vmac_name in vrrp.c): vrrp.51, for IPv6 then vrrp6.51, then vrrp1.51, vrrp2.51 and so on.
func (on *virtuals) name(configured, prefix string, v *netif.Virtual) string {
	if configured != "" {
		if !on.t.foreign(configured, v) {
			return configured
		}
		on.t.note(on.i.Pos, "another interface is named %s, so %s gets an unused name", configured, v.Parent)
	}
	last := fmt.Sprintf(".%d", on.i.VRID)
	for _, l := range on.t.on.Links {
		number, ours := strings.CutPrefix(strings.TrimSuffix(l.Name, last), prefix)
		if _, err := strconv.Atoi("0" + number); ours && err == nil && strings.HasSuffix(l.Name, last) &&
			!on.t.taken[l.Name] && v.Is(&l) && on.t.stands(&l, v.Parent) {
			on.t.taken[l.Name] = true
			return l.Name
		}
	}
	try := []string{prefix}
	if v.V6 {
		try = append(try, prefix+"6")
	}
	for n := 1; ; n++ {
		for _, p := range try {
			name := p + last
			if !on.t.taken[name] && !on.t.foreign(name, v) {
				on.t.taken[name] = true
				return name
			}
		}
		try = []string{prefix + strconv.Itoa(n)}
	}
}

// foreign reports whether another program has created an interface of that name.
func (t *translator) foreign(name string, v *netif.Virtual) bool {
	made := func(x netif.Virtual) bool { return x.Name == name }
	return !slices.ContainsFunc(t.on.Made, made) && slices.ContainsFunc(t.on.Links, func(l netif.Link) bool { return l.Name == name && !v.Is(&l) })
}

func (t *translator) stands(l *netif.Link, parent string) bool {
	return slices.ContainsFunc(t.on.Links, func(p netif.Link) bool { return p.Name == parent && p.Index == l.Parent })
}

// mac reads a MAC of six octets, or five to which the VRID is appended.
func (on *virtuals) mac(text string, standard netif.MAC) netif.MAC {
	hw, err := net.ParseMAC(text)
	if err != nil {
		hw, err = net.ParseMAC(fmt.Sprintf("%s:%02x", text, on.i.VRID))
	}
	if err != nil || len(hw) != len(standard) {
		on.t.note(on.i.Pos, "%q is not a MAC address, %s is used", text, standard)
		return standard
	}
	return netif.MAC(hw)
}

// sender returns the interface that sends the adverts. With a VMAC, keepalived always sends unicast
// from the base interface, so that peers reply to its real MAC. An ipvlan shares that MAC and sends
// everything itself.
func (on *virtuals) sender() string {
	if on.main == "" || on.i.IPVlan == nil && (on.i.VMACXmitBase || on.i.Unicast) {
		return cmp.Or(on.i.Interface, on.i.VRF)
	}
	return on.main
}

// carrier is the interface on which an address of the instance goes. The instance's own VMAC takes
// addresses of the instance's family on the instance's interface; the others get one of their own
// where they, or use_vmac_addr, ask for it. An ipvlan carries the adverts alone, as in keepalived:
// its MAC is the interface's own anyway.
func (on *virtuals) carrier(a *config.Address) string {
	dev := cmp.Or(a.Dev, on.i.Interface, on.t.c.Global.DefaultInterface)
	six := a.Prefix.Addr().Is6()
	same := six == (on.i.Family == config.IPv6)
	own := dev == on.i.Interface
	switch {
	case own && same && on.i.VMAC != nil:
		return on.main
	case !a.UseVMAC && (!on.i.UseVMACAddr || own && same):
		return dev
	}
	v := netif.Virtual{Parent: dev, Kind: netif.MACVLAN, V6: six, MAC: netif.VirtualMAC(uint8(on.i.VRID), six)}
	switch {
	case a.VMACAddr != "":
		v.MAC = on.mac(a.VMACAddr, v.MAC)
	case on.i.VMAC != nil && on.i.VMAC.MAC != "":
		v.MAC = on.mac(on.i.VMAC.MAC, v.MAC)
	}
	for k := range on.made {
		have := &on.made[k]
		if have.Parent == v.Parent && have.MAC == v.MAC && (a.VMACName == "" || a.VMACName == have.Name) {
			have.Dual = have.Dual || have.V6 != six
			return have.Name
		}
	}
	v.Name = on.name(a.VMACName, on.t.c.Global.VMACAddrPrefix, &v)
	on.made = append(on.made, v)
	return v.Name
}

// Machine describes the host on which a configuration will run, so that virtual interfaces get free
// names.
type Machine struct {
	Links []netif.Link
	Made  []netif.Virtual // of Links, those that the daemon has made itself
}

// ThisMachine describes this host. It queries the kernel only if the configuration has virtual
// interfaces.
func ThisMachine(c *config.Config, made []netif.Virtual) (*Machine, error) {
	m := &Machine{Made: made}
	if !slices.ContainsFunc(c.Instances, func(i *config.Instance) bool {
		own := func(a config.Address) bool { return a.UseVMAC }
		return i.VMAC != nil || i.IPVlan != nil || i.UseVMACAddr || slices.ContainsFunc(i.VIPs, own) || slices.ContainsFunc(i.VIPsExcluded, own)
	}) {
		return m, nil
	}
	k, err := netif.New(slog.New(slog.DiscardHandler))
	if err != nil {
		return m, err
	}
	defer k.Close()
	m.Links, err = k.Links()
	return m, err
}

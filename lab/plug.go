package lab

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/lab/script"
)

// MAC returns the hardware address of the i-th interface, which is the same after each boot.
func (h *Host) MAC(i int) net.HardwareAddr {
	return net.HardwareAddr{0x02, 0xab, 0, 0, byte(h.index), byte(i)}
}

// Port returns the name of an interface's switch port, in the switch's namespace.
func (h *Host) Port(iface string) (string, error) {
	i, err := h.ifaceIndex(iface)
	if err != nil {
		return "", err
	}
	return h.portName(i), nil
}

// portName returns "host-interface", or a numbered name if that is too long for the kernel.
func (h *Host) portName(i int) string {
	if name := h.name + "-" + h.opts.Interfaces[i].Name; len(name) <= maxIfName {
		return name
	}
	return fmt.Sprintf("p%d-%d", h.index, i)
}

// plug creates the i-th interface and its port, and adds its addresses.
func (h *Host) plug(i int, f Iface) {
	name := h.portName(i)
	attrs := netlink.NewLinkAttrs()
	attrs.Name = f.Name
	attrs.HardwareAddr = h.MAC(i)
	veth := netlink.NewVeth(attrs)
	veth.PeerName = name
	veth.PeerHardwareAddr = net.HardwareAddr{0x02, 0xac, 0, 0, byte(h.index), byte(i)}
	veth.PeerNamespace = netlink.NsPid(script.Must(h.lab.sw.PID()))
	script.Checkf(h.use(func(nl *netlink.Handle) { script.Check(nl.LinkAdd(veth)) }), "adding the cable")
	script.Checkf(h.lab.sw.use(func(nl *netlink.Handle) {
		p, bridge := script.Must(nl.LinkByName(name)), script.Must(nl.LinkByName(bridgeName(f.Switch)))
		h.lab.registerPort(p.Attrs().Index, port{name: name, host: h.name, iface: f.Name})
		script.Check(errors.Join(nl.LinkSetMaster(p, bridge), nl.LinkSetAlias(p, h.name+" "+f.Name), nl.LinkSetUp(p)))
	}), "cabling it to port %s of switch %s", name, f.Switch)
	script.Check(h.use(func(nl *netlink.Handle) {
		link := script.Must(nl.LinkByName(f.Name))
		script.Checkf(nl.LinkSetUp(link), "setting it up")
		for _, p := range slices.Concat([]netip.Prefix{f.Addr}, f.More) {
			if !p.IsValid() {
				continue
			}
			addr := &netlink.Addr{IPNet: ipNet(p)}
			if p.Addr().Is6() {
				addr.Flags = unix.IFA_F_NODAD
			}
			script.Checkf(nl.AddrAdd(link, addr), "adding address %s", p)
		}
	}))
}

// unplug removes the ports of a dead host, and with them its ends of the veth pairs.
func (h *Host) unplug() {
	if h.lab.sw == nil || h == h.lab.sw {
		return
	}
	// Fails only when the switch is gone too, and the ports with it.
	_ = h.lab.sw.use(func(nl *netlink.Handle) {
		for i := range h.opts.Interfaces {
			if p, err := nl.LinkByName(h.portName(i)); err == nil {
				_ = nl.LinkDel(p) // the kernel may have been faster
			}
		}
	})
}

func (h *Host) setPort(i int, up bool) error {
	set := (*netlink.Handle).LinkSetDown
	if up {
		set = (*netlink.Handle).LinkSetUp
	}
	name := h.portName(i)
	err := h.lab.sw.use(func(nl *netlink.Handle) { script.Check(set(nl, script.Must(nl.LinkByName(name)))) })
	if err != nil {
		err = fmt.Errorf("setting port %s: %w", name, err)
	}
	return err
}

// registerPort updates the port map under mu, and sniffers read it without the lock. Indices of
// removed ports stay, since the kernel does not reuse them soon.
func (l *Lab) registerPort(index int, p port) {
	l.mu.Lock()
	defer l.mu.Unlock()
	ports := maps.Clone(*l.ports.Load())
	ports[index] = p
	l.ports.Store(&ports)
}

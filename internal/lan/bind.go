package lan

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
)

// hostAddress is an address that this host can keep for the life of a mesh session.
type hostAddress struct {
	prefix netip.Prefix
	dev    string
}

// Peers are the addresses that a node has to reach.
type Peers struct {
	Seeds   []netip.Addr // may include the node's own
	Members []netip.Addr // as of its previous run
}

// BindHints say which of a host's addresses an interface or a subnet stands for.
type BindHints struct {
	Peers
	Floating []netip.Addr // are never chosen
	Current  []netip.Addr // stay chosen unless another address is better
}

// ErrNoAddress means that the host has no address for an argument of bind. It may get one at any moment.
var ErrNoAddress = errors.New("no address of this host matches")

// BindAddresses returns the address for each argument of bind.
func BindAddresses(cfg *config.Mesh, hints BindHints) ([]netip.Addr, error) {
	if len(cfg.BindTo) == 0 {
		return cfg.Bind, nil
	}
	own, err := lastingAddresses()
	if err != nil {
		return nil, err
	}
	return chooseBinds(cfg, own, hints)
}

func chooseBinds(cfg *config.Mesh, own []hostAddress, hints BindHints) (chosen []netip.Addr, err error) {
	for n, target := range cfg.BindTo {
		if target.Addr.IsValid() {
			chosen = append(chosen, target.Addr)
			continue
		}
		if n > 0 {
			hints.Peers = Peers{} // those are on the first path
		}
		candidates := slices.DeleteFunc(slices.Clone(own), func(a hostAddress) bool {
			addr := a.prefix.Addr()
			matches := a.dev == target.Interface || target.Subnet.Contains(addr)
			return !matches || slices.Contains(hints.Floating, addr) || slices.Contains(cfg.Bind, addr) || slices.Contains(chosen, addr)
		})
		if len(candidates) == 0 {
			return nil, fmt.Errorf("%w `bind %s` in mesh.conf; compare it with `ip address`, and reload if you correct it", ErrNoAddress, target)
		}
		if target.Subnet.IsValid() {
			candidates = hints.withoutSingles(candidates)
		}
		best := slices.MaxFunc(candidates, func(a, b hostAddress) int { return slices.Compare(hints.rank(a), hints.rank(b)) }).prefix.Addr()
		if target.Interface != "" && !hints.canReach(best) {
			return nil, fmt.Errorf("%w `bind %s` in mesh.conf, because the other nodes use %s; compare it with `ip address`, and reload if you correct it",
				ErrNoAddress, target, phrase.Either(best.Is4(), "IPv6", "IPv4"))
		}
		chosen = append(chosen, best)
	}
	return chosen, nil
}

// withoutSingles leaves out each /32 and /128 that the peers do not know, unless no other address remains.
func (p *Peers) withoutSingles(candidates []hostAddress) []hostAddress {
	others := slices.DeleteFunc(slices.Clone(candidates), func(a hostAddress) bool {
		return a.prefix.IsSingleIP() && !slices.Contains(p.Seeds, a.prefix.Addr()) && !slices.Contains(p.Members, a.prefix.Addr())
	})
	if len(others) == 0 {
		return candidates
	}
	return others
}

// rank lists what speaks for an address, the most important first. The seeds' family comes before the
// members', because two members of different families would otherwise swap theirs.
func (h *BindHints) rank(a hostAddress) []int {
	addr := a.prefix.Addr()
	return []int{
		phrase.Bit(hasFamilyOf(h.Seeds, addr)),
		phrase.Bit(h.canReach(addr)),
		phrase.Bit(addr.Is4()),
		phrase.Bit(slices.Contains(h.Seeds, addr)),
		phrase.Bit(slices.ContainsFunc(h.Seeds, a.prefix.Contains) || slices.ContainsFunc(h.Members, a.prefix.Contains)),
		phrase.Bit(slices.Contains(h.Current, addr)),
	}
}

// canReach reports whether an address has the family of some peer, or no peer is known.
func (p *Peers) canReach(from netip.Addr) bool {
	return len(p.Seeds)+len(p.Members) == 0 || hasFamilyOf(p.Seeds, from) || hasFamilyOf(p.Members, from)
}

func hasFamilyOf(list []netip.Addr, addr netip.Addr) bool {
	return slices.ContainsFunc(list, func(a netip.Addr) bool { return a.Is4() == addr.Is4() })
}

// lastingAddresses lists IPv4 before IPv6, and each interface's primary address first.
func lastingAddresses() (own []hostAddress, err error) {
	interfaces, err := net.Interfaces()
	if err != nil {
		return nil, fmt.Errorf("listing interfaces: %w", err)
	}
	names := make(map[int]string, len(interfaces))
	for _, i := range interfaces {
		names[i.Index] = i.Name
	}
	list, err := netlink.AddrList(nil, netlink.FAMILY_ALL) // the kernel dumps the families in numerical order
	if err != nil && !errors.Is(err, netlink.ErrDumpInterrupted) {
		return nil, fmt.Errorf("listing addresses: %w", err)
	}
	for _, a := range list {
		addr, ok := netip.AddrFromSlice(a.IP)
		addr = addr.Unmap()
		// For IPv4, the bit of IFA_F_TEMPORARY means secondary.
		isPassing := addr.Is6() && a.Flags&(unix.IFA_F_TEMPORARY|unix.IFA_F_DEPRECATED|unix.IFA_F_TENTATIVE) != 0
		if ok && !isPassing && !addr.IsLinkLocalUnicast() && names[a.LinkIndex] != "" {
			bits, _ := a.Mask.Size()
			own = append(own, hostAddress{prefix: netip.PrefixFrom(addr, bits), dev: names[a.LinkIndex]})
		}
	}
	return own, nil
}

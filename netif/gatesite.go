package netif

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// gateName is the prefix of the filters' names. The daemon's ID follows it.
const gateName = "keepmesh-gate"

func gateNameOf(id uint16) string { return fmt.Sprintf("%s-%04x", gateName, id&0x3fff) }

// directions are the tc parents of the ingress and egress filters.
var directions = [...]uint32{netlink.HANDLE_MIN_INGRESS, netlink.HANDLE_MIN_EGRESS}

// filterPlaces maps interface indexes to the kind of their filter qdisc, clsact or ingress.
func filterPlaces() (map[int]string, error) {
	list, err := complete(func() ([]netlink.Qdisc, error) { return netlink.QdiscList(nil) })
	if err != nil {
		return nil, fmt.Errorf("listing interfaces that may have a gate: %w", err)
	}
	places := map[int]string{}
	for _, q := range list {
		if q.Attrs().Parent == netlink.HANDLE_CLSACT {
			places[q.Attrs().LinkIndex] = q.Type()
		}
	}
	return places, nil
}

// addFilters attaches the gate as the first clsact filters of an interface, with the lowest free
// pref. If the interface is known to have them, it only runs a cheap check.
func (g *Gate) addFilters(index int, place string, known bool) error {
	if known && place != "" {
		return nil
	}
	if place == "" {
		if err := netlink.QdiscAdd(clsact(index)); err != nil {
			return err
		}
	}
	for side, direction := range directions {
		if direction == netlink.HANDLE_MIN_EGRESS && place == "ingress" {
			break // an egress filter would end up on ingress
		}
		if err := g.filter(index, side, place == ""); err != nil {
			return err
		}
	}
	return nil
}

func clsact(index int) *netlink.GenericQdisc {
	return &netlink.GenericQdisc{
		LinkIndex: index, Handle: netlink.MakeHandle(0xffff, 0), Parent: netlink.HANDLE_CLSACT, QdiscType: "clsact",
	}
}

// guest is the class ID of a filter in a qdisc that no gate created. Such a qdisc is kept when the
// filter is removed. The class has no other effect, since the program decides what happens to a
// frame.
const guest = 1

// madeByGate reports whether a filter belongs to any daemon's gate, in a qdisc that a gate created.
func madeByGate(f netlink.Filter) bool {
	b, ok := f.(*netlink.BpfFilter)
	return ok && strings.HasPrefix(b.Name, gateName) && b.ClassId != guest
}

// filter attaches the program ahead of all other filters, or right after those that leave no lower
// pref. made is set if a gate created the qdisc.
func (g *Gate) filter(index, side int, made bool) error {
	list, err := filters(index, side)
	if err != nil {
		return err
	}
	var taken []uint16
	var old []netlink.Filter
	for _, f := range list {
		made = made || madeByGate(f)
		if isGate(f, g.id) {
			old = append(old, f)
		} else if inFirstChain(f) {
			taken = append(taken, f.Attrs().Priority)
		}
	}
	pref := uint16(1)
	for slices.Contains(taken, pref) {
		pref++
	}
	if len(old) == 1 && old[0].Attrs().Priority == pref && old[0].(*netlink.BpfFilter).Id == int(g.numbers[side]) {
		return nil
	}
	now := &netlink.BpfFilter{
		LinkIndex: index, Parent: directions[side], Handle: 1, Priority: pref, Protocol: unix.ETH_P_ALL,
		Fd: g.programs[side].FD(), Name: gateNameOf(g.id), DirectAction: true,
	}
	if !made {
		now.ClassId = guest
	}
	if err := netlink.FilterReplace(now); err != nil {
		return err
	}
	for _, f := range old {
		if f.Attrs().Priority != pref {
			if err := netlink.FilterDel(f); err != nil && !errors.Is(err, unix.ENOENT) {
				return err
			}
		}
	}
	return nil
}

// filters lists the filters of one direction in the order in which the kernel runs them.
func filters(index, side int) ([]netlink.Filter, error) {
	link := &netlink.GenericLink{Index: index}
	list, err := complete(func() ([]netlink.Filter, error) { return netlink.FilterList(link, directions[side]) })
	if errors.Is(err, unix.ENODEV) || errors.Is(err, unix.EINVAL) || errors.Is(err, unix.ENOENT) {
		return nil, nil // no such interface, or no qdisc for filters
	}
	if err != nil {
		return nil, fmt.Errorf("listing the filters of interface %d: %w", index, err)
	}
	slices.SortStableFunc(list, func(a, b netlink.Filter) int { return cmp.Compare(a.Attrs().Priority, b.Attrs().Priority) })
	return list, nil
}

// isOtherGate reports whether a program or filter is the gate of any daemon. Gates never bypass
// each other.
func isOtherGate(name string) bool {
	return strings.HasPrefix(name, gateName) || strings.HasPrefix(name, gateProgramPrefix)
}

// inFirstChain reports whether a filter sees frames without a jump from another one.
func inFirstChain(f netlink.Filter) bool { c := f.Attrs().Chain; return c == nil || *c == 0 }

func isGate(f netlink.Filter, id uint16) bool {
	b, ok := f.(*netlink.BpfFilter)
	return ok && b.Name == gateNameOf(id)
}

// removeFilters removes one daemon's filters from an interface. It also removes the qdisc if a gate
// created it and it is now empty.
func removeFilters(index int, place string, id uint16) (removed int, err error) {
	others, made := 0, false
	for side := range directions {
		list, err := filters(index, side)
		if err != nil {
			return removed, err
		}
		for _, f := range list {
			if !isGate(f, id) {
				others++
				continue
			}
			made = made || madeByGate(f)
			if err := netlink.FilterDel(f); err != nil {
				return removed, fmt.Errorf("removing the gate from interface %d: %w", index, err)
			}
			removed++
		}
	}
	if made && others == 0 && place == "clsact" {
		_ = netlink.QdiscDel(clsact(index))
	}
	return removed, nil
}

// sweepFilters removes one daemon's filters from all interfaces except the given ones.
func sweepFilters(places map[int]string, id uint16, but ...int) (removed int, err error) {
	var errs []error
	for index, place := range places {
		if !slices.Contains(but, index) {
			n, err := removeFilters(index, place, id)
			removed += n
			errs = append(errs, err)
		}
	}
	return removed, errors.Join(errs...)
}

// replaceFilters attaches the gate to exactly those interfaces that have filters of another gate
// with its ID.
func (g *Gate) replaceFilters(places map[int]string) (replaced int, err error) {
	var errs []error
	for index := range places {
		for side := range directions {
			list, err := filters(index, side)
			if errs = append(errs, err); slices.ContainsFunc(list, func(f netlink.Filter) bool { return isGate(f, g.id) }) {
				errs = append(errs, g.filter(index, side, false))
				replaced++
			}
		}
	}
	return replaced, errors.Join(errs...)
}

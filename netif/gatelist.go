package netif

import (
	"encoding/binary"
	"errors"
	"net"
	"net/netip"

	"github.com/cilium/ebpf"
	"github.com/vishvananda/netlink"
)

// AttachedGate is a gate of any process, dead or alive.
type AttachedGate struct {
	// Readable is false without CAP_SYS_ADMIN. The other fields are then empty.
	Readable  bool
	Addresses []netip.Addr
	Ports     []uint16
}

// GateName returns the name by which the kernel knows a gate. Two IDs may have the same one.
func GateName(id uint16) string { return gateProgramName(id) }

// AttachedGates returns the gates in this network namespace that have one of the IDs.
func AttachedGates(ids []uint16) (map[uint16]AttachedGate, error) {
	byName := map[string]uint16{}
	for _, id := range ids {
		byName[gateNameOf(id)], byName[gateProgramName(id)] = id, id
	}
	programs, err := attachedPrograms()
	gates := map[uint16]AttachedGate{}
	for number, name := range programs {
		if id, isWanted := byName[name]; isWanted {
			gate := gates[id]
			gate.Readable = gate.read(number) == nil || gate.Readable
			gates[id] = gate
		}
	}
	return gates, err
}

// attachedPrograms returns the names of the ingress programs of all interfaces. For a tc filter, that is
// the filter's name.
func attachedPrograms() (map[ebpf.ProgramID]string, error) {
	const ingress = 0
	names := map[ebpf.ProgramID]string{}
	places, unlisted := filterPlaces()
	interfaces, err := net.Interfaces()
	errs := []error{unlisted, err}
	for index := range places {
		list, err := filters(index, ingress)
		errs = append(errs, err)
		for _, f := range list {
			if b, ok := f.(*netlink.BpfFilter); ok {
				names[ebpf.ProgramID(b.Id)] = b.Name
			}
		}
	}
	for _, i := range interfaces {
		list, _ := tcxPrograms(i.Index, ingress) // the kernel may lack tcx
		for _, number := range list {
			if _, isKnown := names[number]; isKnown {
				continue
			}
			p, name, err := programOf(number)
			if err == nil { // a program that cannot be opened cannot be removed either
				p.Close()
			}
			names[number] = name
		}
	}
	return names, errors.Join(errs...)
}

// read adds the addresses and ports that a gate's program guards.
func (g *AttachedGate) read(number ebpf.ProgramID) error {
	p, err := ebpf.NewProgramFromID(number)
	if err != nil {
		return err
	}
	defer p.Close()
	info, err := p.Info()
	if err != nil {
		return err
	}
	maps, _ := info.MapIDs()
	for _, id := range maps {
		m, err := ebpf.NewMapFromID(id)
		if err != nil {
			return err
		}
		err = g.readKeys(m)
		m.Close()
		if err != nil {
			return err
		}
	}
	return nil
}

func (g *AttachedGate) readKeys(m *ebpf.Map) error {
	if m.Type() != ebpf.Hash {
		return nil
	}
	var key []byte
	var guard uint32
	entries := m.Iterate()
	for entries.Next(&key, &guard) {
		if a, isAddress := netip.AddrFromSlice(key); isAddress {
			g.Addresses = append(g.Addresses, a.Unmap())
		} else if len(key) == 2 {
			g.Ports = append(g.Ports, binary.BigEndian.Uint16(key))
		}
	}
	return entries.Err()
}

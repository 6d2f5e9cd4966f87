package netif

import (
	"errors"
	"fmt"

	"github.com/cilium/ebpf"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// GatePlaces describes where and how a daemon's gate is attached.
type GatePlaces struct {
	ID  uint16 `json:"ID"`
	TCX bool   `json:"TCX,omitempty"`
	On  []int  `json:"On,omitempty"` // indexes of interfaces
}

// GateFault is an interface on which the gate is ineffective. Before names a program that runs
// ahead of it and may let frames pass. If Before is empty, the gate is missing.
type GateFault struct {
	Index  int    `json:"Index"`
	Before string `json:"Before,omitempty"`
	// NeedsTCX means that Before is a tcx program, which a gate made of tc filters cannot precede.
	NeedsTCX bool `json:"NeedsTCX,omitempty"`
}

// GateWatch checks whether other programs have removed a gate or run ahead of it. This takes a
// kernel lock that may be held for long, so do not use it in a real-time loop.
type GateWatch struct{ names map[ebpf.ProgramID]string }

// Look returns one fault for each interface that has any.
func (w *GateWatch) Look(at GatePlaces) ([]GateFault, error) {
	var faults []GateFault
	var errs []error
	find := w.beforeFilter
	if at.TCX {
		find = w.beforeProgram
	}
	for _, index := range at.On {
		for side := range directions {
			before, missing, err := find(at.ID, index, side)
			if errors.Is(err, unix.ENODEV) {
				break
			}
			errs = append(errs, err)
			if err == nil && !missing && !at.TCX {
				if program := w.foreignTCX(index, side); program != "" {
					faults = append(faults, GateFault{Index: index, Before: program, NeedsTCX: true})
					break
				}
			}
			if err == nil && (missing || before != "") {
				faults = append(faults, GateFault{Index: index, Before: before})
				break
			}
		}
	}
	return faults, errors.Join(errs...)
}

func (w *GateWatch) beforeProgram(id uint16, index, side int) (before string, missing bool, err error) {
	list, err := tcxPrograms(index, side)
	if err != nil {
		return "", false, err
	}
	for _, number := range list {
		name, err := w.name(number)
		if err != nil {
			return "", false, err
		}
		if name == gateProgramName(id) {
			return before, false, nil
		}
		if before == "" && !isOtherGate(name) {
			before = fmt.Sprintf("the tcx program %q (%d)", name, number)
		}
	}
	return "", true, nil
}

// name returns a program's name. It is cached, since the kernel does not reuse IDs.
func (w *GateWatch) name(number ebpf.ProgramID) (string, error) {
	if name, ok := w.names[number]; ok {
		return name, nil
	}
	p, name, err := programOf(number)
	if errors.Is(err, unix.ENOENT) {
		return "", nil // it has just gone
	}
	if err != nil {
		return "", err
	}
	p.Close()
	if w.names == nil || len(w.names) > 1024 {
		w.names = map[ebpf.ProgramID]string{}
	}
	w.names[number] = name
	return name, nil
}

// foreignTCX describes the first tcx program that is not known to be a gate, or returns "". It runs
// before all filters, and its verdict may skip them. Listing the programs needs only CAP_NET_ADMIN.
func (w *GateWatch) foreignTCX(index, side int) string {
	list, _ := tcxPrograms(index, side) // this fails before Linux 6.6, which has no tcx
	for _, number := range list {
		switch name, err := w.name(number); {
		case err != nil:
			return fmt.Sprintf("the tcx program %d", number)
		case name != "" && !isOtherGate(name):
			return fmt.Sprintf("the tcx program %q (%d)", name, number)
		}
	}
	return ""
}

func (w *GateWatch) beforeFilter(id uint16, index, side int) (before string, missing bool, err error) {
	list, err := filters(index, side)
	if err != nil {
		return "", false, err
	}
	for _, f := range list {
		if isGate(f, id) {
			return before, false, nil
		}
		if b, ok := f.(*netlink.BpfFilter); before == "" && inFirstChain(f) && !(ok && isOtherGate(b.Name)) {
			before = fmt.Sprintf("the tc filter of kind %s with pref %d", f.Type(), f.Attrs().Priority)
		}
	}
	if side == 1 && len(list) == 0 {
		places, err := filterPlaces()
		return "", err == nil && places[index] != "ingress", err // which has no such side
	}
	return "", true, nil
}

package vrrpd

import (
	"os"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/vrrp"
)

// states publishes transitions and lease ends in the table that the control process reads before
// it runs notify scripts.
type states struct {
	table *ipc.StateTable
	file  *os.File
	slots map[object]uint16 // never reused, because the control process may still write there
}

// object names an instance or a sync group.
type object struct {
	kind ipc.ObjectKind
	name string
}

func (s *states) open() (err error) {
	s.slots = map[object]uint16{}
	s.table, s.file, err = ipc.NewStateTable()
	return err
}

// slot returns the slot of an object, or 0 if the table is full.
func (s *states) slot(kind ipc.ObjectKind, name string) uint16 {
	slot, known := s.slots[object{kind, name}]
	if !known && len(s.slots)+1 < ipc.StateSlots {
		slot = uint16(len(s.slots) + 1)
		s.slots[object{kind, name}] = slot
	}
	return slot
}

// latest returns the mark of an object's current state.
func (s *states) latest(kind ipc.ObjectKind, name string) ipc.Mark {
	if slot := s.slots[object{kind, name}]; slot != 0 {
		return s.table.Latest(slot)
	}
	return ipc.Mark{}
}

// assignSlots gives the instances of a configuration their slots.
func (s *states) assignSlots(cfg *vrrp.Config, instances []*instance) {
	groups, used := map[string]uint16{}, map[uint16]bool{}
	for _, g := range cfg.Groups {
		for _, member := range g.Members {
			groups[member] = s.slot(ipc.Group, g.Name)
		}
	}
	for _, i := range instances {
		i.slot, i.groupSlot = s.slot(ipc.Instance, i.cfg.Name), groups[i.cfg.Name]
		used[i.slot], used[i.groupSlot] = true, true
	}
	for _, slot := range s.slots {
		if !used[slot] { // it was removed or renamed, so its lease is no longer renewed here
			s.table.SetLeaseEnd(slot, 0)
		}
	}
}

// setLeaseEnd publishes the end of an instance's lease, which is also that of its group.
func (s *states) setLeaseEnd(i *instance, end vrrp.Instant) {
	s.table.SetLeaseEnd(i.slot, end)
	s.table.SetLeaseEnd(i.groupSlot, end)
}

// shareStates sends the table to the control process, which asks again if the socket was full.
func (p *process) shareStates() {
	p.transmit(&ipc.Message{States: &ipc.SharedStates{Boot: p.boot, PID: os.Getpid()}}, p.states.file)
}

// ScriptsStarted implements meshspeaker.Host.
func (p *process) ScriptsStarted(id vrrp.InstanceID) bool {
	for len(p.backlog.messages) > 0 { // the transition may still be among them
		p.sendSome()
	}
	i, t := p.lookup(id), p.states.table
	return i == nil || t.Started(t.Latest(i.slot)) && t.Started(t.Latest(i.groupSlot))
}

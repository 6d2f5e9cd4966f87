package vrrpd

import (
	"os"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/fencing"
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

// WatchScripts implements fencing.Host.
func (p *process) WatchScripts(id vrrp.InstanceID) fencing.ScriptWatch {
	i := p.instances[id]
	return scriptWatch{p: p, slots: [...]uint16{i.slot, i.groupSlot}}
}

// scriptWatch implements fencing.ScriptWatch for the slots of an instance and of its sync group.
type scriptWatch struct {
	p     *process
	slots [2]uint16
}

// Started implements fencing.ScriptWatch.
func (w scriptWatch) Started() bool {
	for len(w.p.backlog.messages) > 0 { // the transition may still be among them
		w.p.sendSome()
	}
	t := w.p.states.table
	return t.Started(t.Latest(w.slots[0])) && t.Started(t.Latest(w.slots[1]))
}

// Renewed implements fencing.ScriptWatch. A slot without a lease's end keeps none.
func (w scriptWatch) Renewed(until vrrp.Instant) {
	t := w.p.states.table
	for _, slot := range w.slots {
		if end := t.LeaseEnd(slot); end != 0 && end < until {
			t.SetLeaseEnd(slot, until)
		}
	}
}

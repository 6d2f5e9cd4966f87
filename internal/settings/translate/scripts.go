package translate

import (
	"cmp"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/fencing/timing"
)

// ChildWait returns child_wait_time, for which 0 means the default.
func ChildWait(c *config.Config) time.Duration { return cmp.Or(c.Global.ChildWaitTime, 5*time.Second) }

// stopStartTime is the time for notify_stop to start after a demotion was killed.
const stopStartTime = time.Second

// scripts returns which transitions of an instance are passed to a script or a FIFO.
func (t *translator) scripts(i *config.Instance) timing.Scripts {
	fifo := t.c.Global.NotifyFIFO.Path != "" || t.c.Global.VRRPNotifyFIFO.Path != ""
	s := timing.Scripts{Promote: fifo, Demote: fifo}
	add := func(n *config.Notify) {
		s.Promote = s.Promote || n.Any != nil || n.Master != nil
		s.Demote = s.Demote || n.Any != nil || n.Backup != nil || n.Fault != nil
		s.End = s.End || n.Stop != nil || n.Deleted != nil
		if n.Stop != nil && n.Any != nil && n.Backup == nil && n.Fault == nil {
			s.StopDelay = ChildWait(t.c) + stopStartTime
		}
	}
	add(&i.Notify)
	if g := t.groupOf[i.Name]; g != nil {
		add(&g.Notify)
	}
	return s
}

// syncGroups returns the sync group of each instance that is in one, by the instance's name.
func (t *translator) syncGroups() map[string]*config.SyncGroup {
	groups := map[string]*config.SyncGroup{}
	for _, g := range t.c.SyncGroups {
		for _, n := range t.members(g) {
			groups[t.c.Instances[n].Name] = g
		}
	}
	return groups
}

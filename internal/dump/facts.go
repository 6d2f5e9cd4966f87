package dump

import (
	"cmp"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/ipc"
)

// Facts is a node's state at one moment, as keepalived would see it. The dumps and the SNMP agent
// read from it.
type Facts struct {
	c        *config.Config
	s        *ipc.Snapshot
	env      Env
	status   map[string]*ipc.InstanceStatus
	tracking map[string]config.Tracking
	weights  map[string]config.Track // see ownWeights
}

// NewFacts combines a configuration with a snapshot, which may be nil.
func NewFacts(c *config.Config, s *ipc.Snapshot, env Env) *Facts {
	s = cmp.Or(s, &ipc.Snapshot{})
	env.Location = cmp.Or(env.Location, time.Local)
	env.Username = cmp.Or(env.Username, "root")
	f := &Facts{c: c, s: s, env: env, status: map[string]*ipc.InstanceStatus{}, tracking: map[string]config.Tracking{}}
	for n := range s.Instances {
		f.status[s.Instances[n].Name] = &s.Instances[n]
	}
	f.weights = f.ownWeights()
	for _, i := range c.Instances {
		f.tracking[i.Name] = f.effectiveTracking(i)
	}
	return f
}

// Status returns an instance from the snapshot. A missing one is shown as keepalived shows an
// instance that has not started.
func (f *Facts) Status(i *config.Instance) *ipc.InstanceStatus {
	if s := f.status[i.Name]; s != nil {
		return s
	}
	return &ipc.InstanceStatus{Name: i.Name, State: string(ipc.Init), Priority: i.Priority, Effective: i.Priority}
}

// Group returns the state of a sync group, or Init if the snapshot does not have it.
func (f *Facts) Group(g *config.SyncGroup) ipc.RouterState {
	for _, s := range f.s.Groups {
		if s.Name == g.Name {
			return cmp.Or(ipc.RouterState(s.State), ipc.Init)
		}
	}
	return ipc.Init
}

// Tracking returns what an instance tracks, as keepalived sees it.
func (f *Facts) Tracking(i *config.Instance) config.Tracking { return f.tracking[i.Name] }

// GroupTracking returns what a group tracks, with the effective weights.
func (f *Facts) GroupTracking(g *config.SyncGroup) config.Tracking { return f.withWeights(&g.Tracking) }

// Tracked reports whether any instance uses a tracker. keepalived drops unused ones.
func (f *Facts) Tracked(name string, list func(*config.Tracking) []config.Track) bool {
	return len(f.trackers(name, list)) > 0
}

// AddressDevice is the interface that carries an address; i is nil for a static one.
func (f *Facts) AddressDevice(a *config.Address, i *config.Instance) string {
	dev, _ := f.addressDevice(a, i)
	return dev
}

// Suspends reports whether ha_suspend applies, which it does not with a firewall mark.
func (f *Facts) Suspends(v *config.VirtualServer) bool { return v.HASuspend && !f.marked(v) }

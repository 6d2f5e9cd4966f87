package translate

import (
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/checks/grace"
	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/settings"
)

// gracedChecks returns the IDs of the checks whose failure may be deferred. Without a cluster, a
// check that keepalived could run keeps keepalived's timing.
func gracedChecks(c *settings.Control) map[string]bool {
	inCluster := c.Mesh != nil
	graced := map[string]bool{}
	for n := range c.Scripts {
		s := &c.Scripts[n]
		isFrequent := s.Interval > 0 && s.Interval < time.Second
		graced[s.ID] = inCluster || isFrequent || s.Check.URL != ""
	}
	for _, p := range c.Processes {
		graced[p.ID] = inCluster
	}
	return graced
}

// graces returns the instances that have one of the graced checks. The members of a sync group move
// together, so each has the checks of all.
func (t *translator) graces(graced map[string]bool) (out []grace.Instance) {
	ofGroup := map[*config.SyncGroup]grace.Instance{}
	for _, g := range t.c.SyncGroups {
		shared := grace.Instance{Group: g.Name}
		t.addGraced(&shared, &g.Tracking, graced)
		for _, n := range t.members(g) {
			t.addGraced(&shared, &t.c.Instances[n].Tracking, graced)
		}
		ofGroup[g] = shared
	}
	for _, i := range t.c.Instances {
		x, isMember := ofGroup[t.groupOf[i.Name]]
		if !isMember {
			t.addGraced(&x, &i.Tracking, graced)
		}
		x.Name = i.Name
		x.Weighted = x.Weighted || (i.TrackChecks != nil && *i.TrackChecks != 0)
		if len(x.Checks) > 0 {
			out = append(out, x)
		}
	}
	return out
}

// addGraced adds the trackers of one block. The failure of a check with `reverse` does no harm.
func (t *translator) addGraced(to *grace.Instance, block *config.Tracking, graced map[string]bool) {
	for _, x := range t.tracking(block) {
		to.Weighted = to.Weighted || x.Weight != 0
		if id := string(x.ID); graced[id] && !x.Reverse && !slices.Contains(to.Checks, id) {
			to.Checks = append(to.Checks, id)
		}
	}
}

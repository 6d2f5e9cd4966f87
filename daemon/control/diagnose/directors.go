package diagnose

import (
	"slices"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/reasoncode"
	"github.com/keepmesh/keepmesh/vrrp"
)

// betterDirector names a backup that would serve the virtual servers better than the holder, and the
// command that moves the address there.
func (c *alarmList) betterDirector(i *status.Instance, r *router, in *Input) {
	holder := r.first
	if i.Held != status.ByOne || holder == nil || !holder.current() || holder.node.Director == nil {
		return
	}
	if v, virtual := r.rescuingDirector(in); v != nil {
		c.add(status.OfBalancer, i.Name, "%s does not work on its holder %s, but %s could serve it", virtual, i.Owner, v.node.Name).
			because(status.CauseDirectorFails).of(virtual).on(v.node.Name).
			about(reasoncode.BalancerTrouble, i.Owner).
			suggestMove(holder, v)
		return
	}
	for _, v := range r.betterBackups() {
		if r.couldTakeOver(v, in) {
			c.add(status.OfBalancer, i.Name, "%s reaches more real servers of %s than its holder %s", v.node.Name, i.Name, i.Owner).
				because(status.CauseBetterDirector).on(v.node.Name).
				as(status.Advice).
				suggestMove(holder, v)
			return
		}
	}
}

func (a *alarm) suggestMove(from, to *view) {
	if from.isOwner() { // it would take the address back at once
		a.Try = status.Try(status.AboutOwner, "NODE", from.node.Name)
		return
	}
	a.Try = status.Try(status.AboutDirector, "INSTANCE", a.Instance, "NODE", to.node.Name)
}

func (v *view) isOwner() bool { return v.inst.Priority == int(vrrp.Owner) }

// betterBackups returns the backups that the holder has found to reach more real servers, the best first.
func (r *router) betterBackups() (out []*view) {
	for _, better := range r.first.node.Director.Better {
		if better.Instance != r.first.inst.Name {
			continue
		}
		for _, name := range better.Nodes {
			if at := slices.IndexFunc(r.views, func(v *view) bool { return v.node.Name == name }); at >= 0 {
				out = append(out, r.views[at])
			}
		}
	}
	return out
}

// rescuingDirector returns a backup that could serve a virtual server that the holder cannot, or nil.
func (r *router) rescuingDirector(in *Input) (backup *view, virtual string) {
	for _, failed := range r.first.failedVirtuals() {
		for _, v := range slices.Concat(r.betterBackups(), r.succession()) {
			failsToo := slices.ContainsFunc(v.failedVirtuals(), func(o status.Obstacle) bool { return o.Virtual == failed.Virtual })
			isProven := v.node.Director != nil && !slices.Contains(v.node.Director.Unchecked, failed.Virtual)
			if isProven && !failsToo && r.couldTakeOver(v, in) {
				return v, failed.Virtual
			}
		}
	}
	return nil, ""
}

// failedVirtuals returns the virtual servers of the instance that do not work on the node.
func (v *view) failedVirtuals() (out []status.Obstacle) {
	if d := v.node.Director; d != nil {
		for _, x := range slices.Concat(d.Obstacles, d.Unserved) {
			if slices.Contains(x.Instances, v.inst.Name) {
				out = append(out, x)
			}
		}
	}
	return out
}

func (r *router) couldTakeOver(v *view, in *Input) bool {
	_, isBlocked := r.obstacleOf(v, in)
	return v.inst.IsBackup() && !isBlocked && in.withoutLease(v) == ""
}

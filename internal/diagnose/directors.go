package diagnose

import (
	"slices"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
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
	failures := r.failedVirtuals(r.first)
	if len(failures) == 0 {
		return nil, ""
	}
	backups := slices.DeleteFunc(slices.Concat(r.betterBackups(), r.succession()), func(v *view) bool {
		return v.node.Director == nil || !r.couldTakeOver(v, in)
	})
	renamed := xslices.Map(backups, r.unprovenUnderOtherNames)
	for _, failed := range failures {
		for n, v := range backups {
			if !r.index(v).isUnproven(failed.Virtual) && !renamed[n][failed.Virtual] {
				return v, failed.Virtual
			}
		}
	}
	return nil, ""
}

// unprovenUnderOtherNames returns the holder's virtual servers that fail or are not checked on a backup,
// which has another name or mark for them.
func (r *router) unprovenUnderOtherNames(v *view) map[string]bool {
	unproven := map[string]bool{}
	names, _ := r.holderNames(v)
	for own, name := range names {
		if own != name && r.index(v).isUnproven(own) {
			unproven[name] = true
		}
	}
	return unproven
}

func (r *router) couldTakeOver(v *view, in *Input) bool {
	_, isBlocked := r.obstacleOf(v, in)
	return v.inst.IsBackup() && !isBlocked && in.withoutLease(v) == ""
}

package config

import (
	"cmp"
	"slices"
)

// This file keeps the guards of the running instances during a reload. An instance's guards are its
// trackers and its fencing policy, including those that it has through its sync group.

// unit is an instance together with its sync group.
type unit struct {
	*Instance
	group   *SyncGroup  // empty if the instance is in no group
	members []*Instance // includes the instance
}

func unitOf(i *Instance, c *Config, instances map[string]*Instance) unit {
	u := unit{Instance: i, group: &SyncGroup{}, members: []*Instance{i}}
	at := slices.IndexFunc(c.SyncGroups, func(g *SyncGroup) bool { return g.Name == i.SyncGroup })
	if at < 0 {
		return u
	}
	u.group = c.SyncGroups[at]
	for _, m := range u.group.Members {
		if other := instances[m.Name]; other != nil && other != i {
			u.members = append(u.members, other)
		}
	}
	return u
}

// policy returns the fencing policy that the file gives the unit, or "" if it leaves that to mesh.conf.
func (u unit) policy() string {
	isFenced := func(i *Instance) bool { return cmp.Or(i.FencingPolicy, u.group.FencingPolicy) == PolicyQuorum }
	if slices.ContainsFunc(u.members, isFenced) {
		return PolicyQuorum
	}
	return cmp.Or(u.FencingPolicy, u.group.FencingPolicy)
}

// losesPolicy reports whether now lacks the fencing policy of was. A change to quorum is no loss.
func losesPolicy(was, now unit) bool {
	return was.policy() != "" && now.policy() != was.policy() && now.policy() != PolicyQuorum
}

// unguardedBy returns the error that would cost an instance a guard of its own block, or nil.
func (f *follower) unguardedBy(previous, next *Instance) *Problem {
	was, now := unitOf(previous, f.was, f.previous), unitOf(next, f.now, f.instances)
	reason := f.untrackedBy(&was.Tracking, was, now)
	if was.FencingPolicy != "" && losesPolicy(was, now) {
		reason = cmp.Or(reason, f.unfencedBy(was, now))
	}
	if (was.TrackChecks != nil && now.TrackChecks == nil) || (was.TrackSrcIP && !now.TrackSrcIP) {
		reason = cmp.Or(reason, f.errorAround(was, now, "track_checks"))
	}
	return reason
}

// untrackedBy returns the error that would cost a unit one of the trackers, or its weight.
func (f *follower) untrackedBy(trackers *Tracking, was, now unit) *Problem {
	var reason *Problem
	for _, kind := range trackKinds {
		lines := slices.Concat(*kind.list(&now.Tracking), *kind.list(&now.group.Tracking))
		for _, t := range *kind.list(trackers) {
			at := slices.IndexFunc(lines, func(line Track) bool { return line.Name == t.Name })
			isImplied := kind.word == trackInterface.word && (t.Name == now.Interface || !f.exists(t.Name))
			switch {
			case isImplied: // an instance tracks its own interface anyway, and cannot track one that is gone
			case at < 0:
				f.lost = true
				reason = cmp.Or(reason, f.disabledBy(now), f.errorAround(was, now, "track_"+kind.word))
			case lines[at].Weight != t.Weight || lines[at].Reverse != t.Reverse:
				reason = cmp.Or(reason, f.lines[Pos{File: lines[at].Pos.File, Line: lines[at].Pos.Line}])
			}
		}
	}
	return reason
}

// disabledBy returns the error in a vrrp_script that the unit names in vain.
func (f *follower) disabledBy(now unit) *Problem {
	var reason *Problem
	for _, check := range f.now.IneffectiveChecks {
		if slices.Contains(check.Instances, now.Name) {
			reason = cmp.Or(reason, f.errorIn("vrrp_script "+check.Name))
		}
	}
	return reason
}

// unfencedBy returns the error that explains why a unit has lost its fencing policy.
func (f *follower) unfencedBy(was, now unit) *Problem {
	f.lost = true
	reason := f.errorAround(was, now, "fencing_policy")
	for _, member := range now.members { // the line may have moved to any of them
		reason = cmp.Or(reason, f.errorIn(member.path()))
	}
	return reason
}

// errorAround returns an error that may have swallowed a unit's line with the keyword. Any error in
// the unit's blocks counts, because a typo can make the line a part of any other statement.
func (f *follower) errorAround(was, now unit, keyword string) *Problem {
	paths := []string{now.path(), now.group.path(), was.group.path()}
	var reason *Problem
	for _, path := range paths {
		reason = cmp.Or(reason, f.errorIn(path, keyword))
	}
	for _, path := range paths {
		reason = cmp.Or(reason, f.errorIn(path))
	}
	for _, member := range was.members { // the group may have a new name
		if i := f.instances[member.Name]; i != nil && i.SyncGroup != "" {
			reason = cmp.Or(reason, f.errorIn("vrrp_sync_group "+i.SyncGroup, "group"))
		}
	}
	return cmp.Or(reason, f.skipped(now.Name), f.misplaced[keyword], f.ignoredIn(paths))
}

// ignoredIn returns a warning about an ignored line in one of the blocks, or about one whose block is
// unknown, such as an include that finds no file.
func (f *follower) ignoredIn(paths []string) *Problem {
	at := slices.IndexFunc(f.ignored, func(p Problem) bool { return p.Path == "" || slices.Contains(paths, head(p.Path)) })
	if at < 0 {
		return nil
	}
	return &f.ignored[at]
}

// misplacedGuards returns the errors about unknown keywords outside of instances and groups, by the
// keyword of a guard that they resemble.
func misplacedGuards(errors map[string][]*Problem) map[string]*Problem {
	out := map[string]*Problem{}
	keywords := []string{"fencing_policy"}
	for _, kind := range trackKinds {
		keywords = append(keywords, "track_"+kind.word)
	}
	for _, p := range slices.Concat(errors[""], errors["global_defs"]) {
		if p.Kind == KindUnknownKeyword {
			meant := Closest(p.Keyword, slices.Values(keywords))
			out[meant] = cmp.Or(out[meant], p)
		}
	}
	return out
}

// keepGuards restores only the guards of an instance that must otherwise follow the new file, because
// it was renamed or is in FAULT.
func (f *follower) keepGuards(was, now *Instance) {
	reason := f.unguardedBy(was, now)
	if reason == nil {
		return
	}
	now.Tracking = f.usable(was.Tracking)
	now.TrackChecks, now.TrackSrcIP = was.TrackChecks, was.TrackSrcIP
	now.FencingPolicy = was.FencingPolicy
	f.keep("the protection (checks and fencing) of "+now.path(), reason)
}

// usable returns the trackers without the interfaces that are gone.
func (f *follower) usable(t Tracking) Tracking {
	t.TrackInterfaces = slices.DeleteFunc(slices.Clone(t.TrackInterfaces), func(x Track) bool { return !f.exists(x.Name) })
	return t
}

// followGroupGuards keeps the sync groups in which an error would cost a member a guard.
func (f *follower) followGroupGuards() {
	for _, previous := range f.was.Instances {
		next := f.successors[previous]
		if previous.SyncGroup == "" || next == nil || (next.SyncGroup == "" && !f.works(next)) {
			continue // a broken instance would fault the whole group
		}
		was, now := unitOf(previous, f.was, f.previous), unitOf(next, f.now, f.instances)
		reason := f.untrackedBy(&was.group.Tracking, was, now)
		if losesPolicy(was, now) {
			reason = cmp.Or(reason, f.unfencedBy(was, now))
		}
		if reason != nil {
			f.keepGroup(was, now, reason)
		}
	}
}

// keepGroup gives an instance a sync group with the settings of its previous one.
func (f *follower) keepGroup(was, now unit, reason *Problem) {
	g := now.group
	if now.SyncGroup == "" {
		g = f.successorOfGroup(was)
		g.Members = append(g.Members, Ref{Name: now.Name})
		now.SyncGroup = g.Name
	}
	name, members := g.Name, g.Members
	*g = *was.group
	g.Name, g.Members = name, members
	g.Tracking = f.usable(g.Tracking)
	if !slices.ContainsFunc(f.kept, func(k Kept) bool { return k.Part == g.path() }) {
		f.keep(g.path(), reason)
	}
}

// successorOfGroup returns the group that has the name or a member of a unit's previous group. It adds
// an empty one if there is none.
func (f *follower) successorOfGroup(was unit) *SyncGroup {
	for _, g := range f.now.SyncGroups {
		isInGroup := func(i *Instance) bool { return f.successors[i] != nil && f.successors[i].SyncGroup == g.Name }
		if g.Name == was.SyncGroup || slices.ContainsFunc(was.members, isInGroup) {
			return g
		}
	}
	g := &SyncGroup{Name: was.SyncGroup}
	f.now.SyncGroups = append(f.now.SyncGroups, g)
	return g
}

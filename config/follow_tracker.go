package config

import (
	"cmp"
	"maps"
	"slices"
)

// followTrackers keeps the definitions that the resulting instances and groups need: those that are
// missing from the new file, and those that an error may have changed.
func (f *follower) followTrackers() {
	was, now := definedIn(f.was), definedIn(f.now)
	isMissing := func(name string) bool { return now.scripts[name] == nil && !was.scripts[name].BuiltIn() }
	scripts := f.stillTracked(trackScript)
	if at := slices.IndexFunc(scripts, isMissing); at >= 0 {
		f.followScriptUser(scripts[at])
	}
	for _, name := range scripts {
		keepDefinition(f, trackScript, name, was.scripts[name], now.scripts[name], func(c *Config) *[]*Script { return &c.Scripts })
	}
	for _, name := range f.stillTracked(trackFile) {
		keepDefinition(f, trackFile, name, was.files[name], now.files[name], func(c *Config) *[]*TrackFile { return &c.TrackFiles })
	}
	for _, name := range f.stillTracked(trackProcess) {
		keepDefinition(f, trackProcess, name, was.processes[name], now.processes[name], func(c *Config) *[]*TrackProcess { return &c.TrackProcesses })
	}
	for _, name := range f.stillTracked(trackBFD) {
		f.keepSession(was.bfds[name], now.bfds[name])
	}
	f.settleScripts()
}

// trackings returns the trackers of all instances and sync groups.
func (c *Config) trackings() []*Tracking {
	return slices.Concat(
		each(c.Instances, func(i *Instance) *Tracking { return &i.Tracking }),
		each(c.SyncGroups, func(g *SyncGroup) *Tracking { return &g.Tracking }))
}

// stillTracked returns the sorted names that both configurations track.
func (f *follower) stillTracked(kind trackKind) []string {
	namesIn := func(c *Config) map[string]bool {
		names := map[string]bool{}
		for _, t := range c.trackings() {
			for _, line := range *kind.list(t) {
				names[line.Name] = true
			}
		}
		return names
	}
	before := namesIn(f.was)
	return slices.DeleteFunc(slices.Sorted(maps.Keys(namesIn(f.now))), func(name string) bool { return !before[name] })
}

// keepDefinition restores a tracker's block if it is missing, or has both an error and a change.
func keepDefinition[T any](f *follower, kind trackKind, name string, was, now *T, list func(*Config) *[]*T) {
	path := kind.block + " " + name
	reason := cmp.Or(f.errorIn(path), f.errorIn("vrrp_"+path)) // track_file has an older name
	alone := func(block *T) *Config {
		c := &Config{}
		*list(c) = []*T{block}
		return c
	}
	switch {
	case now == nil:
		*list(f.now) = append(*list(f.now), was)
	case reason != nil && len(Diff(alone(was), alone(now))) > 0:
		*now = *was
	default:
		return
	}
	if reason != nil {
		f.keep(path, reason)
	}
}

// keepSession is keepDefinition for a bfd_instance, of which each neighbour can have only one.
func (f *follower) keepSession(was, now *BFD) {
	renamed := slices.IndexFunc(f.now.BFDs, func(b *BFD) bool { return b.Neighbor == was.Neighbor && b.Source == was.Source })
	if now != nil || renamed < 0 {
		keepDefinition(f, trackBFD, was.Name, was, now, func(c *Config) *[]*BFD { return &c.BFDs })
	} else {
		now = f.now.BFDs[renamed]
		for _, t := range f.now.trackings() {
			for n := range t.TrackBFDs {
				if line := &t.TrackBFDs[n]; line.Name == was.Name {
					line.Name = now.Name
				}
			}
		}
	}
	if now != nil && !now.ForVRRP() {
		now.VRRP = true
	}
}

// followScriptUser keeps the global settings that may be the reason why a tracked script is missing. The
// restored script would otherwise fail at each run.
func (f *follower) followScriptUser(script string) {
	was, now := &f.was.Global, &f.now.Global
	reason := f.errorIn("vrrp_script "+script, "script")
	if reason == nil {
		return
	}
	if now.ScriptSecurity && !was.ScriptSecurity {
		now.ScriptSecurity = false
		f.keep("enable_script_security", reason)
	}
	isUserLost := f.errorIn("global_defs", "script_user") != nil || (now.ScriptUser == "" && was.ScriptUser != "")
	if isUserLost {
		now.ScriptUser, now.ScriptGroup = was.ScriptUser, was.ScriptGroup
		f.keep("script_user", cmp.Or(f.errorIn("global_defs"), reason))
	}
}

// settleScripts updates what the parser has derived from the scripts and the lines that track them.
func (f *follower) settleScripts() {
	if len(f.kept) == 0 {
		return
	}
	scripts := definedIn(f.now).scripts
	for _, t := range f.now.trackings() {
		for n := range t.TrackScripts {
			line := &t.TrackScripts[n]
			line.Weight, line.Reverse = line.Over(scripts[line.Name].Weight, scripts[line.Name].Reverse)
		}
	}
	hasWeightedScript := func(m Ref) bool {
		return slices.ContainsFunc(f.instances[m.Name].TrackScripts, func(t Track) bool { return t.Weight != 0 })
	}
	for _, g := range f.now.SyncGroups { // without this setting, a member's weighted script is ignored
		g.GlobalTracking = g.GlobalTracking || slices.ContainsFunc(g.Members, hasWeightedScript)
	}
	f.now.IneffectiveChecks = slices.DeleteFunc(f.now.IneffectiveChecks, f.isRestored)
}

// isRestored reports whether a check that the parser has dropped is tracked again.
func (f *follower) isRestored(check IneffectiveCheck) bool {
	isCheck := func(t Track) bool { return t.Name == check.Name }
	lacksCheck := func(name string) bool {
		u := unitOf(f.instances[name], f.now, f.instances)
		return !slices.ContainsFunc(slices.Concat(u.TrackScripts, u.group.TrackScripts), isCheck)
	}
	wasIneffective := slices.ContainsFunc(f.was.IneffectiveChecks, func(x IneffectiveCheck) bool { return x.Name == check.Name })
	return !wasIneffective && !slices.ContainsFunc(check.Instances, lacksCheck)
}

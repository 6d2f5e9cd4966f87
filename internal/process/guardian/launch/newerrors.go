package launch

import (
	"maps"
	"slices"
	"strings"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/process/guardian"
	"github.com/keepmesh/keepmesh/internal/push/configstore"
	"github.com/keepmesh/keepmesh/internal/settings"
)

// A node refuses a push that has a new error there, such as a missing check script. A node that was
// away cannot refuse any more. This file finds the errors that it would have refused.

// errorsOf returns the errors that count. A missing interface does not, because it holds its instances
// in FAULT until it appears.
func errorsOf(problems []config.Problem) []config.Problem {
	return slices.DeleteFunc(slices.Clone(problems), func(p config.Problem) bool {
		return p.Severity != config.Error || p.Interface != ""
	})
}

// acceptErrors updates the record of accepted errors for a configuration that is about to run. All
// errors of the node's own file are accepted, and a pushed version can only remove some.
func (l *loader) acceptErrors(in *input, p *parsed, running *guardian.Version) {
	if in.mesh == nil {
		return
	}
	disk := configstore.In(in.mesh.DataDir)
	accepted, isRecorded := disk.AcceptedErrors()
	if !isRecorded && running != nil { // restarted from a release before capability 8
		accepted = slices.Sorted(maps.Keys(running.Known))
	}
	acceptsAll := in.text.Mark.Version == 0 || (!isRecorded && running == nil)
	if acceptsAll || in.text.Mark.Trial == "" { // a rollback brings back the errors that a trial has fixed
		var keys []string
		for _, problem := range errorsOf(p.problems) {
			if acceptsAll || slices.Contains(accepted, problem.Key()) {
				keys = append(keys, problem.Key())
			}
		}
		accepted = keys
	}
	l.recordAccepted(disk, accepted)
}

// acceptNothingFetched starts an empty record for a node that has none and has just fetched a version.
// before is its journal before the fetch.
func (l *loader) acceptNothingFetched(disk configstore.Disk, before *configstore.Journal) {
	_, isRecorded := disk.AcceptedErrors()
	if after, err := disk.Journal(); err == nil && after.Version != before.Version && !isRecorded {
		l.recordAccepted(disk, nil)
	}
}

func (l *loader) recordAccepted(disk configstore.Disk, keys []string) {
	if err := disk.SetAcceptedErrors(keys); err != nil {
		l.log.Debug("cannot record the errors of the configuration, so new ones may not be recognized", "err", err)
	}
}

// newErrors returns the errors of a pushed version that are not accepted on this node.
func newErrors(in *input, p *parsed) (out settings.NewErrors) {
	if in.mesh == nil || in.text.Mark.Version == 0 || p.forWitness {
		return out
	}
	accepted, isRecorded := configstore.In(in.mesh.DataDir).AcceptedErrors()
	fresh := slices.DeleteFunc(errorsOf(p.problems), func(x config.Problem) bool { return slices.Contains(accepted, x.Key()) })
	if !isRecorded || len(fresh) == 0 {
		return out
	}
	// The model that runs has lost the lines that track a disabled script.
	written, _ := config.Load(in.text.Source, config.Options{NodeID: in.readAs, Names: in.names.Names()})
	if written == nil {
		written = p.model
	}
	for n := range fresh {
		out.Keys = append(out.Keys, fresh[n].Key())
		out.Instances = append(out.Instances, affectedBy(&fresh[n], written)...)
	}
	slices.Sort(out.Instances)
	out.Instances = slices.Compact(out.Instances)
	return out
}

// affectedBy returns the instances that an error concerns. That is all of them, unless it is in one
// instance or one script.
func affectedBy(p *config.Problem, c *config.Config) (names []string) {
	block, _, _ := strings.Cut(p.Path, " > ")
	if name, isInstance := strings.CutPrefix(block, "vrrp_instance "); isInstance {
		return []string{name}
	}
	script, isScript := strings.CutPrefix(block, "vrrp_script ")
	tracksScript := func(t config.Track) bool { return t.Name == script }
	for _, i := range c.Instances {
		if !isScript || slices.ContainsFunc(i.TrackScripts, tracksScript) {
			names = append(names, i.Name)
		}
	}
	for _, g := range c.SyncGroups {
		if slices.ContainsFunc(g.TrackScripts, tracksScript) {
			for _, member := range g.Members {
				names = append(names, member.Name)
			}
		}
	}
	return names
}

package push

import (
	"reflect"
	"slices"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/versions"
	"github.com/keepmesh/keepmesh/internal/push/effects"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
)

// A push judges a script by its runs. Its state lags behind them by rise or fall, and a changed script
// inherits the state of the previous one.

// termsByRuns returns the terms of an instance, with the state of each script that its runs lead to.
func termsByRuns(i *ipc.InstanceStatus) []ipc.Term {
	terms := slices.Clone(i.Terms)
	for _, check := range i.Checks {
		if check.Runs != "" {
			terms = slices.DeleteFunc(terms, func(t ipc.Term) bool { return t.Tracker == check.Tracker })
			terms = append(terms, ipc.Term{Tracker: check.Tracker, State: check.Runs, Reverse: check.Reverse, Cause: check.Result})
		}
	}
	return terms
}

// pendingScripts returns the scripts that have not run yet, or that count as failed although no run has failed.
func pendingScripts(snap *ipc.Snapshot) (pending []string) {
	for i := range xslices.Refs(snap.Instances) {
		for _, t := range termsByRuns(i) {
			countsAsFailed := slices.ContainsFunc(i.Terms, func(x ipc.Term) bool { return x.Tracker == t.Tracker && x.Fails() })
			check := i.Check(t.Tracker)
			hasNotRun := check != nil && check.Runs == ipc.TrackerUnknown
			if hasNotRun || (countsAsFailed && !t.Fails()) {
				pending = append(pending, t.Tracker)
			}
		}
	}
	slices.Sort(pending)
	return slices.Compact(pending)
}

func reportedInstance(i *ipc.InstanceStatus, snap *ipc.Snapshot) client.ConfigInstance {
	out := client.ConfigInstance{Name: i.Name, VIPs: i.VIPs, State: i.State, Reason: i.Reason, DownMS: i.DownMS, Causes: map[string]string{}}
	for _, t := range termsByRuns(i) {
		switch {
		case t.Fails() && t.Reverse:
			out.ReversedUp = append(out.ReversedUp, t.Tracker)
		case t.Fails():
			out.Failing = append(out.Failing, t.Tracker)
			out.Causes[t.Tracker] = t.Cause
		case t.State == ipc.TrackerDown:
			out.ReversedDown = append(out.ReversedDown, t.Tracker)
		}
	}
	causes := i.FaultChecks(snap.Instances, snap.Groups)
	for _, check := range causes {
		out.FaultChecks = append(out.FaultChecks, check.Tracker)
	}
	for _, check := range slices.Concat(i.Checks, causes) {
		if check.PrimaryOnly && !slices.Contains(out.PrimaryOnly, check.Tracker) {
			out.PrimaryOnly = append(out.PrimaryOnly, check.Tracker)
		}
	}
	return out
}

// eachRenamedCheck calls f with the old and the new tracker ID of each check that a push renames on a node.
func eachRenamedCheck(routers []effects.Router, f func(node, from, to string)) {
	for _, r := range routers {
		if r.Now == nil || r.Next == nil {
			continue
		}
		rename := func(from, to string) { f(r.Name, from, to) }
		eachRenamed(namedChecks(r.Now), namedChecks(r.Next), rename)
		eachRenamed(providerChecks(r.Now), providerChecks(r.Next), rename)
	}
}

func eachRenamed(now, next map[string]any, f func(from, to string)) {
	removed, added := without(now, next), without(next, now)
	for _, from := range removed {
		for _, to := range added {
			isOnlyReplacement := len(removed) == 1 && len(added) == 1
			if isOnlyReplacement || reflect.DeepEqual(now[from], next[to]) {
				f(from, to)
			}
		}
	}
}

// namedChecks returns what each script, process and BFD session tests, by tracker ID.
func namedChecks(c *config.Config) map[string]any {
	checks := map[string]any{}
	for _, s := range c.Scripts {
		checks["script:"+s.Name] = []string{s.Spec.Line, s.Check.URL}
	}
	for _, p := range c.TrackProcesses {
		checks["process:"+p.Name] = p.Process
	}
	for _, b := range c.BFDs {
		checks["bfd:"+b.Name] = b.Neighbor
	}
	return checks
}

func without(checks, others map[string]any) (ids []string) {
	for id := range checks {
		if others[id] == nil {
			ids = append(ids, id)
		}
	}
	return ids
}

// mustVerify reports whether an unforced push with --now changes what any node tracks.
func mustVerify(opt *versions.Options, routers []effects.Router) bool {
	return opt.Now && !opt.Force && effects.ChangesTracking(routers)
}

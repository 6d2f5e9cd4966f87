package diagnose

import (
	"slices"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/reasoncode"
	"github.com/keepmesh/keepmesh/vrrp"
)

// checks raises the alarms for the scripts and processes that an instance tracks.
func (c *alarmList) checks(s *status.Status, i *status.Instance, in *Input, r *router) {
	for _, tracker := range r.trackers() {
		if r.primaryOnly(tracker) && !c.onePrimary(i, r, tracker) {
			continue
		}
		for _, v := range r.views {
			if v.current() && r.hasFailed(v, tracker) {
				c.failedCheck(s, i, in, r, v, tracker)
			}
			c.deferredCheck(i, v, tracker)
		}
	}
}

// deferredCheck raises the alarm for a check that fails on one node during its grace.
func (c *alarmList) deferredCheck(i *status.Instance, v *view, tracker string) {
	check := v.inst.Check(tracker)
	if !v.current() || check == nil || check.GraceMS == 0 {
		return
	}
	c.add(status.OfCheck, i.Name, "%s: check %s fails on %s right after a takeover or a notify script. The service may be restarting, and has a grace of another %.1f s",
		i.Name, checkName(tracker), v.node.Name, float64(check.GraceMS)/1000).because(status.CauseCheckInGrace).of(checkName(tracker)).on(v.node.Name).
		about(reasoncode.CheckFailed, v.node.Name)
}

// failedCheck raises the alarm for a check that fails on one node.
func (c *alarmList) failedCheck(s *status.Status, i *status.Instance, in *Input, r *router, v *view, tracker string) {
	name, detail := checkName(tracker), v.failure(tracker)
	if !v.holds() {
		hasFaultAlarm := i.Held == status.ByOne && v.inst.IsFault()
		if !hasFaultAlarm && !r.primaryOnly(tracker) {
			c.add(status.OfCheck, i.Name, "%s: check %s fails on %s%s%s", i.Name, name, v.node.Name, detail, r.backupNote(v)).
				because(status.CauseCheckFails).of(name).on(v.node.Name).
				about(reasoncode.CheckFailed, v.node.Name)
		}
		return
	}
	var healthy []string
	for _, x := range r.views {
		couldHold := x.current() && x.inst.IsBackup() && s.Maintained(x.node.Name) == nil && in.withoutLease(x) == ""
		if couldHold && x.term(tracker).State != ipc.TrackerUnknown && !r.hasFailed(x, tracker) {
			healthy = append(healthy, x.node.Name)
		}
	}
	if len(healthy) == 0 {
		c.add(status.OfCheck, i.Name, "%s: check %s fails on the holder %s%s, and no healthy node can take over", i.Name, name, v.node.Name, detail).
			because(status.CauseCheckFailsOnHolder).of(name).on(v.node.Name).as(status.Critical).
			about(reasoncode.CheckFailed, v.node.Name)
		return
	}
	c.add(status.OfCheck, i.Name, "%s: check %s fails on the holder %s%s, but not on %s. A check without a weight makes the holder give the address up",
		i.Name, name, v.node.Name, detail, phrase.Listed(healthy)).because(status.CauseCheckFailsOnHolder).of(name).on(v.node.Name).as(status.Critical).
		about(reasoncode.CheckFailed, v.node.Name)
}

// backupNote ends the alarm about a backup whose failure leaves the router without a spare.
func (r *router) backupNote(v *view) string {
	return phrase.Either(r.finding.effect == noBackup && r.finding.cause.node == v.node.Name, ". There is no backup", "")
}

// onePrimary reports whether a primary_only check passes on exactly one node, and raises an alarm
// if it passes on several or none. That is only a warning for as long as a switchover may take.
func (c *alarmList) onePrimary(i *status.Instance, r *router, tracker string) bool {
	var passing, failing, unknown []string
	settled := true
	for _, v := range r.views {
		check := v.inst.Check(tracker)
		switch state := v.term(tracker).State; {
		case !v.current() || state == ipc.TrackerUnknown:
			unknown = append(unknown, v.node.Name)
			continue
		case state == ipc.TrackerDown:
			failing = append(failing, v.node.Name+v.failure(tracker))
		case check != nil:
			passing = append(passing, v.node.Name)
		}
		settled = settled && (check == nil || time.Duration(check.AgeMS)*time.Millisecond >= r.gracePeriod())
	}
	name, severity := checkName(tracker), phrase.Either(settled, status.Critical, status.Warning)
	switch {
	case len(passing) > 1:
		c.add(status.OfCheck, i.Name, "%s: check %s is primary_only but passes on %s. Demote all but one", i.Name, name, phrase.Listed(passing)).
			because(status.CauseSeveralPrimaries).of(name).as(severity)
	case len(passing) == 1 || len(failing) == 0:
	case len(unknown) > 0:
		c.add(status.OfCheck, i.Name, "%s: no primary is known. Check %s fails on %s, and has no result from %s", i.Name, name, phrase.Listed(failing), phrase.Listed(unknown)).
			because(status.CauseNoPrimary).of(name).
			aboutOutage(r)
	default:
		c.add(status.OfCheck, i.Name, "%s: no node is the primary. Check %s fails on %s", i.Name, name, phrase.Listed(failing)).
			because(status.CauseNoPrimary).of(name).as(severity).
			aboutOutage(r)
	}
	return len(passing) == 1
}

// faults warns of each node that is in FAULT, unless only primary_only checks keep it there.
func (c *alarmList) faults(s *status.Status, i *status.Instance, r *router) {
	for _, p := range append([]status.Peer{{Node: s.Node, State: i.State, Reason: i.Reason}}, i.Peers...) {
		if !p.IsFault() {
			continue
		}
		v := r.views[slices.IndexFunc(r.views, func(v *view) bool { return v.node.Name == p.Node })]
		if r.index(v).faults.IsReplica(v.inst) {
			continue
		}
		var output strings.Builder
		for _, x := range v.inst.Checks {
			if x.Output != "" && !x.Reverse && !x.PrimaryOnly {
				output.WriteString("; " + checkName(x.Tracker) + ` printed "` + x.Output + `"`)
			}
		}
		a := c.add(status.OfFault, i.Name, "%s on %s is in FAULT: %s%s%s", i.Name, p.Node, p.Reason, output.String(), r.backupNote(v)).
			because(status.CauseInstanceFault).on(p.Node)
		switch {
		case r.failingCheck(v) != "":
			a.about(reasoncode.CheckFailed, p.Node)
		case v.node.Maintenance != nil && v.term(string(vrrp.OperatorTracker)).Fault:
			a.about(reasoncode.InMaintenance, p.Node)
		default:
			a.about(reasoncode.InstanceFault, p.Node)
		}
	}
}

// trackers returns the IDs of the scripts and processes that any node tracks for the router.
func (r *router) trackers() []string {
	if r.trackerIDs != nil {
		return r.trackerIDs
	}
	ids := []string{}
	for _, v := range r.views {
		for _, x := range v.inst.Checks {
			ids = append(ids, x.Tracker)
		}
	}
	slices.Sort(ids)
	r.trackerIDs = slices.Compact(ids)
	return r.trackerIDs
}

func (r *router) anyCheck(tracker string, is func(*ipc.Check) bool) bool {
	return slices.ContainsFunc(r.views, func(v *view) bool {
		check := v.inst.Check(tracker)
		return check != nil && is(check)
	})
}

func (r *router) primaryOnly(tracker string) bool {
	return r.anyCheck(tracker, func(x *ipc.Check) bool { return x.PrimaryOnly })
}

// hasFailed reports whether a check of a node has the unwanted state.
func (r *router) hasFailed(v *view, tracker string) bool {
	return slices.ContainsFunc(v.inst.Terms, func(t ipc.Term) bool { return t.Tracker == tracker && t.Fails() })
}

// term returns the node's term for a tracker. Nodes omit those that pass and have no effect.
func (v *view) term(tracker string) ipc.Term {
	if at := slices.IndexFunc(v.inst.Terms, func(t ipc.Term) bool { return t.Tracker == tracker }); at >= 0 {
		return v.inst.Terms[at]
	}
	return ipc.Term{Tracker: tracker, State: ipc.TrackerUp}
}

// failure describes how a check fails, as in ` (exit 7, 2 of 2; "connection refused")`.
func (v *view) failure(tracker string) string {
	text := v.term(tracker).Cause
	check := v.inst.Check(tracker)
	if check != nil && check.Reverse && text != "" {
		text += ", which is a failure with reverse"
	}
	if check != nil && check.Output != "" {
		text += `; "` + check.Output + `"`
	}
	return phrase.Either(text == "", "", " ("+text+")")
}

// checkName is the name in a tracker ID such as "script:chk".
func checkName(tracker string) string {
	_, name, _ := strings.Cut(tracker, ":")
	return name
}

package fencing

import (
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/lanprobe"
	"github.com/keepmesh/keepmesh/internal/fencing/pair"
	"github.com/keepmesh/keepmesh/internal/fencing/veto"
	"github.com/keepmesh/keepmesh/vrrp"
)

// A survey finds out, once for each port, whether clients reach this node and no other node answers for
// the addresses. One instance is probed on behalf of each port.

const (
	// maxProbedLANs bounds the LANs of a port among which that instance is chosen.
	maxProbedLANs = 4
	// surveyStep is how often a requested survey continues.
	surveyStep = 5 * time.Millisecond
)

// portCheck is the part of a survey for one port.
type portCheck struct {
	lanprobe.PairCheck
	in *instance
}

// surveys runs those that instances have requested, one at a time. The backup of a pair has its own.
type surveys struct {
	waiting  []*instance  // for the next survey
	subjects []*instance  // of the running one
	checks   []*portCheck // of the running one
	next     vrrp.Instant // 0: there is nothing to do
}

// probedByPort returns the instances that may be probed on behalf of each port: one for each LAN and
// family, the most promising first.
func (lan *LAN) probedByPort(now vrrp.Instant, instances []*instance) (ports [][]*instance) {
	for _, in := range instances {
		at := slices.IndexFunc(ports, func(list []*instance) bool { return lan.sharePort(list[0], in) })
		sameLAN := func(other *instance) bool {
			return other.family() == in.family() && lan.prober.ShareLAN(other.probes, in.probes)
		}
		isCovered := at >= 0 && (len(ports[at]) == maxProbedLANs || slices.ContainsFunc(ports[at], sameLAN))
		if isCovered || !lan.prober.CanProbeHolder(in.probes) {
			continue
		}
		if at < 0 {
			ports = append(ports, []*instance{in})
		} else {
			ports[at] = append(ports[at], in)
		}
	}
	for _, list := range ports {
		slices.SortStableFunc(list, func(a, b *instance) int {
			return pair.CompareProspects(lan.prober.PairProspect(now, a.probes), lan.prober.PairProspect(now, b.probes))
		})
	}
	return ports
}

func (lan *LAN) sharePort(a, b *instance) bool {
	return a.dev() == b.dev() || lan.Port(a.dev()) == lan.Port(b.dev())
}

// usesPortOf reports whether the probes for another instance count for a unit.
func (lan *LAN) usesPortOf(unit []*instance, probed *instance) bool {
	return slices.ContainsFunc(unit, func(in *instance) bool { return in.settings.LANProbe != veto.ProbeOff && lan.sharePort(in, probed) })
}

func (lan *LAN) newPortCheck(now vrrp.Instant, in *instance) *portCheck {
	return &portCheck{PairCheck: lan.prober.NewPairCheck(now, in.probes), in: in}
}

// continueChecks sends the probes that are due, and reports whether all checks have ended.
func (lan *LAN) continueChecks(now vrrp.Instant, checks []*portCheck) (ended bool) {
	ended = true
	for _, c := range checks {
		lan.prober.CheckPair(now, c.in.probes, &c.PairCheck)
		ended = ended && c.Result != pair.Pending
	}
	return ended
}

// findings returns the results for the ports of a unit.
func (lan *LAN) findings(checks []*portCheck, unit []*instance) (out []pair.Finding) {
	for _, c := range checks {
		if lan.usesPortOf(unit, c.in) {
			out = append(out, c.Result)
		}
	}
	return out
}

// requestSurvey has the ports of an instance's unit surveyed. The result goes to surveyed.
func (lan *LAN) requestSurvey(now vrrp.Instant, in *instance) {
	if first := in.unit[0]; !first.awaitsSurvey {
		first.awaitsSurvey = true
		lan.surveys.waiting = append(lan.surveys.waiting, first)
		lan.surveys.next = vrrp.Earliest(lan.surveys.next, now)
	}
}

// restartSurveys is called after a reload, which may have changed the units and their addresses.
func (lan *LAN) restartSurveys(now vrrp.Instant) {
	requests := slices.Concat(lan.surveys.subjects, lan.surveys.waiting)
	lan.surveys = surveys{}
	for _, in := range requests {
		in.awaitsSurvey = false
	}
	for _, in := range lan.instances.all {
		if in != nil && slices.Contains(requests, in) {
			lan.requestSurvey(now, in)
		}
	}
}

// runSurveys starts or continues a requested survey.
func (lan *LAN) runSurveys(now vrrp.Instant) {
	v := &lan.surveys
	if v.next == 0 || v.next > now {
		return
	}
	if v.subjects == nil {
		v.subjects, v.waiting = v.waiting, nil
		v.checks = lan.checksFor(now, v.subjects)
	}
	v.next = now.Add(surveyStep)
	if !lan.continueChecks(now, v.checks) {
		return
	}
	subjects, checks := v.subjects, v.checks
	v.subjects, v.checks = nil, nil
	if len(v.waiting) == 0 {
		v.next = 0
	}
	for _, first := range subjects {
		first.awaitsSurvey = false
		found := pair.Combine(lan.findings(checks, first.unit))
		if found.IsCutOff() {
			for _, in := range first.unit {
				in.lanFailedAt = now
			}
		}
		lan.listener.surveyed(now, first, found)
	}
}

// checksFor returns a check for each port of the units that begin with subjects. A port on which this node
// is the incumbent of all of them needs no probe of an address.
func (lan *LAN) checksFor(now vrrp.Instant, subjects []*instance) (checks []*portCheck) {
	var members []*instance
	for _, first := range subjects {
		members = append(members, first.unit...)
	}
	contested := keep(members, func(in *instance) bool { return !in.isIncumbent() })
	for _, list := range lan.probedByPort(now, contested) {
		checks = append(checks, lan.newPortCheck(now, list[0]))
	}
	for _, list := range lan.probedByPort(now, keep(members, (*instance).isIncumbent)) {
		if slices.ContainsFunc(checks, func(c *portCheck) bool { return lan.sharePort(c.in, list[0]) }) {
			continue
		}
		check := lan.newPortCheck(now, list[0])
		check.SkipsAddress = true
		checks = append(checks, check)
	}
	return checks
}

package meshspeaker

import (
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/lanprobe"
	"github.com/keepmesh/keepmesh/vrrp/pair"
	"github.com/keepmesh/keepmesh/vrrp/veto"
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
func (s *Speaker) probedByPort(now vrrp.Instant, instances []*instance) (ports [][]*instance) {
	for _, in := range instances {
		at := slices.IndexFunc(ports, func(list []*instance) bool { return s.sharePort(list[0], in) })
		sameLAN := func(other *instance) bool {
			return other.family() == in.family() && s.prober.ShareLAN(other.probes, in.probes)
		}
		switch {
		case at >= 0 && (len(ports[at]) == maxProbedLANs || slices.ContainsFunc(ports[at], sameLAN)):
		case !s.prober.CanProbeHolder(in.probes):
		case at < 0:
			ports = append(ports, []*instance{in})
		default:
			ports[at] = append(ports[at], in)
		}
	}
	for _, list := range ports {
		slices.SortStableFunc(list, func(a, b *instance) int {
			return pair.CompareProspects(s.prober.PairProspect(now, a.probes), s.prober.PairProspect(now, b.probes))
		})
	}
	return ports
}

func (s *Speaker) sharePort(a, b *instance) bool {
	return a.dev() == b.dev() || s.Port(a.dev()) == s.Port(b.dev())
}

// usesPortOf reports whether the probes for another instance count for a unit.
func (s *Speaker) usesPortOf(unit []*instance, probed *instance) bool {
	return slices.ContainsFunc(unit, func(in *instance) bool { return in.settings.LANProbe != veto.ProbeOff && s.sharePort(in, probed) })
}

func (s *Speaker) newPortCheck(now vrrp.Instant, in *instance) *portCheck {
	return &portCheck{PairCheck: s.prober.NewPairCheck(now, in.probes), in: in}
}

// continueChecks sends the probes that are due, and reports whether all checks have ended.
func (s *Speaker) continueChecks(now vrrp.Instant, checks []*portCheck) (ended bool) {
	ended = true
	for _, c := range checks {
		s.prober.CheckPair(now, c.in.probes, &c.PairCheck)
		ended = ended && c.Result != pair.Pending
	}
	return ended
}

// findings returns the results for the ports of a unit.
func (s *Speaker) findings(checks []*portCheck, unit []*instance) (out []pair.Finding) {
	for _, c := range checks {
		if s.usesPortOf(unit, c.in) {
			out = append(out, c.Result)
		}
	}
	return out
}

// requestSurvey has the ports of an instance's unit surveyed. The result goes to surveyed.
func (s *Speaker) requestSurvey(now vrrp.Instant, in *instance) {
	if first := in.unit[0]; !first.awaitsSurvey {
		first.awaitsSurvey = true
		s.surveys.waiting = append(s.surveys.waiting, first)
		s.surveys.next = vrrp.Earliest(s.surveys.next, now)
	}
}

// restartSurveys is called after a reload, which may have changed the units and their addresses.
func (s *Speaker) restartSurveys(now vrrp.Instant) {
	requests := slices.Concat(s.surveys.subjects, s.surveys.waiting)
	s.surveys = surveys{}
	for _, in := range requests {
		in.awaitsSurvey = false
	}
	for _, in := range s.instances {
		if in != nil && slices.Contains(requests, in) {
			s.requestSurvey(now, in)
		}
	}
}

// runSurveys starts or continues a requested survey.
func (s *Speaker) runSurveys(now vrrp.Instant) {
	v := &s.surveys
	if v.next == 0 || v.next > now {
		return
	}
	if v.subjects == nil {
		v.subjects, v.waiting = v.waiting, nil
		v.checks = s.checksFor(now, v.subjects)
	}
	v.next = now.Add(surveyStep)
	if !s.continueChecks(now, v.checks) {
		return
	}
	subjects, checks := v.subjects, v.checks
	v.subjects, v.checks = nil, nil
	if len(v.waiting) == 0 {
		v.next = 0
	}
	for _, first := range subjects {
		first.awaitsSurvey = false
		s.surveyed(now, first, pair.Combine(s.findings(checks, first.unit)))
	}
}

// checksFor returns a check for each port of the units that begin with subjects. A port on which this node
// is the incumbent of all of them needs no probe of an address.
func (s *Speaker) checksFor(now vrrp.Instant, subjects []*instance) (checks []*portCheck) {
	var members []*instance
	for _, first := range subjects {
		members = append(members, first.unit...)
	}
	contested := keep(members, func(in *instance) bool { return !in.isIncumbent() })
	for _, list := range s.probedByPort(now, contested) {
		checks = append(checks, s.newPortCheck(now, list[0]))
	}
	for _, list := range s.probedByPort(now, keep(members, (*instance).isIncumbent)) {
		if slices.ContainsFunc(checks, func(c *portCheck) bool { return s.sharePort(c.in, list[0]) }) {
			continue
		}
		check := s.newPortCheck(now, list[0])
		check.SkipsAddress = true
		checks = append(checks, check)
	}
	return checks
}

// surveyed takes the result for the unit that begins with first.
func (s *Speaker) surveyed(now vrrp.Instant, first *instance, found pair.Finding) {
	for _, in := range first.unit {
		if found.IsCutOff() {
			in.lanFailedAt = now
		}
		if in.successor.IsOpen() {
			s.takeProof(now, in, found)
		}
	}
	if first.State == vrrp.Fault {
		first.found, first.foundAt = found, now
	}
	if first.wonVacancy {
		s.fillVacancy(now, first, found)
	}
}

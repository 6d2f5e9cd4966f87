package diagnose

import (
	"fmt"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// Absent is a member of the cluster that has announced its stop, and therefore has no report.
type Absent struct {
	Name  string
	UUID  string
	Voter bool
	Role  string // a value of Member.Role
	// Since is when it stopped, and Maintenance what it gossiped last.
	Since       time.Time
	Maintenance *status.Maintenance
}

// absent names each such member. Members that are dead or unreachable are reported by silence.
func (c *alarmList) absent(in *Input, routers []*router) {
	for _, x := range in.Absent {
		remove := in.removalAdvice(", or run", x.UUID)
		cause, effect := in.absence(&x), consequence(x.Name, routers)
		text := x.Name + " is missing: its daemon"
		if effect != "" {
			text = effect + ". Its daemon"
		}
		if cause.reason == reasoncode.InMaintenance {
			remove = " if that is not expected"
		}
		matters := x.Voter || effect != "" && cause.reason != reasoncode.InMaintenance
		c.daemonDown(x.Name, "%s is stopped or cannot join the cluster. Check that node%s", text, remove).
			because(status.CauseDaemonStopped).as(phrase.Either(matters, status.Warning, status.Advice)).
			about(cause.reason, x.Name)
	}
}

// removalAdvice returns how to remove a member, after an introduction. It is empty without a quorum.
// It names the UUID, because the advice may be followed when a successor with the same name runs.
func (in *Input) removalAdvice(intro, uuid string) string {
	if !in.Quorum.Have || uuid == "" {
		return ""
	}
	return fmt.Sprintf("%s `keepmesh cluster remove %s` if it is gone for good", intro, uuid)
}

// uuidOf returns the UUID of a member as `cluster remove` accepts it, or "".
func (in *Input) uuidOf(name string) string {
	if at := slices.IndexFunc(in.Members, func(m status.Member) bool { return m.Name == name }); at >= 0 {
		return in.Members[at].UUID
	}
	return ""
}

// unheardBackups returns the members that could hold an address, but whose instances are unknown.
func (in *Input) unheardBackups() (list []datedObstacle) {
	for x := range xslices.Refs(in.Others) {
		if x.Unheard && in.roleOf(x.Name) != status.RoleWitness {
			list = append(list, in.silence(x))
		}
	}
	return list
}

// unheardCandidates returns the names of the unheardBackups whose daemon may be running.
func (in *Input) unheardCandidates() (names []string) {
	for x := range xslices.Refs(in.Others) {
		if x.Unheard && mayBeCutOff(x) && in.roleOf(x.Name) != status.RoleWitness {
			names = append(names, x.Name)
		}
	}
	return names
}

// separateUnheard moves the members that gossip does not know to the keys that JSON has for them.
func separateUnheard(s *status.Status, in *Input) {
	for _, m := range s.Members {
		if x := in.node(m.Name); x != nil && x.Unheard {
			state := phrase.Either(in.isDiscovering(), status.MemberSuspect, status.MemberDead)
			s.Absent = append(s.Absent, m.Name)
			s.AbsentMembers = append(s.AbsentMembers, status.Member{Name: m.Name, Addr: m.Addr, Role: m.Role, Status: state, UUID: m.UUID})
		}
	}
	s.Members = slices.DeleteFunc(s.Members, func(m status.Member) bool { return slices.Contains(s.Absent, m.Name) })
}

// missingVoters returns the sorted names of the nodes whose votes the asked node may lack.
func (in *Input) missingVoters() (names []string) {
	for _, x := range in.Others {
		observer := slices.ContainsFunc(in.Members, func(m status.Member) bool { return m.Name == x.Name && m.Role == status.RoleObserver })
		if (!x.Live || x.Via != "") && !observer {
			names = append(names, x.Name)
		}
	}
	for _, x := range in.Absent {
		if x.Voter {
			names = append(names, x.Name)
		}
	}
	slices.Sort(names)
	return names
}

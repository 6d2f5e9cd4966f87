package diagnose

import (
	"fmt"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/phrase"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// Absent is a member of the cluster that gossip does not list as running or dead: it was stopped,
// or it has not been seen since the asked node started.
type Absent struct {
	Name       string
	Voter      bool
	UUID, Addr string
	Role       string // a value of Member.Role
	// Since is when it stopped, and Maintenance what it gossiped last. Both are zero once gossip has
	// forgotten it.
	Since       time.Time
	Maintenance *status.Maintenance
}

// absent names each such member. Members that are dead or unreachable are reported by silence.
func (c *alarmList) absent(in *Input, routers []*router) {
	for _, x := range in.Absent {
		remove := ""
		if in.Quorum.Have { // a removal needs a majority
			remove = fmt.Sprintf(", or run `keepmesh cluster remove %s` if it is gone for good", x.Name)
		}
		cause, effect := in.absence(&x), consequence(x.Name, routers)
		text := x.Name + " is missing: its daemon"
		if effect != "" {
			text = effect + ". Its daemon"
		}
		if cause.reason == reasoncode.InMaintenance {
			remove = " if that is not expected"
		}
		matters := x.Voter || effect != "" && cause.reason != reasoncode.InMaintenance
		c.daemonDown(x.Name, "%s is stopped or cannot join the cluster. Check that node%s", text, remove).as(phrase.Either(matters, status.Warning, status.Advice)).
			about(cause.reason, x.Name)
	}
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

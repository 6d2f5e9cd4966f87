package diagnose

import (
	"fmt"
	"slices"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/phrase"
)

// Absent is a member of the cluster that gossip does not list as running or dead: it was stopped,
// or it has not been seen since the asked node started.
type Absent struct {
	Name  string
	Voter bool
}

// absent names each such member. Members that are dead or unreachable are reported by silence.
func (c *alarmList) absent(in *Input) {
	for _, x := range in.Absent {
		remove := ""
		if in.Quorum.Have { // a removal needs a majority
			remove = fmt.Sprintf(", or run `keepmesh cluster remove %s` if it is gone for good", x.Name)
		}
		c.daemonDown(phrase.Either(x.Voter, status.Warning, status.Advice), x.Name, "%s is missing: its daemon is stopped or cannot join the cluster. Check that node%s", x.Name, remove)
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

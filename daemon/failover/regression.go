package failover

import (
	"fmt"
	"slices"
	"strings"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
)

// checkRegressions fails if the last maintenance of another member seems to have broken a check there, so that
// a bad update stops at the first host. A node with such a check may go ahead, or it could not be repaired.
func checkRegressions(s *status.Status, node string) error {
	if len(s.Regressions) == 0 {
		return nil
	}
	type local struct{ node, instance string }
	instances := map[local]*status.Instance{}
	failsHere := map[string]bool{} // by tracker ID
	for i := range xslices.Refs(s.Instances) {
		for _, p := range i.Places(s) {
			instances[local{p.Node, i.NameOn(p.Node)}] = i
			for t := range xslices.Refs(p.Terms) {
				failsHere[t.Tracker] = failsHere[t.Tracker] || (p.Node == node && t.IsFailing())
			}
		}
	}
	var obstacle error
	for _, r := range s.Regressions {
		worksElsewhere := slices.ContainsFunc(r.Instances, func(name string) bool {
			i := instances[local{r.Node, name}]
			return i != nil && !failsEverywhere(s, i, r.Tracker)
		})
		switch {
		case !worksElsewhere:
		case r.Node == node:
			return nil
		case !failsHere[r.Tracker] && obstacle == nil:
			_, name, _ := strings.Cut(r.Tracker, ":")
			obstacle = fmt.Errorf("check %s does not pass on %s, but did before a maintenance there; repair %[2]s first, "+
				"or accept the failure with `keepmesh maintenance on %[2]s` and `keepmesh maintenance off %[2]s`", name, r.Node)
		}
	}
	return obstacle
}

// failsEverywhere reports whether each node with an instance is in FAULT, or fails the given check.
func failsEverywhere(s *status.Status, i *status.Instance, tracker string) bool {
	fails := func(t ipc.Term) bool { return t.Tracker == tracker && t.IsFailing() }
	return !slices.ContainsFunc(i.Places(s), func(p status.Peer) bool { return !isDead(&p) && !slices.ContainsFunc(p.Terms, fails) })
}

// isDeadEverywhere reports whether an instance is in FAULT on all its nodes, so that no reboot can harm it.
func isDeadEverywhere(s *status.Status, i *status.Instance) bool {
	return !slices.ContainsFunc(i.Places(s), func(p status.Peer) bool { return !isDead(&p) })
}

// isDead reports whether an instance is in FAULT on a node, and not merely until the first results of its checks.
func isDead(p *status.Peer) bool {
	isPending := slices.ContainsFunc(p.Terms, func(t ipc.Term) bool { return t.State == ipc.TrackerUnknown })
	return p.IsFault() && !isPending
}

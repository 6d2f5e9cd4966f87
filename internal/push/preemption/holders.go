package preemption

import (
	"slices"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/fencing/outdated"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
	"github.com/keepmesh/keepmesh/mesh"
)

// Holders follows the priorities of the routers that hold this node's addresses. The zero value is
// ready for use.
type Holders struct {
	peaks map[string]peak // by instance
}

// peak is the highest priority that the current holder of an instance has advertised.
type peak struct {
	source   string
	priority int
}

// Peers is what is known about the other nodes. Its functions are called only if needed.
type Peers struct {
	Members func() []mesh.Node // the live ones
	// Priority returns the lowest priority that is configured for another node, or 0.
	Priority func(instance string) int
	// Disputed is set if this node and its peer refuse each other's key, so that neither has a better claim.
	Disputed bool
}

// Failing returns the backups that outrank a holder with a failing check, and the other members of
// their sync groups. It must see every snapshot.
func (h *Holders) Failing(snap *ipc.Snapshot, peers Peers) (names []string) {
	previous := h.peaks
	h.peaks = make(map[string]peak, len(previous))
	for i := range xslices.Refs(snap.Instances) {
		advert := holderAdvert(i)
		if advert == nil {
			continue
		}
		highest := advert.Priority
		if p := previous[i.Name]; p.source == advert.Source {
			highest = max(highest, p.priority)
		}
		h.peaks[i.Name] = peak{advert.Source, highest}
		if advert.Priority >= i.Effective || i.PreemptMode() == ipc.NoPreempt {
			continue
		}
		holder := outdated.Holder{Report: reportOf(peers.Members(), i, advert), Priority: advert.Priority, Highest: highest}
		if holder.Report == outdated.NoReport {
			holder.Expected = withBonuses(peers.Priority(i.Name), i)
		}
		if holder.Expected == 0 && peers.Disputed && isWeighted(i) {
			holder.Expected = i.Effective // the check may have failed before this node started
		}
		if holder.Fails() {
			names = append(names, i.Name)
		}
	}
	return withGroups(names, snap.Groups)
}

func isWeighted(i *ipc.InstanceStatus) bool {
	return slices.ContainsFunc(i.Checks, func(c ipc.Check) bool { return c.Weight != 0 })
}

// holderAdvert returns the latest advert that keeps an instance in BACKUP, or nil.
func holderAdvert(i *ipc.InstanceStatus) (latest *ipc.Heard) {
	if !i.IsBackup() {
		return nil
	}
	for h := range xslices.Refs(i.Heard) {
		isCurrent := h.Priority > 0 && h.AgeMS < i.DownMS
		if isCurrent && (latest == nil || h.AgeMS < latest.AgeMS) {
			latest = h
		}
	}
	return latest
}

// reportOf returns what the sender of an advert gossips about its checks.
func reportOf(members []mesh.Node, i *ipc.InstanceStatus, advert *ipc.Heard) outdated.Report {
	for _, x := range gossipOn(members, i) {
		if x.Source.String() != advert.Source {
			continue
		}
		// A lowered priority counts as a failure too, unless maintenance or a pool has lowered it.
		isLowered := x.Effective < x.Priority && x.Effective > 1 && x.Pool.Name == ""
		if x.CheckFails || isLowered {
			return outdated.CheckFails
		}
		return outdated.ChecksPass
	}
	return outdated.NoReport
}

// withBonuses adds the positive weights that an instance has now to another node's priority, if that
// is known.
func withBonuses(priority int, i *ipc.InstanceStatus) int {
	if priority == 0 {
		return 0
	}
	for t := range xslices.Refs(i.Terms) {
		if !t.IsOverride() {
			priority += max(t.Amount, 0)
		}
	}
	return priority
}

// gossipOn returns the members' instances of the same virtual router.
func gossipOn(members []mesh.Node, i *ipc.InstanceStatus) (out []*mesh.Instance) {
	for n := range xslices.Refs(members) {
		for x := range xslices.Refs(n.Digest.Instances) {
			if x.Family == i.Family && x.VRID == i.VRID && x.Name == i.Name {
				out = append(out, x)
			}
		}
	}
	return out
}

// withGroups adds the other members of the instances' sync groups, which move only together.
func withGroups(names []string, groups []ipc.GroupStatus) []string {
	for g := range xslices.Refs(groups) {
		if slices.ContainsFunc(g.Members, func(member string) bool { return slices.Contains(names, member) }) {
			names = append(names, g.Members...)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

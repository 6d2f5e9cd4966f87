package preemption

import (
	"slices"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
)

// outsiderCause is the reason for the override, as status shows it.
const outsiderCause = "this node is outside its cluster"

// Outsider lowers the priority of a holder that knows that the cluster continues without it, so that any
// returning member preempts it. The zero value is ready for use.
type Outsider struct {
	// justified has the instances that this node may hold because a member's weighted check fails.
	// Lowering those would return them to a dead service.
	justified []string
}

// Overrides must see every snapshot. failing is the result of Holders.Failing for it.
func (o *Outsider) Overrides(snap *ipc.Snapshot, failing []string, isExcluded bool) host.OverrideFunc {
	justified := slices.Clone(failing)
	for i := range xslices.Refs(snap.Instances) {
		mayHaveWon := !isExcluded && isWeighted(i)
		if i.IsMaster() && (mayHaveWon || contains(o.justified, i.Name)) {
			justified = append(justified, i.Name)
		}
	}
	justified = withGroups(justified, snap.Groups)
	o.justified = justified
	if !isExcluded {
		return nil
	}
	return func(i *ipc.InstanceStatus) host.Override {
		if !i.IsMaster() || contains(justified, i.Name) {
			return host.Override{}
		}
		return host.Leave(i, outsiderCause)
	}
}

func contains(sorted []string, name string) bool {
	_, found := slices.BinarySearch(sorted, name)
	return found
}

package diagnose

import (
	"slices"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
)

// WithoutCheckOutput returns a copy of the input that lacks the output of all tracked scripts.
func (in *Input) WithoutCheckOutput() Input {
	out := *in
	out.Self = WithoutCheckOutput(in.Self)
	out.Others = xslices.Map(in.Others, WithoutCheckOutput)
	return out
}

// WithoutCheckOutput returns a node's report without the output of its tracked scripts. It does not
// modify the lists of n, which may be shared.
func WithoutCheckOutput(n status.Node) status.Node {
	checkHasOutput := func(c ipc.Check) bool { return c.Output != "" }
	hasOutput := func(i ipc.InstanceStatus) bool { return slices.ContainsFunc(i.Checks, checkHasOutput) }
	if !slices.ContainsFunc(n.Instances, hasOutput) {
		return n
	}
	n.Instances = slices.Clone(n.Instances)
	for i := range xslices.Refs(n.Instances) {
		i.Checks = slices.Clone(i.Checks)
		for c := range xslices.Refs(i.Checks) {
			c.Output = ""
		}
	}
	return n
}

package operator

import (
	"context"
	"fmt"
	"slices"

	"github.com/keepmesh/keepmesh/daemon/status"
)

// endDelayPath is where the target of a forced failover is ordered to end its startup delay. Only nodes
// that report such a delay get the order.
const endDelayPath = "/v1/node/end-startup-delay"

// endTargetDelay ends the startup delay of the new holder, which would ignore the resignation.
func (x *transfer) endTargetDelay(ctx context.Context, s *status.Status) error {
	isDelayed := func(p status.Peer) bool { return p.Node == x.to && p.StartupDelayMS > 0 }
	if !slices.ContainsFunc(x.instances[x.out.Moves[0].Instance].Places(s), isDelayed) {
		return nil
	}
	return x.o.host.Call(ctx, x.to, endDelayPath, struct{}{}, nil)
}

// endStartupDelay is the new holder's part. It returns once the vrrp process listens.
func (o *Operator) endStartupDelay(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, applyTime)
	defer cancel()
	o.set.EndStartupDelay()
	for {
		snap, err := o.host.Snapshot(ctx)
		if err != nil {
			return fmt.Errorf("%s cannot end its startup delay: %w", o.name(), err)
		}
		if snap.StartupDelayMS == 0 {
			return nil
		}
	}
}

package operator

import (
	"context"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
)

const watchPath = "/v1/node/watch"

// watchOrder makes the holder of a drill listen for its successor. The successor cannot see that its own
// port filters the address, and in a pair the only vrrp process that could verify it is the failed one.
type watchOrder struct {
	Instances []string `json:"instances"` // the first is the drilled one
}

// watch replies as soon as other hosts claim all addresses, or when the drill must be over. The reply is
// parallel to the order's instances, and has only Reached and Silent.
func (o *Operator) watch(ctx context.Context, order *watchOrder) []client.HandedOver {
	snap, _ := o.set.Last()
	var watched []*ipc.InstanceStatus
	for _, name := range order.Instances {
		i := snap.Named(name)
		if i == nil {
			return nil // a reload has removed it
		}
		watched = append(watched, i)
	}
	if len(watched) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, stallTime(watched[0])+returnTime)
	defer cancel()
	await := o.watchSuccessors(ctx, &snap, watched)
	return xslices.Map(order.Instances, func(name string) client.HandedOver {
		seen := await[name]()
		return client.HandedOver{Reached: seen.At, Silent: seen.silent}
	})
}

// stallTime is how long a drill freezes the holder.
func stallTime(i *ipc.InstanceStatus) time.Duration {
	return time.Duration(i.DownMS+2*i.AdvertMS) * time.Millisecond
}

// startWatch sends a watchOrder for those of a holder's instances that are verified on a LAN. await returns
// what the holder has heard, or nothing if it does not reply.
func (o *Operator) startWatch(ctx context.Context, holder string, instances []*status.Instance) (await func() []client.HandedOver) {
	instances = slices.DeleteFunc(slices.Clone(instances), func(i *status.Instance) bool { return !isVerified(i) || i.Cloud != nil })
	order := watchOrder{Instances: xslices.Map(instances, func(i *status.Instance) string { return i.NameOn(holder) })}
	replies := make(chan []client.HandedOver, 1)
	go func() {
		var heard []client.HandedOver
		if err := o.host.Call(ctx, holder, watchPath, order, &heard); err != nil || len(heard) != len(instances) {
			o.log.Debug("the holder did not watch the drill", "node", holder, "err", err)
			heard = nil
		}
		for n := range heard {
			heard[n].Instance, heard[n].From = instances[n].Name, holder
		}
		replies <- heard
	}()
	return func() []client.HandedOver { return <-replies }
}

// findSilentInDrill is like findSilent. The drilled instance also counts if it has returned by itself.
func (o *Operator) findSilentInDrill(ctx context.Context, before *status.Status, heard []client.HandedOver, drilled, successor string) error {
	for _, h := range heard {
		if h.Instance == drilled && h.Silent != "" {
			return silentError{address: h.Silent, instance: drilled, holder: successor}
		}
	}
	return o.findSilent(ctx, before, heard)
}

package operator

import (
	"context"
	"errors"
	"time"

	"github.com/keepmesh/keepmesh/daemon/control/lan"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
)

const watchPath = "/v1/node/watch"

// watchOrder makes the holder of a drill listen for its successor. The successor cannot see that its own
// port filters the address, and in a pair the only vrrp process that could verify it is the failed one.
type watchOrder struct {
	Instance string `json:"instance"`
}

type watchReply struct {
	Silent bool `json:"silent"` // as in client.HandedOver
}

// watch replies as soon as another host claims the instance's address, or when the drill must be over.
func (o *Operator) watch(ctx context.Context, order *watchOrder) watchReply {
	snap, _ := o.set.Last()
	i := snap.Named(order.Instance)
	if i == nil {
		return watchReply{}
	}
	ctx, cancel := context.WithTimeout(ctx, stallTime(i)+returnTime)
	defer cancel()
	await := o.watchSuccessors(ctx, []*ipc.InstanceStatus{lan.Outside(&snap, i)})[i.Name]
	return watchReply{Silent: errors.Is(await().Err, lan.ErrSilent)}
}

// stallTime is how long a drill freezes the holder.
func stallTime(i *ipc.InstanceStatus) time.Duration {
	return time.Duration(i.DownMS+2*i.AdvertMS) * time.Millisecond
}

// startWatch sends a watchOrder to the holder of a verified instance. isSilent waits for the reply, and is
// false without one.
func (o *Operator) startWatch(ctx context.Context, i *status.Instance) (isSilent func() bool) {
	replies := make(chan watchReply, 1)
	go func() {
		var reply watchReply
		if isVerified(i) {
			if err := o.host.Call(ctx, i.Owner, watchPath, watchOrder{Instance: i.NameOn(i.Owner)}, &reply); err != nil {
				o.log.Debug("the holder did not watch the drill", "node", i.Owner, "err", err)
			}
		}
		replies <- reply
	}()
	return func() bool { return (<-replies).Silent }
}

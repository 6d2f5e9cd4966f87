package operator

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/mesh"
)

// deferredOrder begins or ends the maintenance of a pair's other node, which is down. This node stores
// and announces the order, so that the other one does not preempt before it has received it.
type deferredOrder struct {
	client.Maintenance
	span
}

// orderMaintenance begins or ends the maintenance of any node.
func (o *Operator) orderMaintenance(ctx context.Context, want *client.Maintenance) (out client.Maintained, err error) {
	unreachable := o.ping(ctx, want.Node)
	if unreachable != nil {
		if o.set.Peer() != want.Node {
			return out, unreachable
		}
		return o.deferMaintenance(want)
	}
	if x := o.deferred(); x != nil && x.Node == want.Node {
		if err := o.replaceDeferred(nil); err != nil {
			return out, err
		}
	}
	err = o.host.Call(ctx, want.Node, maintenancePath, want, &out)
	return out, err
}

func (o *Operator) deferMaintenance(want *client.Maintenance) (client.Maintained, error) {
	out := client.Maintained{Done: []client.HandedOver{}, Deferred: true}
	if err := checkMaintenance(want); err != nil {
		return out, err
	}
	now := o.set.Now()
	x := &deferredOrder{*want, spanOf(now, want.For)}
	if want.On {
		out.Maintenance = &status.Maintenance{Node: want.Node, Since: now.Wall, Until: x.until(now), Reason: want.Reason, By: want.By, Strict: want.Strict}
	}
	return out, o.replaceDeferred(x)
}

func (o *Operator) deferred() *deferredOrder {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.state.Deferred
}

func (o *Operator) replaceDeferred(x *deferredOrder) error {
	o.delivering.Lock()
	defer o.delivering.Unlock()
	return o.storeDeferred(x)
}

// storeDeferred saves and announces an order, or its end. The caller holds delivering.
func (o *Operator) storeDeferred(x *deferredOrder) error {
	if err := o.edit(func(s *state) { s.Deferred = x }); err != nil {
		return err
	}
	return host.PublishUnshared(o.host, host.UnsharedMaintenance, x != nil)
}

// Deliver sends the deferred order, if there is one and its node has returned. Call it whenever the
// members may have changed, and every few seconds.
func (o *Operator) Deliver() {
	if o.deferred() == nil || !o.delivering.TryLock() {
		return
	}
	go func() {
		defer o.delivering.Unlock()
		if err := o.deliver(); err != nil {
			o.log.Warn("cannot change the maintenance of the other node; will retry", "err", err)
		}
	}()
}

func (o *Operator) deliver() error {
	x, now := o.deferred(), o.set.Now()
	if x == nil {
		return nil
	}
	isBack := slices.ContainsFunc(o.host.Members(), func(n mesh.Node) bool { return n.Name == x.Node && n.Status == mesh.Alive })
	if x.over(now) || !isBack && o.set.IsRemoved(x.Node) {
		return o.storeDeferred(nil)
	}
	// A new mesh session has not announced it yet.
	if err := o.storeDeferred(x); err != nil || !isBack {
		return err
	}
	ctx, cancel := context.WithTimeout(o.life, applyTime)
	defer cancel()
	if isSilent := o.ping(ctx, x.Node) != nil; isSilent {
		return nil // gossip has not noticed its death yet
	}
	want := x.Maintenance
	if x.Ends != nil {
		want.For = max(x.Ends.LeftAnew(now), time.Second)
	}
	// The reply may take as long as a move that is undone.
	ctx, cancel = context.WithTimeout(o.life, orderTime)
	defer cancel()
	err := o.host.Call(ctx, x.Node, maintenancePath, &want, new(client.Maintained))
	if wentBack(err) {
		o.log.Error("the other node has not entered maintenance", "err", err)
	} else if err != nil {
		return err
	}
	return o.storeDeferred(nil)
}

// DeferredNotes describes the deferred order for status.
func (o *Operator) DeferredNotes() []status.Alarm {
	x := o.deferred()
	if x == nil {
		return nil
	}
	text := fmt.Sprintf("%s will %s maintenance when it returns", x.Node, phrase.Either(x.On, "enter", "leave"))
	return []status.Alarm{status.NewAlarm(status.OfConfig, text).As(status.Advice)}
}

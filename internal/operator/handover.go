package operator

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/service/host"
)

// arriveTime is the timeout for a successor, which waits for its Skew_Time after the resignation,
// or at worst for its whole timer.
const arriveTime = 10 * time.Second

type resignOrder struct {
	Instances []string `json:"instances"`
	Cause     string   `json:"cause"`
	// To is the new holder, so that a late order can be rejected once that node has stopped
	// waiting.
	To string `json:"to,omitempty"`
	// NamesAtTarget are the names that To has for the instances.
	NamesAtTarget []string `json:"names_at_target,omitempty"`
	// Force hands over even if a cloud provider fails.
	Force bool `json:"force,omitempty"`
}

// targetRefused is the status of a resignOrder whose target a cloud provider has rejected.
const targetRefused = http.StatusUnprocessableEntity

// resign is the old holder's part. It also ends this node's holds from earlier failovers, even if
// the sender does not know of them.
func (o *Operator) resign(ctx context.Context, order *resignOrder) ([]client.HandedOver, error) {
	if err := o.awaited(ctx, order); err != nil {
		return nil, err
	}
	previous := map[string]hold{}
	var changed []status.Hold
	err := o.edit(func(s *state) {
		for _, name := range order.Instances {
			if h, had := s.Holds[name]; had {
				previous[name], changed = h, append(changed, h.Hold)
				delete(s.Holds, name)
			}
		}
	})
	if err != nil {
		return nil, err
	}
	out, err := o.handOver(ctx, order)
	if err != nil && len(changed) > 0 {
		o.restore(changed, previous)
	}
	if no, ok := errors.AsType[unmoved](err); ok && o.set.Refused != nil && o.set.Refused(no.error) {
		err = host.Errorf(targetRefused, "%w", err)
	}
	return out, err
}

// awaited returns an error if the new holder no longer waits for the instances.
func (o *Operator) awaited(ctx context.Context, order *resignOrder) error {
	if order.To == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, asideTime)
	defer cancel()
	var there status.Node
	if err := o.host.Call(ctx, order.To, "/v1/node", nil, &there); err != nil {
		return nil // it is unreachable, so trust the sender
	}
	names := order.NamesAtTarget
	if len(names) == 0 {
		names = order.Instances
	}
	for _, name := range names {
		if !slices.ContainsFunc(there.Holds, func(h status.Hold) bool { return h.Instance == name }) {
			return host.Errorf(http.StatusConflict, "%s is no longer waiting for %s", order.To, name)
		}
	}
	return nil
}

// Leave hands over the instances that a cloud provider has to move, before this node stops.
func (o *Operator) Leave(ctx context.Context) error {
	snap, err := o.host.Snapshot(ctx)
	if err != nil {
		return err
	}
	order := resignOrder{Cause: "it stops"}
	for n := range snap.Instances {
		if i := &snap.Instances[n]; i.Routed && i.IsMaster() {
			order.Instances = append(order.Instances, i.Name)
		}
	}
	if len(order.Instances) > 0 {
		_, err = o.handOver(ctx, &order)
	}
	return err
}

const switchTime = 100 * time.Second // timeout for a cloud provider to move an address

// moveAtProviders has the cloud providers move the instances that need it. Each instance then
// resigns by itself, and stays away until the caller calls over. snap is refreshed.
func (o *Operator) moveAtProviders(ctx context.Context, snap *ipc.Snapshot, order *resignOrder) (over func(), err error) {
	var routed []string
	for _, name := range order.Instances {
		if snap.Named(name).Routed {
			routed = append(routed, name)
		}
	}
	over = func() { o.setAside(&asideOrder{Instances: routed}, false) }
	if len(routed) == 0 {
		return over, nil
	}
	ctx, cancel := context.WithTimeout(ctx, switchTime)
	defer cancel()
	o.setAside(&asideOrder{Instances: routed, To: order.To, For: switchTime}, false)
	give := o.set.Give
	if order.Force {
		give = o.set.Force
	}
	err = give(ctx, routed, order.To)
	now, unknown := o.snapshot(context.WithoutCancel(ctx))
	if *snap = now; err == nil || unknown != nil {
		return over, errors.Join(err, unknown)
	}
	for _, name := range routed {
		if i := now.Named(name); i != nil && !i.IsMaster() {
			err = fmt.Errorf("%w; %s has already moved", err, name)
		}
	}
	return over, unmoved{err}
}

// snapshot fetches a snapshot from the vrrp process, with the timeout arriveTime.
func (o *Operator) snapshot(ctx context.Context) (ipc.Snapshot, error) {
	ctx, cancel := context.WithTimeout(ctx, arriveTime)
	defer cancel()
	return o.host.Snapshot(ctx)
}

// unmoved wraps the error of a cloud provider that did not move an address.
type unmoved struct{ error }

// handOver has the cloud providers move their addresses, and releases the other instances.
func (o *Operator) handOver(ctx context.Context, order *resignOrder) ([]client.HandedOver, error) {
	snap, err := o.snapshot(ctx)
	if err != nil {
		return nil, err
	}
	if at := slices.IndexFunc(order.Instances, func(name string) bool { return !holds(&snap, name) }); at >= 0 {
		return nil, host.Errorf(http.StatusConflict, "%s no longer holds %s", o.name(), order.Instances[at])
	}
	over, err := o.moveAtProviders(ctx, &snap, order)
	defer over()
	if err != nil {
		return nil, err
	}
	return o.release(ctx, &snap, order)
}

func holds(snap *ipc.Snapshot, name string) bool {
	i := snap.Named(name)
	return i != nil && i.IsMaster()
}

// release resigns the instances that this node still holds. It returns for each when the address
// was released, and when the successor first replied.
func (o *Operator) release(ctx context.Context, snap *ipc.Snapshot, order *resignOrder) ([]client.HandedOver, error) {
	ctx, cancel := context.WithTimeout(ctx, arriveTime)
	defer cancel()
	resign := host.Resignation{Cause: order.Cause}
	var watched []*ipc.InstanceStatus
	for _, name := range order.Instances {
		if !holds(snap, name) {
			continue // its provider has already moved it
		}
		resign.Instances = append(resign.Instances, name)
		if i := snap.Named(name); !i.Routed {
			watched = append(watched, i)
		}
	}
	first := o.watchSuccessors(ctx, snap, watched)
	if err := o.apply(ctx, resign); err != nil {
		return nil, vrrpTimeoutError{err}
	}
	after, err := o.host.Snapshot(ctx)
	if err != nil {
		return nil, vrrpTimeoutError{err}
	}
	out := []client.HandedOver{}
	for _, name := range order.Instances {
		if holds(&after, name) {
			return nil, fmt.Errorf("%s did not release %s", o.name(), name)
		}
		h := client.HandedOver{Instance: name, From: o.name(), Released: after.At}
		if i := after.Named(name); i != nil {
			h.Released = i.Since
		}
		// Only a client could measure when a provider switches.
		switch {
		case first[name] != nil:
		case holds(snap, name):
			h.Problem = "its provider has not moved it yet"
		case o.set.Overlapped != nil && o.set.Overlapped(name):
			h.Problem = "both nodes accepted traffic while the provider switched"
		case order.Force:
			h.Problem = "it was forced, and clients are only served if the provider has the address at the new holder"
		default:
			h.Problem = "clients were not served from the provider's switch until the takeover"
		}
		out = append(out, h)
	}
	for n := range out {
		await := first[out[n].Instance]
		if await == nil {
			continue
		}
		seen := await()
		out[n].Reached = seen.At
		out[n].Silent = seen.silent
		out[n].OnSharedLAN = seen.onSharedLAN
		if seen.Err != nil {
			out[n].Problem = seen.Err.Error()
		}
	}
	return out, nil
}

// vrrpTimeoutError means that this node's vrrp process has not replied in time.
type vrrpTimeoutError struct{ error }

func (e vrrpTimeoutError) Unwrap() error { return e.error }

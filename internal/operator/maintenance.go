package operator

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/failover"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/override"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
	"github.com/keepmesh/keepmesh/reasoncode"
)

const maxReason = 300 // keeps the messages small that repeat it for each instance

// maintain begins or ends this node's maintenance. Once started, it finishes even if the caller
// disconnects.
func (o *Operator) maintain(ctx context.Context, want *client.Maintenance) (client.Maintained, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), moveTime+switchTime)
	defer cancel()
	defer o.gossipNow(ctx)
	if !want.On {
		over, err := o.endMaintenance(ctx, want.By)
		return client.Maintained{Done: []client.HandedOver{}, Idle: !over, Unsaved: o.Unsaved()}, err
	}
	if err := checkMaintenance(want); err != nil {
		return client.Maintained{}, err
	}
	out, err := o.beginMaintenance(ctx, want)
	if _, isSlow := errors.AsType[vrrpTimeoutError](err); isSlow {
		err = host.Errorf(http.StatusGatewayTimeout, "%w", err) // the caller may retry
	}
	return out, err
}

// gossipNow takes a snapshot, because each one is gossiped. The other nodes must know of a change of
// maintenance even if this one stops next.
func (o *Operator) gossipNow(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	_, _ = o.host.Snapshot(ctx) // a late one is gossiped too
}

func checkMaintenance(want *client.Maintenance) error {
	if want.For < 0 {
		return host.Errorf(http.StatusBadRequest, "for is %s, which is negative; give a duration in nanoseconds, or 0 for no limit", want.For)
	}
	if len(want.Reason) > maxReason {
		return host.Errorf(http.StatusBadRequest, "the reason has %d bytes; shorten it to %d", len(want.Reason), maxReason)
	}
	return nil
}

// beginMaintenance hands this node's instances over. Unless forced, it changes nothing if one has
// no successor.
func (o *Operator) beginMaintenance(ctx context.Context, want *client.Maintenance) (out client.Maintained, err error) {
	out.Done = []client.HandedOver{}
	s := host.StatusForDecision(ctx, o.host)
	out.Warning = s.MaintenanceWarning(o.name())
	if slices.ContainsFunc(s.Alarms, func(a status.Alarm) bool { return a.Kind == status.OfPair }) {
		out.Warning = strings.TrimPrefix(out.Warning+". "+status.QuorumPairText, ". ")
	}
	names, err := heldHere(&s, want.Force)
	if err != nil {
		return out, err
	}
	snap, err := o.host.Snapshot(ctx)
	if err != nil {
		return out, vrrpTimeoutError{err}
	}
	// Skip instances that were lost in the meantime.
	names = slices.DeleteFunc(names, func(name string) bool { i := snap.Named(name); return i == nil || !i.IsMaster() })
	isOwner := func(i ipc.InstanceStatus) bool { return i.Priority > failover.Highest }
	if at := slices.IndexFunc(snap.Instances, isOwner); at >= 0 && !want.Strict {
		out.Note = fmt.Sprintf("%s has priority 255, so its maintenance is strict. %s does not take it back even if all other nodes fail", snap.Instances[at].Name, o.name())
	}
	var drained []string
	if want.Drain {
		drained = o.addressesWithServers(&snap)
	}
	if len(drained) > 0 && !want.Force {
		if err := o.set.Servers.CheckDrain(ctx, drained); err != nil {
			return out, err
		}
	}
	// Providers can be slow or refuse, so the maintenance and its timer start afterwards.
	order := resignOrder{Instances: names, Cause: maintenanceCause(want.By, want.Reason)}
	over, err := o.moveAtProviders(ctx, &snap, &order)
	defer over()
	if err != nil && !want.Force {
		if _, ok := errors.AsType[unmoved](err); ok {
			err = fmt.Errorf("%w; --force enters maintenance anyway", err)
		}
		return out, err
	}
	now, node := o.set.Now(), o.name()
	m := maintenance{Node: node, Since: now.Wall, Reason: want.Reason, By: want.By, Strict: want.Strict, span: spanOf(now, want.For)}
	m.Until = m.until(now)
	if want.Force {
		m.Accepted = failuresElsewhere(&s)
	}
	checks := newBaseline(snap.Instances, &s)
	var previous state
	err = o.edit(func(s *state) {
		previous = s.clone()
		// Updating a running maintenance must not forget the servers that it drained.
		m.Drained = drained
		if s.Maintenance != nil {
			m.Drained = union(drained, s.Maintenance.Drained)
			checks = checks.merged(s.Baseline) // nor the checks that have broken meanwhile
		} else if want.KeepRegressions {
			checks = checks.merged(s.Baseline.broken(snap.Instances))
		}
		s.Maintenance, s.Baseline = &m, checks
		clear(s.Holds) // earlier failovers to this node end too
	})
	if err != nil {
		return out, err
	}
	if len(drained) > 0 {
		if err := o.set.Servers.Drain(ctx, drained, want.For, want.Force); err != nil {
			return out, o.undoMaintenance(&previous, nil, err)
		}
	}
	// The resignation carries the lower priority with it.
	if out.Done, err = o.release(ctx, &snap, &order); err != nil {
		out.Done = []client.HandedOver{}
		return out, o.undoMaintenance(&previous, drained, err)
	}
	if silent := o.findSilent(ctx, &s, out.Done); silent != nil && !want.Force {
		return out, o.goBack(ctx, &s, out.Done, want.By, o.undoMaintenance(&previous, drained, silent))
	}
	o.host.Event(reasoncode.MaintenanceStarted, "", "in "+order.Cause)
	out.Maintenance, out.Unsaved = &m.Maintenance, o.Unsaved()
	if len(names) > 0 {
		after := o.host.Status(ctx)
		holders := map[string]string{}
		for i := range xslices.Refs(after.Instances) {
			if _, isKnown := holders[i.Name]; !isKnown { // this node's instances come first
				holders[i.Name] = i.Owner + i.Master
			}
		}
		for n := range out.Done {
			out.Done[n].To = holders[out.Done[n].Instance]
		}
	}
	return out, nil
}

// failuresElsewhere returns the weighted checks that fail on the other nodes.
func failuresElsewhere(s *status.Status) (all override.Failures) {
	for i := range xslices.Refs(s.Instances) {
		for p := range xslices.Refs(i.Peers) {
			all = append(all, override.FailuresOf(ipc.Failures(p.Terms))...)
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// undoMaintenance restores the previous state. drained are the addresses whose servers were
// drained.
func (o *Operator) undoMaintenance(previous *state, drained []string, reason error) error {
	var before []string
	if previous.Maintenance != nil {
		before = previous.Maintenance.Drained
	}
	drained = slices.DeleteFunc(slices.Clone(drained), func(a string) bool { return slices.Contains(before, a) })
	err := o.edit(func(s *state) {
		s.Maintenance, s.Holds = previous.Maintenance, previous.Holds
		s.Baseline = previous.Baseline
		s.Undrain = append(s.Undrain, drained...)
	})
	if err != nil {
		return fmt.Errorf("%w; undoing it also failed (%w), so run `keepmesh maintenance off %s`", reason, err, o.name())
	}
	ctx, cancel := context.WithTimeout(o.life, undoTime)
	defer cancel()
	_ = o.apply(ctx, host.Resignation{}) // retried with the next snapshot
	return reason
}

// endMaintenance ends the maintenance, and reports whether there was one. The end is final, and
// steps that fail are retried.
func (o *Operator) endMaintenance(ctx context.Context, by string) (over bool, err error) {
	err = o.edit(func(s *state) {
		if over = s.Maintenance != nil; over {
			s.Undrain = append(s.Undrain, s.Maintenance.Drained...)
			s.Maintenance = nil
		}
	})
	if err != nil {
		return false, err
	}
	if over {
		o.host.Event(reasoncode.MaintenanceEnded, "", "maintenance ended by "+by)
	}
	if err := o.apply(ctx, host.Resignation{}); err != nil {
		return over, fmt.Errorf("maintenance has ended, and its addresses return as soon as the vrrp process responds: %w", err)
	}
	o.mu.Lock()
	left := o.state.Undrain
	o.mu.Unlock()
	if err := o.undrain(ctx, left); err != nil {
		o.log.Warn("cannot undrain real servers after maintenance; will retry", "err", err)
	}
	return over, nil
}

func (o *Operator) addressesWithServers(snap *ipc.Snapshot) []string {
	inKernel, err := net.InterfaceAddrs() // the snapshot of a large host omits unused addresses
	if err != nil {
		o.log.Warn("cannot list this host's addresses, so a local real server may not be drained", "err", err)
	}
	own := xslices.Map(inKernel, net.Addr.String)
	for _, l := range snap.Links {
		own = append(own, l.Addrs...)
	}
	var out []string
	for _, text := range own {
		if a, _, _ := strings.Cut(text, "/"); o.set.Servers.Has(a) && !slices.Contains(out, a) {
			out = append(out, a)
		}
	}
	return out
}

// heldHere returns the instances that this node holds. Without force, it fails if one has no
// successor.
func heldHere(s *status.Status, force bool) ([]string, error) {
	groupOf := map[string]string{}
	for _, g := range s.Groups {
		for _, member := range g.Members {
			groupOf[member] = g.Name
		}
	}
	var names []string
	isPlanned := map[string]bool{} // by sync group; the plan for one member covers all
	for n := range s.Instances {
		i := &s.Instances[n]
		if !i.IsMaster() && !i.IsUnknown() { // an unknown one may be held by a slow vrrp process
			continue
		}
		names = append(names, i.Name)
		group := groupOf[i.Name]
		if force || isPlanned[group] {
			continue
		}
		isPlanned[group] = group != ""
		if err := failover.Followed(s, i.Name); err != nil {
			return nil, fmt.Errorf("%w; --force enters maintenance anyway, and takes the address back if no other node does", err)
		}
	}
	return names, nil
}

// maintenanceCause is the cause of the moves that a maintenance makes.
func maintenanceCause(by, reason string) string {
	return strings.TrimSuffix(fmt.Sprintf("maintenance by %s: %s", by, reason), ": ")
}

package operator

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/failover"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/fencing/timing"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
	"github.com/keepmesh/keepmesh/vrrp"
)

const (
	// ifdownTime bounds the whole handover, because ifdown waits for it.
	ifdownTime = 1300 * time.Millisecond
	// ifdownStatusTime is the part of it in which the other nodes must report their state.
	ifdownStatusTime = 700 * time.Millisecond
	// ifdownAbsence is how long an instance stays a last resort if its interface does not go down.
	ifdownAbsence = 3 * time.Second
	// ownerAbsence replaces it for an address owner, which cannot be a last resort.
	ownerAbsence = time.Second
)

// ifdownOverride returns the override of an instance whose interface is about to go down. It ends with
// the next change of state, so that the instance returns from ifup with its usual timers.
func (x *aside) ifdownOverride(i *ipc.InstanceStatus) host.Override {
	switch {
	case !x.resignedAt.IsZero() && !x.resignedAt.Equal(i.Since):
		return host.Override{}
	case i.Priority == vrrp.Owner:
		return host.Override{Barred: x.ifdown, Cause: x.ifdown}
	}
	return host.Leave(i, x.ifdown)
}

// beforeIfdown hands over the masters that are about to lose their interface, and their sync groups.
// A holder cannot resign once the link is down, so its backups would wait for their timers.
func (o *Operator) beforeIfdown(ctx context.Context, down *client.Ifdown) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), ifdownTime)
	defer cancel()
	snap, err := o.host.Snapshot(ctx)
	if err != nil {
		return err
	}
	names, hasSuccessor := o.replaceable(ctx, &snap, endangeredBy(&snap, down))
	if len(names) == 0 {
		return nil
	}
	order := resignOrder{Instances: withSyncGroups(&snap, names), Cause: "ifdown " + down.Interface}
	o.stayAway(&snap, &order)
	defer o.noteResignations(order.Instances)
	if !hasSuccessor {
		// There may be no backup at all, and waiting for one would lengthen the outage.
		return o.apply(ctx, host.Resignation{Instances: order.Instances, Cause: order.Cause})
	}
	// The interface may still be needed to return a lease.
	_, err = o.release(ctx, &snap, &order)
	return err
}

// endangeredBy returns the masters that have their adverts or an address on an interface, and enter FAULT without it.
func endangeredBy(snap *ipc.Snapshot, down *client.Ifdown) (names []string) {
	dev := down.Interface
	unaffected := snap.Untracked[dev].Others
	if !down.RemovesAddresses {
		unaffected = slices.Concat(unaffected, snap.Untracked[dev].Senders)
	}
	for i := range xslices.Refs(snap.Instances) {
		usesDev := cmp.Or(i.Base, i.Interface) == dev || slices.Contains(i.Devs, dev)
		if usesDev && i.IsMaster() && !slices.Contains(unaffected, i.Name) {
			names = append(names, i.Name)
		}
	}
	return names
}

// replaceable returns the instances that another router may take over, and whether a member is known to be
// ready for one. If no other member with the instance replies, it assumes a backup. That may be outside the cluster,
// or a member that is unreachable because ifdown has taken the cluster's interface down first.
func (o *Operator) replaceable(ctx context.Context, snap *ipc.Snapshot, held []string) (names []string, hasSuccessor bool) {
	if len(held) == 0 {
		return nil, false
	}
	ctx, cancel := context.WithTimeout(ctx, ifdownStatusTime)
	defer cancel()
	s := o.host.Status(ctx)
	isReady := func(p status.Peer) bool {
		return p.Live && p.IsBackup() && p.NoLease == "" && !failover.Blocks(p.Verdict)
	}
	isMember := func(p status.Peer) bool {
		return slices.ContainsFunc(s.Members, func(m status.Member) bool { return m.Name == p.Node })
	}
	hasReplied := func(p status.Peer) bool { return p.Live && isMember(p) }
	// The instances of a router that has stopped are unknown.
	isRouterMissing := slices.ContainsFunc(s.AllMembers(), func(m status.Member) bool {
		return m.Status != status.MemberAlive && m.Role != status.RoleWitness
	})
	for i := range xslices.Refs(s.Instances) {
		switch {
		case !slices.Contains(held, i.Name):
		case slices.ContainsFunc(i.Peers, isReady):
			names = append(names, i.Name)
			hasSuccessor = true
		case !isRouterMissing && !slices.ContainsFunc(i.Peers, isMember):
			names = append(names, i.Name)
		case !slices.ContainsFunc(i.Peers, hasReplied) && !isReplacedQuickly(snap.Named(i.Name)):
			names = append(names, i.Name)
		}
	}
	return names, hasSuccessor
}

// isReplacedQuickly reports whether a failover_speed lets the members replace a silent holder before VRRP's
// timers expire. A resignation that cannot be confirmed over the peer link would delay that.
func isReplacedQuickly(i *ipc.InstanceStatus) bool {
	speed := timing.Speed(i.Speed)
	return speed.IsTimed() || (speed == timing.SpeedAuto && i.TermMS > 0 && !i.ByTimer)
}

// withSyncGroups adds the other members of the instances' sync groups.
func withSyncGroups(snap *ipc.Snapshot, names []string) []string {
	all := slices.Clone(names)
	for _, g := range snap.Groups {
		if slices.ContainsFunc(g.Members, func(m string) bool { return slices.Contains(names, m) }) {
			all = append(all, g.Members...)
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// stayAway sets the overrides that keep the instances from returning before the interface is down.
func (o *Operator) stayAway(snap *ipc.Snapshot, order *resignOrder) {
	now := o.set.Now()
	o.mu.Lock()
	defer o.mu.Unlock()
	for i := range xslices.Refs(snap.Instances) {
		if slices.Contains(order.Instances, i.Name) {
			o.aside[i.Name] = aside{ifdown: order.Cause, until: now.In(ifdownTime + absence(i))}
		}
	}
}

// absence returns how long an instance stays away after the handover if its interface does not go down.
func absence(i *ipc.InstanceStatus) time.Duration {
	if i.Priority == vrrp.Owner {
		return ownerAbsence
	}
	return ifdownAbsence
}

// noteResignations starts the absence of the instances. If the vrrp process is slow, the overrides just expire.
func (o *Operator) noteResignations(names []string) {
	ctx, cancel := context.WithTimeout(o.life, ifdownStatusTime)
	defer cancel()
	snap, err := o.host.Snapshot(ctx)
	if err != nil {
		return
	}
	defer o.wake.Ring()
	now := o.set.Now()
	o.mu.Lock()
	defer o.mu.Unlock()
	for i := range xslices.Refs(snap.Instances) {
		if x, ok := o.aside[i.Name]; ok && slices.Contains(names, i.Name) {
			x.resignedAt = i.Since
			x.until = now.In(absence(i))
			o.aside[i.Name] = x
		}
	}
}

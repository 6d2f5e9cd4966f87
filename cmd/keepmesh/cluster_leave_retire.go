package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/keepmesh/keepmesh/daemon/failover"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/phrase"
)

// retire takes a host out of a cluster that continues without it, or has nothing to serve.
func (d *departure) retire() error {
	needsRemoval := d.isMember() && !d.isLast()
	warnings, err := d.risks(needsRemoval)
	if err != nil {
		return err
	}
	keepsOwnFile := d.host.HasOwnFile() && !d.host.OwnFileCompetes(d.host.Served())
	if err := d.agree(d.retirementSteps(needsRemoval, keepsOwnFile), warnings); err != nil {
		return err
	}
	hasOthers := !d.isLast()
	if needsRemoval && d.hasMajority() {
		err := d.removeSelf()
		if err != nil && !d.force {
			return err
		}
		needsRemoval = err != nil
		if err != nil {
			fmt.Fprintf(d.out, "warning: %s\n", err)
		}
	}
	if err := d.service.stop(d.cmd.Context(), d.out); err != nil {
		return unfinished(err)
	}
	if err := d.host.Retire(d.out, d.service.startsWithoutFiles()); err != nil {
		return unfinished(err)
	}
	fmt.Fprintf(d.out, "%s has left the cluster, and runs none of its addresses.\n", d.nodeName())
	if hasOthers {
		d.printRemainingSteps(needsRemoval)
	}
	if keepsOwnFile {
		return d.service.start(d.out)
	}
	return nil
}

// held returns the instances that this node holds.
func (d *departure) held() (names []string) {
	if d.status == nil {
		return nil
	}
	for n := range d.status.Instances {
		if i := &d.status.Instances[n]; i.IsMaster() {
			names = append(names, i.Name)
		}
	}
	return names
}

// risks returns the warnings of the plan, or why the host must not leave without --force.
func (d *departure) risks(needsRemoval bool) (warnings []string, err error) {
	const forced = "`keepmesh cluster leave --force` leaves anyway"
	name, held := d.nodeName(), d.held()
	switch {
	case needsRemoval && d.status == nil && !d.force:
		return nil, fmt.Errorf("keepmesh is not running, so %s cannot remove itself from the cluster. Start it first; %s", name, forced)
	case needsRemoval && !d.hasMajority() && !d.force:
		return nil, fmt.Errorf("%s cannot reach a majority of its cluster, so it cannot hand over or remove itself. `keepmesh status` shows why; %s", name, forced)
	case !needsRemoval || !d.hasMajority():
		if len(held) > 0 {
			warnings = append(warnings, "this node holds "+strings.Join(held, ", ")+", and stops without knowing whether another host takes over")
		}
		return warnings, nil
	}
	// Unlike a removed node, this host cannot keep an address that no other node takes.
	for _, instance := range held {
		if err := failover.Followed(d.status, instance); err != nil && !d.force {
			return nil, fmt.Errorf("%w; %s", err, forced)
		}
	}
	if warning := d.status.RemovalWarning(name); warning != "" {
		warnings = append(warnings, warning)
	}
	return warnings, nil
}

func (d *departure) retirementSteps(needsRemoval, keepsOwnFile bool) (steps []string) {
	h := d.host
	if needsRemoval && d.hasMajority() {
		if held := d.held(); len(held) > 0 {
			steps = append(steps, "Hand over "+phrase.Abridged(held))
		}
		steps = append(steps, "Remove "+d.nodeName()+" from the cluster")
	}
	if d.status != nil {
		steps = append(steps, "Stop "+d.service.String())
	}
	if h.HasOwnFile() && !keepsOwnFile {
		steps = append(steps, "Set aside "+h.OwnFile+", which would compete with the cluster")
	}
	steps = append(steps, "Set aside "+h.MeshFile+", the key and the state in "+h.Mesh.DataDir)
	if keepsOwnFile {
		steps = append(steps, "Keep "+h.OwnFile+", which has none of the cluster's addresses and runs from the next start on")
	}
	return steps
}

// removeSelf hands over this node's addresses, and removes it from the cluster.
func (d *departure) removeSelf() error {
	self := d.status.Node
	isSelf := func(m status.Member) bool { return m.Name == self && m.Status == status.MemberAlive }
	if at := slices.IndexFunc(d.status.Members, isSelf); at >= 0 {
		self = d.status.Members[at].UUID // by its name, a dead predecessor would be removed
	}
	r, err := removeNode(d.cmd, self, d.force)
	if err != nil {
		return err
	}
	if r.Handover != nil {
		printHandedOver(d.out, r.Handover.Done)
	}
	fmt.Fprintf(d.out, "%s is removed; %s\n", r.Node, survivesAfter(&r))
	if r.Handover != nil && len(r.Handover.Kept) > 0 && !d.force {
		return errors.New("this node could not hand over " + strings.Join(r.Handover.Kept, ", ") +
			" and keeps running; run the same command again when a member holds it, or to stop anyway")
	}
	return nil
}

func (d *departure) printRemainingSteps(needsRemoval bool) {
	fmt.Fprintln(d.out, "What remains to do in the cluster:")
	if needsRemoval {
		fmt.Fprintf(d.out, "- Run `keepmesh cluster remove %s` on a member. In a pair, add --force.\n", d.nodeName())
	}
	fmt.Fprintln(d.out, "- If this host leaves your control, run `keepmesh cluster keys rotate` on a member.")
	fmt.Fprintln(d.out, "- Take this host out of `join` in each mesh.conf, and out of any `unicast_peer`. Lower `bootstrap_expect` unless you replace the host.")
}

package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/keepmesh/keepmesh/cmd/keepmesh/internal/leave"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/cluster"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/internal/util/termtext"
)

// retire takes a host out of a cluster that continues without it, or has nothing to serve.
func (d *departure) retire(f *leave.Facts, p leave.Plan) error {
	uuid := d.identity() // read before the state is set aside
	if p.Removal == leave.ByItself {
		err := d.removeSelf(uuid)
		if err != nil && !d.force {
			return err
		}
		if err != nil {
			fmt.Fprintf(d.out, "warning: %s\n", err)
			p.Removal = leave.ByOperator
		}
	}
	if err := d.service.stop(d.cmd.Context(), d.out); err != nil {
		return unfinished(err)
	}
	if err := d.host.Retire(d.out, d.service.startsWithoutFiles()); err != nil {
		return unfinished(err)
	}
	if f.IsCopy {
		fmt.Fprintf(d.out, "This host was a copy of %s, which stays a member. It runs none of the cluster's addresses.\n", f.Name)
	} else {
		fmt.Fprintf(d.out, "%s has left the cluster, and runs none of its addresses.\n", f.Name)
	}
	if p.HasOthers {
		d.printRemainingSteps(f, p.Removal, uuid)
	}
	if p.KeepsOwnFile {
		return d.service.start(d.out)
	}
	return nil
}

func (d *departure) retirementSteps(f *leave.Facts, p *leave.Plan) (steps []string) {
	h := d.host
	if p.Removal == leave.ByItself {
		if held := f.Held(); len(held) > 0 {
			steps = append(steps, "Hand over "+phrase.Abridged(held))
		}
		steps = append(steps, "Remove "+f.Name+" from the cluster")
	}
	if d.service.pid != 0 {
		steps = append(steps, "Stop "+d.service.String())
	}
	if f.HasOwnFile && !p.KeepsOwnFile {
		steps = append(steps, "Set aside "+h.OwnFile+", which would compete with the cluster")
	}
	if f.HasMeshFile || f.Status != nil {
		steps = append(steps, "Set aside "+h.MeshFile+", the key and the state in "+h.Mesh.DataDir)
	}
	if p.KeepsOwnFile {
		steps = append(steps, "Keep "+h.OwnFile+", which has none of the cluster's addresses and runs from the next start on")
	}
	return steps
}

// identity returns this node's UUID, or "" if it is unknown. Its name could stand for a predecessor or a successor.
func (d *departure) identity() string {
	if d.status != nil {
		isSelf := func(m status.Member) bool { return m.Name == d.status.Node && m.Status == status.MemberAlive }
		if at := slices.IndexFunc(d.status.Members, isSelf); at >= 0 && d.status.Members[at].UUID != "" {
			return d.status.Members[at].UUID
		}
	}
	return storedIdentity(d.host.Mesh.DataDir)
}

func storedIdentity(dataDir string) string { return termtext.Line(cluster.StoredUUID(dataDir)) }

// removalStep says how to remove the node with a UUID, which may be unknown. flags follow the command.
func removalStep(uuid, flags string) string {
	if uuid == "" {
		return "Find this node's UUID by its address in `keepmesh cluster members --json" + flags + "`, and run `keepmesh cluster remove UUID" + flags + "`"
	}
	return "Run `keepmesh cluster remove " + uuid + flags + "`"
}

// removeSelf hands over this node's addresses, and removes it from the cluster.
func (d *departure) removeSelf(uuid string) error {
	r, err := removeNode(d.cmd, d.turn.daemon, uuid, d.force)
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

func (d *departure) printRemainingSteps(f *leave.Facts, removal leave.Removal, uuid string) {
	fmt.Fprintln(d.out, "What remains to do in the cluster:")
	if removal == leave.ByOperator {
		fmt.Fprintf(d.out, "- %s on a member. In a pair, add --force. Skip this if %s is still alive there, because this host was then a copy or has been replaced.\n",
			removalStep(uuid, ""), f.Name)
	}
	fmt.Fprintln(d.out, "- If this host leaves your control, run `keepmesh cluster keys rotate` on a member.")
	if !f.IsCopy {
		fmt.Fprintln(d.out, "- Take this host out of `join` in each mesh.conf, and out of any `unicast_peer`. Lower `bootstrap_expect` unless you replace the host.")
	}
}

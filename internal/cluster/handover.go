package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/consensus"
	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
)

// RemovalReason marks the maintenance that `cluster remove` starts. It ends when the node gets a new
// identity. Until then it keeps the node last even on a LAN that cannot be probed.
const RemovalReason = "removed from the cluster"

const (
	maintenancePath = "/v1/node/maintenance"
	handOverTimeout = 3 * time.Minute // a cloud provider may need half of that
)

// handOver moves the addresses of a running node to others before the node is removed, and records
// the result in out. It fails only if an address under the policy quorum would be left without a holder,
// or if an address is silent at its successor.
func (m *Member) handOver(ctx context.Context, s *status.Status, n consensus.NodeRecord, force bool, out *client.Removed) (started bool, err error) {
	if !isRunning(s, n.UUID) {
		return false, nil // a running node with that name is its replacement
	}
	var held []string
	leased := false
	for i := range xslices.Refs(s.Instances) {
		if i.Owner == n.Name || slices.Contains(i.Owners, n.Name) {
			held = append(held, i.Name)
			leased = leased || i.Fencing.Policy == config.PolicyQuorum
		}
	}
	if len(held) == 0 {
		return false, nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), handOverTimeout)
	defer cancel()
	var done client.Maintained
	order := client.Maintenance{On: true, Reason: RemovalReason, By: "cluster remove"}
	if own := s.Maintained(n.Name); own != nil { // an operator's maintenance must not end with the removal's
		order.Reason, order.By = own.Reason, own.By
	}
	err = m.proc.Call(ctx, n.Name, maintenancePath, &order, &done)
	reply, isReply := errors.AsType[*host.Error](err)
	wentBack := isReply && reply.Code == client.StatusUndone
	switch {
	case err == nil:
		out.Handover = &client.RemovalHandover{Done: done.Done}
		return s.Maintained(n.Name) == nil, nil
	case (leased || wentBack) && !force:
		return false, fmt.Errorf("%s was not removed because it cannot hand over its addresses; `keepmesh cluster remove --force %s` removes it anyway. The handover failed with: %w", n.Name, n.UUID, err)
	}
	out.Handover = &client.RemovalHandover{Kept: held}
	return false, nil
}

// EndRemovalMaintenance ends the maintenance that the removal of a node started there.
func (mgr *Manager) EndRemovalMaintenance(ctx context.Context, node string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), removeTimeout)
	defer cancel()
	if err := mgr.proc.Call(ctx, node, maintenancePath, &client.Maintenance{By: "cluster remove"}, nil); err != nil {
		mgr.log.Error("cannot end the maintenance of a node; run `keepmesh maintenance off` there", "node", node, "err", err)
	}
}

package push

import (
	"errors"
	"fmt"
	"slices"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/versions"
	"github.com/keepmesh/keepmesh/internal/push/effects"
)

// losses returns what a push would take from the cluster, unless its options accept that. This node works
// that out for all members, whatever their release. Their own findings are added, since only they know
// their hosts.
func (c *Pusher) losses(routers []effects.Router, checks []client.ConfigCheck, opt *versions.Options) versions.Losses {
	if opt.AllowLoss || opt.Force || opt.Rollback {
		return versions.Losses{}
	}
	l := effects.LossesOf(routers, c.set.Leased)
	for n := range checks {
		l.Unfenced = append(l.Unfenced, checks[n].Effects.Unfenced...)
		l.Unchecked = append(l.Unchecked, checks[n].Effects.Unchecked...)
	}
	l.Unfenced = slices.Compact(slices.Sorted(slices.Values(l.Unfenced)))
	l.Unchecked = slices.Compact(slices.Sorted(slices.Values(l.Unchecked)))
	return l
}

// refuseHarm fails if a push has a clash or a loss that its options do not accept. clash is empty if there is none.
func (c *Pusher) refuseHarm(clash string, routers []effects.Router, checks []client.ConfigCheck, opt *versions.Options) error {
	if clash != "" && !opt.Force {
		return errors.New(clash)
	}
	if lost := c.losses(routers, checks, opt); !lost.IsZero() {
		return lossError(lost)
	}
	return nil
}

func lossError(l versions.Losses) error {
	return fmt.Errorf("%s. Nothing was applied; check that the file and its includes are complete, or add --allow-loss", l)
}

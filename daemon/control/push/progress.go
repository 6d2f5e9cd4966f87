package push

import (
	"context"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/rollout"
	"github.com/keepmesh/keepmesh/daemon/versions"
)

// progress returns the nodes' brief reports on a running push, with the checks that it waits for.
func (c *Pusher) progress(ctx context.Context, push *versions.Push) []client.ConfigReport {
	mayWait := push.State == versions.Trying && push.IsJudged()
	reports := c.reports(ctx, pollTime, push.Names(), configOrder{Push: push.ID, Version: push.Version, Brief: !mayWait})
	for n := range reports {
		r := &reports[n]
		if r.OnTrial {
			r.Awaited = rollout.Awaited(&push.Before, r.Node, r.Pending)
		}
		r.Instances = nil
		r.Failing, r.Pending = nil, nil
	}
	return reports
}

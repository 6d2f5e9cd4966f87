package push

import (
	"context"
	"slices"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/versions"
	"github.com/keepmesh/keepmesh/internal/push/rollout"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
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

// separateAdvice removes the advice from the reasons of rollbacks, and keeps that of the latest version.
func separateAdvice(c *client.Configs) {
	c.History = slices.Clone(c.History)
	for e := range xslices.Refs(c.History) {
		e.Why, c.Advice = rollout.SplitAdvice(e.Why)
	}
	for r := range xslices.Refs(c.Reports) {
		r.Back = rollout.Cause(r.Back)
	}
	if c.Push != nil {
		c.Push = new(*c.Push)
		c.Push.Why = rollout.Cause(c.Push.Why)
	}
}

package push

import (
	"context"
	"slices"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/versions"
)

// beginOrShare is begin for a configuration that other nodes may be pushing too, as machines do that boot
// from the same user data. The first push counts for all of them.
func (c *Pusher) beginOrShare(ctx context.Context, want *client.ConfigPush, b *config.Bundle) (client.ConfigAnswer, error) {
	out, err := c.begin(ctx, want, b)
	if hasSucceeded := err == nil && (out.ID != "" || out.Same); hasSucceeded || !c.set.Store.Status().Quorum {
		return out, err
	}
	h, _, readErr := c.fresh(ctx, "the configuration cannot be pushed")
	if readErr != nil {
		return out, err
	}
	if shared, ok := sharedPush(&h, want, func(e *versions.Entry) bool { return c.history.hasText(e, b) }); ok {
		return shared, nil
	}
	return out, err
}

// sharedPush finds another push of the same configuration that is running, or has ended since want was made.
func sharedPush(h *versions.Head, want *client.ConfigPush, isSame func(*versions.Entry) bool) (client.ConfigAnswer, bool) {
	p := h.Push
	if p == nil {
		active, _ := h.Entry(h.Kept)
		hasOvertaken := want.Base != nil && *want.Base < h.Kept && isSame(&active) && h.Conflict == 0
		return client.ConfigAnswer{Version: h.Kept, Same: true}, hasOvertaken
	}
	running, _ := h.Entry(p.Version)
	isAsSafe := p.Options.Confirm == want.Options.Confirm && slices.Equal(p.Options.Skip, want.Options.Skip)
	return client.ConfigAnswer{ID: p.ID, Version: p.Version, Shared: true}, isSame(&running) && p.State != versions.Undoing && isAsSafe
}

// isActive reports whether pushing a configuration would change nothing, because all nodes run it.
func (c *Pusher) isActive(ctx context.Context, h *versions.Head, b *config.Bundle, want *client.ConfigPush) bool {
	active, _ := h.Entry(h.Kept)
	if h.Conflict != 0 || !c.history.hasText(&active, b) {
		return false
	}
	return !lacks(c.reports(ctx, pollTime, c.present(want.Options.Skip), configOrder{Brief: true}), h.Kept)
}

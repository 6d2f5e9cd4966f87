package host

import (
	"context"
	"slices"

	"github.com/keepmesh/keepmesh/daemon/status"
)

type longTimeoutsKey struct{}

// HasLongTimeouts reports whether a collection of the status should wait for slow nodes. By default
// it gives up within a fraction of a second, which suits a display but not a decision.
func HasLongTimeouts(ctx context.Context) bool { return ctx.Value(longTimeoutsKey{}) != nil }

// WithLongTimeouts makes HasLongTimeouts true, for a caller that is in no hurry.
func WithLongTimeouts(ctx context.Context) context.Context {
	return context.WithValue(ctx, longTimeoutsKey{}, true)
}

// StatusSource is the part of Host that collects the status of the cluster.
type StatusSource interface {
	Status(ctx context.Context) status.Status
}

// StatusForDecision returns the status on which to plan or refuse an operation. If a node that may
// be alive has missed the usual timeouts, all nodes are queried again with long ones.
func StatusForDecision(ctx context.Context, h StatusSource) status.Status {
	s := h.Status(ctx)
	if !hasSlowNode(&s) {
		return s
	}
	return h.Status(WithLongTimeouts(ctx))
}

// hasSlowNode reports whether the state of an instance is unknown on a node that is not known to be
// down.
func hasSlowNode(s *status.Status) bool {
	mayBeAlive := map[string]bool{s.Node: true}
	for _, m := range s.Members {
		mayBeAlive[m.Name] = m.Status == "alive" || m.Status == "suspect"
	}
	return slices.ContainsFunc(s.Instances, func(i status.Instance) bool {
		return slices.ContainsFunc(i.Places(s), func(p status.Peer) bool { return mayBeAlive[p.Node] && (!p.Live || p.IsUnknown()) })
	})
}

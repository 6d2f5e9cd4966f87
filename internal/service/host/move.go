package host

import (
	"context"
	"slices"
)

// Mover has cloud providers move addresses. The cloud service implements it.
type Mover interface {
	// Moves reports whether a provider moves the instance's addresses.
	Moves(instance string) bool
	// Give has the providers move those of the instances that have one, to a node or, if to is empty,
	// to any successor. Each instance resigns once its provider has switched.
	Give(ctx context.Context, instances []string, to string) error
}

// AdjustAndMove is Host.Adjust, except that an instance with a cloud address resigns only after its
// provider has moved it. mover is nil if there are no providers.
func AdjustAndMove(ctx context.Context, h Host, mover Mover, from Source, want OverrideFunc, resign Resignation) error {
	if mover == nil {
		return h.Adjust(ctx, from, want, resign)
	}
	all := resign.Instances
	resign.Instances = slices.DeleteFunc(slices.Clone(all), mover.Moves)
	if err := h.Adjust(ctx, from, want, resign); err != nil {
		return err
	}
	return mover.Give(ctx, all, "")
}

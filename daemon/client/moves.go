package client

import (
	"context"
	"net/url"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
)

// MoveQuery selects the moves of Client.Moves. The zero value selects all.
type MoveQuery struct {
	What        string // the name or an address of an instance, or the name of a sync group
	From, Until time.Time
}

// Moves returns the changes of holder, from the daemon's copy of the history. It needs no quorum.
func (c *Client) Moves(ctx context.Context, q MoveQuery) (status.Moves, error) {
	query := url.Values{}
	if q.What != "" {
		query.Set("what", q.What)
	}
	if !q.From.IsZero() {
		query.Set("from", q.From.Format(time.RFC3339Nano))
	}
	if !q.Until.IsZero() {
		query.Set("until", q.Until.Format(time.RFC3339Nano))
	}
	return get[status.Moves](ctx, c, "/v1/moves", query)
}

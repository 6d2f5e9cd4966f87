package client

import (
	"context"
	"errors"
	"net/http"
	"net/url"
)

const standalonePath = "/v1/cluster/standalone"

// StandaloneState is the result of beginning or ending standalone mode, in which a node holds addresses
// without a majority.
type StandaloneState struct {
	// UntilMajority is set if the mode ends when a majority is back, and not when mesh.conf and the key are fixed.
	UntilMajority bool `json:"until_majority,omitempty"`
	// Unchanged is set if the node was in the requested mode already.
	Unchanged bool `json:"unchanged,omitempty"`
	// Held and NotHeld are the instances that this node holds now, and the others.
	Held     []string `json:"held,omitempty"`
	NotHeld  []string `json:"not_held,omitempty"`
	Warnings []string `json:"warnings,omitempty"`
}

// ErrUnconfirmed is returned by BeginStandalone if only the operator's confirmation is missing.
var ErrUnconfirmed = errors.New("the risk of two holders has not been confirmed")

// Standalone lets a node whose mesh.conf or key is unusable hold addresses without leases.
func (c *Client) Standalone(ctx context.Context) error {
	return c.send(ctx, http.MethodPost, standalonePath, nil, nil)
}

// BeginStandalone lets a node without a majority hold addresses without leases. Unless its mesh.conf or key
// is unusable, that must be confirmed, and needs force while another host answers for an address.
func (c *Client) BeginStandalone(ctx context.Context, confirmed, force bool) (StandaloneState, error) {
	query := url.Values{}
	if confirmed {
		query.Set("confirmed", "true")
	}
	out, err := call[StandaloneState](ctx, c, http.MethodPost, standalonePath, forced(query, force), nil)
	if refused, ok := errors.AsType[refusedError](err); ok && refused.status == http.StatusPreconditionRequired {
		return out, ErrUnconfirmed
	}
	return out, err
}

// EndStandalone makes the fencing policy apply to the node again.
func (c *Client) EndStandalone(ctx context.Context) (StandaloneState, error) {
	return call[StandaloneState](ctx, c, http.MethodDelete, standalonePath, nil, nil)
}

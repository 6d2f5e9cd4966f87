package client

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"time"
)

// ErrNoRestart means that the daemon runs a build that lacks Restart.
var ErrNoRestart = errors.New("the running daemon is of a release that cannot restart in place")

// Restart describes a restart that has begun.
type Restart struct {
	Program  string `json:"program"` // the path of the new binary
	From     string `json:"from"`    // the old version
	To       string `json:"to"`      // the new version
	Seamless bool   `json:"seamless"`
	// Reason says why the restart is not seamless. The daemon then stops and starts, and the
	// addresses move.
	Reason string `json:"reason,omitempty"`
}

// RestartState says whether a restart is over.
type RestartState struct {
	Pending bool   `json:"pending"`
	Version string `json:"version"`           // of the process that replies
	Problem string `json:"problem,omitempty"` // of the last restart
}

// Restart makes the daemon replace its processes with the installed binary. It returns when that
// begins. wait limits the wait for notify scripts and pushes; 0 selects the daemon's default.
func (c *Client) Restart(ctx context.Context, wait time.Duration) (Restart, error) {
	query := url.Values{}
	if wait > 0 {
		query.Set("wait", wait.String())
	}
	return withoutRoute(call[Restart](ctx, c, http.MethodPost, "/v1/restart", query, nil))
}

// RestartState returns the progress of the last Restart.
func (c *Client) RestartState(ctx context.Context) (RestartState, error) {
	return withoutRoute(get[RestartState](ctx, c, "/v1/restart", nil))
}

func withoutRoute[T any](result T, err error) (T, error) {
	if refusal, ok := errors.AsType[refusedError](err); ok && refusal.status == http.StatusNotFound {
		return result, ErrNoRestart
	}
	return result, err
}

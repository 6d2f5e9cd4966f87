package main

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/keepmesh/keepmesh/daemon/client"
)

const (
	// queryTimeout ends any query, even one that waits for a leader or reads a large log.
	queryTimeout = 15 * time.Second
	// longChangeTimeout ends a change that has no limit of its own. A push may probe for ten minutes.
	longChangeTimeout = 20 * time.Minute
)

// commandTimeouts has the *client.Timeouts that the clients of each command share.
var commandTimeouts sync.Map

func timeoutsOf(cmd *cobra.Command) *client.Timeouts {
	t, _ := commandTimeouts.LoadOrStore(cmd, &client.Timeouts{Query: queryTimeout, Change: longChangeTimeout})
	return t.(*client.Timeouts)
}

// pollTimeout limits one request of a command that polls. The first gets more time, because the command gives
// up if that one times out.
func pollTimeout(isFirst bool) time.Duration {
	if isFirst {
		return queryTimeout
	}
	return requestTimeout
}

// probeDaemon fails if the daemon hangs. It precedes a request with a long timeout in a command that only
// reads, or that goes on to wait. That request reports any other error.
func probeDaemon(cmd *cobra.Command) error {
	if _, err := daemon(cmd).Node(cmd.Context()); errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	return nil
}

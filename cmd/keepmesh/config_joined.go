package main

import (
	"context"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/status"
)

// activeVersionTime is how long a new member may take to run the cluster's version.
const activeVersionTime = 10 * time.Second

// statusWithActiveVersion returns the status of a new member once it runs the cluster's version, so that it has
// the notes about that version. It returns joined if the daemon no longer replies.
func statusWithActiveVersion(ctx context.Context, c *client.Client, joined *status.Status) status.Status {
	s, _ := awaitStatus(ctx, c, activeVersionTime, func(s *status.Status) bool {
		if slices.ContainsFunc(s.Members, func(m status.Member) bool { return m.ConfigVersion > s.Config.Version }) {
			return false
		}
		now, err := c.Configs(ctx) // the other members may not have reported yet
		return err != nil || s.Config.Version >= now.Kept
	})
	if s.Node == "" {
		return *joined
	}
	return s
}

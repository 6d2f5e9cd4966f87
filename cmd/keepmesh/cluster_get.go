package main

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/status"
)

func getCommand() *cobra.Command {
	var linearizable bool
	cmd := &cobra.Command{
		Use: "get KEY", Short: "Read a replicated value through the leader", Args: cobra.ExactArgs(1),
		Long: "The command fails without a leader, because this node's copy may be outdated. The survivor of a\n" +
			"pair returns its copy, unless you give --linearizable.",
		Example: "  keepmesh cluster get note/rack-4\n  keepmesh cluster get --linearizable=false note/rack-4",
		RunE: func(cmd *cobra.Command, args []string) error {
			var v client.Value
			var err error
			if cmd.Flags().Changed("linearizable") {
				v, err = daemon(cmd).Get(cmd.Context(), args[0], linearizable)
			} else {
				v, err = currentValue(cmd.Context(), daemon(cmd), args[0])
			}
			return answer(cmd, v, err, func(w io.Writer) { fmt.Fprintln(w, v.Value) })
		},
	}
	cmd.Flags().BoolVar(&linearizable, "linearizable", true, "read through the leader; --linearizable=false reads this node's copy")
	cmd.Flags().Bool("json", false, "print value, revision and age as JSON")
	return cmd
}

// currentValue reads through the leader, except on the survivor of a pair. Its peer cannot write without it.
func currentValue(ctx context.Context, c *client.Client, key string) (client.Value, error) {
	if !isSurvivor(ctx, c) {
		v, err := c.Get(ctx, key, true)
		if err == nil || !isSurvivor(ctx, c) { // the peer may have died a moment ago
			return v, err
		}
	}
	return c.Get(ctx, key, false)
}

// isSurvivor reports whether the daemon is one of two voters, and has no leader.
func isSurvivor(ctx context.Context, c *client.Client) bool {
	s, _ := c.Status(ctx) // the read reports a daemon that does not reply
	isVoter := slices.ContainsFunc(s.Members, func(m status.Member) bool { return m.Name == s.Node && config.Role(m.Role) != config.Observer })
	return isVoter && s.Quorum.Voters == 2 && !s.Quorum.Have
}

package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/signal"
	"time"

	"github.com/spf13/cobra"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
)

func lvsCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "lvs", Short: "Show the virtual and real servers with their health checks", Args: cobra.NoArgs,
		Long: "In a cluster, each virtual server is shown as its holder has it, together with the nodes whose\n" +
			"checks disagree.",
		Example: "  keepmesh lvs\n  keepmesh lvs --json | jq '.virtual_servers[].real_servers[] | select(.alive | not)'",
	}
	runDirFlag(cmd)
	isLocal := cmd.Flags().Bool("local", false, "show this node's own table and checks, even if it is a backup")
	cmd.Flags().Bool("json", false, "print as JSON")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		ctx, cancel := context.WithTimeout(cmd.Context(), requestTimeout)
		defer cancel()
		c := daemon(cmd)
		l, err := phrase.Either(*isLocal, c.LocalLVS, c.LVS)(ctx)
		return answer(cmd, l, err, func(w io.Writer) { l.Write(w, time.Now()) })
	}
	cmd.AddCommand(drainCommand(), undrainCommand())
	return cmd
}

func drainCommand() *cobra.Command {
	var virtual string
	var limit time.Duration
	var wait, force bool
	cmd := &cobra.Command{
		Use: "drain REAL", Short: "Stop new connections to a real server by setting its weight to 0", Args: cobra.ExactArgs(1), ValidArgsFunction: completeRealServers,
		Long: "REAL is ADDRESS:PORT, or an address for all its ports. Established connections continue.\n" +
			"In a cluster the drain applies to every node. It survives reloads and restarts, and also covers\n" +
			"virtual servers that a reload adds. Draining the last healthy server needs --force, or a\n" +
			"confirmation at a terminal.\n" +
			"--wait counts the holder's open TCP connections and UDP flows, on whichever node it runs.",
		Example: "  keepmesh lvs drain 10.0.0.2\n  keepmesh lvs drain 10.0.0.2:80 --for 10m --wait\n  keepmesh lvs drain '[2001:db8::2]:443' --vs 10.0.0.1:443",
		RunE: func(cmd *cobra.Command, args []string) error {
			c := daemon(cmd)
			if wait {
				if err := probeDaemon(cmd); err != nil {
					return err
				}
			}
			warning, err := confirmDrain(cmd, args[0], virtual, force)
			if err != nil {
				return err
			}
			ctx, stop := signal.NotifyContext(cmd.Context(), os.Interrupt)
			defer stop()
			ordering, cancel := context.WithTimeout(ctx, orderTimeout)
			defer cancel()
			d, err := phrase.Either(force || warning != "", c.ForceDrain, c.Drain)(ordering, args[0], virtual, limit)
			reply := struct {
				*client.Drained
				Warning string `json:"warning,omitempty"`
			}{&d, warning}
			if err != nil || !wait {
				return answer(cmd, reply, err, func(w io.Writer) { printDrained(w, &d, "drains") })
			}
			progress := phrase.Either(inJSON(cmd), cmd.ErrOrStderr(), cmd.OutOrStdout())
			printDrained(progress, &d, "drains")
			err = awaitDrained(ctx, progress, c, &d)
			return answer(cmd, reply, err, func(io.Writer) {})
		},
	}
	cmd.Flags().StringVar(&virtual, "vs", "", "only in this virtual server (an address, ADDRESS:PORT, a group or 'fwmark N')")
	cmd.Flags().DurationVar(&limit, "for", 0, "restore the weight after this time (default: when undrained)")
	cmd.Flags().BoolVar(&wait, "wait", false, "wait until no connection is left in the cluster")
	cmd.Flags().BoolVar(&force, "force", false, "drain it even if it is the last healthy server")
	cmd.Flags().Bool("json", false, "print as JSON")
	return cmd
}

// confirmDrain warns, or asks, before the drain of a last healthy server, and returns the warning that
// the user has accepted. The daemon refuses that drain to a script without --force.
func confirmDrain(cmd *cobra.Command, real, virtual string, force bool) (warning string, err error) {
	if !force && !onTerminal(cmd) {
		return "", nil
	}
	ctx, cancel := context.WithTimeout(cmd.Context(), requestTimeout)
	defer cancel()
	l, err := daemon(cmd).LVS(ctx)
	if err != nil {
		return "", err
	}
	warning = l.DrainWarning(real, virtual)
	return warning, guard(cmd, warning, "Drain it anyway?", force)
}

func undrainCommand() *cobra.Command {
	var virtual string
	var wait bool
	cmd := &cobra.Command{
		Use: "undrain REAL", Short: "Restore the weight of a drained real server", Args: cobra.ExactArgs(1), ValidArgsFunction: completeRealServers,
		Long: "A server that is down gets connections only once its checks pass on the holder. --wait returns\n" +
			"then, also if the server is no longer drained. It skips virtual servers in which the server has\n" +
			"weight 0, and has no time limit of its own.",
		Example: "  keepmesh lvs undrain 10.0.0.2\n  timeout 5m keepmesh lvs undrain 10.0.0.2 --wait",
		RunE: func(cmd *cobra.Command, args []string) error {
			c := daemon(cmd)
			if wait {
				if err := probeDaemon(cmd); err != nil {
					return err
				}
			}
			ctx, cancel := context.WithTimeout(cmd.Context(), orderTimeout)
			defer cancel()
			d, err := c.Undrain(ctx, args[0], virtual)
			if !wait {
				return answer(cmd, d, err, func(w io.Writer) { printDrained(w, &d, "is no longer drained") })
			}
			if len(d.Servers) == 0 { // the drain may have expired, or an earlier run may have ended it
				d.Servers, err = undrainedServers(ctx, c, args[0], virtual, err)
			}
			if err != nil {
				return answer(cmd, d, err, nil)
			}
			progress := phrase.Either(inJSON(cmd), cmd.ErrOrStderr(), cmd.OutOrStdout())
			printDrained(progress, &d, "is no longer drained")
			waiting, stop := signal.NotifyContext(cmd.Context(), os.Interrupt)
			defer stop()
			err = awaitReturn(waiting, progress, c, &d)
			return answer(cmd, d, err, func(io.Writer) {})
		},
	}
	cmd.Flags().StringVar(&virtual, "vs", "", "only in this virtual server, if it was drained with --vs")
	cmd.Flags().BoolVar(&wait, "wait", false, "wait until the server gets connections again")
	cmd.Flags().Bool("json", false, "print as JSON")
	return cmd
}

func printDrained(w io.Writer, d *client.Drained, what string) {
	for _, s := range d.Servers {
		left := ""
		if s.Connections != nil {
			left = ", " + connections(s.Connections)
		}
		if s.Down != "" {
			left = ", but is still down (" + s.Down + ")" + left
		}
		fmt.Fprintf(w, "%s of %s %s%s\n", s.Real, s.Virtual, what, left)
	}
	if len(d.Servers) == 0 {
		fmt.Fprintln(w, "no matching real server")
	}
	if d.Alone != "" {
		fmt.Fprintln(w, "! on this node only: "+d.Alone)
	}
	if len(d.Pending) > 0 {
		fmt.Fprintf(w, "! not applied yet on %s; `keepmesh lvs` shows when it is\n", phrase.Listed(d.Pending))
	}
}

func connections(c *status.Connections) string {
	return fmt.Sprintf("%d active and %d inactive connections", c.Active, c.Inactive)
}

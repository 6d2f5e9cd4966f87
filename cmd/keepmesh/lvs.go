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
	"github.com/keepmesh/keepmesh/daemon/clock"
	"github.com/keepmesh/keepmesh/daemon/status"
)

func lvsCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "lvs", Short: "Show this node's virtual and real servers with their health checks", Args: cobra.NoArgs,
		Example: "  keepmesh lvs\n  keepmesh lvs --json | jq '.virtual_servers[].real_servers[] | select(.alive | not)'",
	}
	runDirFlag(cmd)
	cmd.Flags().Bool("json", false, "print as JSON")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		ctx, cancel := context.WithTimeout(cmd.Context(), requestTimeout)
		defer cancel()
		l, err := daemon(cmd).LVS(ctx)
		return answer(cmd, l, err, func(w io.Writer) { l.Write(w, time.Now()) })
	}
	cmd.AddCommand(drainCommand(), undrainCommand())
	return cmd
}

func drainCommand() *cobra.Command {
	var virtual string
	var limit time.Duration
	var wait bool
	cmd := &cobra.Command{
		Use: "drain REAL", Short: "Stop new connections to a real server by setting its weight to 0", Args: cobra.ExactArgs(1),
		Long: "REAL is ADDRESS:PORT, or an address for all its ports. Established connections continue.\n" +
			"In a mesh the drain applies to every node. It survives reloads and restarts, and also covers\n" +
			"virtual servers that a reload adds.",
		Example: "  keepmesh lvs drain 10.0.0.2\n  keepmesh lvs drain 10.0.0.2:80 --for 10m --wait\n  keepmesh lvs drain '[2001:db8::2]:443' --vs 10.0.0.1:443",
		RunE: func(cmd *cobra.Command, args []string) error {
			c := daemon(cmd)
			ctx, stop := signal.NotifyContext(cmd.Context(), os.Interrupt)
			defer stop()
			d, err := c.Drain(ctx, args[0], virtual, limit)
			if err != nil || !wait {
				return answer(cmd, d, err, func(w io.Writer) { printDrained(w, &d, "drains") })
			}
			printDrained(cmd.OutOrStdout(), &d, "drains")
			return awaitDrained(ctx, cmd.OutOrStdout(), c, &d)
		},
	}
	cmd.Flags().StringVar(&virtual, "vs", "", "only in this virtual server (an address, ADDRESS:PORT, a group or 'fwmark N')")
	cmd.Flags().DurationVar(&limit, "for", 0, "restore the weight after this time (default: when undrained)")
	cmd.Flags().BoolVar(&wait, "wait", false, "wait until no connection is left")
	cmd.Flags().Bool("json", false, "print as JSON")
	return cmd
}

func undrainCommand() *cobra.Command {
	var virtual string
	cmd := &cobra.Command{
		Use: "undrain REAL", Short: "Restore the weight of a drained real server", Args: cobra.ExactArgs(1),
		Example: "  keepmesh lvs undrain 10.0.0.2",
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx, cancel := context.WithTimeout(cmd.Context(), orderTimeout)
			defer cancel()
			d, err := daemon(cmd).Undrain(ctx, args[0], virtual)
			return answer(cmd, d, err, func(w io.Writer) { printDrained(w, &d, "is no longer drained") })
		},
	}
	cmd.Flags().StringVar(&virtual, "vs", "", "only in this virtual server, if it was drained with --vs")
	cmd.Flags().Bool("json", false, "print as JSON")
	return cmd
}

func printDrained(w io.Writer, d *client.Drained, what string) {
	for _, s := range d.Servers {
		left := ""
		if s.Connections != nil {
			left = ", " + connections(s.Connections)
		}
		fmt.Fprintf(w, "%s of %s %s%s\n", s.Real, s.Virtual, what, left)
	}
	if len(d.Servers) == 0 {
		fmt.Fprintln(w, "no matching real server")
	}
	if d.Alone != "" {
		fmt.Fprintln(w, "! on this node only: "+d.Alone)
	}
}

func connections(c *status.Connections) string {
	return fmt.Sprintf("%d active and %d inactive connections", c.Active, c.Inactive)
}

// drainPoll is how often the remaining connections are counted.
const drainPoll = time.Second

// awaitDrained waits until the kernel counts no active connection to any of the servers.
func awaitDrained(ctx context.Context, w io.Writer, c *client.Client, d *client.Drained) error {
	drained := map[[2]string]bool{}
	for _, s := range d.Servers {
		drained[[2]string{s.Virtual, s.Real}] = true
	}
	last := ""
	for {
		l, err := c.LVS(ctx)
		if err != nil {
			return err
		}
		var sum status.Connections
		for _, v := range l.VirtualServers {
			for _, r := range v.RealServers {
				switch {
				case !drained[[2]string{v.Name, r.Name}]:
				case r.Connections == nil:
					return fmt.Errorf("cannot read the number of remaining connections from the kernel: %s", l.Kernel)
				default:
					sum.Active += r.Connections.Active
					sum.Inactive += r.Connections.Inactive
				}
			}
		}
		if text := connections(&sum); text != last {
			fmt.Fprintln(w, text)
			last = text
		}
		if sum.Active == 0 {
			return nil
		}
		if !clock.Wait(ctx, drainPoll) {
			return ctx.Err()
		}
	}
}

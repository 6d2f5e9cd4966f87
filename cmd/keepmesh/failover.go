package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/status"
)

// orderTimeout is the timeout of a command that waits for other nodes and for a cloud provider, which
// can take a minute and a half.
const orderTimeout = 3 * time.Minute

func failoverCommand() *cobra.Command {
	var want client.Failover
	var dryRun bool
	cmd := &cobra.Command{
		Use: "failover NAME|ADDRESS|GROUP", Short: "Move an instance, an address or a sync group to another node", Args: cobra.ExactArgs(1),
		Long: "The new holder keeps it for an hour, or for --hold. After that the configured priorities apply\n" +
			"again; with nopreempt it stays. If the new holder fails, another node takes over as usual.\n" +
			"No quorum is needed. The command warns first if a router outside the cluster may take it back.\n" +
			"If a verified address is silent at the new holder, the command moves it back and fails.",
		Example: "  keepmesh failover VI_web\n  keepmesh failover 10.0.0.100 --to lb2 --hold 2h",
	}
	runDirFlag(cmd)
	f := cmd.Flags()
	f.StringVar(&want.To, "to", "", "the target node (default: the next in line)")
	f.DurationVar(&want.Hold, "hold", time.Hour, "how long it stays there regardless of priorities")
	f.BoolVar(&want.Force, "force", false, "move it even if a failing check has lowered the target's priority, the target lacks an address or is silent on the LAN, or the cloud provider fails")
	f.BoolVar(&dryRun, "dry-run", false, "only show what would move, and which router may take it back")
	f.Bool("json", false, "print the result as JSON")
	cmd.ValidArgsFunction = completeInstances
	_ = cmd.RegisterFlagCompletionFunc("to", completeNodes)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if want.Hold <= 0 {
			return fmt.Errorf("--hold must be positive; with --hold 1s the configured priorities apply again at once")
		}
		ctx, cancel := context.WithTimeout(cmd.Context(), orderTimeout)
		defer cancel()
		c, w := daemon(cmd), cmd.OutOrStdout()
		want.What = args[0]
		plan, err := c.PlanFailover(ctx, want)
		if err != nil {
			return err
		}
		if !inJSON(cmd) {
			for _, n := range plan.Notes {
				fmt.Fprintln(w, "note: "+n)
			}
			printFailoverPlan(w, plan.Moves)
		}
		switch {
		case dryRun && inJSON(cmd):
			return printJSON(w, plan)
		case dryRun:
			return nil
		}
		want.To, want.Plan = plan.Moves[0].To, plan.ID
		var connections map[string]*status.EndConnections
		if len(plan.Notes) > 0 && !inJSON(cmd) { // a plan that ends connections has a note
			connections = connectionsOf(ctx, c, want.What)
		}
		out, err := c.Failover(ctx, want)
		if errors.Is(err, client.ErrNoReply) {
			err = fmt.Errorf("the outcome is unknown; check it with `keepmesh status`. Cause: %w", err)
		}
		return answer(cmd, out, err, func(w io.Writer) {
			if len(out.Moves) > 0 && out.Moves[0].To != want.To {
				fmt.Fprintf(w, "the cloud provider refused the move to %s, so %s took over\n", want.To, out.Moves[0].To)
			}
			printHandedOver(w, out.Done)
			printEndedConnections(ctx, w, c, want.What, out.Moves, connections)
			fmt.Fprintf(w, "kept there until %s; then the configured priorities apply again\n", out.Until.Local().Format("15:04:05"))
		})
	}
	return cmd
}

func orSomebody(name string) string { return cmp.Or(name, "another router") }

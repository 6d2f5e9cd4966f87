package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/util/clock"
	"github.com/keepmesh/keepmesh/internal/util/termtext"
)

func rebalanceCommand() *cobra.Command {
	var dryRun bool
	cmd := &cobra.Command{
		Use: "rebalance", Short: "Even out the pools now, regardless of nopreempt and preempt_delay", Args: cobra.NoArgs,
		Long: "Each node takes its share of every pool (keyword spread) by the fewest moves, one planned handover\n" +
			"at a time. Addresses that `keepmesh failover` keeps on a node stay there. No quorum is needed.\n" +
			"The command returns when the pools are even. It prints the expected loads first; nodes that are\n" +
			"equally full may end up with each other's number.",
		Example: "  keepmesh rebalance --dry-run\n  keepmesh rebalance",
	}
	runDirFlag(cmd)
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "only show how many addresses would move")
	cmd.Flags().Bool("json", false, "print the pools as JSON, with the loads before the moves")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		c := daemon(cmd)
		plan, err := startRebalance(cmd.Context(), c, dryRun)
		if err = answer(cmd, plan, err, func(w io.Writer) { printRebalance(w, plan.Pools) }); err != nil || dryRun || pendingMoves(plan.Pools) == 0 {
			return err
		}
		if err := awaitEven(cmd.Context(), c, cmd.ErrOrStderr(), pendingMoves(plan.Pools)); err != nil {
			return err
		}
		if !inJSON(cmd) {
			fmt.Fprintln(cmd.OutOrStdout(), "All pools are even.")
		}
		return nil
	}
	return cmd
}

func startRebalance(ctx context.Context, c *client.Client, dryRun bool) (client.Rebalanced, error) {
	ctx, cancel := context.WithTimeout(ctx, orderTimeout)
	defer cancel()
	if !dryRun {
		return c.Rebalance(ctx)
	}
	s, err := c.StatusForDecision(ctx)
	if err == nil && len(s.Pools) == 0 {
		err = errors.New("there is no pool; it needs a cluster, and the keyword spread in a vrrp_instance")
	}
	return client.Rebalanced{Pools: s.Pools}, err
}

func printRebalance(w io.Writer, pools []status.Pool) {
	for _, p := range pools {
		switch {
		case p.Moves == 0 && p.Unheld() > 0:
			fmt.Fprintf(w, "%s: %s; no moves, but the reachable nodes hold only %d of %d units; see `keepmesh status`\n", p.Name, p.Loads(), p.Units-p.Unheld(), p.Units)
		case p.Moves == 0:
			fmt.Fprintf(w, "%s: %s; already even\n", p.Name, p.Loads())
		case p.Moves == 1:
			fmt.Fprintf(w, "%s: %s -> %s; 1 move\n", p.Name, p.Loads(), p.Shares())
		default:
			fmt.Fprintf(w, "%s: %s -> %s; %d moves\n", p.Name, p.Loads(), p.Shares(), p.Moves)
		}
	}
}

func pendingMoves(pools []status.Pool) (moves int) {
	for _, p := range pools {
		moves += p.Moves
	}
	return moves
}

// delayedPoolNode returns a node of a pool that is in its startup delay, or nil.
func delayedPoolNode(s *status.Status) *status.Peer {
	for n := range s.Instances {
		i := &s.Instances[n]
		places := i.Places(s)
		for k := range places {
			if p := &places[k]; i.Pool != nil && p.StartupDelayMS > 0 {
				return p
			}
		}
	}
	return nil
}

// awaitEven polls the status for as long as the moves make progress. A unit that is between two
// nodes counts for neither, so the pools must look even twice in a row.
func awaitEven(ctx context.Context, c *client.Client, notes io.Writer, left int) error {
	deadline := time.Now().Add(orderTimeout)
	noted := "" // the last node whose startup delay was named
	for even := 0; even < 2; {
		if !clock.Wait(ctx, 500*time.Millisecond) {
			return ctx.Err()
		}
		s, err := c.StatusForDecision(ctx)
		now := pendingMoves(s.Pools)
		if p := delayedPoolNode(&s); p != nil && now > 0 {
			deadline = time.Now().Add(orderTimeout)
			if p.Node != noted {
				fmt.Fprintf(notes, "waiting, because %s is %s\n", termtext.Line(p.Node), status.InStartupDelay(p.StartupDelayMS))
				noted = p.Node
			}
		}
		switch {
		case err != nil:
			return fmt.Errorf("the moves continue; follow them with `keepmesh status`. Cause: %w", err)
		case now == 0:
			even++
		case now < left:
			even, left, deadline = 0, now, time.Now().Add(orderTimeout)
		case time.Now().After(deadline):
			return fmt.Errorf("%d moves have not happened within %s; see `keepmesh status` and the logs of the nodes that lack their share", now, orderTimeout)
		default:
			even = 0
		}
	}
	return nil
}

package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/failover"
	"github.com/keepmesh/keepmesh/daemon/status"
)

// drillHold keeps an address away from its usual holder until it is moved back.
const drillHold = time.Minute

// resigned is the drill method in which nothing fails.
const resigned = "resign"

func drillCommand() *cobra.Command {
	var way string
	cmd := &cobra.Command{
		Use: "drill NAME", Args: cobra.ExactArgs(1),
		Short: "Run and measure a real failover, then move the address back",
		Long: "Connections to the address are interrupted, as in any failover. --way selects how the holder fails:\n" +
			"\n" +
			"  resign   it hands the address over cleanly\n" +
			"  frozen   its vrrp process is paused until another node has taken over\n" +
			"  killed   its vrrp process is killed, and the daemon restarts it at once\n" +
			"\n" +
			"With frozen and killed, all of the holder's addresses move. The drill is refused if one of them\n" +
			"has no backup. If moving back fails, the configured priorities apply again after a minute.\n" +
			"A drill also shortens the hold of an earlier failover to that minute.",
		Example: "  keepmesh drill VI_web | tee drill.txt\n  keepmesh drill VI_web --way frozen",
	}
	runDirFlag(cmd)
	cmd.Flags().StringVar(&way, "way", resigned, "how the holder fails: resign, frozen or killed")
	cmd.Flags().Bool("json", false, "print as JSON")
	cmd.ValidArgsFunction = completeInstances
	_ = cmd.RegisterFlagCompletionFunc("way", cobra.FixedCompletions([]string{resigned, client.Frozen, client.Killed}, cobra.ShellCompDirectiveNoFileComp))
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		ctx, cancel := context.WithTimeout(cmd.Context(), 2*orderTimeout)
		defer cancel()
		c := daemon(cmd)
		if !inJSON(cmd) {
			printDrillNotes(ctx, cmd.OutOrStdout(), c, args[0])
		}
		defer onInterrupt(cmd, "the current step of the drill finishes by itself, but the address may stay on the other node. "+
			"`keepmesh status` shows the holder, and `keepmesh failover "+args[0]+"` moves it")()
		if way == resigned {
			return drillByResignation(ctx, cmd, c, args[0])
		}
		out, err := c.Drill(ctx, client.Drill{What: args[0], Way: way})
		if err != nil {
			return err
		}
		if out.Back == nil && out.To != out.From {
			back, err := moveBack(ctx, c, args[0], out.From)
			if err != nil {
				return fmt.Errorf("%s has taken over from %s; %w", out.To, out.From, moveBackError(args[0], out.From, err))
			}
			out.Back = &back.Done[0]
		}
		return answer(cmd, out, nil, func(w io.Writer) { printDrilled(w, &out) })
	}
	return cmd
}

// printDrillNotes announces what a drill of an instance, address or sync group does to its clients.
func printDrillNotes(ctx context.Context, w io.Writer, c *client.Client, what string) {
	s, _ := c.Status(ctx) // the drill reports a daemon that does not reply
	plan, err := failover.New(&s, what, "", false)
	if err != nil {
		return // the drill is refused too
	}
	for _, i := range failover.Instances(&s, what) {
		for _, note := range []string{i.DroppedTrafficNote(plan.Moves[0].To), i.ConnectionsNote()} {
			if note != "" {
				fmt.Fprintln(w, "note: "+note)
			}
		}
	}
}

func drillByResignation(ctx context.Context, cmd *cobra.Command, c *client.Client, what string) error {
	away, err := c.Failover(ctx, client.Failover{What: what, Hold: drillHold})
	if err != nil {
		return err
	}
	done := away.Done
	if !away.Moves[0].Foreign {
		back, err := moveBack(ctx, c, what, away.Moves[0].From)
		if err != nil {
			printHandedOver(cmd.OutOrStdout(), done)
			return moveBackError(what, away.Moves[0].From, err)
		}
		done = append(done, back.Done...)
	}
	return answer(cmd, done, nil, func(w io.Writer) {
		printHandedOver(w, done)
		if away.Moves[0].Foreign {
			fmt.Fprintf(w, "%s is not a member of the cluster and takes the address back by itself\n", away.Moves[0].From)
		}
	})
}

// moveBack returns an address to its first holder, even if that has a lowered priority.
func moveBack(ctx context.Context, c *client.Client, what, to string) (client.Moved, error) {
	s, err := c.Status(ctx)
	force := err != nil || mayForceBack(&s, what, to)
	return c.Failover(ctx, client.Failover{What: what, To: to, Hold: drillHold, Force: force})
}

// mayForceBack reports whether a drill forces its second move. Force also overrides a cloud provider
// that fails, so in a cloud it is used only for another obstacle.
func mayForceBack(s *status.Status, what, to string) bool {
	inCloud := false
	for _, i := range s.Instances {
		inCloud = inCloud || i.Cloud != nil
		if slices.ContainsFunc(i.Places(s), func(p status.Peer) bool { return p.Node == to && p.Unfit != "" }) {
			return false
		}
	}
	_, refusal := failover.New(s, what, to, false)
	return !inCloud || refusal != nil
}

// moveBackError adds the command that moves the address back, since with nopreempt it stays.
func moveBackError(what, to string, err error) error {
	return fmt.Errorf("moving the address back: %w; retry with `keepmesh failover %s --to %s`", err, what, to)
}

func printDrilled(w io.Writer, d *client.Drilled) {
	const clock = "15:04:05.000"
	fmt.Fprintf(w, "%s: the vrrp process of %s was %s at %s\n", d.Instance, d.From, d.Way, d.Failed.Local().Format(clock))
	if len(d.Also) > 0 {
		fmt.Fprintf(w, "%s moved with it\n", strings.Join(d.Also, ", "))
	}
	again := ""
	if d.To == d.From {
		again = ", restarted,"
	}
	fmt.Fprintf(w, "%s answered last at %s, %s%s had the address at %s (no holder for %d ms)\n",
		d.From, d.Released.Local().Format(clock), d.To, again, d.Reached.Local().Format(clock), max(d.Reached.Sub(d.Released), 0).Milliseconds())
	fmt.Fprintf(w, "taken over after %d ms; ", d.Reached.Sub(d.Failed).Milliseconds())
	if d.Within > 0 && d.Within < d.Earliest || d.Within > d.Latest+time.Millisecond {
		fmt.Fprintf(w, "predicted failover time: %d ms\n", d.Within.Milliseconds())
	} else {
		fmt.Fprintf(w, "VRRP timers: %d to %d ms\n", d.Earliest.Milliseconds(), d.Latest.Milliseconds())
	}
	fmt.Fprintf(w, "the address was probed once a second, so %s may have answered for up to a second longer\n", d.From)
	if d.Back != nil {
		printHandedOver(w, []client.HandedOver{*d.Back})
	}
}

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/keepmesh/keepmesh/daemon/clock"
	"github.com/keepmesh/keepmesh/lab"
	"github.com/keepmesh/keepmesh/lab/script"
)

// exitInterrupted is the exit code that a shell reports after SIGINT.
const exitInterrupted = 128 + int(syscall.SIGINT)

// demoBusy is the result if the measurement itself was delayed.
const demoBusy = "this machine was too busy for reliable measurements; run it again"

type demoOptions struct {
	quick   bool
	compare bool
	plain   bool
}

func demoCommand() *cobra.Command {
	var opt demoOptions
	cmd := &cobra.Command{
		Use: "demo", Short: "Watch a failover, a seed list, a push and a partition on this machine", Args: cobra.NoArgs,
		Long: "The holder of a pair loses power. Then three nodes without multicast join by a seed list, take\n" +
			"a push, roll back a bad one, and lose contact with their holder. A client probes the address\n" +
			"every millisecond. The demo takes about a minute.\n" +
			"\n" +
			"Needs the programs nft and ip. Without root it runs in a user namespace, where a failover takes\n" +
			"about 3 s. Nothing outside its network namespaces is changed, and nothing is left behind.\n" +
			"\nExit codes: 0 every result was as expected, 1 one was not, 130 interrupted.",
		Example: "  sudo keepmesh demo\n  keepmesh demo --compare=false --plain",
		RunE: func(cmd *cobra.Command, _ []string) error {
			lab.Main() // each host of the lab re-executes this command
			if lab.Privileged() {
				return runDemo(cmd.Context(), unguarded(cmd.OutOrStdout()), opt)
			}
			code, err := lab.ReexecRootless()
			if err != nil {
				return fmt.Errorf("the demo creates network namespaces, which needs root or user namespaces: %w", err)
			}
			if code != 0 {
				return exitError{code: code}
			}
			return nil
		},
	}
	cmd.Flags().BoolVar(&opt.quick, "quick", false, "shorter scenes")
	cmd.Flags().BoolVar(&opt.compare, "compare", true, "if keepalived is installed, also run it through the power loss and the partition")
	cmd.Flags().BoolVar(&opt.plain, "plain", false, "print one line per change instead of a live view (the default if the output is not a terminal)")
	return cmd
}

// runDemo plays all scenes and returns the error that the program exits with.
func runDemo(ctx context.Context, out io.Writer, opt demoOptions) (err error) {
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	d := &demo{out: out, screen: newScreen(out, opt.plain), timing: slowPace}
	if opt.quick {
		d.timing = quickTiming
	}
	defer func() {
		closed := d.close()
		if ctx.Err() != nil {
			fmt.Fprintln(out, "\nInterrupted.")
			err = exitError{code: exitInterrupted}
		}
		if closed != nil {
			err = errors.Join(err, fmt.Errorf("cleaning up: %w", closed))
		} else {
			fmt.Fprintln(out, "Cleaned up: all namespaces are removed.")
		}
	}()
	d.screen.say("A few nodes and a client run in network namespaces on this machine.")
	d.screen.say("Press Ctrl-C to stop and clean up.")
	fmt.Fprintln(out)
	if lab.Rootless() {
		d.screen.say(needsRoot())
		fmt.Fprintln(out)
	}
	err = script.Attempt(func() {
		d.build(ctx, opt.compare)
		for _, scene := range []func(context.Context){d.powerLoss, d.seedList, d.push, d.partition} {
			scene(ctx)
			fmt.Fprintln(out)
			script.Check(dwell(ctx, d.timing.reading))
		}
	})
	switch {
	case err != nil:
		return err
	case d.broken > 0:
		return exitError{code: 1, text: fmt.Sprintf("%d results were not as expected; see the lines marked !", d.broken)}
	case d.unproven > 0:
		return exitError{code: 1, text: demoBusy}
	}
	return nil
}

// needsRoot tells an ordinary user what the demo lacks, and how to see it.
func needsRoot() string {
	program, err := os.Executable()
	if err != nil {
		program = "keepmesh"
	}
	return "Without root, a failover takes about 3 s instead of 0.3 s, because the nodes get no real-time scheduling. " +
		"To see the quick failover, run:\n   sudo " + program + " demo"
}

// timing sets how long each part of a scene lasts.
type timing struct {
	before  time.Duration // normal operation before a fault
	after   time.Duration // the new state after it
	reading time.Duration // the pause after a scene
	blocked time.Duration // how long the holder is cut off
}

var (
	slowPace = timing{before: 1500 * time.Millisecond, after: 1500 * time.Millisecond, reading: 3 * time.Second, blocked: 10 * time.Second}
	// A backup's down timer must expire well within the partition.
	quickTiming = timing{before: 300 * time.Millisecond, after: 300 * time.Millisecond, blocked: 6 * time.Second}
)

// dwell pauses so that the viewer can follow.
func dwell(ctx context.Context, d time.Duration) error {
	clock.Wait(ctx, d)
	return ctx.Err()
}

// Package demo runs a cluster in network namespaces on this machine, either as a series of scenes or
// as a playground with a prompt.
package demo

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/keepmesh/keepmesh/internal/util/clock"
	"github.com/keepmesh/keepmesh/lab"
	"github.com/keepmesh/keepmesh/lab/script"
)

// exitInterrupted is the exit code that a shell reports after SIGINT.
const exitInterrupted = 128 + int(syscall.SIGINT)

// Options are the choices of the command line.
type Options struct {
	Quick   bool // shorter scenes
	Compare bool // keepalived runs through the scenes too, if it is installed
	Plain   bool // no live view
	Stay    bool // the playground instead of the scenes
	// Permit returns an error for a keepmesh command that must not run in the playground.
	Permit func(args []string) error
}

// Run runs the demo, if necessary in a user namespace. Without an error, the program must exit with
// the returned code.
func Run(ctx context.Context, out io.Writer, opt Options) (exitCode int, err error) {
	lab.Main() // each host of the lab re-executes this command
	var page *os.File
	if opt.Stay {
		if page, err = pageSocket(); err != nil {
			return 0, fmt.Errorf("cannot listen on 127.0.0.1 for the status page: %w", err)
		}
		defer page.Close()
	}
	if !lab.Privileged() {
		if exitCode, err = lab.ReexecRootlessWith(page); err != nil {
			return 0, opt.cannotRun(err)
		}
		return exitCode, nil
	}
	d := &demo{out: out, screen: newScreen(out, opt.Plain), timing: slowPace}
	if opt.Quick {
		d.timing = quickTiming
	}
	ctx, stop := d.watchSignals(ctx)
	defer stop()
	if err := lab.Nftables.Probe(); err != nil {
		return 0, opt.cannotRun(err)
	}
	err = script.Attempt(func() {
		d.begin(opt)
		if opt.Stay {
			d.stay(ctx, page, opt.Permit)
		} else {
			d.play(ctx, opt.Compare)
		}
	})
	closed := d.close()
	if ctx.Err() != nil {
		fmt.Fprintln(out, "\nInterrupted.")
		exitCode, err = exitInterrupted, nil
	}
	if closed != nil {
		return 0, errors.Join(err, fmt.Errorf("cleaning up: %w", closed))
	}
	fmt.Fprintln(out, "Cleaned up: all namespaces are removed.")
	return exitCode, err
}

// watchSignals returns a context that a signal ends. As in a shell, Ctrl-C ends only the foreground
// command if there is one.
func (d *demo) watchSignals(ctx context.Context) (context.Context, context.CancelFunc) {
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE) // a closed output must not prevent the cleanup
	ctx, cancel := context.WithCancel(ctx)
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	go func() {
		for s := range signals {
			if group := int(d.foreground.Load()); s == os.Interrupt && group != 0 {
				_ = syscall.Kill(-group, syscall.SIGINT) // it may have exited
			} else {
				cancel()
			}
		}
	}()
	return ctx, cancel
}

// play plays all scenes, and aborts at the end if a result was not as expected.
func (d *demo) play(ctx context.Context, compare bool) {
	d.build(ctx, compare)
	for _, scene := range []func(context.Context){d.powerLoss, d.seedList, d.push, d.partition} {
		scene(ctx)
		fmt.Fprintln(d.out)
		script.Check(dwell(ctx, d.timing.reading))
	}
	if d.broken > 0 {
		script.Check(fmt.Errorf("%d results were not as expected; see the lines marked with !, above", d.broken))
	}
	if d.unproven > 0 {
		script.Check(errors.New("this machine was too busy for reliable measurements; run it again"))
	}
	d.screen.say("To try it yourself, run `make playground` or `keepmesh demo --stay`.")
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

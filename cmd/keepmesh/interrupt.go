package main

import (
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"
)

const pushContinues = "a push that has started continues in the cluster. Follow it with `keepmesh config pending`, or stop it with `keepmesh config abort`"

// onInterrupt prints what continues in the daemon if a signal ends the command before stop is called. The
// command still dies of the signal, so that a calling shell stops too.
func onInterrupt(cmd *cobra.Command, consequence string) (stop func()) {
	signals := make(chan os.Signal, 1)
	for _, s := range []os.Signal{syscall.SIGINT, syscall.SIGTERM} {
		if !signal.Ignored(s) {
			signal.Notify(signals, s)
		}
	}
	go func() {
		if s, received := (<-signals).(syscall.Signal); received {
			fmt.Fprintln(cmd.ErrOrStderr(), "keepmesh: interrupted; "+consequence)
			signal.Reset(s)
			_ = syscall.Kill(os.Getpid(), s) // a process may always signal itself
		}
	}()
	return func() {
		signal.Stop(signals)
		close(signals)
	}
}

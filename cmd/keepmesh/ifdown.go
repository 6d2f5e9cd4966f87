package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/internal/process/guardian/launch"
	"github.com/keepmesh/keepmesh/internal/service/host"
)

// ifdownTimeout is below the time after which the hook kills the command.
const ifdownTimeout = 1500 * time.Millisecond

// ifdownCommand is what the packages' hooks for ifupdown and NetworkManager run.
func ifdownCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "ifdown INTERFACE", Short: "Hand over the addresses of an interface that is about to go down", Args: cobra.ExactArgs(1), Hidden: true,
		Example: "  keepmesh ifdown eth0",
		RunE: func(cmd *cobra.Command, args []string) error {
			// ifdown also calls its hooks for an alias, for "--all", and for each further address family.
			if !isUp(args[0]) {
				return nil
			}
			usual, _ := cmd.Flags().GetString("run-dir")
			down := client.Ifdown{Interface: args[0], RemovesAddresses: removesAddresses(os.Getenv("METHOD"))}
			return announceIfdown(cmd.Context(), launch.RunDirsIn(usual), down)
		},
	}
	runDirFlag(cmd)
	return cmd
}

// isUp reports whether an interface has exactly this name, and is administratively up.
func isUp(name string) bool {
	dev, err := net.InterfaceByName(name)
	return err == nil && dev.Flags&net.FlagUp != 0
}

// removesAddresses reports whether ifdown removes the addresses of an interface that has this method in
// /etc/network/interfaces. It is empty if no hook has called the command.
func removesAddresses(method string) bool {
	return method != "" && method != "manual" && method != "loopback"
}

// announceIfdown notifies the daemons that run in the directories.
func announceIfdown(ctx context.Context, runDirs []string, down client.Ifdown) error {
	ctx, cancel := context.WithTimeout(ctx, ifdownTimeout)
	defer cancel()
	return errors.Join(host.Parallel(runDirs, func(dir string) error {
		err := client.New(dir).Escaping().BeforeIfdown(ctx, down)
		if err == nil || errors.Is(err, client.ErrNoDaemon) {
			return nil
		}
		return fmt.Errorf("the addresses on %s were not handed over, so a backup waits for its timer: %w", down.Interface, err)
	})...)
}

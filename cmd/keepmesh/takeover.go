package main

import (
	"errors"
	"io"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/keepmesh/keepmesh/cmd/keepmesh/internal/takeover"
)

func takeoverCommand() *cobra.Command {
	var back, anyway, uninstall, upgrade bool
	cmd := &cobra.Command{
		Use: "takeover", Short: "Switch this host's keepalived.service to keepmesh, or back", Args: cobra.NoArgs,
		Long: "Makes keepalived.service run keepmesh, with the same options, overrides and dependencies.\n" +
			"keepmesh.service becomes a second name of that unit. The addresses move as during a restart of\n" +
			"keepalived. A stopped, disabled or masked unit stays so.\n" +
			"\n" +
			"Nothing is changed if the configuration has errors, or if a part of it or of the unit would not\n" +
			"work as before. The switch is refused while keepalived's file differs from a pushed configuration\n" +
			"on this host. A switch is undone if the new daemon does not start, if a check that passed before\n" +
			"fails, or if an instance is newly in FAULT. Running the command again repairs a partial switch.\n" +
			"\n" +
			"--back writes the active configuration to keepalived's file if necessary, and keeps a copy of the\n" +
			"previous file beside it.",
		Example: "  keepmesh takeover\n  keepmesh takeover --back     # to keepalived",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if os.Geteuid() != 0 {
				return errors.New("run this as root, because it stops one service and starts the other")
			}
			unlock, err := takeover.Lock()
			if err != nil {
				return err
			}
			defer unlock()
			// The switch must complete even if it ends the operator's session at a floating address.
			signal.Ignore(syscall.SIGHUP, syscall.SIGINT, syscall.SIGTERM, syscall.SIGQUIT, syscall.SIGPIPE)
			request := takeoverRequest(cmd, cmd.OutOrStdout())
			request.Anyway = anyway
			switch {
			case uninstall:
				request.Action = takeover.Uninstall
			case upgrade:
				request.Action = takeover.Upgrade
			case back:
				request.Action = takeover.Back
			}
			return takeover.Run(cmd.Context(), request)
		},
	}
	cmd.Flags().BoolVar(&back, "back", false, "switch from keepmesh to keepalived")
	cmd.Flags().BoolVar(&anyway, "anyway", false, "switch even if the behavior would change, or a check fails afterwards")
	cmd.Flags().BoolVar(&uninstall, "uninstall", false, "switch back before the package is removed")
	cmd.Flags().BoolVar(&upgrade, "upgrade", false, "update the files of an earlier switch and the policy-rc.d, without moving an address")
	cmd.Flags().Lookup("uninstall").Hidden = true // both are for the packages' scripts
	cmd.Flags().Lookup("upgrade").Hidden = true
	runDirFlag(cmd)
	return cmd
}

// takeoverRequest returns a request to switch this host to keepmesh.
func takeoverRequest(cmd *cobra.Command, out io.Writer) takeover.Request {
	return takeover.Request{Action: takeover.Forward, Out: out, Daemon: daemon(cmd), ParseOptions: takeoverOptions, Machine: machine}
}

func takeoverOptions(args []string) (*takeover.Options, error) {
	flags, set, err := parseKeepalived(args)
	if err != nil {
		return nil, err
	}
	return &takeover.Options{Node: flags.node, NamesFile: set.Changed("use-file"), Namespace: flags.namespace, Ignored: flags.ignored}, nil
}

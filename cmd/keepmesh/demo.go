package main

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/keepmesh/keepmesh/cmd/keepmesh/internal/demo"
)

func demoCommand() *cobra.Command {
	opt := demo.Options{Permit: permitInPlayground}
	cmd := &cobra.Command{
		Use: "demo", Short: "Watch a failover, a seed list, a push and a partition on this machine", Args: cobra.NoArgs,
		Long: "The holder of a pair loses power. Then three nodes without multicast join by a seed list, take\n" +
			"a push, roll back a bad one, and lose contact with their holder. A client probes the address\n" +
			"every millisecond. The demo takes about a minute.\n" +
			"\n" +
			"With --stay, three nodes keep running, and you inject the faults. The prompt takes cut NODE,\n" +
			"off NODE, fail NODE, repair, help, quit, and [NODE] ARGUMENTS for a keepmesh command.\n" +
			"\n" +
			"Needs the programs nft and ip. Without root it runs in a user namespace, where a failover takes\n" +
			"about 3 s. Nothing outside its network namespaces is changed, and nothing is left behind.\n" +
			"\nExit codes: 0 every result was as expected, 1 one was not, 130 interrupted.",
		Example: "  sudo keepmesh demo\n  sudo keepmesh demo --stay\n  keepmesh demo --compare=false --plain",
		RunE: func(cmd *cobra.Command, _ []string) error {
			_ = os.Unsetenv(urlVariable) // the demo's commands must reach its own nodes
			code, err := demo.Run(cmd.Context(), unguarded(cmd.OutOrStdout()), opt)
			if code != 0 {
				return exitError{code: code}
			}
			return err
		},
	}
	cmd.Flags().BoolVar(&opt.Quick, "quick", false, "shorter scenes")
	cmd.Flags().BoolVar(&opt.Compare, "compare", true, "if keepalived is installed, also run it through the power loss and the partition")
	cmd.Flags().BoolVar(&opt.Plain, "plain", false, "print one line per change instead of a live view (the default if the output is not a terminal)")
	cmd.Flags().BoolVar(&opt.Stay, "stay", false, "start a playground of three nodes with a prompt and a status page, instead of the scenes")
	return cmd
}

// permitInPlayground refuses the commands that manage a host's daemons, and the flags that reach
// beyond a node. Any other error is left to the command itself.
func permitInPlayground(args []string) error {
	root := &cobra.Command{}
	root.AddCommand(takeoverCommand(), runCommand(), purgeCommand(), clusterCommand(), configCommand(), &cobra.Command{Use: "demo"}, &cobra.Command{Use: "keepalived"})
	cmd, rest, _ := root.Find(args)
	_ = cmd.ParseFlags(rest)
	var refused string
	switch {
	case slices.Contains([]string{"takeover", "run", "purge", "demo", "keepalived", "setup-witness"}, cmd.Name()):
		refused = cmd.Name()
	case slices.ContainsFunc(args, func(arg string) bool { return strings.HasPrefix(arg, "--run-dir") }):
		refused = "--run-dir"
	case cmd.Flags().Changed("witness"):
		refused = "--witness"
	case cmd.Flags().Changed("write"):
		refused = "--write"
	default:
		return nil
	}
	return fmt.Errorf("%s is refused, because commands here act only on the playground; run it in a shell instead", refused)
}

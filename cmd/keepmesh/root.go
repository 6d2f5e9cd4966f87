package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/spf13/cobra"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/internal/process/guardian/launch"
)

// commands are the top-level commands, by name.
var commands = map[string]func() *cobra.Command{
	"run": runCommand, "reload": reloadCommand, "restart": restartCommand, "check": checkCommand, "status": statusCommand, "explain": explainCommand,
	"events": eventsCommand, "failover": failoverCommand, "maintenance": maintenanceCommand, "preflight": preflightCommand,
	"rebalance": rebalanceCommand, "drill": drillCommand, "cluster": clusterCommand, "config": configCommand, "lvs": lvsCommand, "purge": purgeCommand,
	"vrids": vridsCommand, "simulate": simulateCommand, "demo": demoCommand, "takeover": takeoverCommand, "man": manCommand,
	"version": versionCommand, "ifdown": ifdownCommand, "moves": movesCommand,
	"keepalived": otherHelp("keepalived [FLAGS]", "Run in place of keepalived, with its own flags and exit codes",
		"  keepmesh keepalived -n -l -D -f /etc/keepalived/keepalived.conf\n  keepmesh keepalived -t"),
	"genhash": otherHelp("genhash -s ADDRESS -p PORT -u PATH [FLAGS]", "Print the digest of a web page, for the digest keyword of HTTP_GET and SSL_GET",
		"  keepmesh genhash -s 10.0.0.21 -p 80 -u /health\n  keepmesh genhash -S -s 10.0.0.21 -p 443 -u / -V www.example.org"),
}

// groups orders the commands in --help, starting with those needed during an incident.
var groups = []struct {
	title string
	names []string
}{
	{"Inspect the cluster:", []string{"status", "explain", "moves", "events", "lvs", "vrids"}},
	{"Move addresses and test failovers:", []string{"failover", "maintenance", "rebalance", "drill", "simulate"}},
	{"Set up and configure:", []string{"check", "takeover", "preflight", "cluster", "config", "reload"}},
	{"Run the daemon:", []string{"run", "restart", "keepalived", "purge"}},
}

// rootFor builds the command tree for these arguments. If they name a command, only that one is
// built, because building all would add a tenth to the daemon's startup time.
func rootFor(args []string) *cobra.Command {
	if len(args) > 0 && args[0] != "man" && commands[args[0]] != nil {
		return rootWith(commands[args[0]])
	}
	return rootCommand()
}

func rootCommand() *cobra.Command { return rootWith(slices.Collect(maps.Values(commands))...) }

func rootWith(parts ...func() *cobra.Command) *cobra.Command {
	root := &cobra.Command{
		Use: "keepmesh", Short: "High availability for floating addresses: keepalived-compatible VRRP and load balancing, with a cluster",
		Long: "Start with `keepmesh cluster invite` to form a cluster, or with `keepmesh takeover` on a host that runs\n" +
			"keepalived. The manual is in /usr/share/doc/keepmesh.",
		Version:       version,
		SilenceUsage:  true,
		SilenceErrors: true,

		PersistentPreRunE: func(cmd *cobra.Command, args []string) error {
			if err := selectRemote(cmd, args); err != nil {
				return err
			}
			return protectSecrets(cmd, args)
		},
	}
	for _, part := range parts {
		root.AddCommand(part())
	}
	for _, g := range groups {
		root.AddGroup(&cobra.Group{ID: g.title, Title: g.title})
		for _, c := range root.Commands() {
			if slices.Contains(g.names, c.Name()) {
				c.GroupID = g.title
			}
		}
	}
	addRemoteFlags(root)
	answerMisuse(root)
	root.SetHelpFunc(printHelp)
	usePlainSwitches(root)
	return root
}

// printHelp prints a command's summary before its long description; cobra's default omits the
// summary. A help template would link text/template, whose reflection keeps the linker from removing
// unused methods.
func printHelp(cmd *cobra.Command, _ []string) {
	w := cmd.OutOrStdout()
	if cmd.Short != "" {
		fmt.Fprintf(w, "%s.\n\n", cmd.Short)
	}
	if cmd.Long != "" {
		fmt.Fprintf(w, "%s\n\n", cmd.Long)
	}
	fmt.Fprint(w, cmd.UsageString())
}

// otherHelp returns a command that only documents one of the emulated programs; dispatch runs it.
func otherHelp(use, short, example string) func() *cobra.Command {
	return func() *cobra.Command {
		return &cobra.Command{
			Use: use, Short: short, Example: example, DisableFlagParsing: true,
			RunE: func(cmd *cobra.Command, args []string) error { return exitError{code: others[cmd.Name()](args)} },
		}
	}
}

const runDirUsage = "run directory of the daemon to contact"

// runDirFlag adds the flag that every command needs to reach the daemon.
func runDirFlag(cmd *cobra.Command) {
	cmd.PersistentFlags().String("run-dir", launch.DefaultRunDir(), runDirUsage)
}

func runDir(cmd *cobra.Command) string {
	dir, _ := cmd.Flags().GetString("run-dir")
	if dir != "" && !cmd.Flags().Changed("run-dir") {
		return launch.MainRunDir(dir) // another daemon may have started before the main one
	}
	return dir
}

// daemon returns the client for a command. Its replies are escaped for printing, except with --json.
func daemon(cmd *cobra.Command) *client.Client {
	if inJSON(cmd) {
		return newClient(cmd)
	}
	return newClient(cmd).Escaping()
}

func inJSON(cmd *cobra.Command) bool {
	yes, _ := cmd.Flags().GetBool("json") // not every command has it
	return yes
}

func printJSON(w io.Writer, v any) error {
	enc := json.NewEncoder(w)
	enc.SetIndent("", "  ")
	return enc.Encode(v)
}

// answer prints the daemon's reply as JSON or as text, or returns err.
func answer(cmd *cobra.Command, v any, err error, forPeople func(w io.Writer)) error {
	switch {
	case err != nil:
		return err
	case inJSON(cmd):
		return printJSON(cmd.OutOrStdout(), v)
	}
	var text bytes.Buffer
	forPeople(&text)
	_, err = text.WriteTo(cmd.OutOrStdout())
	return err
}

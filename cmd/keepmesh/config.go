package main

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/keepmesh/keepmesh/cmd/keepmesh/internal/takeover"
	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/push/effects"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/internal/util/termtext"
)

func configCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "config", Short: "Push, edit and roll back the cluster's configuration; show, format or compare files"}
	cmd.AddCommand(keywordsCommand(), formatCommand(), showCommand(), diffCommand(),
		planCommand(), pushCommand(), pendingCommand(), editCommand(), historyCommand(), rollbackCommand(), detachCommand(), releaseCommand(),
		orderCommand("confirm", "Confirm a version that was pushed with --confirm, so that it is not rolled back", "confirmed"),
		orderCommand("abort", "Abort the running push and roll back all nodes", "rolling back all nodes; `keepmesh config history` shows the result"))
	return cmd
}

func keywordsCommand() *cobra.Command {
	var markdown bool
	var manual string
	cmd := &cobra.Command{
		Use: "keywords", Short: "List every keepalived keyword with its support: works, accepted (parsed, no effect) or refused", Args: cobra.NoArgs,
		Example: "  keepmesh config keywords | grep track_\n  keepmesh config keywords --manual mesh.conf | less",
		RunE: func(cmd *cobra.Command, _ []string) error {
			out := cmd.OutOrStdout()
			switch {
			case manual != "" && !slices.Contains(config.Manuals, manual):
				return fmt.Errorf("there is no manual for %q; use --manual %s", manual, strings.Join(config.Manuals, " or "))
			case manual != "":
				return config.WriteManual(out, manual)
			case inJSON(cmd):
				return printJSON(out, config.Keywords())
			case markdown:
				return config.WriteKeywords(out)
			}
			t := tabwriter.NewWriter(out, 0, 8, 2, ' ', 0)
			fmt.Fprintln(t, "SECTION\tKEYWORD\tSTATE\tSINCE\tARGUMENTS")
			for _, k := range config.Keywords() {
				since := k.Since
				if k.Ours {
					since = "keepmesh"
				}
				fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%s\n", k.Section, k.Name, k.Support, since, k.Args)
			}
			return t.Flush()
		},
	}
	cmd.Flags().Bool("json", false, "print as JSON")
	cmd.Flags().BoolVar(&markdown, "markdown", false, "print as Markdown, with a description of each keyword")
	cmd.Flags().StringVar(&manual, "manual", "", "describe keepmesh's own keywords in mesh.conf or keepalived.conf, with values, defaults and examples")
	cmd.MarkFlagsMutuallyExclusive("json", "markdown", "manual")
	return cmd
}

// loadAlone reads a configuration without checking it against this machine. It fails only if
// nothing can be read, and prints the number of errors on standard error.
func loadAlone(cmd *cobra.Command, file, nodeID string) (*config.Config, error) {
	cfg, problems := config.Load(config.File(file), config.Options{NodeID: fileReadAsFor(cmd, file, nodeID)})
	if cfg == nil {
		return nil, exitError{code: 2, text: problems[0].Message}
	}
	problems = slices.DeleteFunc(problems, func(p config.Problem) bool { return p.Severity != config.Error })
	if len(problems) > 0 {
		fmt.Fprintf(cmd.ErrOrStderr(), "%s has %s, and the affected parts are omitted; see keepmesh check %s\n", file, phrase.Plural(len(problems), "error"), file)
	}
	return cfg, nil
}

func showCommand() *cobra.Command {
	var nodeID string
	var effective, secrets bool
	cmd := &cobra.Command{
		Use: "show [FILE|VERSION]", Short: "Print a configuration with its included files, as written or as it takes effect",
		Long: "Each included file is printed after the file that includes it. A plain number selects a pushed\n" +
			"version (write ./12 for a file); its passwords and keys are hidden unless --secrets is given.\n" +
			"Without an argument, the active version is printed, or keepalived.conf if nothing was pushed.\n" +
			"With --url, that needs a pushed version.\n" +
			"\n" +
			"--effective prints a single file with includes, conditions and definitions resolved and with\n" +
			"the defaults filled in. Both daemons can run it: a url check gets a script for keepalived, and\n" +
			"check intervals are rounded up to whole seconds. A subnet after `interface` becomes the name of\n" +
			"this host's interface. What keepalived cannot do is listed on stderr.",
		Example: "  keepmesh config show --effective\n  keepmesh config show --effective --node lb2 keepalived.conf > lb2.conf\n  keepmesh config show 12",
		Args:    cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			what, ownID, err := whatToShow(cmd, args)
			if err != nil {
				return err
			}
			nodeID = cmp.Or(nodeID, ownID)
			cfg, version, err := loadOne(cmd, what, nodeID)
			if err != nil {
				return err
			}
			var text bytes.Buffer
			if effective {
				if err := refuseCRLineEnds(cfg.Bundle); err != nil {
					return err
				}
				nameInterfaces(cmd, cfg, nodeID)
				exported, limits := cfg.ForKeepalived()
				for _, limit := range limits {
					fmt.Fprintln(cmd.ErrOrStderr(), "note: "+limit)
				}
				err = exported.WriteEffectiveFor(&text, takeover.InstalledKeepalived())
			} else {
				err = writeBundle(&text, cfg.Bundle)
			}
			if err != nil {
				return err
			}
			out := text.String()
			if version && !secrets {
				out = effects.Hide(out)
			}
			_, err = io.WriteString(cmd.OutOrStdout(), out)
			return err
		},
	}
	runDirFlag(cmd)
	cmd.Flags().BoolVar(&effective, "effective", false, "resolve includes and conditions, and fill in defaults")
	cmd.Flags().BoolVar(&secrets, "secrets", false, "also print the passwords and keys of a pushed version")
	cmd.Flags().StringVar(&nodeID, "node", "", "node name for @id lines (default: this node)")
	return cmd
}

// whatToShow returns the file or version that config show prints. nodeID is set for a daemon's own file.
func whatToShow(cmd *cobra.Command, args []string) (what, nodeID string, err error) {
	if len(args) > 0 {
		return args[0], "", nil
	}
	if isRemote(cmd) {
		what, err = remoteVersion(cmd)
		return what, "", err
	}
	if n := activeVersionNumber(cmd); n > 0 {
		return strconv.FormatUint(n, 10), "", nil
	}
	s, err := daemon(cmd).Status(cmd.Context())
	if err != nil {
		return config.DefaultFile, "", phrase.Either(isConfigured(config.DefaultFile), nil, err)
	}
	files, _ := newClient(cmd).Files(cmd.Context()) // the files are optional here
	now, _ := daemon(cmd).Configs(cmd.Context())    // a daemon without a cluster has none
	what = cmp.Or(s.Config.File, files.OwnFile, config.DefaultFile)
	if s.Config.Version > 0 { // clustering is off
		what = strconv.FormatUint(s.Config.Version, 10)
	}
	return what, now.IDs[now.Node], nil
}

// refuseCRLineEnds fails for a file whose lines end with a carriage return alone. Both daemons read it as one line.
func refuseCRLineEnds(b config.Bundle) error {
	for _, f := range b.Files {
		text := strings.TrimSpace(f.Text)
		if strings.Contains(text, "\r") && !strings.Contains(text, "\n") {
			return exitError{code: 2, text: termtext.Line(f.Path) + " has CR-only line ends, so it is read as a single line; " +
				"convert each carriage return to a line feed, as with `sed -i 's/\\r/\\n/g' FILE`"}
		}
	}
	return nil
}

// nameInterfaces resolves the subnets of a configuration on this host, unless it is read as another
// member. The choices of a running daemon come first.
func nameInterfaces(cmd *cobra.Command, cfg *config.Config, nodeID string) {
	if !cfg.HasSubnets() {
		return
	}
	s, _ := daemon(cmd).Status(cmd.Context()) // empty without a daemon
	isOtherMember := slices.ContainsFunc(s.Members, func(m status.Member) bool {
		return m.Name != s.Node && (m.Name == nodeID || config.IsShort(nodeID, m.Name))
	})
	if isOtherMember {
		return
	}
	var host config.Options // the interfaces of this host mean nothing for the node at a URL
	if !isRemote(cmd) {
		host = config.Machine()
	}
	cfg.ResolveSubnets(s.Config.Interfaces, host.Addresses)
}

func writeBundle(w io.Writer, b config.Bundle) error {
	for _, f := range b.Files {
		if len(b.Files) > 1 {
			if _, err := fmt.Fprintf(w, "# %s\n", f.Path); err != nil {
				return err
			}
		}
		if _, err := io.WriteString(w, f.Text); err != nil {
			return err
		}
	}
	return nil
}

// nodesWithOtherChanges returns the IDs in the @id lines of a and b for which the difference between
// the two is not the one shown.
func nodesWithOtherChanges(a, b config.Bundle, shown []config.Change) []string {
	load := func(text config.Bundle, id string) *config.Config {
		cfg, _ := config.Load(text, config.Options{NodeID: id}) // keepmesh check reports the problems
		return cmp.Or(cfg, &config.Config{})
	}
	const nobody = "-" // no node has this name, so ForOthers lists all IDs
	ids := slices.Concat(load(a, nobody).ForOthers, load(b, nobody).ForOthers)
	slices.Sort(ids)
	return slices.DeleteFunc(slices.Compact(ids), func(id string) bool {
		return slices.EqualFunc(config.Diff(load(a, id), load(b, id)), shown, func(x, y config.Change) bool { return x.String() == y.String() })
	})
}

func diffCommand() *cobra.Command {
	var nodeID string
	var secrets bool
	cmd := &cobra.Command{
		Use: "diff A B", Short: "Compare two configurations by blocks and keywords, ignoring layout", Args: cobra.ExactArgs(2),
		Long: "A and B are files or, if they are plain numbers, pushed versions (write ./12 for a file).\n" +
			"Both are read as one node reads them. A note names the nodes whose @id lines give another result.\n" +
			"Exit codes: 0 they are equivalent, 1 they differ, 2 one of them cannot be read.",
		Example: "  keepmesh config diff /etc/keepalived/keepalived.conf new.conf\n  keepmesh config diff 12 13",
		RunE: func(cmd *cobra.Command, args []string) error {
			a, versionA, err := loadOne(cmd, args[0], nodeID)
			if err != nil {
				return err
			}
			b, versionB, err := loadOne(cmd, args[1], nodeID)
			if err != nil {
				return err
			}
			changes := append([]config.Change{}, config.Diff(a, b)...) // encode no changes as [], not null
			if nodeID == "" {
				for _, id := range nodesWithOtherChanges(a.Bundle, b.Bundle, changes) {
					fmt.Fprintf(cmd.ErrOrStderr(), "note: the result differs for %s because of @id lines; see it with --node %[1]s\n", id)
				}
			}
			if (versionA || versionB) && !secrets {
				for n := range changes {
					changes[n] = effects.Hidden(changes[n])
				}
			}
			err = answer(cmd, changes, nil, func(w io.Writer) {
				for _, c := range changes {
					fmt.Fprintln(w, c)
				}
			})
			if err == nil && len(changes) > 0 {
				return exitError{code: 1}
			}
			return err
		},
	}
	runDirFlag(cmd)
	cmd.Flags().StringVar(&nodeID, "node", "", "node name for @id lines (default: this node)")
	cmd.Flags().Bool("json", false, "print the changes as JSON")
	cmd.Flags().BoolVar(&secrets, "secrets", false, "also print the passwords and keys of a pushed version")
	return cmd
}

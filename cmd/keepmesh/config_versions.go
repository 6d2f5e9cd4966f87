package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/versions"
	"github.com/keepmesh/keepmesh/internal/push/configstore"
	"github.com/keepmesh/keepmesh/internal/util/termtext"
)

func pendingCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "pending", Short: "Follow the running push from any node", Args: cobra.NoArgs,
		Example: "  keepmesh config pending",
		RunE: func(cmd *cobra.Command, _ []string) error {
			c := daemon(cmd)
			now, err := c.Configs(cmd.Context())
			switch {
			case err != nil:
				return err
			case inJSON(cmd):
				return printJSON(cmd.OutOrStdout(), now)
			case now.Push == nil:
				fmt.Fprintln(cmd.OutOrStdout(), "no push is running")
				return nil
			}
			p := now.Push
			fmt.Fprintf(cmd.OutOrStdout(), "push %s: version %d by %s from %s since %s\n", p.ID, p.Version, p.Who, p.From, p.Since.Local().Format(time.DateTime))
			defer onInterrupt(cmd, pushContinues)()
			_, err = followPush(cmd.Context(), cmd.OutOrStdout(), c, &client.ConfigAnswer{ID: p.ID, Version: p.Version}, undoOf(p.Former))
			return err
		},
	}
	runDirFlag(cmd)
	cmd.Flags().Bool("json", false, "print the current state as JSON")
	return cmd
}

// orderCommand returns a command, such as confirm or abort, that sends one order to the daemon.
func orderCommand(word, short, done string) *cobra.Command {
	cmd := &cobra.Command{
		Use: word, Short: short, Example: "  keepmesh config " + word, Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := daemon(cmd).SayConfig(cmd.Context(), word, url.Values{"who": {userName()}}); err != nil {
				return err
			}
			fmt.Fprintln(cmd.OutOrStdout(), done)
			return nil
		},
	}
	runDirFlag(cmd)
	return cmd
}

func historyCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "history", Short: "List the versions of the cluster's configuration", Args: cobra.NoArgs,
		Example: "  keepmesh config history",
		RunE: func(cmd *cobra.Command, _ []string) error {
			now, err := daemon(cmd).Configs(cmd.Context())
			history := append([]versions.Entry{}, now.History...) // encode no history as [], not null
			return answer(cmd, history, err, func(w io.Writer) { writeHistory(w, history, now.Kept, now.Conflict) })
		},
	}
	runDirFlag(cmd)
	cmd.Flags().Bool("json", false, "print as JSON")
	return cmd
}

func writeHistory(w io.Writer, history []versions.Entry, inForce, conflict uint64) {
	if len(history) == 0 {
		fmt.Fprintln(w, "no version yet, each node runs its own file; `keepmesh config push` creates the first version")
		return
	}
	var table strings.Builder
	t := tabwriter.NewWriter(&table, 0, 8, 2, ' ', 0)
	fmt.Fprintln(t, "VERSION\tWHEN\tWHO\tFROM\tHASH\tOUTCOME\tCOMMENT")
	for _, e := range slices.Backward(history) {
		outcome := string(e.Outcome)
		switch {
		case e.Version == inForce:
			outcome = "active"
		case e.Version == conflict:
			outcome = fmt.Sprintf("conflicts with %d", inForce)
		case e.Outcome == versions.Kept:
			outcome = "replaced"
		}
		fmt.Fprintf(t, "%d\t%s\t%s\t%s\t%s\t%s\t%s\n", e.Version, e.At.Local().Format(time.DateTime), e.Who, e.From, e.Hash, outcome, e.Comment)
	}
	_ = t.Flush()
	// A reason is too long for a column, and a line without cells would end the table's alignment.
	heading, rows, _ := strings.Cut(table.String(), "\n")
	fmt.Fprintln(w, heading)
	for _, e := range slices.Backward(history) {
		var row string
		row, rows, _ = strings.Cut(rows, "\n")
		fmt.Fprintln(w, strings.TrimRight(row, " "))
		if e.Why != "" {
			fmt.Fprintf(w, "         %s: %s\n", e.Outcome, e.Why)
		}
	}
}

func rollbackCommand() *cobra.Command {
	p := pusher{options: versions.Options{Rollback: true}}
	cmd := &cobra.Command{
		Use: "rollback N", Short: "Push an earlier version again", Args: cobra.ExactArgs(1), SuggestFor: []string{"undo", "revert"},
		Example: "  keepmesh config rollback 12\n  keepmesh config rollback --yes --watch 5s 12",
		RunE: func(cmd *cobra.Command, args []string) error {
			n, err := strconv.ParseUint(args[0], 10, 64)
			if err != nil || n == 0 {
				return errors.New("a version is a number from 1; `keepmesh config history` lists them, and `keepmesh config " +
					"release` returns to the nodes' own files")
			}
			c := daemon(cmd)
			now, err := c.Configs(cmd.Context())
			if err != nil {
				return err
			}
			b, err := c.ConfigText(cmd.Context(), n)
			if err != nil {
				return err
			}
			if p.comment == "" {
				p.comment = fmt.Sprintf("back to version %d", n)
			}
			former, _ := now.Entry(n)
			if former.Outcome == versions.Undone {
				fmt.Fprintf(progressOutput(cmd), "note: version %d was itself rolled back: %s\n", n, termtext.Line(former.Why))
			}
			return p.push(cmd, c, &pushInput{text: b, over: now.Kept, sources: former.Sources})
		},
	}
	p.flags(cmd)
	return cmd
}

// loadOne loads a file or, if the argument is a plain number, a pushed version.
func loadOne(cmd *cobra.Command, what, nodeID string) (cfg *config.Config, version bool, err error) {
	n, err := strconv.ParseUint(what, 10, 64)
	if err != nil {
		cfg, err = loadAlone(cmd, what, nodeID)
		return cfg, false, err
	}
	b, ownID, err := versionText(cmd, n)
	if err != nil {
		return nil, true, exitError{code: 2, text: err.Error()}
	}
	cfg, problems := config.Load(b, config.Options{NodeID: cmp.Or(nodeID, ownID)})
	if cfg == nil {
		return nil, true, exitError{code: 2, text: problems[0].String()}
	}
	return cfg, true, nil
}

// versionText returns a pushed version, and the ID with which this node reads it. While clustering is off,
// as on a removed node, only the versions on this node's disk are known.
func versionText(cmd *cobra.Command, n uint64) (text *config.Bundle, nodeID string, err error) {
	c := daemon(cmd)
	now, err := c.Configs(cmd.Context())
	if err == nil {
		text, err = c.ConfigText(cmd.Context(), n)
		if err == nil {
			return text, config.ReadingID(text, now.IDOf(now.Node), "", now.Members...), nil
		}
		// A removal may have ended clustering between the two requests.
		if _, off := c.Configs(cmd.Context()); off == nil {
			return nil, "", err
		}
	}
	if isRemote(cmd) { // the node's data_dir is not this host's
		return nil, "", err
	}
	files, _ := newClient(cmd).Files(cmd.Context()) // the first error says more
	if files.DataDir == "" {
		return nil, "", err
	}
	text, err = configstore.In(files.DataDir).Bundle(n)
	return text, files.NodeID, err
}

// activeVersionNumber returns the active version. It is 0 if no daemon responds or the nodes run their
// own files.
func activeVersionNumber(cmd *cobra.Command) uint64 {
	now, err := daemon(cmd).Configs(cmd.Context())
	if err != nil {
		return 0
	}
	return now.Runs.Version
}

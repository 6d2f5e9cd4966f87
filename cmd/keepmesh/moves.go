package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/internal/util/termtext"
)

func movesCommand() *cobra.Command {
	var since, until sinceFlag
	cmd := &cobra.Command{
		Use: "moves [NAME|ADDRESS]", Args: cobra.MaximumNArgs(1),
		Short: "List each change of holder, with its cause and the time without a holder",
		Long: "Prints one line for each instance and move, oldest first. NAME is a vrrp_instance or a sync group.\n" +
			"VACANT is an upper bound of the time without a holder. It does not include the time that a cloud\n" +
			"provider takes to move an address. A dash stands for nobody, or for a value that is not known.\n" +
			"\n" +
			"Every member keeps a copy of the newest 4 to 8 MiB of this history, so the command needs no quorum.\n" +
			"Without a cluster, a node lists only what it has seen since it booted.\n" +
			"\n" +
			"TIME is written as for `keepmesh events`.",
		Example: "  keepmesh moves --since 12h\n  keepmesh moves 10.0.0.100 --since yesterday --until today\n  keepmesh moves VI_web --json",
	}
	runDirFlag(cmd)
	cmd.Flags().Bool("json", false, "print one JSON object per line")
	cmd.Flags().Var(&since, "since", "only moves since this time (default: all stored moves)")
	cmd.Flags().Var(&until, "until", "only moves up to this time")
	cmd.ValidArgsFunction = completeInstances
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		q := client.MoveQuery{From: since.at, Until: until.at}
		if len(args) > 0 {
			q.What = args[0]
		}
		noteFutureSince(cmd, q.From)
		ctx, cancel := context.WithTimeout(cmd.Context(), movesTimeout)
		defer cancel()
		list, err := daemon(cmd).Moves(ctx, q)
		if err != nil {
			return err
		}
		if !list.LostUntil.IsZero() {
			fmt.Fprintf(cmd.ErrOrStderr(), "note: the history is incomplete until %s, because newer moves have overwritten older ones\n", eventTime(list.LostUntil))
		}
		if !inJSON(cmd) {
			return writeMoves(cmd.OutOrStdout(), list.Moves)
		}
		out := json.NewEncoder(cmd.OutOrStdout())
		for _, m := range list.Moves {
			if err := out.Encode(m); err != nil {
				return err
			}
		}
		return nil
	}
	return cmd
}

// movesTimeout allows for a full history of a thousand instances.
const movesTimeout = time.Minute

func writeMoves(w io.Writer, moves []status.Move) error {
	if len(moves) == 0 {
		_, err := fmt.Fprintln(w, "no moves in that period")
		return err
	}
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "TIME\tINSTANCE\tFROM\tTO\tVACANT\tCAUSE")
	for _, m := range moves {
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\t%s\t%s%s\n", eventTime(m.At), termtext.Line(m.Instance), termtext.Line(cmp.Or(m.From, "-")),
			termtext.Line(cmp.Or(m.To, "-")), vacancyText(m.VacantMaxMS), phrase.Either(m.Planned, "planned: ", ""), termtext.Line(m.Cause))
	}
	return table.Flush()
}

// vacancyText rounds up, so that the figure remains an upper bound.
func vacancyText(ms int64) string {
	if ms == 0 {
		return "-"
	}
	const tenth = 100
	tenths := (ms + tenth - 1) / tenth
	if bound := time.Duration(tenths*tenth) * time.Millisecond; bound >= time.Minute {
		return "<" + (bound + time.Second - 1).Truncate(time.Second).String()
	}
	return fmt.Sprintf("<%d.%ds", tenths/10, tenths%10)
}

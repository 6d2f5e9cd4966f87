package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/util/termtext"
)

// requestTimeout bounds a question to the daemon.
const requestTimeout = 5 * time.Second

func statusCommand() *cobra.Command {
	var check, watch bool
	var wait time.Duration
	cmd := &cobra.Command{
		Use: "status", Short: "Show the holder and the backups of each address, and the health of the cluster", Args: cobra.NoArgs,
		Long: "With --check, the exit code is 0 if the cluster is healthy, 1 for a warning, 2 for a critical\n" +
			"alarm, and 3 if no daemon responds. An outage, two holders and standalone mode are critical.\n" +
			"Without --check it is 0 whenever the daemon responds.\n" +
			"\n" +
			"--wait returns 0 as soon as there is no warning and every voter votes. Until then it prints what\n" +
			"it is waiting for. After a timeout the exit code is that of --check, and at least 1.\n" +
			"It ignores warnings that waiting cannot fix, such as stale seeds, undelivered messages and a\n" +
			"certificate that expires soon.\n" +
			"\n" +
			"--watch redraws the status in a terminal until Ctrl-C. In a pipe it prints the status again whenever\n" +
			"the verdict, a holder or an alarm changes, and with --json as one object per line. It keeps running\n" +
			"while the daemon is down.\n" +
			"\n" +
			"Both fail after 15 s if the daemon is running but does not reply to their first request.",
		Example: "  keepmesh status\n  keepmesh status --json | jq '.instances[].owner'\n  keepmesh status --check\n  keepmesh status --wait 2m\n  keepmesh status --watch",
	}
	runDirFlag(cmd)
	cmd.Flags().Bool("json", false, "print as JSON")
	cmd.Flags().BoolVar(&check, "check", false, "report the cluster's health in the exit code")
	cmd.Flags().DurationVar(&wait, "wait", 0, "wait up to this long until the cluster is healthy and every voter votes")
	cmd.Flags().BoolVar(&watch, "watch", false, "keep showing the status as it changes")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if watch && (check || cmd.Flags().Changed("wait")) {
			return errors.New("--watch cannot be combined with --check or --wait, because it runs until it is interrupted")
		}
		if watch {
			return watchStatus(cmd)
		}
		if cmd.Flags().Changed("wait") {
			return awaitHealthy(cmd, wait, check)
		}
		ctx, cancel := context.WithTimeout(cmd.Context(), requestTimeout)
		defer cancel()
		s, err := readStatus(ctx, daemon(cmd))
		if err != nil && check {
			return checkFailed(cmd, err)
		}
		err = answer(cmd, s, err, statusText(cmd, &s))
		if code := s.Code(); check && code != 0 && err == nil {
			return exitError{code: code}
		}
		return err
	}
	return cmd
}

// checkFailed reports that --check has no status. The reason goes to standard output, because NRPE drops
// standard error. With --json that output stays empty.
func checkFailed(cmd *cobra.Command, err error) error {
	const unknown = 3
	reason := withRemedy(err).Error()
	if inJSON(cmd) {
		return exitError{code: unknown, text: reason}
	}
	fmt.Fprintln(cmd.OutOrStdout(), "Status unknown: "+termtext.Line(reason))
	return exitError{code: unknown}
}

// statusText returns the function that prints a status in the form that suits the command's output.
func statusText(cmd *cobra.Command, s *status.Status) func(io.Writer) {
	if !isTerminal(cmd.OutOrStdout()) {
		return s.Write
	}
	columns, _ := terminalSize(cmd.OutOrStdout())
	return func(w io.Writer) { s.WriteForTerminal(w, columns) }
}

// readStatus falls back to http_listen for a user who cannot open the socket, such as that of Nagios.
func readStatus(ctx context.Context, c *client.Client) (status.Status, error) {
	s, denied := c.Status(ctx)
	if !errors.Is(denied, client.ErrPermission) {
		return s, denied
	}
	listener, err := c.ViaListener()
	if err != nil {
		return s, denied
	}
	if s, err = listener.Status(ctx); err != nil && !errors.Is(err, client.ErrNoDaemon) {
		err = fmt.Errorf("%w (http_listen refuses too: %w)", denied, err)
	}
	return s, err
}

package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/internal/util/clock"
)

const (
	healthPollInterval = 200 * time.Millisecond
	// progressInterval spaces the lines that say what the command is waiting for.
	progressInterval = 5 * time.Second
)

// awaitHealthy implements status --wait. The daemon need not be running yet.
func awaitHealthy(cmd *cobra.Command, limit time.Duration, isCheck bool) error {
	if limit < 0 {
		return fmt.Errorf("--wait %s is negative; use a duration such as 2m", limit)
	}
	deadline := time.Now().Add(limit)
	var reported time.Time
	for isFirst := true; ; isFirst = false {
		ctx, cancel := context.WithTimeout(cmd.Context(), pollTimeout(isFirst))
		s, err := daemon(cmd).Status(ctx)
		cancel()
		isHopeless := (isFirst && errors.Is(err, context.DeadlineExceeded)) || errors.Is(err, client.ErrRejected)
		pending, code := s.Pending(), max(s.Code(), 1)
		if err != nil {
			pending, code = []string{withRemedy(err).Error()}, 3
		}
		if len(pending) == 0 {
			return answer(cmd, s, nil, statusText(cmd, &s))
		}
		if isHopeless || time.Now().After(deadline) || !clock.Wait(cmd.Context(), healthPollInterval) {
			if err != nil && isCheck && !inJSON(cmd) {
				return checkFailed(cmd, err)
			}
			if isHopeless {
				return exitError{code: code, text: pending[0]}
			}
			if err == nil && inJSON(cmd) {
				if err := printJSON(cmd.OutOrStdout(), s); err != nil {
					return err
				}
			}
			return exitError{code: code, text: fmt.Sprintf("not healthy after %s, still waiting for:\n  %s", limit, strings.Join(pending, "\n  "))}
		}
		if time.Since(reported) >= progressInterval {
			reported = time.Now()
			fmt.Fprintln(cmd.ErrOrStderr(), "waiting: "+pending[0])
		}
	}
}

package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// A request that has waited for slowReply starts a query of the status, which may take waitProbe. The
// note therefore appears just before a request with requestTimeout gives up.
const (
	slowReply = 3 * time.Second
	waitProbe = 1900 * time.Millisecond
)

// waitNoted has the commands that have printed their note. A command may use several clients.
var waitNoted sync.Map

// newClient returns a client that says on standard error if a command waits for a hung daemon or peer, and
// gives up in the end.
func newClient(cmd *cobra.Command) *client.Client {
	plain := plainClient(cmd)
	return plain.WithTimeouts(timeoutsOf(cmd)).OnSlowReply(slowReply, func(waiting context.Context) {
		ctx, cancel := context.WithTimeout(waiting, waitProbe)
		defer cancel()
		s, err := plain.Escaping().Status(ctx)
		<-ctx.Done()
		note := waitNote(&s, err)
		if note == "" || waiting.Err() != nil {
			return
		}
		if _, isRepeat := waitNoted.LoadOrStore(cmd, true); !isRepeat {
			fmt.Fprintln(cmd.ErrOrStderr(), "note: "+note)
		}
	})
}

// waitNote explains a wait by the result of a status query. It is empty if every process responds,
// because some operations simply take long.
func waitNote(s *status.Status, err error) string {
	if remote, ok := errors.AsType[*client.RemoteError](err); ok && errors.Is(err, context.DeadlineExceeded) {
		return "still waiting for the daemon at " + remote.URL + ", which does not respond. Check its log, or use the URL of another node"
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return "still waiting for the daemon on this node, which does not respond. Check its log, or run the command on another node"
	}
	var silent []string
	for _, a := range s.Alarms {
		if a.Reason == reasoncode.NodeDown && a.Node != "" && a.Cause != status.CauseDaemonStopped {
			silent = append(silent, a.Node)
		}
	}
	if len(silent) == 0 {
		return ""
	}
	return "still waiting, and there is no response from " + phrase.Listed(silent) + ". See `keepmesh status`"
}

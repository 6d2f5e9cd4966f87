package consensus

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/keepmesh/keepmesh/internal/util/logalarm"
	"github.com/keepmesh/keepmesh/internal/util/throttle"
)

// raftLogger passes Raft's log to slog, and counts repeats. Unexpected errors are warnings, and the
// rest is for debugging.
type raftLogger struct {
	hclog.Logger // the rest, which Raft does not use
	log          *slog.Logger
	quiet        *throttle.Throttle
	name         string
}

func (n *Node) raftLog(name string) hclog.Logger {
	return &raftLogger{Logger: hclog.NewNullLogger(), log: n.log, quiet: n.quiet, name: name}
}

func (l *raftLogger) Log(raftLevel hclog.Level, msg string, args ...any) {
	level := logalarm.LevelLibrary
	if raftLevel >= hclog.Error && !isRoutine(msg, args) {
		level = slog.LevelWarn
	}
	if !l.log.Enabled(context.Background(), level) {
		return
	}
	var key strings.Builder
	key.WriteString(level.String() + msg)
	for i := 0; i+1 < len(args); i += 2 {
		if args[i] == "peer" || args[i] == "server-id" {
			fmt.Fprint(&key, args[i+1])
		}
	}
	if ok, repeats := l.quiet.Allow(key.String()); ok {
		if repeats > 0 {
			args = append(args[:len(args):len(args)], "repeats", repeats)
		}
		l.log.Log(context.Background(), level, l.name+": "+msg, args...)
	}
}

// routineErrors follow from an election or from a peer that is down. This package reports those itself,
// by name instead of by UUID.
var routineErrors = []string{
	"failed to appendEntries to", "failed to heartbeat to", "failed to make requestVote RPC",
	"failed to accept connection", "failed to decode incoming command", "failed to flush response",
	"failed to send snapshot to", "failed to install snapshot", "peer has newer term, stopping replication",
}

func isRoutine(msg string, args []any) bool {
	isHarmless := func(arg any) bool {
		err, _ := arg.(error)
		return errors.Is(err, raft.ErrRaftShutdown) || errors.Is(err, raft.ErrNothingNewToSnapshot) || errors.Is(err, raft.ErrLogNotFound)
	}
	return slices.Contains(routineErrors, msg) || slices.ContainsFunc(args, isHarmless)
}

func (l *raftLogger) Debug(msg string, args ...any) { l.Log(hclog.Debug, msg, args...) }

func (l *raftLogger) Info(msg string, args ...any) { l.Log(hclog.Info, msg, args...) }

func (l *raftLogger) Warn(msg string, args ...any) { l.Log(hclog.Warn, msg, args...) }

func (l *raftLogger) Error(msg string, args ...any) { l.Log(hclog.Error, msg, args...) }

func (l *raftLogger) With(args ...any) hclog.Logger {
	out := *l
	out.log = l.log.With(args...)
	return &out
}

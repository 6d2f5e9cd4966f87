package consensus

import (
	"context"
	"fmt"
	"log/slog"

	"github.com/hashicorp/go-hclog"

	"github.com/keepmesh/keepmesh/internal/throttle"
)

// raftLogger passes Raft's log to slog at debug level, and counts repeats. Raft logs every election
// and failed heartbeat by UUID; this package logs what an operator needs itself.
type raftLogger struct {
	hclog.Logger // the rest, which Raft does not use
	log          *slog.Logger
	quiet        *throttle.Throttle
	name         string
}

func (n *Node) raftLog(name string) hclog.Logger {
	return &raftLogger{Logger: hclog.NewNullLogger(), log: n.log, quiet: n.quiet, name: name}
}

func (l *raftLogger) Log(_ hclog.Level, msg string, args ...any) {
	if !l.log.Enabled(context.Background(), slog.LevelDebug) {
		return
	}
	key := msg
	for i := 0; i+1 < len(args); i += 2 {
		if args[i] == "peer" || args[i] == "server-id" {
			key += fmt.Sprint(args[i+1])
		}
	}
	if ok, repeats := l.quiet.Allow(key); ok {
		if repeats > 0 {
			args = append(args[:len(args):len(args)], "repeats", repeats)
		}
		l.log.Debug(l.name+": "+msg, args...)
	}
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

package logalarm

import "log/slog"

// LevelLibrary is the level of the routine messages of Raft and gossip. It is below debug, because
// keepalived's -D is a default on some systems.
const LevelLibrary = slog.LevelDebug - 1

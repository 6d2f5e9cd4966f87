package consensus

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab/testlog"
	"github.com/keepmesh/keepmesh/lab/virtual"
)

func TestFailedSnapshotIsReportedUntilOneSucceeds(t *testing.T) {
	virtual.Test(t, testFailedSnapshotIsReportedUntilOneSucceeds)
}

func testFailedSnapshotIsReportedUntilOneSucceeds(t *testing.T) {
	dir := t.TempDir()
	var log testlog.Log
	n := single(t, dir, time.Minute, nil, func(c *Config) {
		c.logLimit = 64 << 10
		c.Logger = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn}))
	})
	within(t, n, "it leads", func(s Status) bool { return s.State == "leader" && s.Quorum })
	snapshots := filepath.Join(dir, "raft", "snapshots")
	if err := errors.Join(os.Remove(snapshots), os.WriteFile(snapshots, nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	value := make([]byte, 128<<10)
	if _, err := n.Put(t.Context(), "key", value); err != nil {
		t.Fatal(err)
	}
	warns := func(s Status) bool { return strings.Contains(strings.Join(s.Warnings, " "), "snapshot") }
	within(t, n, "status and the log warn", func(s Status) bool { return warns(s) && strings.Contains(log.String(), "failed to take snapshot") })
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	if _, err := n.Put(ctx, "key", value); err == nil {
		t.Error("a large write succeeded, want it refused while the log cannot be trimmed")
	}
	if err := os.Remove(snapshots); err != nil {
		t.Fatal(err)
	}
	within(t, n, "the warning ends", func(s Status) bool { return !warns(s) })
}

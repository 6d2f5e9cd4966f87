package consensus

import (
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"math"
	"strings"
	"testing"

	"github.com/hashicorp/raft"
)

// unpublishedFSM returns an fsm that has applied one write. It has not begun, so it needs no running Node.
func unpublishedFSM(t *testing.T) *fsm {
	t.Helper()
	n := &Node{log: slog.New(slog.DiscardHandler)}
	n.cfg.logLimit = math.MaxInt32
	f := &fsm{node: n, last: newLedger(userKey)}
	applyCommand(t, f, Command{Version: CommandVersion, Op: OpPut, Key: "k", Value: []byte("v")})
	return f
}

func applyCommand(t *testing.T, f *fsm, c Command) {
	t.Helper()
	data, err := json.Marshal(c)
	if err != nil {
		t.Fatal(err)
	}
	f.Apply(&raft.Log{Index: f.last.Index + 1, Data: data})
}

// After a snapshot Raft deletes the log, and with it the entries that an upgrade has yet to apply.
func TestNoSnapshotWithoutTheEntriesOfANewerRelease(t *testing.T) {
	f := unpublishedFSM(t)
	if _, err := f.Snapshot(); err != nil {
		t.Fatalf("a complete state gives no snapshot: %v", err)
	}
	applyCommand(t, f, Command{Version: CommandVersion + 1, Op: OpPut, Key: "newer"})
	if _, err := f.Snapshot(); !errors.Is(err, errHalted) {
		t.Errorf("after an entry of a newer release, Snapshot returns %v, want %v", err, errHalted)
	}
	applyCommand(t, f, Command{Version: CommandVersion, Op: OpPut, Key: "later"})
	if _, err := f.Snapshot(); !errors.Is(err, errHalted) {
		t.Errorf("after a later entry of this release, Snapshot returns %v, want %v", err, errHalted)
	}
}

// Raft would otherwise continue after the snapshot's index, with a state that lacks its content.
func TestUnreadableSnapshotIsAnError(t *testing.T) {
	for name, content := range map[string]string{
		"empty":          "",
		"truncated":      `{"index":9,"state":{`,
		"zeroes":         "\x00\x00\x00\x00",
		"another format": `{"index":9,"state":[]}`,
	} {
		t.Run(name, func(t *testing.T) {
			f := unpublishedFSM(t)
			if err := f.Restore(io.NopCloser(strings.NewReader(content))); err == nil {
				t.Error("Restore succeeds")
			}
			if _, ok := f.last.get("k"); !ok || f.last.Index != 1 {
				t.Errorf("the previous state is lost: %+v", f.last)
			}
		})
	}
}

package consensus

import (
	"context"
	"encoding/json"
	"errors"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/keepmesh/keepmesh/lab/virtual"
)

// Raft does not complete the writes that still wait for the state machine when it stops.
func TestUnappliedWritesEndWithRaft(t *testing.T) { virtual.Test(t, testUnappliedWritesEndWithRaft) }

func testUnappliedWritesEndWithRaft(t *testing.T) {
	blocked := make(chan struct{}, 1)
	blockStateMachine := func(c *Config) {
		c.Bulk = func(key string) bool {
			if key == "blocking" && t.Context().Err() == nil {
				blocked <- struct{}{}
				<-t.Context().Done()
			}
			return false
		}
	}
	open := func(string) (disk, error) { return newFaultyDisk(), nil }
	n := single(t, t.TempDir(), time.Second, open, blockStateMachine)
	settle(t, n)
	inst, err := n.running()
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()

	results := make(chan error, 2)
	go func() { results <- n.Delete(ctx, "blocking") }()
	<-blocked
	go func() {
		_, err := n.Put(ctx, "queued", []byte("value"))
		results <- err
	}()
	within(t, n, "the second write is committed", func(Status) bool { return hasCommitted(inst, "queued") })
	n.Shutdown()

	for range cap(results) {
		err := <-results
		if !errors.Is(err, ErrUnknownOutcome) || !errors.Is(err, raft.ErrRaftShutdown) {
			t.Errorf("the write returned %v, want an unknown outcome because Raft has stopped", err)
		}
	}
}

// hasCommitted reports whether a committed entry of the log is a command for the key.
func hasCommitted(inst *instance, key string) bool {
	for index := inst.raft.CommitIndex(); index > 0; index-- {
		var entry raft.Log
		var c Command
		isCommand := inst.store.GetLog(index, &entry) == nil && json.Unmarshal(entry.Data, &c) == nil
		if isCommand && c.Key == key {
			return true
		}
	}
	return false
}

package consensus

import (
	"context"
	"errors"
	"reflect"
	"time"

	"github.com/hashicorp/raft"
)

// abandonDelay is how long after the end of an instance its remaining futures fail. A future that
// has both a result and a closed shutdown channel returns either at random, so the delay lets the
// callers read their results first.
const abandonDelay = time.Second

// await waits for a future of this instance, and leaves no goroutine behind once the instance has
// ended.
func (inst *instance) await(ctx context.Context, f raft.Future, timeout time.Duration) error {
	setShutdownChannel(f, inst.abandoned)
	return await(ctx, f, timeout)
}

// setShutdownChannel makes a future fail with raft.ErrRaftShutdown when the channel closes.
//
// Raft never completes the futures that are still in its queues when it stops, so their Error would
// block forever. The field that prevents this is exported, but its struct is not, and Raft sets it
// only for internal futures. A future without the field has already failed.
func setShutdownChannel(f raft.Future, shutdown chan struct{}) {
	if wrapper, ok := f.(reserving); ok {
		f = wrapper.ApplyFuture
	}
	field := reflect.Indirect(reflect.ValueOf(f)).FieldByName("ShutdownCh")
	if field.CanSet() {
		field.Set(reflect.ValueOf(shutdown))
	}
}

// await waits for a future with a timeout, because it may never complete while the disk hangs.
func await(ctx context.Context, f raft.Future, timeout time.Duration) error {
	done := make(chan error, 1)
	go func() { done <- f.Error() }()
	select {
	case err := <-done:
		return err
	case <-time.After(timeout):
		return errors.New("timed out")
	case <-ctx.Done():
		return ctx.Err()
	}
}

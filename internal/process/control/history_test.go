package control

import (
	"context"
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/keepmesh/keepmesh/daemon/client"
)

// register is the model of one key. The input of a write is its value, and that of a read is nil.
var register = porcupine.Model{
	Init: func() any { return "" },
	Step: func(state, input, output any) (bool, any) {
		if input != nil {
			return true, input
		}
		return output == state, state
	},
}

const (
	// accessTimeout is short, or a blocked write would keep a client from reading during a fault.
	accessTimeout = time.Second
	// unknownOutcome is the return time of a failed write, which may take effect at any later time.
	unknownOutcome = math.MaxInt64
)

// keyHistory records the reads and writes of one key.
type keyHistory struct {
	began  time.Time
	writes atomic.Int64 // makes each value unique

	mu  sync.Mutex
	ops []porcupine.Operation
}

func (h *keyHistory) now() int64 { return int64(time.Since(h.began)) }

func (h *keyHistory) add(op porcupine.Operation) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.ops = append(h.ops, op)
}

// write writes a new value, and reports whether the write was acknowledged.
func (h *keyHistory) write(ctx context.Context, c *client.Client) bool {
	ctx, cancel := context.WithTimeout(ctx, accessTimeout)
	defer cancel()
	value := fmt.Sprint(h.writes.Add(1))
	op := porcupine.Operation{Input: value, Call: h.now(), Return: unknownOutcome}
	_, err := c.Put(ctx, "k", []byte(value))
	if err == nil {
		op.Return = h.now()
	}
	h.add(op)
	return err == nil
}

// read makes a linearizable read, and reports whether it returned a value.
func (h *keyHistory) read(ctx context.Context, c *client.Client) bool {
	ctx, cancel := context.WithTimeout(ctx, accessTimeout)
	defer cancel()
	call := h.now()
	v, err := c.Get(ctx, "k", true)
	if err == nil {
		h.add(porcupine.Operation{Output: v.Value, Call: call, Return: h.now()})
	}
	return err == nil
}

// check fails the test unless the history is linearizable. The clients must have stopped.
func (h *keyHistory) check(t *testing.T) {
	t.Helper()
	wasRead := map[any]bool{}
	for _, op := range h.ops {
		if op.Input == nil {
			wasRead[op.Output] = true
		}
	}
	// A failed write that was never read cannot change the result, and would slow down the search.
	ops := slices.DeleteFunc(h.ops, func(op porcupine.Operation) bool { return op.Return == unknownOutcome && !wasRead[op.Input] })
	t.Logf("%d operations in %s, %d values were read", len(ops), time.Since(h.began), len(wasRead))
	if len(wasRead) < 5 {
		t.Errorf("only %d values were read", len(wasRead))
	}
	const noTimeout = 0
	if result := porcupine.CheckOperationsTimeout(register, ops, noTimeout); result != porcupine.Ok {
		t.Errorf("the linearizability check returned %s, want %s: %+v", result, porcupine.Ok, ops)
	}
}

package consensus

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/hashicorp/raft"
)

// fsm adapts Apply to raft.FSM. Each Raft instance gets its own, which starts from the snapshot and
// the log and not from what its predecessor had applied.
type fsm struct {
	node  *Node
	last  ledger // used only by Raft's FSM goroutine
	usage logUsage

	mu      sync.Mutex
	begun   bool
	waiting *ledger // the state to publish at begin; nil if there is none
}

// begin starts publishing states once Raft has started. A Raft that fails to start may have
// restored an old snapshot, which must not become visible.
func (f *fsm) begin() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.begun = true
	if f.waiting != nil {
		f.node.publish(f.waiting)
	}
}

func (f *fsm) Apply(entry *raft.Log) any {
	if f.last.Halted {
		return Result{Outcome: Unknown, Revision: f.last.State.Revision}
	}
	if f.usage.add(entry) >= f.node.cfg.logLimit {
		f.node.wake.Ring()
	}
	c, res := f.last.apply(entry.Index, entry.Data)
	if f.last.Halted {
		f.node.log.Error("the cluster runs a newer release than this node; its copy of the replicated state is not updated until it is upgraded", "index", entry.Index, "op", c.Op, "version", c.Version)
	}
	f.show()
	return res
}

func (f *fsm) show() {
	p := f.last
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.begun {
		f.node.publish(&p)
	} else {
		f.waiting = &p
	}
}

func (f *fsm) Snapshot() (raft.FSMSnapshot, error) {
	if f.last.Halted {
		// The state lacks the entries that this release could not apply. A snapshot would let Raft
		// delete them from the log.
		return nil, errHalted
	}
	return f.last.snapshot(), nil
}

var errHalted = errors.New("the state lacks entries from a newer release; upgrade this node")

func (f *fsm) Restore(r io.ReadCloser) error {
	defer r.Close()
	if err := f.last.restore(r); err != nil {
		return err
	}
	f.show()
	return nil
}

func (s *snapshot) Persist(sink raft.SnapshotSink) error {
	if err := json.NewEncoder(sink).Encode(s); err != nil {
		sink.Cancel()
		return fmt.Errorf("writing the snapshot: %w", err)
	}
	return sink.Close()
}

func (*snapshot) Release() {}

package consensus

import (
	"fmt"
	"maps"

	"github.com/hashicorp/raft"
)

// Logged returns what State will be once this node's whole log is committed. It needs no leader,
// whereas State has only the last snapshot after a start without one.
//
// In a cluster with two voters, either voter's log has every committed entry. In a larger one, the
// result may lack committed entries, or have some that are discarded later.
func (n *Node) Logged() (State, error) {
	inst, err := n.running()
	if err != nil {
		return State{}, err
	}
	applied := n.state.Load()
	first, err := inst.store.FirstIndex()
	if err != nil {
		return State{}, fmt.Errorf("reading the Raft log: %w", err)
	}
	last, err := inst.store.LastIndex()
	if err != nil {
		return State{}, fmt.Errorf("reading the Raft log: %w", err)
	}
	replayed := newLedger(n.cfg.Bulk)
	replayed.State, replayed.Halted = applied.State, applied.Halted
	applied.bulk.mu.RLock()
	maps.Copy(replayed.bulk.entries, applied.bulk.entries)
	applied.bulk.mu.RUnlock()
	for index := max(first, applied.Index+1); index <= last; index++ {
		var entry raft.Log
		if err := inst.store.GetLog(index, &entry); err != nil {
			return State{}, fmt.Errorf("reading entry %d of the Raft log: %w", index, err)
		}
		if entry.Type == raft.LogCommand {
			replayed.apply(index, entry.Data)
		}
	}
	if replayed.Halted {
		return State{}, errHalted
	}
	return replayed.State, nil
}

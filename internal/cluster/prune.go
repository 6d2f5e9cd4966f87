package cluster

import (
	"context"
	"encoding/hex"
	"maps"
	"slices"
	"strings"

	"github.com/keepmesh/keepmesh/consensus"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/mesh"
)

// forgotten returns a test for the identities that neither the store nor gossip knows any more. It
// matches none while the store may be outdated.
func (m *Member) forgotten(view *mesh.View) func(uuid string) bool {
	state, s := m.raft.State(), m.raft.Status()
	isCurrent := s.Quorum && m.raft.CaughtUp()
	return func(uuid string) bool {
		if _, isRegistered := state.Nodes[uuid]; !isCurrent || isRegistered || state.Removed[uuid] {
			return false
		}
		_, isGossiped := view.Find(uuid)
		return !isGossiped && !slices.ContainsFunc(s.Servers, func(x consensus.Server) bool { return x.UUID == uuid })
	}
}

// prune deletes what this node and the store still have of nodes that were replaced.
func (m *Member) prune(view *mesh.View) {
	isForgotten := m.forgotten(view)
	names := maps.Clone(*m.names.Load())
	maps.DeleteFunc(names, func(uuid, _ string) bool { return isForgotten(uuid) })
	m.whileRunning(func() {
		m.storeNames(names)
		if err := m.tenure.update(func(r *tenureRecord) { r.Others.Forget(isForgotten) }); err != nil {
			m.log.Debug("cannot forget replaced nodes", "err", err)
		}
	})
	if m.raft.Leads() {
		m.deleteStaleAck()
	}
}

// deleteStaleAck deletes one acknowledgement of a node that is neither a member nor a lease voter.
func (m *Member) deleteStaleAck() {
	state := m.raft.State()
	inUse := map[string]bool{}
	for _, uuid := range slices.AppendSeq(voterIDs(state), maps.Keys(state.Nodes)) {
		id, _ := nodeID(uuid)
		inUse[ackKeyPrefix+hex.EncodeToString(id[:])] = true
	}
	for key, e := range state.KV {
		if !strings.HasPrefix(key, ackKeyPrefix) || inUse[key] {
			continue
		}
		ctx, cancel := context.WithTimeout(m.ctx, host.StoreTimeout)
		err := m.raft.CompareAndDelete(ctx, key, e.Revision)
		cancel()
		if err != nil {
			m.log.Debug("cannot delete the acknowledgement of a replaced voter", "err", err)
		}
		return
	}
}

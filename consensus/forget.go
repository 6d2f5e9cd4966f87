package consensus

import (
	"slices"
	"sync"

	"github.com/hashicorp/raft"
)

// forgetRemoved drops the connections to the servers that have left the configuration, and what the
// transport knows about them. Raft pools a connection until it is used again. Every node does this,
// because a previous leader has connections too.
func (n *Node) forgetRemoved() {
	inst, err := n.running()
	if err != nil {
		return
	}
	servers := inst.raft.GetConfiguration().Configuration().Servers
	isRemoved := func(uuid string) bool {
		return !slices.ContainsFunc(servers, func(s raft.Server) bool { return string(s.ID) == uuid })
	}
	if inst.stream.isConnected(isRemoved) {
		inst.trans.CloseStreams() // it cannot close fewer, and dials the others again
	}
	for _, byID := range []*sync.Map{&inst.trans.unreachable, &inst.trans.lags} {
		for key := range byID.Range {
			if id, _ := key.(raft.ServerID); isRemoved(string(id)) {
				byID.Delete(key)
			}
		}
	}
}

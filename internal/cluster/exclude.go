package cluster

import (
	"context"
	"errors"
	"net/http"

	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/mesh/link"
)

var errRemoved = errors.New("this node was removed from the cluster; " + removalAdvice)

// peerRequest is a running request of another node.
type peerRequest struct {
	uuid   string
	cancel context.CancelFunc
}

// membersOnly guards the API for other members. A removed node only learns of its removal. The
// check is per request, since a connection may be older than the removal.
func (m *Member) membersOnly(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		peer, _ := link.PeerFrom(r.Context())
		ctx, cancel := context.WithCancel(r.Context())
		defer cancel()
		running := &peerRequest{peer.UUID, cancel}
		m.requests.Store(running, nil) // before the check, so that cancelRemoved cannot miss it
		defer m.requests.Delete(running)
		switch {
		case !m.isRemoved(peer.UUID):
			next.ServeHTTP(w, r.WithContext(ctx))
		case r.URL.Path == claimPath:
			host.Reply(w, m.removalReply(peer.UUID))
		default:
			host.Refuse(w, http.StatusForbidden, errRemoved)
		}
	})
}

// cancelRemoved ends the running requests of removed nodes, such as an event stream.
func (m *Member) cancelRemoved() {
	for key := range m.requests.Range {
		if r := key.(*peerRequest); m.isRemoved(r.uuid) {
			r.cancel()
		}
	}
}

// isExcluded reports whether a node has lost its access to Raft. A removed node keeps that access
// until Raft has dropped it, because that step may need its vote or its leadership.
func (m *Member) isExcluded(uuid string) bool {
	if !m.isRemoved(uuid) {
		return false
	}
	s := m.raftForGossip.Load().Status()
	return !s.HasServer(uuid)
}

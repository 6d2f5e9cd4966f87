package cluster

import (
	"context"
	"errors"
	"net/http"
	"syscall"
	"time"

	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/clock"
)

// Raft may drop a node before it has replicated the removal to it, and a key rotation then keeps the node
// from asking. So the node that removes another one notifies it.

const (
	noticePath = "/v1/cluster/removed"
	// noticeTimeout is how long a node may take to record its removal.
	noticeTimeout = 15 * time.Second
	// removalPoll is the pause between two checks of a removal's progress.
	removalPoll = 50 * time.Millisecond
)

// removalNotice tells a node that its removal is committed.
type removalNotice struct {
	UUID string `json:"uuid"` // of the removed node
}

// notifyRemoved waits until the running node at addr has recorded its removal, and reports whether it has.
func (m *Member) notifyRemoved(ctx context.Context, uuid, addr string) bool {
	ctx, cancel := context.WithTimeout(ctx, noticeTimeout)
	defer cancel()
	for {
		err := m.sendNotice(ctx, uuid, addr)
		// A node that has learned of its removal in another way closes its port.
		if err == nil || errors.Is(err, syscall.ECONNREFUSED) {
			return true
		}
		if !clock.Wait(ctx, 4*removalPoll) {
			return false
		}
	}
}

func (m *Member) sendNotice(ctx context.Context, uuid, addr string) error {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	return host.Do(ctx, m.transport, addr, noticePath, removalNotice{UUID: uuid}, nil)
}

// serveNotice replies once the removal is on this node's disk.
func serveNotice(w http.ResponseWriter, r *http.Request, m *Member) {
	var notice removalNotice
	if !host.ReadLenient(w, r, &notice) {
		return
	}
	if notice.UUID != m.id.UUID() {
		host.Refuse(w, http.StatusNotFound, errors.New("this node has another identity"))
		return
	}
	host.Respond(w, struct{}{}, http.StatusInternalServerError, m.acceptRemoval())
}

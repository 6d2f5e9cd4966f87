package connsync

import (
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/connsync/conntable"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
	"github.com/keepmesh/keepmesh/mesh"
)

const (
	copyPath = "/v1/node/ipvsconnections"
	// statusOff is the reply of a node without the keyword.
	statusOff = http.StatusConflict
)

// copyRequest carries a conntable.Batch.
type copyRequest struct {
	From  string `json:"from"`
	Holds bool   `json:"holds,omitempty"` // the sender is forwarding connections
	// Incarnation is the receiver's table as the sender knows it. With IsComplete, that table has
	// all of the sender's connections after this request.
	Incarnation string `json:"incarnation,omitempty"`
	IsComplete  bool   `json:"complete,omitempty"`
	Changes     []byte `json:"changes,omitempty"`
	Copies      []byte `json:"copies,omitempty"`
	// Round is the full copy that the sender has continued without a gap, or 0.
	Claim claim           `json:"claim,omitzero"`
	Round conntable.Round `json:"round,omitempty"`
}

func (r *copyRequest) completes(incarnation string) bool {
	return r.IsComplete && r.Incarnation == incarnation
}

type copyReply struct {
	// Incarnation is empty until the receiver has read its kernel's connections. A full copy could
	// overwrite live ones with older versions before then.
	Incarnation string `json:"incarnation,omitempty"`
	Problem     string `json:"problem,omitempty"` // why the entries do not reach its kernel

	Round    conntable.Round `json:"round,omitempty"`  // the full copy that it wants, or has
	IsBehind bool            `json:"behind,omitempty"` // it has yet to compare the copy with the sender's table or its kernel
	// Missing counts the open connections that its kernel could not continue, by virtual address.
	Missing     map[netip.Addr]int `json:"missing,omitempty"`
	Absent      netip.AddrPort     `json:"absent,omitzero"` // a real server of theirs that its kernel lacks
	IsOverLimit bool               `json:"over_limit,omitempty"`
}

// peerRoutes adds the route that other members call. Operators have no access to the entries.
func (s *Service) peerRoutes(mux *http.ServeMux) {
	mux.HandleFunc("POST "+copyPath, func(w http.ResponseWriter, r *http.Request) {
		var request copyRequest
		if !host.ReadLenient(w, r, &request) {
			return
		}
		d := s.current.Load()
		if d == nil {
			host.Refuse(w, statusOff, errors.New("keep_connections is off"))
			return
		}
		changes, badChanges := conntable.Decode(request.Changes)
		copies, badCopies := conntable.Decode(request.Copies)
		if err := errors.Join(badChanges, badCopies); err != nil {
			host.Refuse(w, http.StatusBadRequest, fmt.Errorf("invalid connections: %w", err))
			return
		}
		host.ReplyCompact(w, http.StatusOK, d.receive(&request, &conntable.Batch{Changes: changes, Copies: copies}))
	})
}

func (d *director) receive(request *copyRequest, batch *conntable.Batch) (reply copyReply) {
	d.feed(func() []conntable.Entry {
		s := d.updateSource(request)
		feed := d.table.Receive(d.now(), batch, d.trust(request))
		if len(feed) > 0 && d.holdings().holdsAny {
			d.wakeSenders() // it passes on the previous holder's entries
		}
		if s != nil {
			feed = append(feed, d.advanceRound(s, request)...)
		}
		return feed
	})
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.isReady() {
		reply.Incarnation = d.incarnation
	}
	if d.problem != nil && !isStarting(d.problem) {
		reply.Problem = d.problem.Error()
	}
	reply.IsBehind, reply.IsOverLimit = !d.isVerified(), d.isOverLimit()
	reply.Missing, reply.Absent = d.shortfall(request), d.difference.Absent
	if s := d.sources[request.From]; s != nil {
		reply.Round = s.round
		reply.IsBehind = reply.IsBehind || !s.isMirrored
	}
	now := time.Now()
	switch {
	case !request.completes(d.incarnation):
		d.extendHoldBack(now)
	case reply.IsOverLimit || len(reply.Missing) > 0:
		d.revokeCurrent(request.From)
	case reply.IsBehind: // normally for a moment, which must not restart the timers of preemption
	case request.Holds && d.problem == nil && d.peers[request.From] != nil:
		if now.Sub(d.currentAt[request.From]) >= staleAfter {
			d.membersChanged.Ring()
		}
		d.currentAt[request.From] = now
	}
	return reply
}

// revokeCurrent makes the instances defer preemption until a holder confirms the copy again. The
// caller holds mu.
func (d *director) revokeCurrent(holder string) {
	if _, was := d.currentAt[holder]; was {
		delete(d.currentAt, holder)
		d.membersChanged.Ring()
	}
}

// waitingState decides whether the instances defer preemption.
type waitingState struct {
	currentAt map[string]time.Time // when each holder last confirmed that the copy is complete
	// isWaiting is what the vrrp process was last told, if isAnnounced.
	isWaiting, isAnnounced bool
}

// lacksCopy reports whether preempting could lose connections. It is true while no holder is known,
// since the mesh may start later than the adverts.
func (w *waitingState) lacksCopy(members []mesh.Node, now time.Time) bool {
	hasHolder := false
	for n := range xslices.Refs(members) {
		isMaster := slices.ContainsFunc(n.Digest.Instances, func(i mesh.Instance) bool { return ipc.RouterState(i.State) == ipc.Master })
		isCurrent := now.Sub(w.currentAt[n.Name]) < staleAfter
		if isMaster && !isCurrent {
			return true
		}
		hasHolder = hasHolder || isMaster || isCurrent
	}
	return !hasHolder
}

func (d *director) announceWaiting(members []mesh.Node) {
	d.mu.Lock()
	isWaiting := d.lacksCopy(members, time.Now())
	isNews := !d.isAnnounced || isWaiting != d.isWaiting
	d.isWaiting, d.isAnnounced = isWaiting, true
	d.mu.Unlock()
	if isNews {
		d.service.opt.SendVRRP(d.ctx, &ipc.Message{Copying: &ipc.Copying{IsWaiting: isWaiting}})
	}
}

// repeatWaiting informs a vrrp process that has just started.
func (d *director) repeatWaiting() {
	d.mu.Lock()
	d.isAnnounced = false
	d.mu.Unlock()
	d.membersChanged.Ring()
}

package cloud

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/cloud/reassign"
	"github.com/keepmesh/keepmesh/internal/service/host"
)

// In an overlap the successor of a planned move accepts traffic as a backup, so that no packet is
// lost whenever the provider switches. The holder requests it before the move and renews it until
// it has resigned. Without renewals it expires.

const (
	overlapPath     = "/v1/node/cloud/overlap"
	overlapTime     = 5 * time.Second
	overlapInterval = time.Second // between renewals, and the timeout of each
)

type overlapOrder struct {
	Instance string `json:"instance"`
}

func (u *unit) overlaps() bool { return u.mayOverlap.Load() }

// beginOverlap asks the successor for an overlap. The move does not depend on it.
func (s *Service) beginOverlap(ctx context.Context, u *unit, successor string) {
	ok := u.overlaps() && s.requestOverlap(ctx, u, successor)
	s.mu.Lock()
	defer s.mu.Unlock()
	u.successor, u.overlapped, u.renewed = successor, ok, time.Now()
}

func (s *Service) requestOverlap(ctx context.Context, u *unit, successor string) bool {
	ctx, cancel := context.WithTimeout(ctx, 2*overlapInterval)
	defer cancel()
	err := s.host.Call(ctx, successor, overlapPath, overlapOrder{u.parts[0].Instance.Instance}, nil)
	if err != nil {
		s.log.Debug("the successor does not accept traffic before it takes over", "instance", u.name, "node", successor, "err", err)
	}
	return err == nil
}

// renewOverlap renews the overlap of a running planned move. The caller holds the mutex.
func (s *Service) renewOverlap(u *unit) {
	if to := u.successor; u.overlapped && time.Since(u.renewed) >= overlapInterval && u.machine.View().Successor == to {
		u.renewed = time.Now()
		s.busy.Go(func() { s.requestOverlap(s.life, u, to) })
	}
}

// lag returns how long to keep accepting traffic before a resignation. Waiting is free only if the
// successor accepts it too.
func (u *unit) lag(y *reassign.Yield) (lag time.Duration) {
	if y.Planned && u.overlapped {
		for _, p := range u.parts {
			lag = max(lag, p.backend.timing().Lag)
		}
	}
	return lag
}

// handsOver reports whether the planned move to a node is still running.
func (s *Service) handsOver(u *unit, to string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Contains(s.units, u) && u.machine.View().Successor == to
}

// Overlapped reports whether the successor of an instance's last planned move agreed to accept
// traffic while the provider switched.
func (s *Service) Overlapped(instance string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	u := s.unitOf(instance)
	return u != nil && u.overlapped
}

// serveOverlap is the successor's part. Its own configuration has to allow an overlap too.
func (s *Service) serveOverlap(w http.ResponseWriter, r *http.Request) {
	var order overlapOrder
	if !host.ReadLenient(w, r, &order) {
		return
	}
	s.mu.Lock()
	u := s.unitOf(order.Instance)
	s.mu.Unlock()
	snap, _ := s.set.Last()
	i := snap.Named(order.Instance)
	if u == nil || !u.overlaps() || s.set.Overlap == nil || i == nil || !i.IsBackup() {
		host.Refuse(w, http.StatusConflict, fmt.Errorf("%s is not a backup here, or has a lease or a MASTER script", order.Instance))
		return
	}
	for _, p := range u.parts {
		if err := s.set.Overlap(r.Context(), &ipc.Overlap{Instance: p.Instance.Instance, For: overlapTime}); err != nil {
			host.Refuse(w, http.StatusBadGateway, err)
			return
		}
	}
	host.ReplyCompact(w, http.StatusOK, struct{}{})
}

package control

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"time"

	"github.com/keepmesh/keepmesh/consensus"
	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/control/balance"
	"github.com/keepmesh/keepmesh/daemon/control/cluster"
	"github.com/keepmesh/keepmesh/daemon/control/host"
	"github.com/keepmesh/keepmesh/daemon/status"
)

// serveDrain serves both drain and undrain.
func (s *lvsService) serveDrain(w http.ResponseWriter, r *http.Request, do func(real, virtual string) ([]balance.Drained, error)) {
	if s.current() == nil {
		host.Refuse(w, http.StatusConflict, fmt.Errorf("no virtual_server is configured on this node"))
		return
	}
	q := host.QueryOf(r)
	real, virtual := q.Text("real"), q.Text("virtual")
	if q.Refused(w) {
		return
	}
	list, err := do(real, virtual)
	if err != nil {
		host.Refuse(w, http.StatusBadRequest, err)
		return
	}
	out := s.drainResponse(r.Context(), list)
	if err := s.shareDrains(r.Context()); err != nil {
		out.Alone = err.Error()
	}
	host.Reply(w, out)
}

func (s *lvsService) drainResponse(ctx context.Context, list []balance.Drained) client.Drained {
	ctx, cancel := context.WithTimeout(ctx, lvsQueryTimeout)
	defer cancel()
	connections := map[[2]string]*status.Connections{}
	for _, v := range s.status(ctx).VirtualServers {
		for _, r := range v.RealServers {
			connections[[2]string{v.Name, r.Name}] = r.Connections
		}
	}
	out := client.Drained{Servers: []client.DrainedServer{}}
	for _, d := range list {
		out.Servers = append(out.Servers, client.DrainedServer{Real: d.Name, Virtual: d.Virtual, Connections: connections[[2]string{d.Virtual, d.Name}]})
	}
	return out
}

// realServers lets maintenance drain real servers.
type realServers struct{ lvs *lvsService }

func (r realServers) Has(address string) bool {
	return r.lvs.current() != nil && r.lvs.current().Has(address)
}

func (r realServers) Drain(ctx context.Context, addresses []string, limit time.Duration) error {
	b := r.lvs.current()
	if b == nil {
		return errors.New("this node no longer has a virtual_server")
	}
	for n, a := range addresses {
		if _, err := b.Drain(a, "", limit); err != nil {
			return errors.Join(err, r.Undrain(ctx, addresses[:n]))
		}
	}
	r.share(ctx)
	return nil
}

func (r realServers) Undrain(ctx context.Context, addresses []string) error {
	b := r.lvs.current()
	if b == nil {
		return nil
	}
	for _, a := range addresses {
		if _, err := b.Undrain(a, ""); err != nil && !errors.Is(err, balance.ErrNotDrained) {
			return err
		}
	}
	r.share(ctx)
	return nil
}

func (r realServers) share(ctx context.Context) {
	if err := r.lvs.shareDrains(ctx); err != nil {
		r.lvs.p.log.Warn("the drains of this node's real servers are not shared with the cluster yet", "err", err)
	}
}

// drainsKey is where the store has the real servers that operators have drained.
const drainsKey = "lvs/drains"

// shareDrains writes this node's drains to the store, so that the other nodes apply them too. If
// that fails, retryDrains does it later.
func (s *lvsService) shareDrains(ctx context.Context) error {
	s.drainsMu.Lock()
	defer s.drainsMu.Unlock()
	m := s.p.mesh()
	if m == nil {
		if name, _ := s.p.cluster.Off(); name == "" {
			s.current().Shared(math.MaxInt)
			return nil
		}
		return fmt.Errorf("cannot update the other nodes: %w; %s", s.p.cluster.Unavailable(), retryNote)
	}
	if !m.Raft().Status().Quorum {
		return errors.New("cannot update the other nodes: " + m.NoLeaderReason() + "; " + retryNote)
	}
	ctx, cancel := context.WithTimeout(ctx, shareTimeout)
	defer cancel()
	for {
		before, _ := m.Raft().Get(drainsKey)
		next, changes := s.current().Drains(before.Data)
		_, err := m.Raft().CompareAndSwap(ctx, drainsKey, before.Revision, next)
		if err == nil {
			s.current().Shared(changes)
			return nil
		}
		if !errors.Is(err, consensus.ErrConflict) || ctx.Err() != nil { // a conflict means that another node wrote at the same time
			return m.ExplainError(err, "cannot update the other nodes", retryNote)
		}
		time.Sleep(replicationDelay) // until that write has arrived here
	}
}

// shareTimeout outlasts the election after a leader's death, which may begin only after three of
// Raft's heartbeat timeouts.
const shareTimeout = 5 * cluster.RaftHeartbeat

// replicationDelay is about how long a value takes from the leader to this node.
const replicationDelay = 20 * time.Millisecond

const retryNote = "they will be updated as soon as possible"

// retryDrains shares the drains that shareDrains could not.
func (s *lvsService) retryDrains(m *meshSession) {
	b := s.current()
	if b == nil || !m.Raft().Status().Quorum || !b.Unshared() {
		return
	}
	if err := s.shareDrains(context.Background()); err != nil {
		s.p.log.Debug("cannot share which servers are drained yet", "err", err)
	}
}

package director

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"path/filepath"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/consensus"
	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/internal/cluster"
	"github.com/keepmesh/keepmesh/internal/director/balance"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/clock"
)

// nodeDrainPath is where a director takes a drainRequest from a node without virtual servers.
const nodeDrainPath = "/v1/node/lvs/drain"

// drainRequest begins a drain, or with End ends that of its first real server.
type drainRequest struct {
	balance.DrainOrder
	End bool `json:"end,omitempty"`
}

func (s *Service) serveDrain(w http.ResponseWriter, r *http.Request) {
	q := host.QueryOf(r)
	request := drainRequest{
		Reals: []string{q.Text("real")}, Virtual: q.Text("virtual"), Limit: q.Duration("for"), Force: q.Flag("force")}
	if q.Err() == nil && q.Text("for") != "" && request.Limit == 0 {
		q.Invalid("for", "a duration such as 30s, 10m or 2h")
	}
	if !q.Refused(w) {
		s.serveDrainRequest(w, r, &request)
	}
}

func (s *Service) serveUndrain(w http.ResponseWriter, r *http.Request) {
	q := host.QueryOf(r)
	request := drainRequest{End: true, Reals: []string{q.Text("real")}, Virtual: q.Text("virtual")}
	if !q.Refused(w) {
		s.serveDrainRequest(w, r, &request)
	}
}

func (s *Service) serveDrainRequest(w http.ResponseWriter, r *http.Request, request *drainRequest) {
	change := s.changeDrain
	if s.Balancer() == nil {
		change = s.forwardDrain
	}
	out, err := change(r.Context(), request)
	host.Respond(w, out, http.StatusBadRequest, err)
}

var errNoVirtualServer = host.Errorf(http.StatusConflict, "no virtual_server is configured on this node")

// forwardDrain passes a request to a node that has virtual servers.
func (s *Service) forwardDrain(ctx context.Context, request *drainRequest) (out client.Drained, err error) {
	directors := s.collectReports(ctx).Nodes[1:]
	if len(directors) == 0 {
		return out, errNoVirtualServer
	}
	err = s.host.Call(ctx, directors[0].Node, nodeDrainPath, request, &out)
	return out, err
}

// changeDrain carries out a request, and waits briefly until all directors have applied it.
func (s *Service) changeDrain(ctx context.Context, request *drainRequest) (out client.Drained, err error) {
	if s.Balancer() == nil || len(request.Reals) == 0 {
		return out, errNoVirtualServer
	}
	var servers []balance.Drained
	var unshared error
	if !request.End {
		servers, unshared, err = s.beginDrain(ctx, &request.DrainOrder)
	} else if servers, err = s.Balancer().Undrain(request.Reals[0], request.Virtual); err == nil {
		unshared = s.shareDrains(ctx)
	}
	if err != nil {
		return out, err
	}
	timeout := confirmTimeout
	if unshared != nil {
		out.Alone, timeout = unshared.Error(), 0
	}
	reports, pending := s.awaitDirectors(ctx, servers, !request.End, timeout)
	if unshared == nil {
		out.Pending = pending
	}
	view := mergeReports(reports)
	out.Servers = make([]client.DrainedServer, len(servers))
	for n, d := range servers {
		out.Servers[n] = client.DrainedServer{Real: d.Name, Virtual: d.Virtual}
		if _, r := view.Server(d.Virtual, d.Name); r != nil {
			out.Servers[n].Connections = r.Connections
			if request.End && !r.Alive {
				out.Servers[n].Down = r.DownReason()
			}
		}
	}
	return out, nil
}

// beginDrain applies an order to the cluster. If the store cannot be written, it applies the order
// to this node, and unshared says why.
func (s *Service) beginDrain(ctx context.Context, order *balance.DrainOrder) (servers []balance.Drained, unshared, err error) {
	b, health := s.Balancer(), s.clusterView(ctx)
	s.drainsMu.Lock()
	defer s.drainsMu.Unlock()
	var proposal balance.Proposal
	propose := func(before []byte) ([]byte, int, error) {
		proposal, err = b.Propose(order, before, &health)
		return proposal.List, proposal.Changes, err
	}
	if s.set.Cluster() != nil {
		if unshared = s.storeDrains(ctx, propose); unshared == nil || err != nil {
			return proposal.Servers, nil, withRefusalStatus(err)
		}
	}
	if _, _, err := propose(nil); err != nil {
		return nil, nil, withRefusalStatus(err)
	}
	for n, real := range order.Reals {
		if _, err := b.Drain(real, order.Virtual, order.Limit); err != nil {
			for _, done := range order.Reals[:n] {
				_, _ = b.Undrain(done, order.Virtual) // it fails for the same reason, or succeeds
			}
			return nil, nil, err
		}
	}
	if unshared == nil {
		unshared = s.storeDrains(ctx, s.localDrains)
	}
	return proposal.Servers, unshared, nil
}

// withRefusalStatus gives the refusal to drain the last server its HTTP status.
func withRefusalStatus(err error) error {
	if _, isRefusal := errors.AsType[*balance.LastServerError](err); isRefusal {
		return &host.Error{Code: http.StatusConflict, Err: err}
	}
	return err
}

// confirmTimeout is how long a drain or undrain waits for the other directors to apply it.
const confirmTimeout = 2 * time.Second

// awaitDirectors polls the reachable directors until the servers are drained on all of them, or on
// none. It returns their last reports, and the directors that are still behind after the timeout.
func (s *Service) awaitDirectors(ctx context.Context, servers []balance.Drained, isDrained bool, timeout time.Duration) (*directorReports, []string) {
	for end := time.Now().Add(timeout); ; {
		reports := s.collectReports(ctx)
		var pending []string
		for _, l := range reports.Nodes {
			if slices.ContainsFunc(servers, func(d balance.Drained) bool {
				_, r := l.Server(d.Virtual, d.Name)
				return r != nil && (r.Drain != nil) != isDrained
			}) {
				pending = append(pending, l.Node)
			}
		}
		if len(pending) == 0 || time.Now().After(end) || !clock.Wait(ctx, 2*replicationDelay) {
			return reports, pending
		}
	}
}

// RealServers lets maintenance drain real servers.
type RealServers struct{ lvs *Service }

// RealServers returns the real servers of all virtual servers.
func (s *Service) RealServers() RealServers { return RealServers{s} }

// Has reports whether a real server has this address.
func (r RealServers) Has(address string) bool {
	return r.lvs.Balancer() != nil && r.lvs.Balancer().Has(address)
}

// CheckDrain returns the error with which Drain would refuse.
func (r RealServers) CheckDrain(ctx context.Context, addresses []string) error {
	health := r.lvs.clusterView(ctx)
	_, err := r.lvs.Balancer().Propose(&balance.DrainOrder{Reals: addresses}, nil, &health)
	return withRefusalStatus(err)
}

// Drain drains the real servers with these addresses on all directors.
func (r RealServers) Drain(ctx context.Context, addresses []string, limit time.Duration, force bool) error {
	out, err := r.lvs.changeDrain(ctx, &drainRequest{Reals: addresses, Limit: limit, Force: force})
	if out.Alone != "" {
		r.lvs.log.Warn(unsharedWarning, "err", out.Alone)
	}
	return err
}

const unsharedWarning = "the drains of this node's real servers are not shared with the cluster yet"

// Undrain ends their drains.
func (r RealServers) Undrain(ctx context.Context, addresses []string) error {
	b := r.lvs.Balancer()
	if b == nil {
		return nil
	}
	for _, a := range addresses {
		if _, err := b.Undrain(a, ""); err != nil && !errors.Is(err, balance.ErrNotDrained) {
			return err
		}
	}
	if err := r.lvs.shareDrains(ctx); err != nil {
		r.lvs.log.Warn(unsharedWarning, "err", err)
	}
	return nil
}

// drainsKey is where the store has the real servers that operators have drained.
const drainsKey = "lvs/drains"

// drainFileOf returns where a member of a cluster keeps its drains. A node without one forgets them
// when it reboots.
func drainFileOf(mesh *config.Mesh) string {
	if mesh == nil {
		return ""
	}
	return filepath.Join(mesh.DataDir, "drains.json")
}

// announceDrains gossips whether this node has drains that the store lacks, and shares them as soon
// as there is a quorum. It takes and returns what was gossiped last.
func (s *Service) announceDrains(m Cluster, announced bool) bool {
	hasLocal := s.Balancer() != nil && s.Balancer().HasLocalDrains()
	if hasLocal && s.drainsMu.TryLock() {
		s.drainsMu.Unlock()
		go s.retryDrains(m)
	}
	if hasLocal == announced || host.PublishUnshared(s.host, host.UnsharedDrains, hasLocal) != nil {
		return announced
	}
	return hasLocal
}

// shareDrains writes this node's drains to the store, so that the other nodes apply them too. If
// that fails, retryDrains does it later.
func (s *Service) shareDrains(ctx context.Context) error {
	s.drainsMu.Lock()
	defer s.drainsMu.Unlock()
	return s.storeDrains(ctx, s.localDrains)
}

// drainsUpdate returns the cluster's next list of drains, and how many local changes it includes.
type drainsUpdate func(before []byte) (next []byte, changes int, err error)

// localDrains is the drainsUpdate that adds only this node's changes.
func (s *Service) localDrains(before []byte) ([]byte, int, error) {
	next, changes := s.Balancer().Drains(before)
	return next, changes, nil
}

// storeDrains updates the cluster's list of drains, and applies the result here. The caller holds
// drainsMu.
func (s *Service) storeDrains(ctx context.Context, update drainsUpdate) error {
	m := s.set.Cluster()
	if m == nil {
		if err := s.set.Unavailable(); err != nil {
			return fmt.Errorf("cannot update the other nodes: %w; %s", err, retryNote)
		}
		s.Balancer().Shared(math.MaxInt)
		return nil
	}
	if !m.Raft().Status().Quorum {
		return errors.New("cannot update the other nodes: " + m.NoLeaderReason() + "; " + retryNote)
	}
	ctx, cancel := context.WithTimeout(ctx, shareTimeout)
	defer cancel()
	for {
		before, _ := m.Raft().Get(drainsKey)
		next, changes, err := update(before.Data)
		if err != nil {
			return err
		}
		_, err = m.Raft().CompareAndSwap(ctx, drainsKey, before.Revision, next)
		if err == nil {
			s.Balancer().Shared(changes)
			s.Balancer().TakeDrains(next)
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
func (s *Service) retryDrains(m Cluster) {
	b := s.Balancer()
	if b == nil || !m.Raft().Status().Quorum || !b.Unshared() {
		return
	}
	if err := s.shareDrains(context.Background()); err != nil {
		s.log.Debug("cannot share which servers are drained yet", "err", err)
	}
}

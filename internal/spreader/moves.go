package spreader

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/spread"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
	"github.com/keepmesh/keepmesh/mesh/link"
)

const (
	callTimeout     = 10 * time.Second  // for a request to another node
	providerTimeout = 100 * time.Second // for a cloud provider to move an address
)

// Routes registers the API route of `keepmesh rebalance`.
func (s *Service) Routes(mux *http.ServeMux) {
	mux.HandleFunc("POST /v1/rebalance", func(w http.ResponseWriter, r *http.Request) {
		out, err := s.rebalance(r.Context())
		host.Respond(w, out, http.StatusConflict, err)
	})
}

// NodeRoutes registers the routes that nodes call on each other.
func (s *Service) NodeRoutes(mux *http.ServeMux) {
	mux.HandleFunc("POST /v1/node/give", func(w http.ResponseWriter, r *http.Request) {
		var request spread.Request
		if host.ReadLenient(w, r, &request) {
			host.Respond(w, struct{}{}, http.StatusBadGateway, s.give(r.Context(), &request))
		}
	})
	mux.HandleFunc("POST /v1/node/rebalance", func(w http.ResponseWriter, _ *http.Request) {
		s.update(s.waivePolicy)
		host.Reply(w, struct{}{})
	})
}

// waivePolicy lets this node request its share now, or when its startup delay ends. The caller holds s.mu.
func (s *Service) waivePolicy() {
	s.owesRebalance = s.isDelayed
	s.planner.Rebalance()
}

// rebalance lets all nodes that have less than their share request it now.
func (s *Service) rebalance(ctx context.Context) (client.Rebalanced, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	now := host.StatusForDecision(ctx, s.host)
	out := client.Rebalanced{Pools: now.Pools}
	switch {
	case len(now.Pools) == 0:
		return out, errors.New("there is no pool; it needs a cluster, and the keyword spread in a vrrp_instance")
	case now.Config.Trial:
		return out, errors.New("a configuration is on trial; run the command again when the push has ended")
	}
	var nodes []string
	for _, p := range now.Pools {
		for _, n := range p.Nodes {
			if p.Moves > 0 && !slices.Contains(nodes, n.Node) {
				nodes = append(nodes, n.Node)
			}
		}
	}
	return out, errors.Join(host.Parallel(nodes, func(node string) error {
		return s.host.Call(ctx, node, "/v1/node/rebalance", struct{}{}, nil)
	})...)
}

// instancesOf returns the names of a unit's instances, and whether a cloud provider moves one.
func instancesOf(snap *ipc.Snapshot, unit string) (names []string, routed bool) {
	for i := range xslices.Refs(snap.Instances) {
		if i.Pool != nil && i.Pool.Unit == unit {
			names, routed = append(names, i.Name), routed || i.Routed
		}
	}
	return names, routed
}

// take is the requesting node's part of a move.
func (s *Service) take(r *spread.Request) {
	outcome := spread.Granted
	err := s.request(r)
	if reply, ok := errors.AsType[*host.Error](err); ok && reply.Code == http.StatusConflict {
		outcome = spread.Refused
		s.set.Log.Debug("the holder keeps a unit of a pool", "unit", r.Unit, "reason", err)
	} else if err != nil && s.life.Err() == nil {
		outcome = spread.Failed
		s.set.Log.Warn("cannot get a unit of a pool from its holder; will retry", "pool", r.Pool, "unit", r.Unit, "holder", r.From, "err", err)
	} else if err != nil {
		return
	}
	s.update(func() { s.planner.Replied(s.now(), outcome) })
}

// request raises this node's priority, and then asks the holder to resign.
func (s *Service) request(r *spread.Request) error {
	ctx, cancel := context.WithTimeout(s.life, callTimeout)
	defer cancel()
	if err := s.host.Adjust(ctx, host.Spread, s.Override, host.Resignation{}); err != nil {
		return err
	}
	snap, err := s.host.Snapshot(ctx)
	if err != nil {
		return err
	}
	if _, routed := instancesOf(&snap, r.Unit); routed {
		ctx, cancel = context.WithTimeout(s.life, callTimeout+providerTimeout)
		defer cancel()
	}
	return s.host.Call(ctx, r.From, "/v1/node/give", r, nil)
}

// give is the holder's part of a move. Once granted, it finishes even if the connection breaks.
func (s *Service) give(call context.Context, r *spread.Request) error {
	ctx, cancel := context.WithTimeout(s.life, providerTimeout)
	defer cancel()
	snap, err := s.host.Snapshot(call) // so that the planner has the true load
	if err != nil {
		return err
	}
	if !link.Waits(call) { // after a stall of this process, the caller has lowered its priority again
		return host.Errorf(http.StatusRequestTimeout, "the caller is no longer waiting, so nothing was done")
	}
	s.update(func() {}) // a trial may have begun since the last step
	s.update(func() { err = s.planner.Grant(s.now(), r) })
	if err != nil {
		return &host.Error{Code: http.StatusConflict, Err: err}
	}
	defer s.update(s.planner.Given)
	if names, routed := instancesOf(&snap, r.Unit); routed {
		err = s.set.Give(ctx, names, r.To)
	} else {
		err = s.host.Adjust(ctx, host.Spread, s.Override, host.Resignation{Instances: names, Cause: reason(r)})
	}
	if err != nil {
		return err
	}
	_, err = s.host.Snapshot(ctx) // the next request must see the lower load
	return err
}

func reason(r *spread.Request) string {
	return fmt.Sprintf("rebalancing pool %s to %s, whose load was %d while the holder's was %d", r.Pool, r.To, r.Load, r.HolderLoad)
}

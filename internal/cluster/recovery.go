package cluster

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/consensus"
	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/clock"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
	"github.com/keepmesh/keepmesh/mesh"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// When a majority of the voters is lost permanently, nothing can be written and nobody can be
// removed. The survivors then continue as a new cluster:
//
//	coordinator ── last log entry? ──▶ every member that replies
//	            ── recover/here ─────▶ the most up-to-date one: a cluster of one,
//	                                   with all values and without the lost nodes
//	            ── recover/anew ─────▶ the others: reset, and join as new members
//
// Each survivor ends up with a new identity or a new cluster ID, so lost nodes that do come
// back find nobody to vote with.

func (mgr *Manager) recoveryRoutes(mux *http.ServeMux) {
	mux.HandleFunc("GET "+lastEntryPath, mgr.WithMember(func(w http.ResponseWriter, _ *http.Request, m *Member) {
		last, _ := m.raft.Last()
		host.Reply(w, lastEntry{last, m.id.UUID(), m.raft.Status().ClusterID, m.raft.Recovering()})
	}))
	mux.HandleFunc("POST /v1/cluster/recover/here", mgr.WithMember(func(w http.ResponseWriter, r *http.Request, m *Member) {
		var lost []string
		if !host.ReadLenient(w, r, &lost) {
			return
		}
		m.awaitQuorumLoss(r.Context())
		host.Respond(w, struct{}{}, http.StatusConflict, m.raft.Recover(lost))
	}))
	mux.HandleFunc("POST /v1/cluster/recover/anew", mgr.WithMember(func(w http.ResponseWriter, r *http.Request, m *Member) {
		m.awaitQuorumLoss(r.Context())
		if s := m.raft.Status(); s.Quorum {
			host.Refuse(w, http.StatusConflict, errors.New("this node has a quorum"))
			return
		}
		host.Reply(w, struct{}{})
		// Delay the reset, which closes the port that the reply uses.
		time.AfterFunc(resetDelay, func() {
			if err := m.manager.reset(true, false); err != nil {
				m.log.Error("cannot reset this node after a recovery; run `keepmesh cluster reset`", "err", err)
			}
		})
	}))
}

// IsSoleSurvivor reports whether all other nodes have been removed, as by a recovery. Their silence
// is then no sign that this node is cut off.
func (m *Member) IsSoleSurvivor() bool {
	s := m.raft.Status()
	return s.Quorum && len(s.Servers) == 1 && len(m.raft.State().Removed) > 0
}

// recoverTimeout bounds the recovery of one node, which rewrites all values.
const recoverTimeout = 30 * time.Second

const resetDelay = 100 * time.Millisecond

const lastEntryPath = "/v1/cluster/last"

// lastEntry is a node's last log entry, with its UUID and cluster ID.
type lastEntry struct {
	consensus.Last
	Self       string `json:"self,omitempty"`
	Cluster    string `json:"cluster,omitempty"`
	Recovering bool   `json:"recovering,omitempty"`
}

// earlierRecovery describes a recovery that was started before and has not reached this node.
type earlierRecovery struct {
	by   string // UUID of the node that continues as a new cluster; empty if there is none
	busy bool   // that node has not finished yet
}

// survey asks all Raft servers for their last entry, and picks the one to recover from.
func (m *Member) survey(ctx context.Context) (out client.Survey, previous earlierRecovery) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	transport := m.port.HTTPTransport()
	defer transport.CloseIdleConnections()
	status := m.raft.Status()
	m.NameServers(status.Servers)
	view := m.mesh.View()
	out = client.Survey{Cluster: m.cfg.ClusterName, Quorum: status.Quorum}
	type answer struct {
		client.Surveyed
		lastEntry
	}
	for _, x := range host.Parallel(status.Servers, func(s consensus.Server) answer {
		x := answer{Node: s.Name, UUID: s.UUID, Addr: s.Addr, Voter: s.Voter}
		if s.UUID == m.id.UUID() {
			x.Last, x.Answers = m.raft.Last()
		} else if n, ok := view.Find(s.UUID); ok && n.Status != mesh.Left {
			x.Addr = n.Addr.String()
			x.Answers = host.Do(ctx, transport, x.Addr, lastEntryPath, nil, &x.lastEntry) == nil && x.Last.Index > 0
			if x.Self != "" && x.Self != s.UUID { // another node has its address now
				x.lastEntry, x.Answers = lastEntry{}, false
			}
		}
		x.Surveyed.Term, x.Surveyed.Index = x.Last.Term, x.Last.Index
		return x
	}) {
		out.Nodes = append(out.Nodes, x.Surveyed)
		switch {
		case x.Recovering:
			previous.by, previous.busy = x.UUID, true
		case x.Cluster != "" && status.ClusterID != "" && x.Cluster != status.ClusterID:
			previous.by, previous.busy = x.UUID, previous.busy || !x.Answers
		}
	}
	out.Best = previous.by
	slices.SortFunc(out.Nodes, func(a, b client.Surveyed) int { return strings.Compare(a.Node+a.UUID, b.Node+b.UUID) })
	for x := range xslices.Refs(out.Nodes) {
		if x.Answers && previous.by == "" && (out.Best == "" || lastOf(x).After(lastOf(out.Find(out.Best)))) {
			out.Best = x.UUID
		}
	}
	return out, previous
}

func lastOf(x *client.Surveyed) consensus.Last { return consensus.Last{Term: x.Term, Index: x.Index} }

// awaitQuorumLoss waits until Raft has noticed that the quorum is lost, if it is. Raft still counts
// voters that died a few seconds ago.
func (m *Member) awaitQuorumLoss(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, removeTimeout)
	defer cancel()
	for m.raft.Status().Quorum {
		if majority, _ := m.failureTolerance(ctx, ""); majority >= 0 || !clock.Wait(ctx, host.GossipProbeInterval/4) {
			return
		}
	}
}

func (m *Member) recover(ctx context.Context) (client.Survey, error) {
	transport := m.port.HTTPTransport()
	defer transport.CloseIdleConnections()
	return m.recoverWith(ctx, func(ctx context.Context, addr, path string, q any) error {
		return host.Do(ctx, transport, addr, path, q, nil)
	})
}

// recoverWith coordinates a recovery. send delivers a request to another node.
func (m *Member) recoverWith(ctx context.Context, send func(ctx context.Context, addr, path string, q any) error) (client.Survey, error) {
	m.awaitQuorumLoss(ctx)
	x, previous := m.survey(ctx)
	for end := time.Now().Add(recoverTimeout); previous.busy && time.Now().Before(end) && clock.Wait(ctx, host.GossipProbeInterval/4); {
		x, previous = m.survey(ctx)
	}
	switch {
	case previous.busy:
		return x, fmt.Errorf("%s is still finishing an earlier recovery; run `keepmesh cluster recover` again when it is done", x.Find(x.Best).Node)
	case x.Quorum:
		if majority, _ := m.failureTolerance(ctx, ""); majority < 0 { // gossip and Raft notice a loss later than this query
			return x, errors.New("a majority of the voters does not reply and may be lost; run `keepmesh cluster recover` again in a few seconds")
		}
		return x, errors.New("the cluster has a quorum; remove lost nodes with `keepmesh cluster remove`")
	case x.Best == "" && m.raft.Status().State == consensus.StateDown:
		return x, fmt.Errorf("this node cannot read the cluster's state (%s); run `keepmesh cluster recover` on another surviving node", m.raft.Status().Failure)
	case x.Best == "":
		return x, errors.New("no node has a state to recover from; restore the disk of one, or form a new cluster with `keepmesh cluster reset --force` on each node")
	}
	lost := []string{}
	for _, n := range x.Nodes {
		if !n.Answers {
			lost = append(lost, n.UUID)
		}
	}
	// Finish the recovery even if the caller goes away.
	ctx = context.WithoutCancel(ctx)
	sendInTime := func(addr, path string, q any) error {
		ctx, cancel := context.WithTimeout(ctx, recoverTimeout)
		defer cancel()
		return send(ctx, addr, path, q)
	}
	switch {
	case previous.by != "":
	case x.Best == m.id.UUID():
		if err := m.raft.Recover(lost); err != nil {
			return x, fmt.Errorf("%w; fix that and run `keepmesh cluster recover` again", err)
		}
	default:
		if err := sendInTime(x.Find(x.Best).Addr, "/v1/cluster/recover/here", lost); err != nil {
			return x, fmt.Errorf("%s has the newest state but cannot recover (%w); run `keepmesh cluster recover` again", x.Find(x.Best).Node, err)
		}
	}
	m.proc.Event(reasoncode.ClusterRecovered, "", "the cluster was recovered after the loss of a majority; it continues with the state of "+x.Find(x.Best).Node)
	var errs []error
	for _, n := range x.Nodes {
		if !n.Answers || n.UUID == x.Best || n.UUID == m.id.UUID() {
			continue
		}
		if err := sendInTime(n.Addr, "/v1/cluster/recover/anew", struct{}{}); err != nil {
			errs = append(errs, fmt.Errorf("%s has to start from an empty state; run `keepmesh cluster reset --force` on it (%w)", n.Node, err))
		}
	}
	if x.Best != m.id.UUID() {
		if err := m.manager.reset(true, false); err != nil {
			errs = append(errs, err)
		}
	}
	return x, errors.Join(errs...)
}

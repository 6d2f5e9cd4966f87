package cluster

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/keepmesh/keepmesh/internal/cluster/clonecheck"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
	"github.com/keepmesh/keepmesh/mesh"
	"github.com/keepmesh/keepmesh/mesh/link"
)

// claimReply is a node's reply to another node's claim of its identity.
type claimReply struct {
	Removed bool `json:"removed"`
	// Rejoin is set with Removed if the asking node was replaced, and may join as a new node.
	Rejoin bool `json:"rejoin,omitempty"`
	// RecoveredAt is set with Rejoin if the survivor of a pair has replaced the asking node; see
	// consensus.Roster.RecoveredAt.
	RecoveredAt uint64 `json:"recovered_at,omitempty"`
	// IsServer is set with Removed while Raft has not dropped the asking node.
	IsServer bool     `json:"server,omitempty"`
	Members  []string `json:"members,omitempty"` // addresses of the members that the replying node sees alive
	clonecheck.Word
}

const claimPath = "/v1/cluster/standing"

func parseClaim(q url.Values) (c clonecheck.Claim) {
	c.Start, _ = strconv.ParseUint(q.Get("start"), 10, 64)
	c.Term, _ = strconv.ParseUint(q.Get("term"), 10, 64)
	c.Next, _ = strconv.ParseUint(q.Get("next"), 10, 64)
	c.Waited, _ = time.ParseDuration(q.Get("waited"))
	return c
}

// serveClaim answers a node that asks whether its start is the legitimate one.
func (m *Member) serveClaim(w http.ResponseWriter, r *http.Request) {
	peer, _ := link.PeerFrom(r.Context())
	var s claimReply
	c := parseClaim(r.URL.Query())
	var err error
	if s.Word, err = m.tenure.attest(peer.UUID, c, m.lastHeard(peer.UUID)); err != nil {
		host.Refuse(w, http.StatusInternalServerError, err)
		return
	}
	x := claimant{name: peer.Name, from: hostOf(r.RemoteAddr), start: c.Start, at: time.Now()}
	if c.Start != 0 && s.Heard {
		x.original = s.Addr
	}
	if x.isKeptOut(c.Waited, s.Both) {
		m.claimants.Store(peer.UUID, x)
	}
	s.Node = m.id.UUID()
	s.Product = m.machine.Product
	s.Voters = xslices.Map(m.raftVoters(), savedVoter.id)
	for _, n := range m.mesh.View().Nodes {
		if n.Status == mesh.Alive && n.UUID != m.id.UUID() && n.UUID != peer.UUID && len(s.Members) < maxQueried {
			s.Members = append(s.Members, n.Addr.String())
		}
	}
	f := m.raft.Committed()
	s.Floor = clonecheck.Floor{Term: f.Term, Commit: clonecheck.Entry(f.Commit)}
	host.Reply(w, s)
}

// lastHeard returns when this node last heard from another one.
func (m *Member) lastHeard(uuid string) clonecheck.Life {
	view := m.mesh.View()
	l := clonecheck.Life{Ago: time.Since(m.began), Answered: -1}
	n, ok := view.Find(uuid)
	if !ok {
		return l
	}
	l.Answered = n.Contact
	l.Addr = n.Addr.String()
	l.Boot = max(n.Boot, n.Digest.Wire.Boot>>16) // see peerLinkBoot
	l.Left = n.Status == mesh.Left
	if n.Status == mesh.Alive {
		l.Ago = 0 // in a large cluster, probes are too rare for Contact to be used
		return l
	}
	if n.Contact >= 0 {
		l.Ago = min(l.Ago, n.Contact)
	}
	if !n.Heard.IsZero() {
		l.Ago = min(l.Ago, time.Since(n.Heard))
	}
	return l
}

// formationTime is how long after its start a node expects that the cluster may still be forming.
const formationTime = 10 * time.Second

// tenureCheckDelay returns how long to wait before checkTenure for a member that has appeared; ok
// is false if no check is needed.
//
// Voters are asked at once, since a rival start needs most of them. In a large cluster the other
// queries are spread out to about five per second in total, or nodes that start together would do
// little else. A newly created identity cannot have a rival.
func (m *Member) tenureCheckDelay(n *mesh.Node) (delay time.Duration, ok bool) {
	switch {
	case m.fresh && time.Since(m.began) < formationTime:
		return 0, false
	case !m.IsLarge() || slices.ContainsFunc(m.raftVoters(), func(v savedVoter) bool { return v.UUID == n.UUID }):
		return 0, true
	}
	size := m.mesh.Size()
	return formationTime + rand.N(time.Duration(size*size)*time.Second/5), true
}

// checkTenure asks a member that has appeared whether this start is still the legitimate one.
// Another start may have replaced it during a partition.
func (m *Member) checkTenure(n *mesh.Node) {
	ctx, cancel := context.WithTimeout(context.Background(), queryTimeout)
	defer cancel()
	s, err := host.Get[claimReply](ctx, m.transport, n.Addr.String(), claimPath)
	if err == nil && s.Known > m.id.Term() { // a node that does not reply does not request votes either
		if err := m.tenure.update(func(r *tenureRecord) { r.Known = max(r.Known, s.Known) }); err != nil {
			m.log.Warn("cannot record that another start has replaced this node", "err", err)
		}
		m.log.Warn("another start of this node replaced it during a partition; asking the other members to admit it again", "node", n.Name)
		m.manager.superseded(m)
	}
}

// superseded ends a session and asks for admission again. It does not announce leaving, which the
// others would attribute to the successor.
func (mgr *Manager) superseded(m *Member) {
	mgr.mu.Lock()
	defer mgr.mu.Unlock()
	if mgr.ctx.Err() != nil || mgr.member.Load() != m {
		return
	}
	mgr.endSession(m, false)
	mgr.continueAlone(Excluded)
	mgr.kick()
}

// vouch records an operator's confirmation that this node's previous machine stays off. It is valid
// until the node is admitted, or that machine is found to be running.
func (mgr *Manager) vouch() error {
	mgr.mu.Lock()
	defer mgr.mu.Unlock()
	if mgr.admission == nil && mgr.cfg != nil && mgr.member.Load() == nil {
		_ = mgr.reconcileLocked() // a disk or port problem may have kept it from asking so far
	}
	if mgr.admission == nil {
		return fmt.Errorf("this node is not waiting for confirmation; see `keepmesh status` for what it needs")
	}
	mgr.admission.vouched = true
	err := mgr.reconcileLocked()
	if err != nil && !errors.As(err, new(*notAdmittedError)) {
		return fmt.Errorf("%w; fix that and run `keepmesh cluster vouch` again", err)
	}
	return err
}

func hostOf(addr string) string {
	if host, _, err := net.SplitHostPort(addr); err == nil {
		return host
	}
	return addr
}

package control

import (
	"context"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/consensus"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/daemon/versions"
	"github.com/keepmesh/keepmesh/internal/cluster"
	"github.com/keepmesh/keepmesh/internal/cluster/peerstatus"
	"github.com/keepmesh/keepmesh/internal/cluster/syncgroups"
	"github.com/keepmesh/keepmesh/internal/diagnose"
	"github.com/keepmesh/keepmesh/internal/lan"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
	"github.com/keepmesh/keepmesh/mesh"
)

func (p *process) relayRoutes(mux *http.ServeMux) {
	mux.HandleFunc("GET /v1/node/beyond", p.withMesh(func(w http.ResponseWriter, r *http.Request, m *meshSession) {
		m.peers.ServeRelay(w, r)
	}))
}

// clusterStatus queries all members in parallel and assembles the replies that arrive in time.
func (p *process) clusterStatus(ctx context.Context) status.Status {
	began := time.Now()
	in := p.collectStatus(ctx)
	s := assemble(ctx, &in)
	isContested := slices.ContainsFunc(s.Instances, func(i status.Instance) bool { return i.Held == status.ByNobody || i.Held == status.ByTwo })
	if isContested && changedWithin(append(in.Others, in.Self), time.Since(began)) {
		return assemble(ctx, new(p.collectStatus(ctx)))
	}
	return s
}

// assemble leaves out the output of tracked scripts, unless ctx asks for it.
func assemble(ctx context.Context, in *diagnose.Input) status.Status {
	if host.WantsCheckOutput(ctx) {
		return diagnose.Assemble(*in)
	}
	return diagnose.Assemble(in.WithoutCheckOutput())
}

// changedWithin reports whether an instance changed its state at most d before its node's report.
func changedWithin(reports []status.Node, d time.Duration) bool {
	return slices.ContainsFunc(reports, func(n status.Node) bool {
		return n.Live && slices.ContainsFunc(n.Instances, func(i ipc.InstanceStatus) bool { return n.AsOf.Sub(i.Since) <= d })
	})
}

func (p *process) collectStatus(ctx context.Context) (in diagnose.Input) {
	var all sync.WaitGroup
	all.Go(func() { in.Self = p.nodeStatusWithin(ctx, slowReplyTimeout) })
	for s := range xslices.Refs(p.services) {
		if s.Collect != nil {
			all.Go(func() { s.Collect(ctx, &in) })
		}
	}
	var view mesh.View
	if m := p.mesh(); m != nil {
		view = m.View()
		all.Go(func() { in.Members, in.Others = m.peers.ReportsOf(ctx, view, true) })
		all.Go(func() { in.ClosedFor = m.peers.ClosedFor(ctx) })
		in.Cluster, in.Groups = m.Config().ClusterName, syncgroups.Read(hostAdapter{p}, p.log)
		in.UnicastAddrs = m.UnicastAddresses()
	} else if name, reason := p.cluster.Off(); name != "" {
		in.Cluster, in.Quorum.State = name, "off: "+reason
	}
	all.Wait()
	in.Now = time.Now()
	in.IsOutside = p.cluster.Position() != cluster.Inside
	in.DiscountReplacedHolders()
	if m := p.mesh(); m != nil {
		voting := m.Raft().Status()
		m.NameServers(voting.Servers)
		in.Quorum = quorumOf(&voting, anyLeased(&in))
		in.Quorum.Settling = m.Settling()
		in.Quorum.VotersChanging = anyLeased(&in) && m.AreVotersChanging()
		in.Quorum.Awaited = m.AwaitedVoter(anyLeased(&in))
		if voting.State == consensus.StateForming {
			in.Quorum.Expected = m.Config().BootstrapExpect
		}
		if in.Leaderless = voting.LastContact; in.Leaderless < 0 {
			in.Leaderless = time.Since(p.started)
		}
		in.JustStarted = time.Since(p.started) < discoveryTime
		if slices.ContainsFunc(in.Others, func(n status.Node) bool { return !n.Live }) {
			in.LostBind = lostBind(m.Binds())
		}
		discountSilentVoters(&in, voting.Servers)
		for _, s := range voting.Servers {
			if s.Voter {
				in.Voters = append(in.Voters, s.Name)
			}
		}
		in.OtherClusters = xslices.Map(m.InOtherClusters(), func(p consensus.Peer) string { return p.Name })
		in.Returned = m.Returned(diagnose.RejoinTime)
		in.Reinstalled = reinstalled(in.Members, voting.Servers)
		in.Absent = stoppedMembers(view, in.Voters)
		if head, ok := m.pusher.Head(); ok {
			in.Push = runningPush(&head)
		}
	}
	for s := range xslices.Refs(p.services) {
		if s.Diagnose != nil {
			s.Diagnose(ctx, &in)
		}
	}
	in.Now = time.Now()
	return in
}

// reinstalled names the running members that may vote, and that share their name with a server that is down.
func reinstalled(members []status.Member, servers []consensus.Server) (names []string) {
	for _, m := range members {
		isFormer := func(s consensus.Server) bool { return s.Name == m.Name && s.UUID != m.UUID && !s.Alive }
		if m.Status == status.MemberAlive && m.Role != status.RoleObserver && slices.ContainsFunc(servers, isFormer) {
			names = append(names, m.Name)
		}
	}
	return names
}

// lostBind returns the first bind address if this host has none of them, as after it was renumbered.
func lostBind(binds []netip.Addr) netip.Addr {
	if len(binds) == 0 || slices.ContainsFunc(binds, lan.MayBeOwn) {
		return netip.Addr{}
	}
	return binds[0]
}

// discoveryTime is how long a node may need after its start to find the running members.
const discoveryTime = 5 * time.Second

// discountSilentVoters removes from the quorum the voters that are down or partitioned away, which
// gossip takes longer to notice. A voter that is merely late still counts.
func discountSilentVoters(in *diagnose.Input, servers []consensus.Server) {
	for _, s := range servers {
		silent := slices.ContainsFunc(in.Others, func(n status.Node) bool { return isBeyondRaft(&n) && n.UUID == host.PlainID(s.UUID) })
		if s.Leader && silent {
			in.Quorum.Leader = "" // the others will elect a new one
		}
		if s.Voter && s.Alive && silent {
			in.Quorum.Alive--
			in.Quorum.FailureTolerance = max(in.Quorum.FailureTolerance-1, 0)
		}
	}
	in.Quorum.Have = in.Quorum.Have && in.Quorum.Alive > in.Quorum.Voters/2
}

// isBeyondRaft reports whether this node cannot connect to another. Gossip needs no certificate, so it
// still passes if the other node has one from the wrong CA.
func isBeyondRaft(n *status.Node) bool {
	isSilent := !n.Live && !n.Late && !n.Unheard // after a start, Raft may find a node before gossip does
	return isSilent || n.Via != "" || n.Signs.Untrusted
}

// runningPush returns the configuration push that is in progress, or nil.
func runningPush(h *versions.Head) *status.Push {
	if h.Push == nil {
		return nil
	}
	x, names := h.Push, xslices.Map(h.Push.Nodes, func(n versions.Node) string { return n.Name })
	return &status.Push{Version: x.Version, From: x.From, Who: x.Who, Since: x.Since, State: string(x.State), Why: x.Why, Nodes: names}
}

// anyLeased reports whether any instance needs a lease, which also takes a majority.
func anyLeased(in *diagnose.Input) bool {
	return slices.ContainsFunc(append(in.Others, in.Self), func(n status.Node) bool {
		return slices.ContainsFunc(n.Instances, func(i ipc.InstanceStatus) bool { return i.Policy == config.PolicyQuorum })
	})
}

func quorumOf(s *consensus.Status, leased bool) status.Quorum {
	q := status.Quorum{
		Have: s.Quorum, Leader: s.LeaderName, Voters: s.Voters, Alive: s.Alive, FailureTolerance: s.FailureTolerance,
		Term: s.Term, CommitIndex: s.CommitIndex, AppliedIndex: s.AppliedIndex, State: s.State,
	}
	if !leased {
		q.FailureTolerance = max(0, s.Able-s.Needed)
	}
	if !s.Quorum {
		q.Unwritable = s.Alive - s.Able
	}
	var failing []string
	for _, x := range s.Servers {
		if x.Voter && x.Failing {
			failing = append(failing, x.Name)
		}
	}
	q.Failing = strings.Join(failing, " and ")
	switch {
	case s.Failure != "":
		q.State += ": " + s.Failure
	case s.Waiting != "":
		q.State += ": " + s.Waiting
	}
	return q
}

// stoppedMembers returns the members that have announced their stop.
func stoppedMembers(view mesh.View, voters []string) (out []diagnose.Absent) {
	for n := range xslices.Refs(view.Nodes) {
		if n.Status == mesh.Left && n.UUID != view.Self {
			last := peerstatus.FromDigest(n)
			out = append(out, diagnose.Absent{Name: n.Name, UUID: n.UUID, Role: string(n.Role), Voter: slices.Contains(voters, n.Name), Since: last.AsOf, Maintenance: last.Maintenance})
		}
	}
	return out
}

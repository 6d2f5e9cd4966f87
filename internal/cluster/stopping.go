package cluster

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/consensus"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/clock"
	"github.com/keepmesh/keepmesh/internal/util/wakeup"
	"github.com/keepmesh/keepmesh/mesh/link"
)

const (
	handoverPoll = 50 * time.Millisecond
	// leaderlessWait is how long a stop waits for a leader. A follower misses its leader after up to
	// three timeouts, and each round that elects no leader takes up to two more.
	leaderlessWait = 10 * RaftHeartbeat
	// unreachableWait replaces leaderlessWait if too few voters are reachable to elect a leader. Gossip takes
	// much longer to declare several nodes dead.
	unreachableWait = 3 * RaftHeartbeat
	// voterProbeInterval is the pause before each check of that.
	voterProbeInterval = time.Second
	// discoveryTime is how long a session may take to start, and then to find the other members.
	discoveryTime = 5 * time.Second
)

// MayHaveVoteToHandOn reports whether HandOnVote may have anything to do. It never blocks.
func (c *Current) MayHaveVoteToHandOn() bool {
	if c.IsStarting() {
		return true
	}
	m := c.Member()
	return m != nil && m.mayHaveVoteToHandOn()
}

// HandOnVote announces that this node stops, and returns when the others do not need its vote any
// more, cannot take it, or ctx ends. The node stays a member and votes again after its next start.
func (c *Current) HandOnVote(ctx context.Context) {
	began := time.Now()
	waitWhile(ctx, func() bool { return c.IsStarting() && time.Since(began) < discoveryTime })
	m := c.Member()
	if m == nil {
		return
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(m.ctx, cancel)()
	waitWhile(ctx, func() bool { return !m.hasVoteToHandOn() && m.isDiscovering() })
	if m.hasVoteToHandOn() {
		handOnVote(ctx, m.raft, m.mayHaveVoteToHandOn, m.reachesMajority, m.log)
	}
}

// waitWhile returns when a condition no longer holds or ctx ends.
func waitWhile(ctx context.Context, condition func() bool) {
	for condition() {
		if !clock.Wait(ctx, handoverPoll) {
			return
		}
	}
}

func (m *Member) mayHaveVoteToHandOn() bool { return m.isDiscovering() || m.hasVoteToHandOn() }

// isDiscovering reports whether the session has just started, and this node has yet to find members that
// could take this node's vote.
func (m *Member) isDiscovering() bool {
	if time.Since(m.began) >= discoveryTime || consensus.Role(m.cfg.Role) == consensus.Observer {
		return false
	}
	s := m.raft.Status()
	size := cmp.Or(m.cfg.BootstrapExpect, minTolerantVoters) // another node may state a size
	return len(s.Servers) > size && !knowsMembers(&s, m.peers())
}

// knowsMembers reports whether gossip has found all servers, and Raft has replayed the cluster's ID. That needs
// a leader, and until then all members appear to belong to another cluster.
func knowsMembers(s *consensus.Status, peers []consensus.Peer) bool {
	isUnknown := func(server consensus.Server) bool {
		return !slices.ContainsFunc(peers, func(p consensus.Peer) bool { return p.UUID == server.UUID })
	}
	return s.ClusterID != "" && !slices.ContainsFunc(s.Servers, isUnknown)
}

// hasVoteToHandOn reports whether the members that gossip has found can take this node's vote.
func (m *Member) hasVoteToHandOn() bool {
	if m.raft.Handover() == consensus.HandoverNone {
		return false
	}
	s := m.raft.Status()
	return s.Able >= s.Needed
}

// reachesMajority reports whether a majority of the voters accepts a connection now. This node counts too.
func (m *Member) reachesMajority(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, unreachableWait)
	defer cancel()
	status := m.raft.Status()
	voters := slices.DeleteFunc(status.Servers, func(s consensus.Server) bool { return !s.Voter })
	connect := func(s consensus.Server) (reached bool, err error) {
		if s.UUID == m.UUID() {
			return true, nil
		}
		conn, err := m.port.DialNode(ctx, link.API, s.Addr, s.UUID)
		if err != nil {
			return false, err
		}
		conn.Close()
		return true, nil
	}
	missing := status.Needed
	for reached, err := range host.AsCompleted(voters, connect) {
		if reached && err == nil {
			missing--
		}
		if missing == 0 {
			return true
		}
	}
	return false
}

// stoppingVoter is the part of consensus.Node that a stop uses.
type stoppingVoter interface {
	AnnounceStop(context.Context) error
	Handover() consensus.Handover
	Status() consensus.Status
}

func handOnVote(ctx context.Context, voter stoppingVoter, hasVote func() bool, reachesMajority func(context.Context) bool, log *slog.Logger) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	announced := make(chan struct{})
	go announceStop(ctx, voter, announced)
	reachable := wakeup.New()
	go probeVoters(ctx, reachesMajority, reachable)
	began := time.Now()
	led, reached := began, began
	for hasVote() {
		select {
		case <-reachable:
			reached = time.Now()
		default:
		}
		select {
		case <-announced:
			if voter.Handover() == consensus.HandoverDone {
				log.Info("the other voters continue without this node", "took", time.Since(began).Round(time.Millisecond))
				return
			}
			if voter.Status().Quorum {
				led = time.Now()
			}
		default:
		}
		if min(time.Since(led), time.Since(reached)) >= unreachableWait {
			log.Warn("stopping without handing on this node's vote, because most voters are unreachable", "waited", unreachableWait)
			return
		}
		if time.Since(led) >= leaderlessWait {
			log.Warn("stopping without handing on this node's vote, because no leader replies", "waited", leaderlessWait)
			return
		}
		if !clock.Wait(ctx, handoverPoll) {
			log.Warn("stopping although the other voters still need this node's vote")
			return
		}
	}
}

func announceStop(ctx context.Context, voter stoppingVoter, announced chan<- struct{}) {
	for voter.AnnounceStop(ctx) != nil {
		if !clock.Wait(ctx, handoverPoll) {
			return
		}
	}
	close(announced)
}

// probeVoters rings each time that it has reached a majority of the voters, until ctx ends.
func probeVoters(ctx context.Context, reachesMajority func(context.Context) bool, reachable wakeup.Bell) {
	for clock.Wait(ctx, voterProbeInterval) {
		if reachesMajority(ctx) {
			reachable.Ring()
		}
	}
}

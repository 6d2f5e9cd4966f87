package consensus

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"
)

// The values of Status.State.
const (
	StateLeader    = "leader"
	StateFollower  = "follower"
	StateCandidate = "candidate"
	StateForming   = "forming" // there is no cluster yet
	StateDown      = "down"    // Raft is not running; see Status.Failure
)

// Status is this node's current view of the cluster. It is available without a leader.
type Status struct {
	State                  string // one of the State constants
	Waiting                string // what a node without a cluster waits for
	Failure                string // why Raft is down on this node
	ClusterID              string
	LeaderUUID, LeaderName string // empty if no leader is known

	Term         uint64
	CommitIndex  uint64
	AppliedIndex uint64
	LastIndex    uint64
	LastContact  time.Duration // time since the leader was heard; 0 on the leader, negative if never

	Servers          []Server // sorted by name
	Voters           int
	Alive            int    // voters that are alive according to gossip
	Able             int    // live voters with a writable disk
	Needed           int    // voters that make a majority
	FailureTolerance int    // voters that can fail now without stopping writes or leases
	Quorum           bool   // a leader was heard recently, and writes are possible
	Disk             string // why this node's disk is not writable; empty if it is
	DiskFull         bool   // the reason in Disk is a lack of space
	Removed          bool   // this node was removed from the cluster
	// Warnings describe problems of this node, each with its remedy. On the leader they also cover
	// nodes that lag or are not admitted.
	Warnings []string
	// DiskWarning is the element of Warnings that reports Disk, or empty.
	DiskWarning string
	// StoredName is set if Raft is down because its state belongs to a cluster of another name.
	StoredName string
}

// Server is one member of the Raft configuration.
type Server struct {
	UUID, Name, Addr string
	Voter            bool
	Alive            bool // according to gossip
	Failing          bool // its disk is not writable
	Leader           bool
}

// HasServer reports whether a node is in the Raft configuration.
func (s *Status) HasServer(uuid string) bool {
	return slices.ContainsFunc(s.Servers, func(x Server) bool { return x.UUID == uuid })
}

// StoredClusterID returns the ID of the cluster whose state is on this node's disk, as in [Local].
// Unlike Status.ClusterID, it is known before a leader has been heard.
func (n *Node) StoredClusterID() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.local.ClusterID
}

// leader returns the leader that this node knows. The ID is empty if there is none.
//
// A candidate knows none. Raft handles heartbeats concurrently with its main loop, so a late one can
// set the leader of a node that has just become a candidate. Nothing clears it until an election
// succeeds, which never happens without a quorum.
func (inst *instance) leader() (raft.ServerAddress, raft.ServerID) {
	addr, id := inst.raft.LeaderWithID()
	if inst.raft.State() == raft.Candidate {
		return "", ""
	}
	return addr, id
}

// Led reports whether a leader is known. Watch signals changes.
func (n *Node) Led() bool {
	inst, err := n.running()
	if err != nil {
		return false
	}
	_, leader := inst.leader()
	return leader != ""
}

// HearsLeader is like Led, but notices a lost leader sooner: a voter has to have heard from it
// within one heartbeat timeout. Raft's randomized timer takes up to three.
func (n *Node) HearsLeader() bool {
	inst, err := n.running()
	if err != nil || !n.Led() {
		return false
	}
	recent := inst.raft.State() == raft.Leader || time.Since(inst.lastContact()) < n.cfg.Heartbeat
	return recent || suffrage(inst.raft, raft.ServerID(n.cfg.ServerID)) != raft.Voter // a non-voter hears less often
}

// Leads reports whether this node considers itself the leader and has applied everything that
// earlier leaders committed. It is cheaper than Status.
func (n *Node) Leads() bool {
	inst, err := n.running()
	return err == nil && inst.raft.State() == raft.Leader && n.leads.Load() == inst.raft.CurrentTerm()
}

// Status returns this node's view of the cluster. It never blocks.
func (n *Node) Status() Status {
	p := n.state.Load()
	s := Status{ClusterID: p.State.Cluster.ID, LastContact: -1, Removed: p.State.Removed[n.cfg.ServerID]}
	inst, err := n.running()
	if err != nil {
		s.State, s.Failure = StateDown, err.Error()
		if renamed, ok := errors.AsType[*otherNameError](err); ok {
			s.StoredName = renamed.stored
		}
		return s
	}
	n.mu.Lock()
	s.Waiting = n.waiting
	n.mu.Unlock()
	if p.Halted {
		s.Failure = "the cluster runs a newer release than this node; upgrade it"
	}
	r := inst.raft
	s.Term, s.CommitIndex, s.AppliedIndex, s.LastIndex = r.CurrentTerm(), r.CommitIndex(), r.AppliedIndex(), r.LastIndex()
	_, leader := inst.leader()
	if leader != "" {
		s.LeaderUUID, s.LeaderName = string(leader), n.nameOf(string(leader))
	}
	state := r.State()
	s.State = strings.ToLower(state.String())
	if s.LastIndex == 0 {
		s.State = StateForming
	}
	if contact := inst.lastContact(); state == raft.Leader {
		s.LastContact = 0
	} else if !contact.IsZero() {
		s.LastContact = time.Since(contact)
	}
	n.countServers(&s, r.GetConfiguration().Configuration(), n.cfg.LeaseVoters(p.State))
	s.Quorum = leader != "" && s.LastContact >= 0 && s.LastContact < 10*n.cfg.Heartbeat && s.Able >= s.Needed
	for _, p := range n.members() {
		if p.Alive && state == raft.Leader && s.ClusterID != "" && p.Local.Bootstrapped && p.Local.ClusterID != "" && p.Local.ClusterID != s.ClusterID {
			s.Warnings = append(s.Warnings, fmt.Sprintf("%s has the state of another cluster of this name; run `keepmesh cluster reset` on the node "+
				"with the wrong state to let it join", p.Name))
		}
	}
	if state == raft.Leader {
		s.Warnings = append(s.Warnings, n.lagging(inst, &s)...)
	}
	if last, ok := n.Last(); ok && n.cfg.Floor.Commit.After(last) {
		s.Warnings = append(s.Warnings, fmt.Sprintf("%s has an older log than the cluster, because it was down or its disk was restored; it votes again when a leader has sent the rest", n.cfg.Name))
	}
	if err := inst.snapshots.failure(); err != nil {
		s.Warnings = append(s.Warnings, fmt.Sprintf("%s cannot write a Raft snapshot (%v), so its log keeps growing; free space in data_dir, or repair its disk", n.cfg.Name, err))
	}
	if full := n.diskError.Load(); full != nil {
		s.Disk, s.DiskFull = (*full).Error(), isFull(*full)
		s.DiskWarning = fmt.Sprintf("%s cannot vote because %v", n.cfg.Name, *full)
		s.Warnings = append(s.Warnings, s.DiskWarning)
	}
	return s
}

func (n *Node) countServers(s *Status, cfg raft.Configuration, jury []string) {
	peers := map[string]Peer{}
	for _, p := range n.peersAndSelf() {
		peers[p.UUID] = p
	}
	able := func(uuid string) bool { return peers[uuid].Alive && !peers[uuid].Local.Failing }
	s.Servers = slices.Grow(s.Servers, len(cfg.Servers))
	for _, srv := range cfg.Servers {
		_, addr := splitAddress(srv.Address)
		uuid, p := string(srv.ID), peers[string(srv.ID)]
		out := Server{
			UUID: uuid, Name: n.nameOf(uuid), Addr: addr, Voter: srv.Suffrage == raft.Voter, Leader: uuid == s.LeaderUUID,
			Alive: p.Alive, Failing: p.Alive && p.Local.Failing,
		}
		s.Servers = append(s.Servers, out)
		if !out.Voter {
			continue
		}
		s.Voters++
		if out.Alive {
			s.Alive++
		}
		if out.Alive && !out.Failing {
			s.Able++
		}
	}
	slices.SortFunc(s.Servers, func(a, b Server) int { return strings.Compare(a.Name+a.UUID, b.Name+b.UUID) })
	if s.Voters == 0 {
		return
	}
	s.Needed = s.Voters/2 + 1
	s.FailureTolerance = max(0, s.Able-s.Needed)
	if len(jury) > 0 {
		granting := 0
		for _, uuid := range jury {
			if able(uuid) {
				granting++
			}
		}
		s.FailureTolerance = min(s.FailureTolerance, max(0, granting-len(jury)/2-1))
	}
}

// Losses returns the failure tolerance now and after removing one node. It is negative if the
// removal would end the quorum.
func (s *Status) Losses(uuid string) (before, after int) {
	before = s.Able - s.Needed
	voters, able := s.Voters, s.Able
	for _, srv := range s.Servers {
		if srv.UUID == uuid && srv.Voter {
			voters--
			if srv.Alive && !srv.Failing {
				able--
			}
		}
	}
	return before, able - voters/2 - 1
}

package status

import (
	"fmt"
	"slices"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// String returns the verdict as one sentence without its full stop, or "" if there is none.
func (v *Service) String() string {
	switch {
	case v.Reason == reasoncode.NoAddress:
		return "No address is configured"
	case v.InMinority:
		return v.Text
	case v.State == NotServed:
		return "Not served: " + v.Text
	case v.Reason == reasoncode.TakeoverUnverified:
		return "Not confirmed: " + v.Text
	case v.State == NoSpare:
		return "Served without a spare: " + v.Text
	case v.State == Redundant:
		return "Served and redundant"
	}
	return ""
}

// Summary returns the verdict. A good one also counts the alarms that need attention.
func (s *Status) Summary() string {
	count := 0
	for n := range s.Alarms {
		count += phrase.Bit(s.Alarms[n].Severity.Code() > 0)
	}
	if s.Service.State == Redundant && count > 0 {
		return s.Service.String() + ", with " + phrase.Plural(count, "alarm")
	}
	return s.Service.String()
}

// headline is the first line of status: the verdict, the fencing, and the state of the cluster.
func (s *Status) headline() string {
	if s.Service.State == "" {
		return s.clusterLine()
	}
	if fencing := s.fencingSummary(); fencing != "" {
		return s.Summary() + ". " + fencing + ". " + s.clusterLine()
	}
	return s.Summary() + ". " + s.clusterLine()
}

func (s *Status) clusterLine() string {
	if s.Cluster == "" {
		return s.Node + ": no cluster (plain VRRP)"
	}
	if s.nodeCount() == 0 {
		return s.Cluster + ": no known nodes" + s.quorumText()
	}
	alive := 0
	for _, m := range s.Members {
		alive += phrase.Bit(m.Status == MemberAlive)
	}
	if s.Quorum.Have {
		alive = max(alive, s.Quorum.Voters/2+1) // a voter may reply before gossip lists it as alive
	}
	return fmt.Sprintf("%s: %d of %d nodes%s", s.Cluster, alive, s.nodeCount(), s.quorumText())
}

// quorumText continues clusterLine. It speaks of the addresses only if the verdict agrees.
func (s *Status) quorumText() string {
	q := &s.Quorum
	isLeased := slices.ContainsFunc(s.Instances, func(i Instance) bool { return i.Fencing.Policy == config.PolicyQuorum })
	isPlainPair := q.Voters == 2 && !isLeased
	isDegraded := s.Service.Reason != "" && s.Service.Reason != reasoncode.NoAddress
	const held = ", quorum held"
	switch {
	case q.Have && q.Leader == "": // an election is running
		return ", no leader"
	case q.Have && isDegraded:
		return held
	case q.Have && q.FailureTolerance > 0:
		return fmt.Sprintf("%s, survives the loss of %d", held, q.FailureTolerance)
	case q.Have && s.awaitsVoter():
		return held + ", a node is still becoming a voter"
	case q.Have && isPlainPair:
		return held + ", either " + phrase.Either(s.nodeCount() > 2, "voter", "node") + " can run alone"
	case q.Have:
		return held + ", cannot tolerate another failure"
	case q.State != "" && isPlainPair && q.Alive == 1: // its survivor needs no quorum
		return ""
	case q.Voters > 0 && q.Alive-q.Unwritable > q.Voters/2:
		return ", no leader"
	case q.Voters > 0 && q.Alive > q.Voters/2: // too few of them can write
		return ", no quorum"
	case q.State != "" && q.Voters > 0:
		return fmt.Sprintf(", no quorum (%d of %d voters)", q.Alive, q.Voters)
	case q.State != "":
		return ", no quorum (" + q.State + ")"
	}
	return ", no quorum"
}

// awaitsVoter reports whether the second or third voter has joined, but has no vote yet.
func (s *Status) awaitsVoter() bool {
	eligible := 0
	for _, m := range s.Members {
		eligible += phrase.Bit(m.Status == MemberAlive && m.Role != RoleObserver)
	}
	return s.Quorum.Voters < min(eligible, 3)
}

// nodeCount returns how many nodes the cluster should have, including those that gossip has
// forgotten or has not found yet.
func (s *Status) nodeCount() int { return max(len(s.Members)+len(s.Absent), s.Quorum.Expected) }

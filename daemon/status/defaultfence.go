package status

import "fmt"

// FencingVotes is how many votes a cluster needs so that a fenced address survives a failure.
const FencingVotes = 3

// FenceState is the state of fencing by default. It is empty without a cluster, or if mesh.conf names the
// policy quorum.
type FenceState string

// The values of FenceState.
const (
	FenceLacksVotes FenceState = "lacks_votes" // fewer than FencingVotes members may vote
	FenceDeclined   FenceState = "declined"    // a mesh.conf names the policy availability
	FenceUnneeded   FenceState = "unneeded"    // no instance would be fenced
	FenceAwaitsPush FenceState = "awaits_push" // it is decided after the running push
	FenceHeldBack   FenceState = "held_back"   // fencing would harm the cluster
	FencePending    FenceState = "pending"     // it is about to begin
	FenceActive     FenceState = "active"
	FenceEnding     FenceState = "ending" // this node has not recorded the end yet
)

// DefaultFence describes the fence that a cluster with three votes gets if no mesh.conf names a policy.
type DefaultFence struct {
	State FenceState `json:"state,omitempty"`
	// Reason is the node that names availability for FenceDeclined. For FenceHeldBack and FenceActive it is the
	// obstacle with its remedy, if any.
	Reason string `json:"reason,omitempty"`
	Votes  int    `json:"votes,omitempty"` // the members that may vote, including those that are down
	// IsFromLog means that State follows from a member's declaration, which that member may have changed already.
	IsFromLog bool `json:"from_log,omitempty"`
	// HasUnnamed means that an instance follows the cluster's policy, and HasNamed that one names quorum itself.
	HasUnnamed bool `json:"has_unnamed,omitempty"`
	HasNamed   bool `json:"has_named,omitempty"`
}

// fenceEndWarning says that the removal of a node would end the default fence of some addresses, or is empty.
func (s *Status) fenceEndWarning(node string) string {
	f := &s.DefaultFence
	canRemove := s.Quorum.Alive > s.Quorum.Voters/2 // otherwise the removal fails with its own message
	if f.State != FenceActive || !f.HasUnnamed || f.Votes > FencingVotes || !canRemove {
		return ""
	}
	for _, m := range s.AllMembers() {
		if m.Name == node && m.Role != RoleObserver {
			return fmt.Sprintf("the cluster would no longer be fenced without %s, so a partition could give an address two holders", node)
		}
	}
	return ""
}

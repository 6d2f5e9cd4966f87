package cluster

import (
	"cmp"
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"hash/fnv"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/keepmesh/keepmesh/consensus"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/fencing/lease"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
	"github.com/keepmesh/keepmesh/mesh"
	"github.com/keepmesh/keepmesh/mesh/link"
)

// Under the policy quorum, the set of nodes that grant leases is kept in the store. It follows
// Raft's voters one node at a time; see package lease.
const (
	votersKey    = "fencing/voters" // the set, as a storedSet
	ackKeyPrefix = "fencing/heard/" // plus a voter's ID: the version of the set that its vrrp process uses
)

// leaseVoters is this node's state of following the set. Except for set, saved and changeable, it
// belongs to maintainVoters.
type leaseVoters struct {
	set atomic.Pointer[lease.Set] // nil until the store has caught up and has one
	// saved is the set from votersFile at the start of the session; nil if there was none.
	saved *lease.Set
	// changeable is when the next set may follow set; nil until a majority uses set.
	changeable atomic.Pointer[time.Time]
	// current is true once this node's copy of the store has caught up, so that set cannot be older
	// than the one it used before its restart.
	current  bool
	neededAt time.Time // when the first set became necessary
	acked    uint64    // the version that this node has acknowledged in the store
	agreedAt time.Time // since when a majority is known to use version
	version  uint64
}

// latest returns the newest known set, or nil.
func (v *leaseVoters) latest() *lease.Set { return cmp.Or(v.set.Load(), v.saved) }

// storedSet is a lease.Set as it is stored.
type storedSet struct {
	Version uint64   `json:"version"`
	Voters  []string `json:"voters"` // UUIDs in hexadecimal
	// First is set if the cluster has had no earlier set, whose leases could still be valid.
	First bool `json:"first,omitempty"`
}

func newStoredSet(set *lease.Set) storedSet {
	return storedSet{
		Version: set.Version,
		Voters:  xslices.Map(set.Voters, func(id lease.NodeID) string { return hex.EncodeToString(id[:]) }),
	}
}

func (s *storedSet) leaseSet() lease.Set {
	set := lease.Set{Version: s.Version}
	for _, text := range s.Voters {
		if id, ok := nodeID(text); ok {
			set.Voters = append(set.Voters, id)
		}
	}
	return set
}

// How often the set is checked.
const (
	votersRetryInterval = 500 * time.Millisecond // while there is work to do
	votersCheckInterval = 5 * time.Second
)

// setupTime is how long after its start a leader puts off the first set while no node has a VRRP
// instance. The first set can have all voters at once, whereas each later one adds a single voter
// and takes seven seconds.
const setupTime = 10 * time.Minute

func (m *Member) maintainVoters() {
	changed := m.raft.Watch()
	m.proc.OnLoop(m.sendVoters)
	for {
		wait := votersCheckInterval
		if !m.syncVoters() {
			wait = votersRetryInterval
		}
		if !m.Throttle() {
			return
		}
		select {
		case <-m.ctx.Done():
			return
		case <-changed:
			time.Sleep(20 * time.Millisecond) // changes come in bursts
		case <-time.After(wait):
		}
	}
}

// syncVoters does one step of following the set. It returns false if there is more to do soon.
func (m *Member) syncVoters() bool {
	ctx, cancel := context.WithTimeout(context.Background(), host.StoreTimeout)
	defer cancel()
	v := &m.voters
	if !v.current {
		if !m.manager.hooks.PolicyDeclared() || !m.raft.Led() {
			return false // the pending write of the policy will bring the store up to date
		}
		if !m.raft.CaughtUp() {
			if _, err := m.raft.GetLinearizable(ctx, votersKey); err != nil && !errors.Is(err, consensus.ErrNotFound) {
				return false
			}
		}
		v.current = true
	}
	set, revision, err := readVoterSet(m.raft.State())
	if err != nil {
		m.log.Error("cannot read the set of voters, so no lease is granted", "key", votersKey, "err", err)
	}
	if old := v.set.Load(); set.Version != 0 && (old == nil || old.Version != set.Version) {
		v.changeable.Store(nil)
		v.set.Store(&set)
		m.proc.OnLoop(m.sendVoters)
		m.saveVoters(&set)
	}
	self, _ := nodeID(m.id.UUID())
	if !slices.Contains(set.Voters, self) {
		v.acked = set.Version // only voters need to acknowledge
	} else if seen := m.proc.LastSnapshot(); seen.Voters > v.acked {
		if _, err := m.raft.Put(ctx, ackKeyPrefix+hex.EncodeToString(self[:]), strconv.AppendUint(nil, seen.Voters, 10)); err != nil {
			return false
		}
		v.acked = seen.Voters
	}
	// Every node tracks how long a majority has used the set, so that a new leader need not wait
	// again.
	agreed := m.isAgreed(&set)
	changing := m.raft.Leads() && m.advanceVoters(ctx, set, revision, agreed)
	return set.Version != 0 && v.acked == set.Version && !changing
}

// readVoterSet returns the set in the store and its revision. The set is empty if there is none.
func readVoterSet(state consensus.State) (set lease.Set, revision uint64, err error) {
	e, ok := state.KV[votersKey]
	if !ok {
		return set, 0, nil
	}
	var s storedSet
	if err := json.Unmarshal(e.Value, &s); err != nil {
		return set, e.Revision, err
	}
	return s.leaseSet(), e.Revision, nil
}

// voterIDs returns the set as UUIDs, which is how Raft names its servers.
func voterIDs(s consensus.State) []string {
	set, _, _ := readVoterSet(s) // syncVoters logs the error
	return xslices.Map(set.Voters, link.FormatUUID)
}

// advanceVoters is the leader's part. It writes the first set, and each next one once the current
// one is agreed. It reports whether the set differs from Raft's voters.
func (m *Member) advanceVoters(ctx context.Context, set lease.Set, revision uint64, agreed bool) (changing bool) {
	state := m.raft.State()
	wanted := wantedVoters(m.raft.Status().Servers, state.Roster().Stopping)
	next, change := set.Next(wanted)
	switch {
	case len(wanted) == 0 || !change:
		return false
	case set.Version == 0 && (m.isBeingSetUp() || m.awaitsPromotions(len(wanted))):
		return true
	case set.Version == 0:
		// Start from the time, so that a re-formed cluster has higher versions than the previous one.
		next = lease.Set{Version: uint64(time.Now().Unix()), Voters: wanted}
	case !agreed && !isFirstSet(m.raft.State(), revision):
		return true
	}
	s := newStoredSet(&next)
	s.First = set.Version == 0
	text, _ := json.Marshal(&s) // strings and numbers cannot fail
	if _, err := m.raft.CompareAndSwap(ctx, votersKey, revision, text); err != nil {
		m.log.Debug("cannot update the set of voters", "err", err)
	}
	return true
}

// wantedVoters returns Raft's voters in the order in which the set gains them. Those that are down or
// stopping come last, or a small set could lose its majority and never change again.
func wantedVoters(servers []consensus.Server, stopping map[string]uint64) []lease.NodeID {
	var staying, going []lease.NodeID
	for _, s := range servers {
		id, ok := nodeID(s.UUID)
		_, stops := stopping[s.UUID]
		switch {
		case !ok || !s.Voter:
		case s.Alive && !stops:
			staying = append(staying, id)
		default:
			going = append(going, id)
		}
	}
	return append(staying, going...)
}

// isBeingSetUp reports whether more nodes are likely to join before any node needs a lease.
func (m *Member) isBeingSetUp() bool {
	hasInstances := func(n mesh.Node) bool { return len(n.Digest.Instances) > 0 }
	return time.Since(m.began) < setupTime && !slices.ContainsFunc(m.mesh.View().Nodes, hasInstances)
}

// promotionWait is how long the first set waits for Raft to promote nodes that have already joined.
// It is shorter than the time before an instance's first takeover at the default advert interval.
const promotionWait = 2 * time.Second

// awaitsPromotions reports whether the first set would lack a member that is about to become a voter.
// Adding it later would take seconds, in which the cluster tolerates no failure.
func (m *Member) awaitsPromotions(voters int) bool {
	if m.voters.neededAt.IsZero() {
		m.voters.neededAt = time.Now()
	}
	return time.Since(m.voters.neededAt) < promotionWait && voters < consensus.VoterCount(m.peers())
}

// isFirstSet reports whether the set with this revision is the first of its cluster.
func isFirstSet(state consensus.State, revision uint64) bool {
	var s storedSet
	e := state.KV[votersKey]
	return e.Revision == revision && json.Unmarshal(e.Value, &s) == nil && s.First
}

// isAgreed reports whether a majority has used the set for so long that no lease of the previous
// set can still be valid, even if the leader's clock is the fastest.
//
// A voter that was removed and is gone does not count: the operator has declared it off, or another
// host has its address. It grants no new leases, and its earlier ones expire during the wait.
func (m *Member) isAgreed(set *lease.Set) bool {
	v := &m.voters
	if v.version != set.Version {
		state, peers := m.raft.State(), m.peers()
		acked, counted := 0, 0
		for _, id := range set.Voters {
			uuid := link.FormatUUID(id)
			if state.Removed[uuid] && !slices.ContainsFunc(peers, func(p consensus.Peer) bool { return p.UUID == uuid && p.Alive }) {
				continue
			}
			counted++
			got := state.KV[ackKeyPrefix+hex.EncodeToString(id[:])]
			if n, err := strconv.ParseUint(string(got.Value), 10, 64); err == nil && n >= set.Version {
				acked++
			}
		}
		if counted > 0 && acked <= counted/2 {
			return false
		}
		v.version, v.agreedAt = set.Version, time.Now()
	}
	changeable := v.agreedAt.Add(lease.Promise(lease.Promise(lease.MaxDuration)))
	v.changeable.Store(&changeable)
	return !time.Now().Before(changeable)
}

// votersScope returns ipc.Voters.Scope.
func (m *Member) votersScope() uint64 {
	h := fnv.New64a()
	h.Write([]byte(m.id.UUID() + cmp.Or(m.raft.State().Cluster.ID, m.raft.StoredClusterID())))
	return h.Sum64()
}

func (m *Member) sendVoters() {
	if set := m.voters.latest(); set != nil && m.manager.member.Load() == m {
		m.proc.SendVRRP(&ipc.Message{Voters: &ipc.Voters{Version: set.Version, Nodes: set.Voters, MayBeOld: set == m.voters.saved, Scope: m.votersScope()}})
	}
}

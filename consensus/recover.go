package consensus

import (
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/hashicorp/raft"
)

// Last identifies a node's last log entry, committed or not. The node with the highest term, and
// then the highest index, has every committed value.
type Last struct {
	Term  uint64 `json:"term"`
	Index uint64 `json:"index"`
}

// After reports whether l is more up to date than o.
func (l Last) After(o Last) bool { return l.Term > o.Term || l.Term == o.Term && l.Index > o.Index }

// Last returns this node's last entry, in its log or its snapshot. It returns false if there is none or
// the store is unavailable.
func (n *Node) Last() (Last, bool) {
	inst, err := n.running()
	if err != nil {
		return Last{}, false
	}
	stats := inst.raft.Stats()
	last := entryInStats(stats, "last_log")
	// A snapshot from the leader does not advance the log. Raft's elections use the same rule.
	if snapshot := entryInStats(stats, "last_snapshot"); snapshot.Index > last.Index {
		last = snapshot
	}
	return last, last.Index > 0
}

// entryInStats returns the entry that Raft's statistics give under a prefix, or the zero value.
func entryInStats(stats map[string]string, prefix string) Last {
	index, indexErr := strconv.ParseUint(stats[prefix+"_index"], 10, 64)
	term, termErr := strconv.ParseUint(stats[prefix+"_term"], 10, 64)
	if indexErr != nil || termErr != nil {
		return Last{}
	}
	return Last{Term: term, Index: index}
}

// Recover creates a new cluster of this node alone from all the state that it has. Use it when a
// majority of the voters is permanently lost. All other nodes are removed, and the cluster gets a
// new ID, so nodes that still have the old state are not admitted.
func (n *Node) Recover(lost []string) error { return n.recover(lost, nil) }

// Succeed is Recover for the survivor of a pair whose peer has a successor. The nodes that it removes
// join again as new nodes if they return.
func (n *Node) Succeed(lost string) error {
	others := othersWithState(n.cfg.ServerID, n.Status().Servers, n.members())
	return n.recover(append(others, lost), func(string) bool { return true })
}

// othersWithState returns the other nodes that may have a part of the log. The registry lacks a node
// whose admission was under way when the quorum was lost.
func othersWithState(self string, servers []Server, peers []Peer) (uuids []string) {
	for _, s := range servers {
		uuids = append(uuids, s.UUID)
	}
	for _, p := range peers {
		if p.Alive && p.Local.Bootstrapped {
			uuids = append(uuids, p.UUID)
		}
	}
	return slices.DeleteFunc(uuids, func(uuid string) bool { return uuid == self })
}

// RecoverReinstalled is Recover for the survivor of a pair whose peer has lost its state.
func (n *Node) RecoverReinstalled(lost string) error {
	return n.recover([]string{lost}, func(uuid string) bool { return uuid != lost })
}

// blankPeers returns the live nodes that have no state. Their admission may be in the log, but they
// have never voted, so they keep their identities in a recovery.
func blankPeers(peers []Peer) (uuids []string) {
	for _, p := range peers {
		if p.Alive && p.Local.ClusterID == Blank {
			uuids = append(uuids, p.UUID)
		}
	}
	return uuids
}

// recover implements Recover. Unless rejoins is nil, the roster records each removed node, and whether it
// may join again, and blank nodes are not removed.
func (n *Node) recover(lost []string, rejoins func(uuid string) bool) error {
	if s := n.Status(); s.Quorum {
		return fmt.Errorf("recover: the cluster has a quorum (leader %s); remove nodes instead", s.LeaderName)
	}
	n.forms.Lock()
	defer n.forms.Unlock()
	n.recovering.Store(true)
	defer n.recovering.Store(false)
	n.mu.Lock()
	inst := n.inst
	if inst == nil {
		err := n.failure
		n.mu.Unlock()
		return fmt.Errorf("recover: %w", err)
	}
	n.inst, n.old, n.failure = nil, inst.store, errors.New("the cluster is being recovered")
	n.retry = time.Now().Add(time.Hour)
	n.mu.Unlock()
	n.close(inst)
	id, err := n.rewrite(lost, rejoins, inst.raft.LastIndex())
	n.mu.Lock()
	n.old, n.retry, n.pause = nil, time.Time{}, 0
	n.mu.Unlock()
	n.Wake()
	if err != nil {
		return fmt.Errorf("recover: %w", err)
	}
	n.log.Warn("cluster recovered from the state of this node", "cluster_id", id, "lost", len(lost))
	n.awaitCluster(id)
	return nil
}

// Recovering reports whether Recover is running. This node's state is undefined until it returns.
func (n *Node) Recovering() bool { return n.recovering.Load() }

// awaitCluster waits until Raft runs with the state of the given cluster. If the disk prevents
// that, Status reports it.
func (n *Node) awaitCluster(id string) {
	for end := time.Now().Add(2*n.cfg.StoreDeadline + n.cfg.Tick); time.Now().Before(end) && n.ctx.Err() == nil; time.Sleep(leaderPoll) {
		if _, err := n.running(); err == nil && n.State().Cluster.ID == id {
			return
		}
	}
}

// rewrite replaces the log and the snapshots by one snapshot of everything, with this
// node as the only server.
func (n *Node) rewrite(lost []string, rejoins func(uuid string) bool, last uint64) (id string, err error) {
	dir := filepath.Join(n.cfg.DataDir, "raft")
	d, err := n.cfg.open(dir)
	if err != nil {
		return "", err
	}
	st := newStore(d, n.cfg.StoreDeadline, func(error) {})
	defer st.Close()
	snaps, err := raft.NewFileSnapshotStoreWithLogger(dir, 2, n.raftLog("raft"))
	if err != nil {
		return "", err
	}
	raw := make([]byte, 16)
	rand.Read(raw)
	id = hex.EncodeToString(raw)
	self := raft.Server{Suffrage: raft.Voter, ID: raft.ServerID(n.cfg.ServerID), Address: serverAddress(n.cfg.ServerID, n.cfg.Addr)}
	_, trans := raft.NewInmemTransport(self.Address)
	replay := &replay{
		ledger: newLedger(n.cfg.Bulk), cluster: Cluster{ID: id, Name: n.cfg.Cluster}, self: n.cfg.ServerID,
		lost: lost, rejoins: rejoins, last: last,
	}
	if rejoins != nil {
		replay.blank = blankPeers(n.members())
	}
	if err := raft.RecoverCluster(n.raftConfig(), replay, st, st, snaps, trans, raft.Configuration{Servers: []raft.Server{self}}); err != nil {
		return "", err
	}
	return id, n.writeName(st, id)
}

// replay is the state machine used for recovery. It applies the existing log, and its snapshot
// becomes the state of the new cluster.
type replay struct {
	ledger
	cluster Cluster
	self    string
	lost    []string
	rejoins func(uuid string) bool // nil if an operator recovers the cluster
	blank   []string               // the nodes that are not removed
	last    uint64                 // the index of the last log entry
}

func (r *replay) Apply(entry *raft.Log) any {
	r.apply(entry.Index, entry.Data)
	return nil
}

func (r *replay) Restore(in io.ReadCloser) error {
	defer in.Close()
	return r.restore(in)
}

func (r *replay) Snapshot() (raft.FSMSnapshot, error) {
	if r.Halted {
		return nil, errHalted
	}
	p := r.snapshot()
	p.State.Revision++
	p.State.Cluster = r.cluster
	p.State.Nodes, p.State.Removed = maps.Clone(p.State.Nodes), maps.Clone(p.State.Removed)
	if p.State.Removed == nil {
		p.State.Removed = map[string]bool{}
	}
	// The other survivors rejoin with new identities, so their old ones are removed too.
	others := slices.DeleteFunc(slices.Collect(maps.Keys(p.State.Nodes)), func(uuid string) bool { return uuid == r.self })
	roster := p.State.Roster()
	for _, uuid := range append(others, r.lost...) {
		if slices.Contains(r.blank, uuid) {
			delete(p.State.Nodes, uuid) // the leader admits it again
			continue
		}
		if r.rejoins != nil && !p.State.Removed[uuid] {
			roster.retire(Retired{UUID: uuid, Name: p.State.Nodes[uuid].Name, Rejoins: r.rejoins(uuid), Index: r.last})
		}
		delete(p.State.Nodes, uuid)
		p.State.Removed[uuid] = true
	}
	if r.rejoins != nil {
		p.State.KV[RosterKey] = Entry{Value: roster.encode(), Revision: p.State.Revision}
	}
	return p, nil
}

func (t *transport) term() uint64 {
	if r := t.raft.Load(); r != nil {
		return r.CurrentTerm()
	}
	return 0
}

func (t *transport) RequestPreVote(id raft.ServerID, to raft.ServerAddress, q *raft.RequestPreVoteRequest, a *raft.RequestPreVoteResponse) error {
	if t.floor.Commit.After(Last{q.LastLogTerm, q.LastLogIndex}) {
		return errBehind
	}
	return t.NetworkTransport.RequestPreVote(id, to, q, a)
}

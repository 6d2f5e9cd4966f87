package push

import (
	"cmp"
	"context"
	"time"

	"github.com/keepmesh/keepmesh/consensus"
)

// entry is a write to the log of a world; without data it deletes.
type entry struct {
	key  string
	data []byte
}

// store is the log as a node sees it. The first node that is up is the leader.
type store struct{ n *node }

// readLocked catches up with the log, unless the node lags or is partitioned; mu is held.
func (s store) readLocked() {
	if !s.n.behind && !s.n.cut {
		s.n.at = len(s.n.w.log)
	}
}

func (s store) Get(key string) (consensus.Value, bool) {
	s.n.w.mu.Lock()
	defer s.n.w.mu.Unlock()
	s.readLocked()
	return s.getLocked(key, s.n.at)
}

func (s store) getLocked(key string, at int) (consensus.Value, bool) {
	for i := at - 1; i >= 0; i-- {
		if e := s.n.w.log[i]; e.key == key {
			return consensus.Value{Data: e.data, Revision: uint64(i + 1), AsOf: time.Now()}, e.data != nil
		}
	}
	return consensus.Value{}, false
}

func (s store) GetLinearizable(ctx context.Context, key string) (consensus.Value, error) {
	if !s.Status().Quorum {
		return consensus.Value{}, consensus.ErrNoLeader
	}
	s.n.w.mu.Lock()
	defer s.n.w.mu.Unlock()
	if s.n.elects {
		s.n.elects = false
		return consensus.Value{}, consensus.ErrNoLeader
	}
	s.n.at = len(s.n.w.log)
	v, ok := s.getLocked(key, s.n.at)
	if !ok {
		return v, consensus.ErrNotFound
	}
	return v, nil
}

func (s store) State() consensus.State {
	s.n.w.mu.Lock()
	defer s.n.w.mu.Unlock()
	s.readLocked()
	return s.stateLocked(s.n.at)
}

func (s store) stateLocked(at int) consensus.State {
	out := consensus.State{Cluster: consensus.Cluster{ID: cmp.Or(s.n.w.cluster, "c")}, Revision: uint64(at), KV: map[string]consensus.Entry{}, Nodes: map[string]consensus.NodeRecord{}}
	for i, e := range s.n.w.log[:at] {
		if out.KV[e.key] = (consensus.Entry{Value: e.data, Revision: uint64(i + 1)}); e.data == nil {
			delete(out.KV, e.key)
		}
	}
	for _, n := range s.n.w.nodes {
		out.Nodes["id-"+n.name] = consensus.NodeRecord{UUID: "id-" + n.name, Name: n.name, Role: consensus.Voter}
	}
	return out
}

func (s store) add(key string, data []byte, expect *uint64) (uint64, error) {
	if !s.Status().Quorum {
		return 0, consensus.ErrNoLeader
	}
	w := s.n.w
	w.mu.Lock()
	defer w.mu.Unlock()
	if now, _ := s.getLocked(key, len(w.log)); expect != nil && now.Revision != *expect {
		return 0, consensus.ErrConflict
	}
	w.log = append(w.log, entry{key, data})
	for _, n := range w.nodes {
		for _, c := range n.changed {
			select {
			case c <- struct{}{}:
			default:
			}
		}
	}
	if s.n.lost > 0 && expect != nil {
		s.n.cut, s.n.lost = s.n.lost > 1, 0
		return 0, consensus.ErrUnknownOutcome
	}
	return uint64(len(w.log)), nil
}

func (s store) Put(_ context.Context, key string, value []byte) (uint64, error) {
	return s.add(key, value, nil)
}

func (s store) CompareAndSwap(_ context.Context, key string, expect uint64, value []byte) (uint64, error) {
	return s.add(key, value, &expect)
}

func (s store) Delete(_ context.Context, key string) error {
	_, err := s.add(key, nil, nil)
	return err
}

func (s store) Watch() <-chan struct{} {
	s.n.w.mu.Lock()
	defer s.n.w.mu.Unlock()
	c := make(chan struct{}, 1)
	s.n.changed = append(s.n.changed, c)
	return c
}

func (s store) Status() consensus.Status {
	s.n.w.mu.Lock()
	defer s.n.w.mu.Unlock()
	on, leader := 0, ""
	out := consensus.Status{Voters: len(s.n.w.nodes)}
	for _, n := range s.n.w.nodes {
		if !n.isUnlisted {
			out.Servers = append(out.Servers, consensus.Server{UUID: "id-" + n.name, Name: n.name, Voter: true})
		}
		if !n.off && !n.cut {
			if on++; leader == "" {
				leader = n.name
			}
		}
	}
	if s.n.isBlank {
		return consensus.Status{State: consensus.StateForming}
	}
	if s.n.off || s.n.cut || 2*on <= len(s.n.w.nodes) {
		out.LastContact = -1
		return out
	}
	out.Quorum, out.LeaderName, out.LeaderUUID = true, leader, "id-"+leader
	return out
}

func (s store) HearsLeader() bool { return s.Led() }
func (s store) Led() bool         { return s.Status().Quorum }
func (s store) Leads() bool       { return s.Status().LeaderName == s.n.name }

// Logged includes the entries that a lagging node has not applied.
func (s store) Logged() (consensus.State, error) {
	s.n.w.mu.Lock()
	defer s.n.w.mu.Unlock()
	if s.n.cut {
		return s.stateLocked(s.n.at), nil
	}
	return s.stateLocked(len(s.n.w.log)), nil
}

func (s store) CaughtUp() bool { return true }

// Package mtu detects MTU black holes between members: paths that silently drop packets of the
// interface's MTU, as some tunnels and provider networks do. The mesh itself copes by sending small
// packets, but other traffic between the hosts may not.
//
// An echo reply is as large as its request, so one probe tests both directions. Of each pair of
// members, the one with the lower name probes and gossips what it finds.
package mtu

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/util/clock"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
	"github.com/keepmesh/keepmesh/mesh"
)

// Host is the part of host.Host that a Monitor uses.
type Host interface {
	Members() []mesh.Node
	Publish(key string, value []byte) error
	PeerValues(key string) map[string][]byte
}

// gossipKey is where a node publishes its findings, as a JSON object of lost packet sizes by
// member name. Nothing is published while no packets are lost.
const gossipKey = "mtu/lost"

// Monitor probes the paths to the other members. It is safe for concurrent use.
type Monitor struct {
	host Host
	self string // this node's name
	log  *slog.Logger

	mu   sync.Mutex
	lost map[string]int       // by member name, the packet size in bytes that is lost
	next map[string]time.Time // by UUID, when the next probe is due
	// suspects are the members that were slow to reply and are probed out of turn, by UUID.
	suspects map[string]bool
}

// New returns a Monitor for the node with the given name.
func New(h Host, self string, log *slog.Logger) *Monitor {
	return &Monitor{host: h, self: self, log: log, lost: map[string]int{}, next: map[string]time.Time{}, suspects: map[string]bool{}}
}

const (
	probeInterval = 5 * time.Minute        // between probes of one member
	retryInterval = 15 * time.Second       // the same while large packets are lost, or the member is slow
	pollInterval  = 5 * time.Second        // between checks for new members
	echoTimeout   = 500 * time.Millisecond // for one reply
	maxTries      = 3                      // echoes of one size, since any packet may be lost by chance
	// confirmations is how many times in a row a small echo must pass and a large one fail.
	confirmations = 5
	smallEcho     = 64 // bytes that every link carries (RFC 791 and RFC 8200)
)

// Run probes until ctx ends.
func (m *Monitor) Run(ctx context.Context) {
	for {
		members := m.host.Members()
		for n := range xslices.Refs(members) {
			probesIt := n.Name > m.self || m.isSuspect(n)
			if n.Status == mesh.Alive && probesIt && m.due(n.UUID, time.Now()) {
				m.record(n, lostSize(ctx, n.Addr.Addr()), time.Now())
			}
		}
		m.forget(members)
		m.publish()
		if !clock.Wait(ctx, pollInterval) {
			return
		}
	}
}

// Suspect schedules an early probe of a member that is slow to reply, which an MTU problem can
// cause. It returns the packet size that this node or the member has found to be lost, or 0.
func (m *Monitor) Suspect(n *mesh.Node, now time.Time) int {
	reported := m.reportedBy(n.Name)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.suspects[n.UUID] = true
	if probedLongAgo := m.next[n.UUID].Sub(now) < probeInterval-retryInterval; probedLongAgo && m.lost[n.Name] == 0 {
		delete(m.next, n.UUID)
	}
	return cmp.Or(m.lost[n.Name], reported)
}

// publish gossips the current findings, or withdraws them if there are none.
func (m *Monitor) publish() {
	var value []byte
	m.mu.Lock()
	if len(m.lost) > 0 {
		value, _ = json.Marshal(m.lost) // strings and numbers cannot fail
	}
	m.mu.Unlock()
	if err := m.host.Publish(gossipKey, value); err != nil {
		m.log.Debug("cannot gossip the results of MTU probes", "err", err)
	}
}

// reportedBy returns the packet size that a member has found to be lost on the path to this node,
// or 0.
func (m *Monitor) reportedBy(member string) int {
	var lost map[string]int
	if json.Unmarshal(m.host.PeerValues(gossipKey)[member], &lost) != nil {
		return 0 // nothing published
	}
	return lost[m.self]
}

func (m *Monitor) isSuspect(n *mesh.Node) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.suspects[n.UUID] || m.lost[n.Name] > 0
}

// record stores the result of a probe. A loss is checked again soon, so that a false alarm ends.
func (m *Monitor) record(n *mesh.Node, size int, now time.Time) {
	m.setLost(n.Name, size)
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.suspects, n.UUID)
	if size > 0 {
		m.next[n.UUID] = now.Add(retryInterval)
	}
}

// due reports whether a member's next probe is due, and if so schedules the one after it.
func (m *Monitor) due(uuid string, now time.Time) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if now.Before(m.next[uuid]) {
		return false
	}
	m.next[uuid] = now.Add(probeInterval)
	return true
}

func (m *Monitor) setLost(name string, size int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if size == 0 {
		delete(m.lost, name)
	} else {
		m.lost[name] = size
	}
}

// forget drops the state of members that are no longer alive.
func (m *Monitor) forget(members []mesh.Node) {
	m.mu.Lock()
	defer m.mu.Unlock()
	gone := func(is func(n *mesh.Node) bool) bool {
		return !slices.ContainsFunc(members, func(n mesh.Node) bool { return n.Status == mesh.Alive && is(&n) })
	}
	maps.DeleteFunc(m.next, func(uuid string, _ time.Time) bool { return gone(func(n *mesh.Node) bool { return n.UUID == uuid }) })
	maps.DeleteFunc(m.lost, func(name string, _ int) bool { return gone(func(n *mesh.Node) bool { return n.Name == name }) })
}

// Alarms returns one alarm for each packet size that is lost.
func (m *Monitor) Alarms() (out []status.Alarm) {
	m.mu.Lock()
	defer m.mu.Unlock()
	bySize := map[int][]string{}
	for name, size := range m.lost {
		bySize[size] = append(bySize[size], name)
	}
	for size, names := range bySize {
		slices.Sort(names)
		out = append(out, status.NewAlarm(status.OfPort, fmt.Sprintf(
			"large packets are lost between %s and %s: packets of %d bytes are dropped, but smaller ones pass. The cluster uses smaller packets and is not affected. Set the MTU of the interfaces to the path MTU",
			m.self, strings.Join(names, ", "), size)).Because(status.CauseLargePacketsLost).
			As(status.Advice))
	}
	slices.SortFunc(out, func(a, b status.Alarm) int { return strings.Compare(a.Text, b.Text) })
	return out
}

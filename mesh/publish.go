package mesh

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/keepmesh/keepmesh/internal/util/logalarm"
)

// Publish replaces this node's digest and sends the changes at once. It fails if a name exceeds 255
// bytes or there are too many instances.
func (m *Mesh) Publish(d Digest) error {
	m.mu.Lock()
	room := maxPieces - len(m.found) - len(m.values) - 1 // one piece is reserved for Leave
	m.mu.Unlock()
	want, err := split(d, room)
	if err != nil {
		return fmt.Errorf("publishing to the cluster: %w", err)
	}
	m.mu.Lock()
	m.pending = want
	news := m.flushLocked(false)
	m.mu.Unlock()
	m.sendDirect(news)
	return nil
}

// Gossip delivers up to maxGossipOnly pieces to a small cluster within a few rounds. More pieces or more
// nodes can take minutes, so they are also sent directly to each member, unless that needs more
// than maxDirectSends datagrams.
const (
	maxGossipOnly  = 8
	maxDirectSends = 4096
	// gossipRoom is the payload, in bytes, of one gossip datagram after memberlist's headers and
	// the cluster name. A piece with very long names is sent separately.
	gossipRoom = maxDatagram - 128
)

// sendDirect sends pieces directly to each member, in addition to gossip. The caller must not hold m.mu.
func (m *Mesh) sendDirect(news []piece) {
	nodes := int(m.alive.Load())
	gossiped := len(news) <= maxGossipOnly && nodes <= fewNodes || len(news)*nodes > maxDirectSends
	others := m.others()
	for _, p := range news {
		raw, err := json.Marshal(p)
		if err != nil || gossiped && len(raw) <= gossipRoom {
			continue // broadcastLocked has logged the error
		}
		m.send(others, raw)
	}
}

// flushLocked turns the published state into pieces, then queues and returns those that changed. If
// all is set, it sends a refresh even if nothing changed.
func (m *Mesh) flushLocked(all bool) (news []piece) {
	if m.pending == nil && m.found == nil && m.values == nil {
		return nil
	}
	own := m.id.UUID()
	next := make(map[string]json.RawMessage, len(m.pending)+len(m.found))
	maps.Copy(next, m.pending)
	maps.Copy(next, m.found)
	maps.Copy(next, m.values)
	var held map[string]piece
	if doc := m.table[own]; doc != nil && doc.boot == m.self.Boot {
		held = doc.pieces
	}
	changed, gone := difference(held, next)
	keys := len(held)
	for _, key := range changed {
		if _, old := held[key]; !old {
			keys++
		}
	}
	if keys > maxPieces && len(next) <= maxPieces {
		// Deleted keys also take up room on every node. A new boot number makes all nodes drop
		// them.
		m.self.Boot++
		m.seq = 0
		changed, gone = slices.Sorted(maps.Keys(next)), nil
	}
	if all && len(changed) == 0 {
		// Nothing changed. Republish one piece to advance the timestamp.
		changed = append(changed, "w")
	}
	now := time.Now().UnixMilli()
	for _, key := range changed {
		quiet := all && key == "w" && bytes.Equal(held[key].Body, next[key])
		news = append(news, m.putLocked(piece{Node: own, Key: key, AsOf: now, Body: next[key], Quiet: quiet}))
	}
	for _, key := range gone {
		news = append(news, m.putLocked(piece{Node: own, Key: key, AsOf: now}))
	}
	if len(changed)+len(gone) > 0 {
		m.heard[own] = time.Now()
		m.watchers.Notify()
	}
	if all {
		m.repeatLocked()
	}
	return news
}

const repeats = 16 // number of unchanged pieces that are resent with each refresh

// repeatLocked resends some of this node's pieces, in rotation. A change is gossiped only a few
// times. A member that missed it would otherwise wait a minute or more for the next push/pull
// exchange.
func (m *Mesh) repeatLocked() {
	doc := m.table[m.id.UUID()]
	if doc == nil {
		return
	}
	keys := doc.keys
	for range min(repeats, len(keys)) {
		m.repeated = (m.repeated + 1) % len(keys)
		m.broadcastLocked(doc.pieces[keys[m.repeated]])
	}
}

func (m *Mesh) putLocked(p piece) piece {
	m.seq++
	p.Boot, p.Seq = m.self.Boot, m.seq
	m.table.merge(p)
	m.broadcastLocked(p)
	return p
}

func (m *Mesh) broadcastLocked(p piece) {
	raw, err := json.Marshal(p)
	if err != nil || len(raw) > maxPiece+100 {
		// The piece is still delivered by the next push/pull exchange.
		m.log.Warn("piece of the digest is too large for gossip", "node", p.Node, "key", p.Key, "bytes", len(raw), "err", err)
		return
	}
	m.queue.QueueBroadcast(&pieceBroadcast{name: p.Node + "/" + p.Key, raw: raw})
}

// announceMeta gossips this node's current metadata. After a timeout the update stays queued.
func (m *Mesh) announceMeta() {
	m.announcing.Lock()
	defer m.announcing.Unlock()
	if err := m.list.UpdateNode(m.cfg.GossipInterval); err != nil {
		m.log.Debug("announcing the consensus state", "err", err)
	}
}

func (m *Mesh) flushLoop() {
	// Large clusters refresh less often.
	rounds := int64(0)
	tick := time.Tick(m.cfg.Refresh)
	for {
		select {
		case <-m.ctx.Done():
			return
		case <-m.dirty:
			if m.alive.Load() > fewNodes {
				// Coalesce changes that happen together.
				select {
				case <-m.ctx.Done():
					return
				case <-time.After(m.cfg.GossipInterval):
				}
				select {
				case <-m.dirty:
				default:
				}
			}
			m.announceMeta()
		case <-tick:
			if m.metaIsStale() {
				m.dirty.Ring()
			}
			if rounds++; rounds*fewNodes*fewNodes < m.alive.Load()*min(m.alive.Load(), manyNodes) {
				continue
			}
			rounds = 0
			m.mu.Lock()
			m.flushLocked(true)
			m.forgetLocked(time.Now())
			m.mu.Unlock()
		}
	}
}

// metaIsStale reports whether memberlist lacks this node's latest metadata. It loses an update that
// arrives while it refutes a suspicion (UpdateNode and refute in memberlist).
func (m *Mesh) metaIsStale() bool {
	now := (&delegate{m}).NodeMeta(memberlist.MetaMaxSize)
	m.mu.Lock()
	defer m.mu.Unlock()
	return !bytes.Equal(now, m.sentMeta)
}

// In a small cluster every refresh is sent. The interval then grows with the square of the cluster
// size, and in large clusters linearly, because every node receives every refresh.
const (
	fewNodes  = 5
	manyNodes = 25
)

// Dead nodes are kept for a long time, so that an operator can see their last state. Nodes that
// left are dropped sooner, and removed ones at once.
const (
	forgetDead = 24 * time.Hour
	forgetLeft = time.Hour
)

func (m *Mesh) forgetLocked(now time.Time) {
	for uuid, mem := range m.members {
		age := now.Sub(mem.since)
		isOld := age > forgetDead || age > forgetLeft && m.table.left(uuid, mem.Boot)
		if mem.status == Dead && (isOld || m.cfg.Removed(uuid)) {
			delete(m.members, uuid)
		}
	}
	for uuid := range m.table {
		if m.members[uuid] == nil && (now.Sub(m.heard[uuid]) > forgetLeft || m.cfg.Removed(uuid)) {
			delete(m.table, uuid)
			delete(m.heard, uuid)
		}
	}
}

// pieceBroadcast is a queued piece. A newer piece with the same key replaces it.
type pieceBroadcast struct {
	name string
	raw  []byte
}

var _ memberlist.NamedBroadcast = (*pieceBroadcast)(nil)

func (b *pieceBroadcast) Name() string                                { return b.name }
func (b *pieceBroadcast) Message() []byte                             { return b.raw }
func (b *pieceBroadcast) Finished()                                   {}
func (b *pieceBroadcast) Invalidates(other memberlist.Broadcast) bool { return false }

// receive merges pieces from another node and, if relay is set, gossips the new ones.
func (m *Mesh) receive(pieces []piece, relay bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	own, changed := m.id.UUID(), false
	for _, p := range pieces {
		if p.Node == own {
			m.receiveOwnLocked(p)
			continue
		}
		isNews := !p.Quiet || !m.table.hasContent(p) // a refresh may carry a change that this node missed
		if !m.table.merge(p) {
			continue
		}
		changed = changed || isNews
		m.heard[p.Node] = time.Now()
		if relay && !p.Quiet && !m.isBacklogged() {
			m.broadcastLocked(p)
		}
	}
	if changed {
		m.watchers.Notify()
	}
}

// maxRelayQueue is the number of queued pieces at which a node of a large cluster stops relaying. It
// takes seconds to send so many, and their owners have also sent them directly.
const maxRelayQueue = 32

func (m *Mesh) isBacklogged() bool {
	return m.alive.Load() > manyNodes && m.queue.NumQueued() >= maxRelayQueue
}

// receiveOwnLocked handles a piece with this node's UUID that this process did not create. A higher
// boot number means that the data directory was restored or copied. This node then takes a still
// higher number, so that the others accept its pieces.
func (m *Mesh) receiveOwnLocked(p piece) {
	if p.Boot < m.self.Boot || p.Boot == m.self.Boot && p.Seq <= m.seq {
		return
	}
	if ok, _ := m.quiet.Allow("own pieces"); ok {
		m.log.Warn("another node uses this node's identity, or data_dir was restored from a backup; never run two copies of one data_dir", logalarm.Raise(),
			"boot", m.self.Boot, "theirs", p.Boot)
	}
	m.self.Boot = max(p.Boot, m.self.Boot) + 1
	m.seq = 0
	m.flushLocked(true)
}

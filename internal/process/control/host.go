package control

import (
	"context"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/events"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/daemon/versions"
	"github.com/keepmesh/keepmesh/internal/cluster"
	"github.com/keepmesh/keepmesh/internal/lan/lanmon"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/settings"
	"github.com/keepmesh/keepmesh/internal/settings/facts"
	"github.com/keepmesh/keepmesh/mesh"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// hostAdapter is the process as its services see it. It implements host.Host, and the narrower
// interfaces of the packages that need more of it, or less.
type hostAdapter struct{ p *process }

var (
	_ host.Host       = hostAdapter{}
	_ cluster.Process = hostAdapter{}
	_ lanmon.Process  = hostAdapter{}
)

func (h hostAdapter) Snapshot(ctx context.Context) (ipc.Snapshot, error) {
	return h.p.freshSnapshot(ctx)
}

func (h hostAdapter) Status(ctx context.Context) status.Status { return h.p.clusterStatus(ctx) }

func (h hostAdapter) Members() []mesh.Node { return h.p.cluster.Member().Alive() }

func (h hostAdapter) Event(code reasoncode.Code, instance, text string) {
	h.p.event(code, instance, text)
}

func (h hostAdapter) ActiveConfig() versions.Mark { return h.p.active.Load().Mark }

func (h hostAdapter) Alarm(name string, a *status.Alarm) {
	if a == nil {
		h.p.alarms.Clear(name)
		return
	}
	h.p.alarms.Raise(name, *a)
}

func (h hostAdapter) Reload(ctx context.Context) (host.Reloaded, error) {
	before := h.p.reloading.currentErrors()
	m, err := h.p.reload(ctx)
	if err != nil {
		return host.Reloaded{}, err
	}
	return host.Reloaded{Refused: m.Err, Mistakes: newErrors(withoutRefusedMesh(m.Mistakes), before)}, nil
}

func (h hostAdapter) Store() (host.Store, error) {
	m := h.p.cluster.Member()
	if m == nil {
		return nil, h.p.cluster.Unavailable()
	}
	return m.Raft(), nil
}

func (h hostAdapter) Publish(key string, value []byte) error {
	m := h.p.cluster.Member()
	if m == nil {
		return h.p.cluster.Unavailable()
	}
	return m.Gossip().PublishValue(key, value)
}

func (h hostAdapter) PeerValues(key string) map[string][]byte {
	m := h.p.cluster.Member()
	if m == nil {
		return nil
	}
	byUUID, byName := m.Gossip().Values(key), map[string][]byte{}
	for _, n := range m.Alive() {
		if value, ok := byUUID[n.UUID]; ok {
			byName[n.Name] = value
		}
	}
	return byName
}

func (h hostAdapter) Name() string                 { return h.p.node() }
func (h hostAdapter) RecordEvent(e events.Event)   { h.p.recordEvent(e) }
func (h hostAdapter) OnLoop(job func())            { h.p.jobs <- job }
func (h hostAdapter) SendVRRP(m *ipc.Message) bool { return h.p.sendVRRP(m) }
func (h hostAdapter) RequestReload()               { go h.QueueReload() }
func (h hostAdapter) LastSnapshot() ipc.Snapshot   { return h.p.snapshots.Latest() }
func (h hostAdapter) RequestSnapshot() uint64      { return h.p.requestSnapshot() }
func (h hostAdapter) RequestSnapshotSoon()         { h.p.requestSnapshotSoon() }

func (h hostAdapter) NextSnapshot() <-chan struct{} {
	_, arrived := h.p.snapshots.Last()
	return arrived
}

// Announce implements lanmon.Process.
func (h hostAdapter) Announce(instance string) {
	h.OnLoop(func() { h.p.sendVRRP(&ipc.Message{Announce: &ipc.Announce{Instance: instance}}) })
}

// Republish requests a snapshot, because each one is gossiped.
func (h hostAdapter) Republish(ctx context.Context) { h.Enqueue(ctx, h.p.requestSnapshotSoon) }

// The following methods implement inspection.Process.

func (h hostAdapter) Enqueue(ctx context.Context, job func()) {
	select {
	case h.p.jobs <- job:
	case <-ctx.Done():
	}
}

func (h hostAdapter) QueueReload()                      { h.OnLoop(func() { h.p.requestReload(0) }) }
func (h hostAdapter) Reloads() int64                    { return h.p.reloads.Load() }
func (h hostAdapter) Settings() *settings.Control       { return &h.p.cfg }
func (h hostAdapter) Facts() *facts.Set                 { return h.p.facts }
func (h hostAdapter) Model() *config.Config             { return h.p.parsed.get() }
func (h hostAdapter) ReplaceModel(model *config.Config) { h.p.parsed.model = model }

func (h hostAdapter) NodeStatusWithin(ctx context.Context, timeout time.Duration) status.Node {
	return h.p.nodeStatusWithin(ctx, timeout)
}

func (h hostAdapter) ClearStatistics() {
	h.p.sendVRRP(&ipc.Message{SnapshotRequest: &ipc.SnapshotRequest{Seq: h.p.snapshots.NextSeq(), Clear: true}})
}

// Package syncgroups shares the sync groups of all nodes through the replicated store, and makes a
// node that has only part of a group leave its instances to nodes that have all of it.
package syncgroups

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"hash/fnv"
	"log/slog"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/diagnose"
	"github.com/keepmesh/keepmesh/internal/override"
	"github.com/keepmesh/keepmesh/internal/push/versionlog"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
	"github.com/keepmesh/keepmesh/mesh"
)

// storeKey has the groups as a JSON list of diagnose.SharedGroup.
const storeKey = "config/groups"

// Host is the part of host.Host that the package uses.
type Host interface {
	Store() (host.Store, error)
}

// Read returns the shared groups, or nil if there are none or the node has no mesh.
func Read(h Host, log *slog.Logger) (groups []diagnose.SharedGroup) {
	store, err := h.Store()
	if err != nil {
		return nil
	}
	v, ok := store.Get(storeKey)
	if !ok {
		return nil
	}
	if err := json.Unmarshal(v.Data, &groups); err != nil {
		log.Warn("cannot read the agreed sync groups", "key", storeKey, "err", err)
	}
	return groups
}

// Yielder makes this node leave the groups that it has only part of. The zero value is ready. It is
// not safe for concurrent use.
type Yielder struct {
	began time.Time
	delay override.Yielder
}

// Overrides returns the priority overrides for the current state of this node and of the cluster.
func (y *Yielder) Overrides(self *status.Node, groups []diagnose.SharedGroup, view mesh.View, hasQuorum bool) host.OverrideFunc {
	if y.began.IsZero() {
		y.began = time.Now()
	}
	node := diagnose.GroupNode(self)
	definitions := xslices.Map(groups, func(g diagnose.SharedGroup) override.SyncGroup { return g.Definition() })
	var reasons map[string]string
	if len(definitions) > 0 {
		reasons = override.Yields(&node, definitions, peersOf(view))
	}
	reasons = y.delay.Step(time.Since(y.began), &node, reasons, hasQuorum)
	return func(i *ipc.InstanceStatus) host.Override {
		if reason, ok := reasons[i.Name]; ok {
			return host.Leave(i, reason)
		}
		return host.Override{}
	}
}

// peersOf returns the other nodes with their gossiped instances.
func peersOf(view mesh.View) (peers []override.Node) {
	for n := range xslices.Refs(view.Nodes) {
		if n.UUID == view.Self {
			continue
		}
		peer := override.Node{Name: n.Name, IsLive: n.Status == mesh.Alive || n.Status == mesh.Suspect}
		for i := range xslices.Refs(n.Digest.Instances) {
			peer.Instances = append(peer.Instances, override.Instance{Name: i.Name, Family: i.Family, VRID: i.VRID, VIPs: i.VIPs, IsMaster: i.IsMaster()})
		}
		peers = append(peers, peer)
	}
	return peers
}

// Publisher writes the groups to the store while this node leads the cluster, and after it has reloaded,
// because gossip does not show the leader a change of groups. All fields are required.
type Publisher struct {
	Host Host
	View func() mesh.View
	// Own returns the Definitions of this node, or 0 while they are unknown.
	Own func() uint64
	// Reports returns the status of this node and of every member that replies.
	Reports func(context.Context) []status.Node
	// Throttle pauses between two changes, and returns false when the session ends.
	Throttle func() bool
	Log      *slog.Logger
}

// Run publishes until ctx ends. It pauses while a configuration push is running.
func (p *Publisher) Run(ctx context.Context) {
	store, err := p.Host.Store()
	if err != nil {
		return // the session has already ended
	}
	changed := store.Watch()
	poll := time.Tick(2 * time.Second) // winning an election changes nothing in the store
	var last, version uint64
	own := p.Own()
	for p.Throttle() {
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-poll:
		}
		definitions := p.Own()
		own = cmp.Or(own, definitions)
		h, _, err := versionlog.Read(store)
		if err != nil || h.Push != nil || !store.Status().Quorum {
			continue
		}
		if h.Kept != version { // the leader publishes after a push
			version, own = h.Kept, definitions
		}
		now := last
		if store.Leads() {
			now = p.fingerprint(h.Kept)
		}
		if now == last && definitions == own {
			continue
		}
		isComplete, err := p.publish(ctx, store, h.Kept)
		if err != nil {
			p.Log.Debug("cannot publish the sync groups yet", "err", err)
		} else if isComplete {
			last, own = now, definitions
		}
	}
}

// Definitions returns a hash of those settings of a node that the shared groups depend on.
func Definitions(snap *ipc.Snapshot) uint64 {
	h := fnv.New64a()
	for g := range xslices.Refs(snap.Groups) {
		fmt.Fprintln(h, g.Name, g.Members)
	}
	for i := range xslices.Refs(snap.Instances) {
		fmt.Fprintln(h, i.Name, i.Family, i.VRID, i.VIPs, i.Policy)
	}
	return h.Sum64()
}

// fingerprint changes with the configuration version and with the gossiped states of the instances that
// may be in a group. The nodes are only queried for their groups when it changes.
func (p *Publisher) fingerprint(version uint64) uint64 {
	h := fnv.New64a()
	fmt.Fprintln(h, version)
	for _, n := range p.View().Nodes {
		for i := range xslices.Refs(n.Digest.Instances) {
			// A pool's instances move often, and gossip says whether they are in a group.
			if ungrouped := i.Pool.Name != "" && i.Pool.Unit == ""; !ungrouped {
				fmt.Fprintln(h, n.UUID, n.Status, i.Name, i.State)
			}
		}
	}
	return h.Sum64()
}

// publish writes the groups if they have changed. isComplete is false if the report of a live member
// with instances is missing, so that the groups may omit it.
func (p *Publisher) publish(ctx context.Context, store host.Store, version uint64) (isComplete bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, host.StoreTimeout)
	defer cancel()
	before, exists := store.Get(storeKey) // first, so that outdated reports cannot undo another node's write
	reports := p.Reports(ctx)
	groups := diagnose.ShareGroups(reports, version)
	isComplete = len(groups) == 0 || !slices.ContainsFunc(p.View().Nodes, func(n mesh.Node) bool {
		hasReported := slices.ContainsFunc(reports, func(r status.Node) bool { return r.Name == n.Name })
		return n.Status == mesh.Alive && len(n.Digest.Instances) > 0 && !hasReported
	})
	text, err := json.Marshal(groups)
	if err != nil {
		return false, err
	}
	if bytes.Equal(before.Data, text) || !exists && string(text) == "null" {
		after, _ := store.Get(storeKey)
		return isComplete && after.Revision == before.Revision, nil
	}
	_, err = store.CompareAndSwap(ctx, storeKey, before.Revision, text)
	return isComplete, err
}

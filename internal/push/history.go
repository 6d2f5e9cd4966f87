package push

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/consensus"
	"github.com/keepmesh/keepmesh/daemon/versions"
	"github.com/keepmesh/keepmesh/internal/push/configstore"
	"github.com/keepmesh/keepmesh/internal/push/versionlog"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/clock"
	"github.com/keepmesh/keepmesh/internal/util/wakeup"
	"github.com/keepmesh/keepmesh/mesh"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// versionHistory chooses the log that has this node's versions. That is the replicated log, unless this
// node has continued the history alone in a branch (survivor.go), or was restored from a backup with a
// version that the log lacks (restore.go). It moves such versions into the replicated log (merge.go).
//
// It never activates a version, and takes none of Pusher's locks. Where a change of the log must
// be atomic with a change of the active version, the method says that its caller holds Pusher.change.
type versionHistory struct {
	name, uuid string // of this node
	dataDir    string
	life       context.Context // ends when the service is closed
	log        *slog.Logger
	host       historyHost
	raft       historyStore
	disk       configstore.Disk
	peer       func() (consensus.Server, bool) // see Settings.Peer
	now        func() clock.Time

	branch   atomic.Pointer[branch] // nil unless this node has continued the history alone
	restored atomic.Bool            // set while the log may lack the version from this node's backup
	changed  wakeup.Watchers        // notified when branch or restored is set, and after each write to the branch
}

// historyHost is the part of host.Host that a versionHistory needs.
type historyHost interface {
	host.Publisher
	PeerValues(key string) map[string][]byte
	Members() []mesh.Node
	ActiveConfig() versions.Mark
	Event(code reasoncode.Code, instance, text string)
}

// historyStore is the part of Store that a versionHistory needs.
type historyStore interface {
	versionlog.Log
	Status() consensus.Status
	Logged() (consensus.State, error)
	CaughtUp() bool
}

// watch returns a channel that signals a change of the branch, or a switch to another log.
func (v *versionHistory) watch() <-chan struct{} { return v.changed.Watch() }

// current returns the log that has this node's versions: its branch, or else the replicated log.
func (v *versionHistory) current() versionlog.Log {
	if b := v.branch.Load(); b != nil {
		return b
	}
	return v.raft
}

// head implements Pusher.Head.
func (v *versionHistory) head() (versions.Head, bool) {
	h, _, err := versionlog.Read(v.current())
	return h, err == nil && (v.hasBranch() || v.raft.CaughtUp())
}

// ownBranch returns this node's branch, or nil.
func (v *versionHistory) ownBranch() *branch { return v.branch.Load() }

func (v *versionHistory) hasBranch() bool { return v.branch.Load() != nil }

// isRestored reports whether the replicated log may lack the version from this node's backup.
func (v *versionHistory) isRestored() bool { return v.restored.Load() }

// hasUnshared reports whether this node may have a version that the replicated log lacks.
func (v *versionHistory) hasUnshared() bool { return v.hasBranch() || v.restored.Load() }

// readable returns the current log for reading only. It also works on a survivor that has started alone,
// where Raft applies nothing.
func (v *versionHistory) readable() versionlog.Log {
	if _, isPair := v.peer(); isPair && !v.hasBranch() && v.behind() {
		if b, err := v.newBranch(); err == nil {
			return b
		}
	}
	return v.current()
}

// behind reports whether the journal is ahead of the log, as just after a restart.
func (v *versionHistory) behind() bool {
	_, revision, err := versionlog.Read(v.current())
	j, problem := v.disk.Journal()
	return err == nil && problem == nil && knewMore(&j, v.current().State().Cluster.ID, revision)
}

// knewMore reports whether the journal is ahead of the log. The cluster ID is empty until the log
// has been read, and the revisions of another cluster are not comparable.
func knewMore(j *configstore.Journal, cluster string, revision uint64) bool {
	return j.Revision > revision && (cluster == "" || j.Cluster == cluster)
}

// text returns a version from the log, or from the disk if the log no longer has it.
func (v *versionHistory) text(n uint64) (*config.Bundle, error) {
	history := v.readable()
	h, _, err := versionlog.Read(history)
	if err != nil {
		return nil, err
	}
	if e, ok := h.Entry(n); ok {
		return versionlog.Text(history, &e)
	}
	if b, err := v.disk.Bundle(n); err == nil {
		return b, nil
	}
	return nil, fmt.Errorf("there is no version %d; `keepmesh config history` lists them", n)
}

// hasText reports whether a version has the given configuration, whatever its main file is called.
func (v *versionHistory) hasText(e *versions.Entry, b *config.Bundle) bool {
	if e.Hash == configstore.Hash(b) {
		return true
	}
	if e.Version == 0 {
		return false
	}
	stored, err := v.text(e.Version)
	return err == nil && configstore.TextHash(stored) == configstore.TextHash(b)
}

// setBranch switches to a branch, or with nil back to the replicated log, and notifies the peer.
func (v *versionHistory) setBranch(b *branch) {
	v.branch.Store(b)
	v.restored.Store(false) // a push in the branch replaces a restored version
	v.publishBranch()
	v.changed.Notify()
}

func (v *versionHistory) setRestored(on bool) {
	v.restored.Store(on)
	v.publishBranch()
	v.changed.Notify()
}

func (v *versionHistory) publishBranch() {
	if err := host.PublishUnshared(v.host, host.UnsharedConfig, v.hasUnshared()); err != nil {
		v.log.Warn("cannot notify the other node of this node's versions", "err", err)
	}
}

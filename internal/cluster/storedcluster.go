package cluster

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/consensus"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/util/atomicfile"
	"github.com/keepmesh/keepmesh/internal/util/setaside"
	"github.com/keepmesh/keepmesh/mesh/link"
)

// clusterFile has a nameRecord with the cluster that the Raft state belongs to. The store has that name too,
// but other processes cannot read it while the daemon runs.
const clusterFile = "cluster_name"

// StoredCluster returns the name of the cluster whose Raft state a data_dir has, or "" if it has none.
func StoredCluster(dataDir string) string {
	var r nameRecord
	text, err := os.ReadFile(filepath.Join(dataDir, clusterFile))
	if err != nil || json.Unmarshal(text, &r) != nil || !setaside.Exists(filepath.Join(dataDir, "raft")) {
		return ""
	}
	if uuid, _ := link.KnownUUID(dataDir); uuid != r.UUID { // the mesh reports a damaged identity
		return ""
	}
	return r.Name
}

// saveCluster writes clusterFile once the node has a Raft state. Only watch may call it.
func (m *Member) saveCluster() {
	if m.savedCluster != "" {
		return
	}
	s := m.raft.Status()
	name := m.cfg.ClusterName
	if s.State == consensus.StateForming || s.State == consensus.StateDown {
		name = s.StoredName
	}
	if name != "" && StoredCluster(m.cfg.DataDir) != name {
		text, _ := json.Marshal(nameRecord{UUID: m.id.UUID(), Name: name}) // strings cannot fail
		if err := atomicfile.Write(filepath.Join(m.cfg.DataDir, clusterFile), text); err != nil {
			m.log.Debug("cannot save the name of the cluster, will retry", "err", err)
			return
		}
	}
	m.savedCluster = name
}

// Separation is an edit of mesh.conf that would cut a member off from its Raft state.
type Separation struct {
	Keyword string // cluster_name or data_dir
	Problem string // follows the keyword in a sentence
	Remedy  string
}

func (s *Separation) String() string { return s.Keyword + " " + s.Problem + ". " + s.Remedy }

// SeparationFrom returns nil unless the member in dataDir would lose its Raft state by changing to next.
func SeparationFrom(dataDir string, next *config.Mesh) *Separation {
	stored, nextStored := StoredCluster(dataDir), StoredCluster(next.DataDir)
	switch {
	case stored == "", WasRemoved(dataDir), nextStored == next.ClusterName:
		return nil
	case next.ClusterName != stored:
		return &Separation{
			Keyword: "cluster_name",
			Problem: fmt.Sprintf("is %s, but this node is a member of the cluster %s, and a cluster cannot be renamed", next.ClusterName, stored),
			Remedy:  "Undo the edit, and to move this host to another cluster, run `keepmesh cluster leave` first",
		}
	}
	return &Separation{
		Keyword: "data_dir",
		Problem: fmt.Sprintf("is %s, but this member's state is in %s", next.DataDir, dataDir),
		Remedy:  "Undo the edit, or stop keepmesh, move the directory and start it again. To take this host out of the cluster, run `keepmesh cluster leave`",
	}
}

// SeparationByReload is SeparationFrom for a daemon that runs active, which may be nil. A node that already
// runs without its state has nothing to lose.
func SeparationByReload(active, next *config.Mesh) *Separation {
	if active == nil || active.Fault != "" {
		return nil
	}
	isSame := active.ClusterName == next.ClusterName && active.DataDir == next.DataDir
	if isSame || StoredCluster(active.DataDir) != active.ClusterName {
		return nil
	}
	return SeparationFrom(active.DataDir, next)
}

// meshEditWatch remembers mesh.conf as it was parsed last.
type meshEditWatch struct {
	modified time.Time
	size     int64
	parsed   *config.Mesh // nil if the file is unusable
	reported string       // the text of the alarm; empty without one
}

// reportMeshEdit raises an alarm while the next start would separate this member from its state.
func (mgr *Manager) reportMeshEdit(active *config.Mesh, path string) {
	w := &mgr.meshEdit
	switch info, err := os.Stat(path); {
	case err != nil:
		w.modified, w.parsed = time.Time{}, nil
	case !info.ModTime().Equal(w.modified) || info.Size() != w.size:
		w.modified, w.size = info.ModTime(), info.Size()
		parsed, problems := config.LoadMesh(path)
		w.parsed = parsed
		if config.Worst(problems) == config.Error {
			w.parsed = nil
		}
	}
	var s *Separation
	if w.parsed != nil {
		s = SeparationByReload(active, w.parsed)
	}
	text := ""
	if s != nil {
		text = fmt.Sprintf("%s has an edit that is not active, but the next start would apply it: %s", path, s)
	}
	if text == w.reported {
		return
	}
	w.reported = text
	const name = "edit of mesh.conf"
	if text == "" {
		mgr.alarms.Clear(name)
		return
	}
	mgr.alarms.Raise(name, status.NewAlarm(status.OfReload, text))
}

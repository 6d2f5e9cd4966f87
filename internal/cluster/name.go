package cluster

import (
	"cmp"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/util/atomicfile"
	"github.com/keepmesh/keepmesh/mesh/link"
)

// nameFile has the name under which the cluster has admitted a node without node_name. The host may have
// another name at the next boot, before DHCP or cloud-init has set the usual one.
const nameFile = "own_name"

// nameRecord is the content of nameFile. It applies only to the identity with that UUID.
type nameRecord struct {
	UUID string `json:"uuid"`
	Name string `json:"name"`
}

// KeptName returns the name that the member in a data_dir has without node_name, or "" if it has none.
func KeptName(dataDir string) string {
	var r nameRecord
	text, err := os.ReadFile(filepath.Join(dataDir, nameFile))
	if err != nil || json.Unmarshal(text, &r) != nil {
		return ""
	}
	if uuid, _ := link.KnownUUID(dataDir); uuid != r.UUID { // the mesh reports a damaged identity
		return ""
	}
	return r.Name
}

// LoadMesh is config.LoadMesh for this host's own mesh.conf. Without node_name, a member keeps its name.
func LoadMesh(path string) (*config.Mesh, []config.Problem) {
	cfg, problems := config.LoadMesh(path)
	if cfg != nil && !cfg.Has("node_name") {
		cfg.NodeName = cmp.Or(KeptName(cfg.DataDir), cfg.NodeName)
	}
	return cfg, problems
}

// saveName keeps the session's name once the cluster has recorded it. Only watch may call it.
func (m *Member) saveName() {
	uuid, name := m.id.UUID(), m.cfg.NodeName
	if m.isNameSaved || m.raft.State().Nodes[uuid].Name != name {
		return
	}
	path := filepath.Join(m.cfg.DataDir, nameFile)
	var err error
	if m.LatestConfig().Has("node_name") || isUnsetHostName(name) {
		err = os.RemoveAll(path) // succeeds if the file is missing
	} else if KeptName(m.cfg.DataDir) != name {
		text, _ := json.Marshal(nameRecord{UUID: uuid, Name: name}) // strings cannot fail
		err = atomicfile.Write(path, text)
	}
	if err != nil {
		m.log.Debug("cannot save the name of this node, will retry", "err", err)
	}
	m.isNameSaved = err == nil
}

// isUnsetHostName reports whether a name is the default of systemd or of the kernel.
func isUnsetHostName(name string) bool {
	short, _, _ := strings.Cut(name, ".")
	return short == "localhost" || short == "(none)"
}

// takeHostNameLocked gives a node without node_name its host's name after a reset. A clone would
// otherwise join under the name of its original.
func (mgr *Manager) takeHostNameLocked() {
	name, err := os.Hostname()
	if err != nil || mgr.cfg.Has("node_name") || name == mgr.cfg.NodeName {
		return
	}
	renamed := *mgr.cfg
	renamed.NodeName = name
	mgr.cfg = &renamed
	mgr.proc.RequestReload() // for the @id lines and status
}

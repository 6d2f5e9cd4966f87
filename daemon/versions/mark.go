package versions

import (
	"github.com/keepmesh/keepmesh/config"
)

// Mark identifies the configuration that a node runs.
type Mark struct {
	Version uint64 `json:"version"`         // 0 for the node's own file
	Hash    string `json:"hash,omitempty"`  // of the version
	Trial   string `json:"trial,omitempty"` // ID of the push, while the version is on trial
	Alone   string `json:"alone,omitempty"` // why the other nodes may run another version
}

// PushedTo returns the value of config.Options.PushedTo for this configuration on a node with the
// given mesh.conf. A node's own file is never restricted.
func (m Mark) PushedTo(mesh *config.Mesh) *config.Mesh {
	if m.Version == 0 {
		return nil
	}
	return mesh
}

// Agreed is the cluster's decision about the configuration, as one node reads it in the log.
type Agreed struct {
	Cluster  string `json:"Cluster"` // the cluster ID; revisions of different clusters are unrelated
	Revision uint64 `json:"Revision"`
	Kept     uint64 `json:"Kept"` // the version that every node must run
	Push     string `json:"Push"` // ID of the running push; empty if none
	Undoing  bool   `json:"Undoing"`
	Without  bool   `json:"Without"` // this node was skipped for Kept
	Never    bool   `json:"Never"`   // no push has ever succeeded, so Kept is only the default
	// this node was down when the last push began, so its configuration was not checked
	Missed bool `json:"-"`
	Whole  bool `json:"-"` // a majority has confirmed that there is nothing newer
}

package configstore

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/util/atomicfile"
)

// Fence records that a node runs under the policy quorum, with the settings of mesh.conf that the
// node needs to stay under it when that file is damaged.
type Fence struct {
	MeshFile    string             `json:"mesh_file"`
	ClusterName string             `json:"cluster_name"`
	NodeName    string             `json:"node_name"`
	Role        config.Role        `json:"role"`
	DataDir     string             `json:"data_dir"`
	Fencing     config.MeshFencing `json:"fencing"`
	// Waived is set by `keepmesh cluster standalone`, until mesh.conf and the key are usable again.
	Waived bool `json:"waived,omitempty"`
	// WaivedUntilMajority is set by that command if both files are usable. The mesh keeps running, and the
	// control process clears the field when the mode ends.
	WaivedUntilMajority bool `json:"waived_until_majority,omitempty"`
	// Waiver has the details of WaivedUntilMajority. It is zero before capability 12.
	Waiver WaiverDetails `json:"waiver,omitzero"`
}

// WaiverDetails is what standalone mode remembers across a restart.
type WaiverDetails struct {
	// IsSuspended is set from the daemon's start until it has found no other holder. Leases are needed meanwhile.
	IsSuspended bool `json:"suspended,omitempty"`
	// Boot is the ID of the boot in which the mode was last active. It is lost with the run directory.
	Boot string `json:"boot,omitempty"`
	// Overridden has the IDs of the holders that --force found, separated by spaces.
	Overridden string `json:"overridden,omitempty"`
}

// FenceStore keeps a Fence where it can be found without mesh.conf, which rules out data_dir. One
// copy is next to mesh.conf and survives a reboot. The other is in the run directory, in case the
// directory of mesh.conf is read-only or lost.
type FenceStore struct{ MeshFile, RunDir string }

func (s FenceStore) paths() []string {
	dir, name := filepath.Split(s.MeshFile)
	return []string{filepath.Join(s.RunDir, "fencing.json"), filepath.Join(dir, "."+name+".fencing")}
}

// Read returns the record, or nil if there is none.
func (s FenceStore) Read() *Fence {
	for n, path := range s.paths() {
		if f := readFence(path); f != nil && f.MeshFile == s.MeshFile {
			if n > 0 {
				f.Waiver.Boot = "" // a container starts anew within one boot of its host
			}
			return f
		}
	}
	return nil
}

func readFence(path string) *Fence {
	text, err := os.ReadFile(path)
	f := new(Fence)
	if err != nil || json.Unmarshal(text, f) != nil {
		return nil
	}
	return f
}

// Write updates each copy that differs from f. It tries all copies even if one fails.
func (s FenceStore) Write(f Fence) (err error) {
	f.MeshFile = s.MeshFile
	text, _ := json.Marshal(f) // strings and bools cannot fail
	for _, path := range s.paths() {
		if old := readFence(path); old == nil || *old != f {
			err = errors.Join(err, atomicfile.Write(path, append(text, '\n')))
		}
	}
	return err
}

// Remove deletes the record.
func (s FenceStore) Remove() (err error) {
	for _, path := range s.paths() {
		if _, missing := os.Stat(path); !errors.Is(missing, fs.ErrNotExist) {
			err = errors.Join(err, os.Remove(path))
		}
	}
	return err
}

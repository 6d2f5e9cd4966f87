package launch

import (
	"encoding/json"
	"os"
	"path/filepath"

	"github.com/keepmesh/keepmesh/internal/util/atomicfile"
)

// identityName is the file in a run directory or a data_dir that names the daemon which uses it.
const identityName = "daemon.json"

// identity tells the daemons of one host apart.
type identity struct {
	ConfigFile string `json:"config_file"`        // absolute
	HasFile    bool   `json:"has_file,omitempty"` // ConfigFile existed; a member of a cluster needs none
	PIDFile    string `json:"pid_file"`           // absolute
	// Network is the daemon's DefaultRunDir, which differs between network namespaces.
	Network string `json:"network"`
	NodeID  string `json:"node_id,omitempty"`
	NoVRRP  bool   `json:"no_vrrp,omitempty"`
	NoLVS   bool   `json:"no_lvs,omitempty"`
	NoMesh  bool   `json:"no_mesh,omitempty"` // it can never be a member of a cluster
}

func (opt *Options) identity() identity {
	return identity{
		ConfigFile: absolute(opt.ConfigFile), HasFile: exists(opt.ConfigFile), PIDFile: absolute(opt.PIDFile),
		Network: DefaultRunDir(), NodeID: opt.NodeID, NoVRRP: opt.NoVRRP, NoLVS: opt.NoLVS, NoMesh: opt.MeshFile == "",
	}
}

// duplicates reports whether two daemons must not run together, because they have the same pid file or
// would run the same part of one configuration.
func (id identity) duplicates(other identity) bool {
	shareAPart := (!id.NoVRRP && !other.NoVRRP) || (!id.NoLVS && !other.NoLVS)
	return id.PIDFile == other.PIDFile || (isSameFile(id.ConfigFile, other.ConfigFile) && id.NodeID == other.NodeID && shareAPart)
}

// readIdentity returns the identity that a directory has recorded. Releases up to 81c69e18 record none.
func readIdentity(dir string) (id identity, isRecorded bool) {
	text, err := os.ReadFile(filepath.Join(dir, identityName))
	if err != nil || json.Unmarshal(text, &id) != nil {
		return identity{}, false
	}
	return id, true
}

// recordIn writes the identity to a directory, unless it is there already.
func (id identity) recordIn(dir string, perm os.FileMode) error {
	if recorded, _ := readIdentity(dir); recorded == id {
		return nil
	}
	text, _ := json.Marshal(id) // strings and bools cannot fail
	return atomicfile.WriteWithMode(filepath.Join(dir, identityName), append(text, '\n'), perm)
}

func absolute(path string) string {
	if whole, err := filepath.Abs(path); err == nil && path != "" {
		return whole
	}
	return path
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

func isSameFile(a, b string) bool {
	if a == b {
		return true
	}
	first, noFirst := os.Stat(a)
	second, noSecond := os.Stat(b)
	return noFirst == nil && noSecond == nil && os.SameFile(first, second)
}

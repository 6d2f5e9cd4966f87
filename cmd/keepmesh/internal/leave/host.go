// Package leave has the steps by which a host sets the files of its cluster aside. Each step can be
// repeated, and none deletes a configuration, a key or a state.
package leave

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/internal/cluster"
	"github.com/keepmesh/keepmesh/internal/process/guardian/launch"
	"github.com/keepmesh/keepmesh/internal/push/configstore"
	"github.com/keepmesh/keepmesh/internal/util/safepath"
	"github.com/keepmesh/keepmesh/internal/util/setaside"
)

// ErrNoCluster means that a host has no trace of a membership.
var ErrNoCluster = errors.New("this host is not in a cluster")

// Host has the files of a member.
type Host struct {
	RunDir   string
	MeshFile string
	OwnFile  string // keepalived.conf
	// Mesh has the settings that the daemon runs with. KeyFile is empty if the key must stay in place.
	Mesh    *config.Mesh
	KeyFile string
	NodeID  string // selects the @id lines
	// DaemonGroup must be able to read OwnFile.
	DaemonGroup int
}

// Given is what the command line and the running daemon say about a host's files.
type Given struct {
	RunDir            string
	MeshFile, OwnFile string           // empty if the operator has not named them
	Daemon            client.NodeFiles // zero if none runs
}

// Find locates the files of a host. A daemon that runs as an ordinary user controls its replies and may own
// mesh.conf, so root follows such a source only to the default paths and to that user's own files.
func Find(g Given) (*Host, error) {
	user := untrustedOwner(filepath.Join(g.RunDir, client.SocketName))
	h := &Host{RunDir: g.RunDir, MeshFile: cmp.Or(g.MeshFile, g.Daemon.MeshFile, config.DefaultMeshFile)}
	if user != nil && h.MeshFile != cmp.Or(g.MeshFile, config.DefaultMeshFile) {
		return nil, fmt.Errorf("the daemon runs as an ordinary user and names %q as its mesh.conf; confirm that with --mesh FILE", h.MeshFile)
	}
	source := h.MeshFile
	if !setaside.Exists(source) {
		source = setaside.Latest(source) // an earlier attempt has come that far
	}
	if err := h.loadMesh(source, &g.Daemon); err != nil {
		return nil, err
	}
	user = cmp.Or(user, untrustedOwner(source))
	if !mayTouch(user, h.Mesh.DataDir, config.DefaultDataDir) {
		return nil, fmt.Errorf("data_dir %q does not belong to the daemon's user; correct %s", h.Mesh.DataDir, h.MeshFile)
	}
	if mayTouch(user, h.Mesh.EncryptKeyFile, filepath.Join(filepath.Dir(h.MeshFile), "gossip.key")) {
		h.KeyFile = h.Mesh.EncryptKeyFile
	}
	user = cmp.Or(user, untrustedOwner(h.Mesh.DataDir))
	h.OwnFile = cmp.Or(g.OwnFile, g.Daemon.OwnFile, launch.MemberFile(h.Mesh.DataDir))
	if user != nil && h.OwnFile != cmp.Or(g.OwnFile, config.DefaultFile) {
		return nil, fmt.Errorf("the daemon runs as an ordinary user and names %q as its keepalived.conf; confirm that with --file FILE", h.OwnFile)
	}
	h.DaemonGroup = os.Getegid()
	if user != nil {
		h.DaemonGroup = int(user.Gid)
	}
	h.NodeID = cmp.Or(g.Daemon.NodeID, h.disk().ReadAs(), h.Mesh.NodeName)
	return h, nil
}

// loadMesh sets h.Mesh. The running settings take precedence over the file, which may be edited or damaged.
func (h *Host) loadMesh(file string, running *client.NodeFiles) error {
	if file == "" && running.DataDir == "" {
		return h.loadDeparture()
	}
	mesh, problems := cluster.LoadMesh(cmp.Or(file, h.MeshFile))
	h.Mesh = cmp.Or(mesh, config.BrokenMesh("unusable"))
	switch {
	case running.DataDir != "":
		h.Mesh.ClusterName, h.Mesh.DataDir = running.Cluster, running.DataDir
		h.Mesh.EncryptKeyFile = running.KeyFile
	case config.Worst(problems) != config.Error:
	default:
		return fmt.Errorf("%s cannot be used, so this node's data_dir is unknown; start the daemon, or fix the errors that `keepmesh check %[1]s` lists", file)
	}
	return nil
}

// loadDeparture sets h.Mesh for a host that has left, and whose mesh.conf.former has been deleted since.
func (h *Host) loadDeparture() error {
	if h.MeshFile != config.DefaultMeshFile || cluster.ServedAtDeparture(config.DefaultDataDir) == nil {
		return ErrNoCluster
	}
	h.Mesh = &config.Mesh{ClusterName: cluster.DepartedFrom(config.DefaultDataDir), NodeName: plainID(), DataDir: config.DefaultDataDir}
	return nil
}

// untrustedOwner returns the attributes of a file if an ordinary user owns it, and otherwise nil.
func untrustedOwner(path string) *syscall.Stat_t {
	var st syscall.Stat_t
	if syscall.Lstat(path, &st) != nil || safepath.IsTrusted(st.Uid) {
		return nil
	}
	return &st
}

// mayTouch reports whether a path may be changed although user, unless it is nil, has chosen it.
func mayTouch(user *syscall.Stat_t, path, usual string) bool {
	owner := untrustedOwner(path)
	return user == nil || path == usual || (owner != nil && owner.Uid == user.Uid)
}

func (h *Host) disk() configstore.Disk { return configstore.In(h.Mesh.DataDir).Beside(h.RunDir) }

func (h *Host) fences() configstore.FenceStore {
	return configstore.FenceStore{MeshFile: h.MeshFile, RunDir: h.RunDir}
}

// ReadOnlyDir returns a directory of the configuration that is on a read-only file system, or "".
func (h *Host) ReadOnlyDir() string {
	const writable = 2 // W_OK
	dirs := []string{filepath.Dir(h.MeshFile), filepath.Dir(h.OwnFile)}
	at := slices.IndexFunc(dirs, func(dir string) bool { return errors.Is(syscall.Access(dir, writable), syscall.EROFS) })
	if at < 0 {
		return ""
	}
	return dirs[at]
}

// HasOwnFile reports whether keepalived.conf has any content, which is a condition of the units.
func (h *Host) HasOwnFile() bool {
	info, err := os.Stat(h.OwnFile)
	if err != nil {
		return !errors.Is(err, fs.ErrNotExist)
	}
	return info.Size() > 0
}

package cluster

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/consensus"
	"github.com/keepmesh/keepmesh/internal/util/safepath"
	"github.com/keepmesh/keepmesh/internal/util/setaside"
	"github.com/keepmesh/keepmesh/mesh/link"
)

// The entries of data_dir that belong to one cluster. The event log, the stall history, API tokens and an
// operator's maintenance belong to the host.
var (
	// memberState makes the node a member. The identity comes first, so that it never votes without its Raft state.
	memberState = []string{"node.pem", "raft", clusterFile, "cluster_seen"}
	// sharedState is what the node has learned from the other members.
	sharedState = []string{"config", "config_branch.json", "drains.json", "addresses", addressesFile, namesFile, votersFile}
)

// setAside renames those of the entries that a data_dir has.
func setAside(dataDir string, names []string) error {
	for _, name := range names {
		if _, err := setaside.Move(filepath.Join(dataDir, name)); err != nil {
			return err
		}
	}
	return nil
}

// HasState reports whether a data_dir has an identity or a Raft state.
func HasState(dataDir string) bool {
	return slices.ContainsFunc(memberState, func(name string) bool { return setaside.Exists(filepath.Join(dataDir, name)) })
}

// SetStateAside renames everything in a data_dir that belongs to a cluster, except the record of a removal.
// No session may use the directory.
func SetStateAside(dataDir string) error {
	if err := setAside(dataDir, slices.Concat(sharedState, memberState)); err != nil {
		return fmt.Errorf("cannot set the state of the previous cluster aside: %w", err)
	}
	return nil
}

// archiveState makes a host start as a new node.
func archiveState(dataDir string) error {
	if err := SetStateAside(dataDir); err != nil {
		return err
	}
	if err := safepath.Remove(filepath.Join(dataDir, removedFile)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// forgetOtherCluster lets a host that has left one cluster start as a new node of another.
func forgetOtherCluster(cfg *config.Mesh) error {
	previous := DepartedFrom(cfg.DataDir)
	if previous == "" || previous == cfg.ClusterName || HasState(cfg.DataDir) {
		return nil
	}
	return archiveState(cfg.DataDir)
}

// RecordDeparture makes a stopped node start as a removed one, if its files are ever restored. served
// identifies what the cluster serves, and ServedAtDeparture returns it.
func RecordDeparture(dataDir, clusterName string, served []string) error {
	d := readRemoval(dataDir)
	if d == nil {
		d = &removal{Cluster: clusterName, At: time.Now()}
	}
	d.Served = served
	return d.write(dataDir)
}

// ServedAtDeparture returns the last argument of RecordDeparture, or nil.
func ServedAtDeparture(dataDir string) []string {
	if d := readRemoval(dataDir); d != nil {
		return d.Served
	}
	return nil
}

// DepartedFrom returns the name of the cluster that the node in a data_dir was removed from, or "".
func DepartedFrom(dataDir string) string {
	if d := readRemoval(dataDir); d != nil {
		return d.Cluster
	}
	return ""
}

// StoredUUID returns the identity in a data_dir, or "" if it is missing or damaged.
func StoredUUID(dataDir string) string {
	uuid, _ := link.KnownUUID(dataDir)
	return uuid
}

// IsCopy reports whether the node in a data_dir has learned that another machine runs with its identity.
func IsCopy(dataDir string) bool {
	return openTenureFile(dataDir, StoredUUID(dataDir)).read().Copy
}

// HasVoted reports whether the node in a data_dir has been admitted to a cluster.
func HasVoted(dataDir string) bool {
	uuid, err := link.KnownUUID(dataDir)
	return err != nil || consensus.HasVoted(dataDir, uuid) // a damaged identity may have been
}

// IsSoleMember reports whether the stopped node in a data_dir was the only voter of its cluster.
func IsSoleMember(dataDir string) bool {
	uuid, _ := link.KnownUUID(dataDir) // a damaged identity matches no voter
	voters := openTenureFile(dataDir, uuid).read().Voters
	return len(voters) == 1 && voters[0].UUID == uuid && !WasRemoved(dataDir)
}

package host

import (
	"fmt"

	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/mesh"
	"github.com/keepmesh/keepmesh/mesh/capability"
)

// CheckReleases fails if a running member is older than the previous release. Gossip still admits such a
// member, because refusing it would cost this node its quorum while the old nodes report a healthy cluster.
func CheckReleases(members []mesh.Node) error {
	var older []string
	for i := range members {
		n := &members[i]
		isRunning := n.Status == mesh.Alive || n.Status == mesh.Suspect
		if isRunning && n.Capability < capability.Oldest {
			older = append(older, n.Name)
		}
	}
	if len(older) == 0 {
		return nil
	}
	return fmt.Errorf("a build older than release %s runs on %s, so plans, pushes and key rotations are refused; upgrade keepmesh there",
		capability.OldestRelease, phrase.Listed(older))
}

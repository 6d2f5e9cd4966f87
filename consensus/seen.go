package consensus

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/keepmesh/keepmesh/internal/util/atomicfile"
)

// seenFile exists in the data directory of a node without state that knows of a cluster. Such a node
// waits for that cluster and never forms another, even if all of its members have gone.
const seenFile = "cluster_seen"

const seenWaiting = "this node has seen a cluster whose members are unreachable, and waits for them; " +
	"if they are lost permanently, run `keepmesh cluster init` on one node"

// NoteCluster records that the node with this data directory knows of a cluster.
func NoteCluster(dataDir string) error {
	return atomicfile.Write(filepath.Join(dataDir, seenFile), nil)
}

// ForgetCluster undoes NoteCluster.
func ForgetCluster(dataDir string) error {
	if err := os.Remove(filepath.Join(dataDir, seenFile)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

func hasSeenCluster(dataDir string) bool {
	_, err := os.Stat(filepath.Join(dataDir, seenFile))
	return err == nil
}

// hasOtherCluster reports whether a peer has a cluster that self is not forming together with it.
func hasOtherCluster(self, p *Peer) bool {
	return p.UUID != self.UUID && p.Local.Bootstrapped && (p.Local.Proposal == "" || p.Local.Proposal != self.Local.Proposal)
}

// rememberCluster notes a cluster that gossip shows, and returns the decision of a node that knows of one.
func (n *Node) rememberCluster(self *Peer, d decision) decision {
	alive := func(p Peer) bool { return p.Alive && hasOtherCluster(self, &p) }
	shown := func(p Peer) bool { return hasOtherCluster(self, &p) }
	if !n.cfg.Refound && slices.ContainsFunc(n.members(), shown) && !n.sawCluster.Swap(true) {
		if err := NoteCluster(n.cfg.DataDir); err != nil {
			n.log.Warn("cannot record that a cluster exists", "err", err)
		}
	}
	if n.sawCluster.Load() && !slices.ContainsFunc(n.members(), alive) {
		return decision{waiting: seenWaiting}
	}
	return d
}

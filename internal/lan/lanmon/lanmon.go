// Package lanmon monitors the LANs of this node's instances with ARP and neighbour discovery. It
// only reports, except that it gives up the addresses behind a dead port that carries no adverts. Package lan sends the probes within the port's budget.
//
//   - A Scanner runs while the node is in a mesh. It finds duplicate IPs, floating addresses that
//     do not reply, and whether the host of a silent member is still up.
//   - An Isolation runs for the life of the process. It finds out whether a holder is cut off from
//     its LAN.
package lanmon

import (
	"context"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/mesh"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// Process is what the monitors need from the control process.
type Process interface {
	// LastSnapshot returns what the vrrp process reported last. It never blocks.
	LastSnapshot() ipc.Snapshot
	// NextSnapshot returns a channel that is closed when another snapshot arrives.
	NextSnapshot() <-chan struct{}
	// Snapshot asks the vrrp process for its current state.
	Snapshot(ctx context.Context) (ipc.Snapshot, error)
	// Republish gossips this node's state soon, because a finding has changed.
	Republish(ctx context.Context)
	// Announce sends gratuitous ARP for an instance, if this node holds it.
	Announce(instance string)
	// Name returns the name of this node.
	Name() string
	// Publish gossips a value of this node, and PeerValues returns those of the live members by name.
	Publish(key string, value []byte) error
	PeerValues(key string) map[string][]byte
	// Event adds to the event log.
	Event(code reasoncode.Code, instance, text string)
}

// Gossip is the membership view of a running mesh. mesh.Mesh implements it.
type Gossip interface {
	View() mesh.View
	Size() int
	Contact() (last time.Duration, others int)
}

func boolToInt(b bool) int {
	if b {
		return 1
	}
	return 0
}

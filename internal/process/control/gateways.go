package control

import (
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/mesh"
	"github.com/keepmesh/keepmesh/netif"
)

// gatewayCacheTime is how long the gateways are reported without asking the kernel again.
const gatewayCacheTime = 2 * time.Second

// gateways finds the routers that lease requests and replies pass through. If one of them is the
// holder, its failure also cuts the successor off from a voter.
type gateways struct {
	mu     sync.Mutex
	byNode map[string][]netip.Addr
	read   time.Time
}

// toPeers returns the gateway of each path to the nodes that this one exchanges leases with. Nodes
// with a direct path are left out.
func (g *gateways) toPeers(view *mesh.View, snap *ipc.Snapshot, self string, voters []ipc.VoterState) map[string][]netip.Addr {
	if len(voters) == 0 {
		return nil
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if time.Since(g.read) < gatewayCacheTime {
		return g.byNode
	}
	votes := func(name string) bool {
		return slices.ContainsFunc(voters, func(v ipc.VoterState) bool { return v.Node == name })
	}
	g.byNode = firstHops(view, snap, func(n *mesh.Node) bool { return votes(self) || votes(n.Name) })
	g.read = time.Now()
	return g.byNode
}

// defaultGateways returns the default gateways on an interface, or none if they cannot be read.
func (p *process) defaultGateways(dev string) []netip.Addr {
	kernel, err := netif.New(p.log)
	if err != nil {
		return nil
	}
	defer kernel.Close()
	list, _ := kernel.Gateways(dev)
	return list
}

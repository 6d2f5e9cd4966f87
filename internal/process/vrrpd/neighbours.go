package vrrpd

import (
	"log/slog"
	"net/netip"
	"time"

	"github.com/keepmesh/keepmesh/internal/process/vrrpd/offload"
	"github.com/keepmesh/keepmesh/netif"
)

// neighbourTimeout is how long the loop waits for the kernel's neighbour table. Reading it
// normally takes a fraction of a millisecond.
const neighbourTimeout = 5 * time.Millisecond

// neighbours caches the kernel's neighbour table, which older kernels list only under the
// RTNL lock.
type neighbours struct {
	log    *slog.Logger
	worker *offload.Worker
	kernel *netif.Kernel       // used by the worker alone; opened on first use
	cache  map[string]lanHosts // by interface
}

// lanHosts are the hosts that the kernel knows on an interface. all includes the gateways.
type lanHosts struct{ all, gateways []netip.Addr }

// Neighbours implements fencing.Host.
func (p *process) Neighbours(dev string) []netip.Addr {
	return p.neighbours.on(p.virtuals.base(dev)).all
}

// Gateways implements fencing.Host.
func (p *process) Gateways(dev string) []netip.Addr {
	return p.neighbours.cache[p.virtuals.base(dev)].gateways
}

// on returns the neighbours on an interface, or the previous list if the kernel is slow.
func (n *neighbours) on(dev string) lanHosts {
	n.worker.Finish()
	if n.worker.Busy() {
		return n.cache[dev]
	}
	var found lanHosts
	var err error
	n.worker.Start(func() { found, err = n.read(dev) }, func() {
		if err != nil {
			n.log.Debug("cannot list neighbours", "iface", dev, "err", err)
		}
		n.cache[dev] = found
	})
	n.worker.WaitFor(neighbourTimeout)
	n.worker.Finish()
	return n.cache[dev]
}

func (n *neighbours) read(dev string) (found lanHosts, err error) {
	if n.kernel == nil {
		if n.kernel, err = netif.New(n.log); err != nil {
			return found, err
		}
	}
	if found.all, err = n.kernel.Neighbours(dev); err != nil {
		return found, err
	}
	found.gateways, err = n.kernel.Gateways(dev)
	return found, err
}

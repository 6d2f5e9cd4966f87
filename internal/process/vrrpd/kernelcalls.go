package vrrpd

import (
	"github.com/keepmesh/keepmesh/internal/process/vrrpd/offload"
	"github.com/keepmesh/keepmesh/netif"
)

// kernelCalls is the only access to the kernel's interfaces, addresses, routes, rules, settings
// and nftables tables. Any of these calls can wait for a lock that another program holds.
type kernelCalls struct {
	tasks   *offload.Queue
	netlink *netif.Kernel
	sysctls *netif.Sysctls
}

// do makes a call. A task is suspended meanwhile, so call must not touch the loop's state.
// State transitions and reloads wait for the call; see [offload.Queue.Await].
func (k *kernelCalls) do(call func(*netif.Kernel, *netif.Sysctls)) {
	background := k.tasks.Offloads()
	k.tasks.Await(func() {
		k.netlink.SetBackground(background)
		call(k.netlink, k.sysctls)
	})
}

// links lists all interfaces with their addresses.
func (k *kernelCalls) links() (links []netif.Link, err error) {
	k.do(func(n *netif.Kernel, _ *netif.Sysctls) { links, err = n.Links() })
	return links, err
}

// carrier asks a driver whether its interface has a carrier.
func (k *kernelCalls) carrier(dev string, by netif.CarrierMethod) (up bool, used netif.CarrierMethod, err error) {
	k.do(func(n *netif.Kernel, _ *netif.Sysctls) { up, used, err = n.Carrier(dev, by) })
	return up, used, err
}

// acceptLocal queues a change of an interface's accept_local setting.
func (k *kernelCalls) acceptLocal(dev string, on bool) {
	k.tasks.Add(func() {
		k.do(func(_ *netif.Kernel, s *netif.Sysctls) { s.AcceptLocal(dev, on) })
	})
}

// Await implements speaker.Waiter.
func (p *process) Await(call func()) { p.tasks.Await(call) }

// pauseMonitor stops reading the kernel's notifications while a task is suspended. They stay
// queued in the socket, so that none is applied before an older dump.
func (p *process) pauseMonitor(paused bool) {
	if paused {
		p.loop.Unwatch(p.monitor.FD())
		return
	}
	readMonitor := p.readMonitor
	p.loop.Watch(p.monitor.FD(), func() { p.tasks.Do(readMonitor) })
}

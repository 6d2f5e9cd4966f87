package compare

import (
	"errors"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/keepmesh/keepmesh/lab"
	"github.com/keepmesh/keepmesh/lab/script"
)

const (
	// rebootTime is how long a rebooting host or switch is off.
	rebootTime = 5 * time.Second
	// rollingDelay is the time from the boot of one node to the reboot of the next.
	rollingDelay = 8 * time.Second
)

// stopService stops the service, and checks that its port is closed.
func (x *sample) stopService(n *node) {
	n.service.stop()
	c, err := n.host.DialContext(x.ctx, "tcp4", "127.0.0.1:80")
	if err == nil {
		c.Close()
	}
	x.expect(errors.Is(err, syscall.ECONNREFUSED), "the service's port is not closed")
}

// killService stops the service for good.
func (x *sample) killService(n *node) {
	x.modified = true
	x.stopService(n)
}

// interruptService closes the service's port on some nodes at once.
func (x *sample) interruptService(d time.Duration, nodes ...*node) {
	end := lab.Now() + d
	for _, n := range nodes {
		x.stopService(n)
	}
	x.waitUntil(end)
	for _, n := range nodes {
		script.Check(n.service.start())
	}
	x.noteLate(end)
}

func (x *sample) restartDaemon(n *node) {
	n.stopDaemon(x.ctx)
	n.startDaemon()
}

// shutDown stops the daemons of some nodes at once, and then turns the hosts off.
func (x *sample) shutDown(nodes ...*node) {
	x.modified = true
	for _, n := range nodes {
		script.Check(n.daemon().Signal(syscall.SIGTERM))
	}
	for _, n := range nodes {
		script.Must(n.daemon().Wait(x.ctx))
	}
	for _, n := range nodes {
		n.powerOff()
	}
}

// shutDownWithService shuts a node down whose units are not ordered, so that its daemon and its service
// get SIGTERM at the same time.
func (x *sample) shutDownWithService(n *node) {
	x.modified = true
	script.Check(n.daemon().Signal(syscall.SIGTERM))
	x.stopService(n)
	script.Must(n.daemon().Wait(x.ctx))
	n.powerOff()
}

// rebootInTurn reboots one node after the other.
func (x *sample) rebootInTurn(nodes ...*node) {
	for i, n := range nodes {
		if i > 0 {
			x.wait(rollingDelay)
		}
		x.shutDown(n)
		x.wait(rebootTime)
		n.powerOn(x.ctx)
	}
}

// rebootTogether shuts both nodes down at once. The second one boots 2 s after the first.
func (x *sample) rebootTogether(first, second *node) {
	x.shutDown(first, second)
	x.wait(rebootTime)
	first.powerOn(x.ctx)
	x.wait(2 * time.Second)
	second.powerOn(x.ctx)
}

// rebootGateway turns the gateway off, and runs meanwhile after 1.5 s.
func (x *sample) rebootGateway(meanwhile func()) {
	x.modified = true
	script.Check(x.gateway.Kill())
	x.wait(time.Second)
	x.connections.open(x.ctx)
	x.wait(dialTimeout) // so that all systems have the same connections
	meanwhile()
	x.wait(2 * rebootTime)
	script.Check(x.gateway.Boot(x.ctx))
	x.configure(x.ctx, x.gateway, gatewayMachine)
}

// splitSites cuts the backup's rack from the core. As with VRRP or HSRP between two routers, a second one
// in that rack takes over the gateway's address and MAC after standbyDelay, until the link returns.
func (x *sample) splitSites(d time.Duration) {
	const standbyDelay = 3 * time.Second
	x.modified = true
	rack := x.backup.machine.rack
	standby := script.Must(x.lab.Host(x.ctx, "standby", lab.HostOptions{Interfaces: []lab.Iface{{Name: "eth0", Switch: rack}}}))
	running := x.beginOutage(lab.Outage{Ports: []string{x.uplinks[rack]}, Lasts: d})
	x.wait(standbyDelay)
	script.Must(standby.Run(x.ctx, "ip", "link", "set", "eth0", "address", x.gateway.MAC(0).String()))
	script.Must(standby.Run(x.ctx, "ip", "address", "add", gatewayMachine.address().String()+"/24", "dev", "eth0"))
	running.await()
	hasTakenOver := script.Must(x.backup.host.Holds(floating))
	script.Check(standby.Kill())
	x.expect(hasTakenOver || x.layout.system == Witnessed, "the backup did not take over on its side")
	running.verify()
}

// outage is a lab.Outage in progress.
type outage struct {
	*sample
	fault *lab.Fault
	lasts time.Duration
	ends  time.Duration // at the latest, by lab.Now
}

// beginOutage starts to drop frames. It sends a broadcast, so that the fault has a frame to drop even
// on a silent port. A broadcast changes no ARP cache.
func (x *sample) beginOutage(o lab.Outage) outage {
	fault := script.Must(x.lab.DropFor(x.ctx, o))
	ends := lab.Now() + o.Lasts
	everybody := netip.AddrPortFrom(netip.MustParseAddr("10.0.0.255"), discardPort)
	script.Must(x.broadcasts.WriteTo(nil, net.UDPAddrFromAddrPort(everybody)))
	return outage{sample: x, fault: fault, lasts: o.Lasts, ends: ends}
}

// await waits for the end of the outage.
func (o outage) await() { o.waitAndConnect(o.ends, o.lasts) }

// verify checks that the outage has dropped frames, and removes its rules.
func (o outage) verify() {
	o.expect(script.Must(o.fault.Hits()) > 0, o.fault.String())
	script.Check(o.fault.Undo())
}

// waitAndConnect waits for the end of a fault. In the middle of a long one, it opens connections to
// whichever node serves.
func (x *sample) waitAndConnect(end, lasts time.Duration) {
	if lasts >= 2*dialTimeout {
		x.waitUntil(end - lasts/2)
		x.connections.open(x.ctx)
	}
	x.waitUntil(end)
}

func (x *sample) dropFrames(o lab.Outage) {
	running := x.beginOutage(o)
	running.await()
	running.verify()
}

func (n *node) port() []string { return []string{script.Must(n.host.Port("eth0"))} }

func (x *sample) blockPort(n *node, d time.Duration) {
	x.dropFrames(lab.Outage{Ports: n.port(), Lasts: d})
}

func (x *sample) blockUplink(n *node, d time.Duration) {
	x.dropFrames(lab.Outage{Ports: []string{x.uplinks[n.machine.rack]}, Lasts: d})
}

func (x *sample) blockVLAN(n *node, d time.Duration) {
	x.dropFrames(lab.Outage{Ports: n.port(), VLAN: clientVLAN, Lasts: d})
}

// pause stops a node's processes and drops its frames, as a snapshot of a virtual machine does.
func (x *sample) pause(n *node, d time.Duration) {
	asked := lab.Now()
	running := x.beginOutage(lab.Outage{Ports: n.port(), Lasts: d})
	n.signalAll(syscall.SIGSTOP)
	if d < time.Second {
		x.noteLate(asked) // the node has been silent for up to that much longer
	}
	running.await()
	stopped := n.isStopped()
	n.signalAll(syscall.SIGCONT)
	x.expect(stopped, "the daemon was not stopped")
	running.verify()
}

// unplug takes the carrier from some hosts at once, and returns a function that restores it.
func (x *sample) unplug(hosts ...*lab.Host) (restore func()) {
	faults := make([]*lab.Fault, len(hosts))
	atOnce(len(hosts), func(i int) { faults[i] = script.Must(hosts[i].CarrierDown("eth0")) })
	return func() { atOnce(len(faults), func(i int) { script.Check(faults[i].Undo()) }) }
}

func (x *sample) loseCarrier(n *node, d time.Duration) {
	end := lab.Now() + d
	restore := x.unplug(n.host)
	x.waitAndConnect(max(end, lab.Now()), d)
	restore()
	x.noteLate(end)
}

// rebootSwitch takes the carrier from a switch's hosts, and cuts its links to other switches.
func (x *sample) rebootSwitch(name string) {
	var uplinks []string
	for rack, port := range x.uplinks {
		if name == coreSwitch || name == rack {
			uplinks = append(uplinks, port)
		}
	}
	end := lab.Now() + rebootTime
	if len(uplinks) > 0 {
		running := x.beginOutage(lab.Outage{Ports: uplinks, Lasts: rebootTime})
		defer running.verify()
		end = running.ends
	}
	restore := x.unplug(x.attached[name]...)
	x.waitAndConnect(end, rebootTime)
	restore()
	x.noteLate(end)
}

// failBond makes the active port of a node's bond drop frames for a time, and then lose its carrier.
func (x *sample) failBond(n *node, silent time.Duration) {
	x.modified = true
	x.expect(x.isActivePort(n, "eth0"), "eth0 is not the bond's active port")
	if silent > 0 {
		running := x.beginOutage(lab.Outage{Ports: n.port(), Lasts: silent + time.Second})
		defer running.verify()
		x.wait(silent)
	}
	x.unplug(n.host)
	x.wait(time.Second)
	x.expect(x.isActivePort(n, "eth1"), "the bond did not fail over")
}

func (x *sample) isActivePort(n *node, iface string) bool {
	words := strings.Fields(script.Must(n.host.Run(x.ctx, "ip", "-details", "link", "show", "bond0")).Stdout)
	at := slices.Index(words, "active_slave")
	return at >= 0 && words[at+1] == iface
}

// atOnce runs count parts of a script at the same time.
func atOnce(count int, part func(i int)) {
	errs := make([]error, count)
	var all sync.WaitGroup
	for i := range count {
		all.Go(func() { errs[i] = script.Attempt(func() { part(i) }) })
	}
	all.Wait()
	script.Check(errors.Join(errs...))
}

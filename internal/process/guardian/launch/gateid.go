package launch

import (
	"errors"
	"hash/fnv"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/internal/settings"
	"github.com/keepmesh/keepmesh/netif"
)

// A gate outlives its daemon, so a daemon must find the gate of its predecessor, and leave all others
// alone. The run directory's path selects a few IDs. Containers have the same path and may lose their
// files, so two more rules choose among those IDs:
//
//   - A running daemon locks its ID.
//   - An unlocked gate belongs to the daemon whose addresses it guards.

// gateCandidates is how many daemons with the same run directory can share a network namespace.
const gateCandidates = 32

// gateID returns the preferred ID for a run directory.
func gateID(runDir string) uint16 {
	h := fnv.New32a()
	_, _ = h.Write([]byte(runDir)) // cannot fail
	return uint16(h.Sum32()) | 1
}

func gateIDs(runDir string) (ids []uint16) {
	for n := range uint16(gateCandidates) {
		ids = append(ids, gateID(runDir)+2*n)
	}
	return ids
}

// guarded is what a daemon's gate may guard.
type guarded struct {
	addresses map[netip.Addr]bool
	ports     []uint16
}

// guardedBy returns what the gates of a configuration, and of the run that the holdings record, may guard.
func guardedBy(v *settings.VRRP, recorded *holdings) guarded {
	g := guarded{addresses: map[netip.Addr]bool{}}
	all := slices.Clone(recorded.Addresses)
	for n := range v.Instances {
		all = append(all, v.Instances[n].Addresses()...)
	}
	for _, a := range all {
		g.addresses[a.Prefix.Addr()] = true
	}
	for _, p := range v.Probes {
		g.ports = append(g.ports, p.Listen.Port())
	}
	return g
}

// mayOwn reports whether a gate could be this daemon's. That includes a gate that cannot be read, because
// leaving the daemon's own one shut would be an outage, and the empty one that is left after a crash.
func (g guarded) mayOwn(gate netif.AttachedGate) bool {
	return !gate.Readable || len(gate.Addresses)+len(gate.Ports) == 0 ||
		slices.ContainsFunc(gate.Addresses, func(a netip.Addr) bool { return g.addresses[a] }) ||
		slices.ContainsFunc(gate.Ports, func(port uint16) bool { return slices.Contains(g.ports, port) })
}

// chooseGateID returns and locks the ID of a predecessor's gate, or else the first unused one.
func chooseGateID(runDir string, own guarded) uint16 {
	ids := gateIDs(runDir)
	gates, _ := netif.AttachedGates(ids) // attaching the gate reports what the kernel refuses
	for _, id := range ids {
		if gate, exists := gates[id]; exists && own.mayOwn(gate) && lockGate(id) {
			return id
		}
	}
	for _, id := range ids {
		if _, exists := gates[id]; !exists && lockGate(id) {
			return id
		}
	}
	return ids[0]
}

// deadGateID returns the ID of a dead daemon's gate, or an unused one. It takes no lock, so that a
// successor can start meanwhile.
func deadGateID(runDir string, own guarded) uint16 {
	ids := gateIDs(runDir)
	gates, _ := netif.AttachedGates(ids) // removing the gate reports what the kernel refuses
	isOwn := func(id uint16) bool {
		gate, exists := gates[id]
		return exists && own.mayOwn(gate) && !isGateLocked(id)
	}
	if at := slices.IndexFunc(ids, isOwn); at >= 0 {
		return ids[at]
	}
	// Without the daemon's record and configuration, its gate cannot be recognized.
	return ids[max(0, slices.IndexFunc(ids, func(id uint16) bool { return !isGateLocked(id) }))]
}

// removeAbandonedGates removes the gates of dead daemons that would silence this one, except the gate
// with its own ID.
func removeAbandonedGates(runDir string, ownID uint16, own guarded) (err error) {
	gates, _ := netif.AttachedGates(gateIDs(runDir)) // as above
	for id, gate := range gates {
		if id != ownID && own.mayOwn(gate) && !isGateLocked(id) {
			_, failed := netif.RemoveGates(id, false)
			err = errors.Join(err, failed)
		}
	}
	return err
}

// gateLock is an abstract socket, because its name belongs to the network namespace like the gate, and
// is released when its process exits.
func gateLock(id uint16) *unix.SockaddrUnix {
	return &unix.SockaddrUnix{Name: "@" + netif.GateName(id)}
}

// lockGate locks an ID until this process exits or executes another program. It fails only if another
// daemon has the lock.
func lockGate(id uint16) bool {
	listener, err := net.Listen("unix", gateLock(id).Name)
	if err != nil {
		return !isGateLocked(id)
	}
	go func() { // each test of the lock would otherwise stay in the queue
		for {
			if c, err := listener.Accept(); err == nil {
				c.Close()
			} else {
				time.Sleep(time.Second) // out of descriptors
			}
		}
	}()
	return true
}

// isGateLocked reports whether a daemon has the lock. Any user can bind the name, so only a listener of
// root or of this user counts.
func isGateLocked(id uint16) bool {
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return false
	}
	defer unix.Close(fd)
	if unix.Connect(fd, gateLock(id)) != nil {
		return false
	}
	peer, err := unix.GetsockoptUcred(fd, unix.SOL_SOCKET, unix.SO_PEERCRED)
	return err == nil && (peer.Uid == 0 || int(peer.Uid) == os.Geteuid())
}

// gateOwner chooses a daemon's gate ID for its first configuration, and keeps it.
type gateOwner struct {
	record
	runDir string
	id     uint16 // 0 until it is chosen
}

func (o *gateOwner) idFor(v *settings.VRRP) uint16 {
	if o.id == 0 {
		recorded, _ := o.read() // the purge at startup reports a damaged record
		o.id = chooseGateID(o.runDir, guardedBy(v, recorded))
	}
	return o.id
}

// Write records a configuration that becomes active, and removes the gates that are in its way.
func (o *gateOwner) Write(v *settings.VRRP) error {
	own := guardedBy(v, &holdings{})
	err := errors.Join(o.record.Write(v), removeAbandonedGates(o.runDir, o.id, own))
	if isSiblingDir(o.runDir) { // it may have been killed while it had the usual directory
		err = errors.Join(err, removeAbandonedGates(filepath.Dir(o.runDir), o.id, own))
	}
	return err
}

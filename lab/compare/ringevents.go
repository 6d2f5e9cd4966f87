package compare

import (
	"fmt"
	"slices"
	"syscall"
	"time"

	"github.com/keepmesh/keepmesh/lab"
	"github.com/keepmesh/keepmesh/lab/script"
)

// RingEvent is something ordinary that happens to a ring. Afterwards each address returns to its
// preferred host.
type RingEvent struct {
	Name    string
	hosts   int
	prepare func(*ring, *router) // runs before the clients start; may be nil
	run     func(*ring, *router)
	// fencedWait is how long a fenced cluster may leave its clients unserved, whatever keepalived does.
	fencedWait time.Duration
}

// coldStartTime covers the time in which voters outwait the promises that they have forgotten.
const coldStartTime = 7 * time.Second

// RingEvents returns the table of events.
func RingEvents() []RingEvent {
	return []RingEvent{
		{Name: "a host boots and preempts", hosts: 3, prepare: (*ring).replace, run: (*ring).powerOn},
		{Name: "an address moves to another instance, and the hosts reload in a row", hosts: 3, run: (*ring).moveByReloads},
		{Name: "ifdown, and ifup after 5 s", hosts: 3, run: func(r *ring, n *router) { r.restartInterface(n, 5*time.Second) }},
		{Name: "networking restarts", hosts: 3, run: func(r *ring, n *router) { r.restartInterface(n, 100*ms) }},
		{Name: "three hosts start after a power cut", hosts: 3, prepare: (*ring).cutPower, run: (*ring).startAll, fencedWait: coldStartTime},
		{Name: "five hosts start after a power cut", hosts: 5, prepare: (*ring).cutPower, run: (*ring).startAll, fencedWait: coldStartTime},
	}
}

func (n *router) powerOff() {
	script.Check(n.host.Kill())
	n.service.shutDown()
}

func (r *ring) boot(n *router) {
	script.Check(n.host.Boot(r.ctx))
	r.configure(r.ctx, n.host, n.machine)
}

func (r *ring) powerOn(n *router) {
	r.boot(n)
	r.start(n)
}

// replace turns a host off, and waits until the others have its addresses.
func (r *ring) replace(n *router) {
	n.powerOff()
	others := slices.DeleteFunc(slices.Clone(r.routers), func(other *router) bool { return other == n })
	until(r.ctx, func() error {
		for address := range r.file.preferred() {
			if found := holders(others, address); len(found) != 1 {
				return fmt.Errorf("%s is on %d hosts after %s has died", address, len(found), n.machine.name)
			}
		}
		return nil
	})
	time.Sleep(time.Second)
}

// cutPower turns all hosts off, and boots them up to the start of their daemons.
func (r *ring) cutPower(*router) {
	for _, n := range r.routers {
		n.powerOff()
	}
	for _, n := range r.routers {
		r.boot(n)
	}
}

// startAll starts the daemons at the same time.
func (r *ring) startAll(*router) { atOnce(len(r.routers), func(i int) { r.start(r.routers[i]) }) }

// moveByReloads gives the roaming address to the next host's instance. That host reloads first and the
// previous holder last, which is the order that loses nothing.
func (r *ring) moveByReloads(*router) {
	const pause = 500 * ms
	r.file.roaming = (r.file.roaming + 1) % len(r.routers)
	for step := range r.routers {
		n := r.routers[(r.file.roaming+step)%len(r.routers)]
		script.Check(n.host.WriteFile(lab.KeepalivedConf, 0o644, []byte(r.file.text())))
		script.Check(n.daemon().Signal(syscall.SIGHUP))
		time.Sleep(pause)
	}
}

// restartInterface takes the steps of Debian's ifdown, including the package's hook, and later those of ifup.
func (r *ring) restartInterface(n *router, pause time.Duration) {
	if r.file.system != Keepalived {
		r.command(n, "ifdown", "eth0")
	}
	own := n.machine.address().String() + "/24"
	script.Must(n.host.Run(r.ctx, "sh", "-ec", "ip address del "+own+" dev eth0; ip -4 address flush dev eth0; ip link set eth0 down"))
	time.Sleep(pause)
	script.Must(n.host.Run(r.ctx, "sh", "-ec", "ip address add "+own+" dev eth0; ip link set eth0 up"))
	r.configure(r.ctx, n.host, n.machine)
}

package compare

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/lab"
	"github.com/keepmesh/keepmesh/lab/script"
)

// steadyTime is how long the right hosts must serve before a sample of a ring ends.
const steadyTime = 1500 * time.Millisecond

// ring is one system on several hosts that each prefer an address.
type ring struct {
	*network
	ctx     context.Context // of the current sample
	bin     string
	file    ringFile
	routers []*router
}

// router is a host of a ring.
type router struct {
	machine machine
	host    *lab.Host
	service *service
	daemons []*lab.Proc // every daemon that has run on the host, the current one last
}

func (n *router) daemon() *lab.Proc { return n.daemons[len(n.daemons)-1] }

// newRing builds a ring and starts its daemons.
func newRing(ctx context.Context, bin string, file ringFile) (*ring, error) {
	r := &ring{ctx: ctx, bin: bin, file: file}
	err := script.Attempt(func() {
		r.network = newNetwork(ctx, Flat, plain)
		r.add(ctx, gatewayMachine)
		r.client = r.add(ctx, clientMachine)
		for index := range file.hosts {
			m := ringMachine(index)
			h := r.add(ctx, m)
			script.Check(h.WriteFile("/etc/hosts", 0o644, fmt.Appendf(nil, "127.0.0.1 localhost\n%s %s\n", m.address(), m.name)))
			script.Check(h.WriteFile(keyFile, 0o600, []byte(clusterKey)))
			r.routers = append(r.routers, &router{machine: m, host: h, service: &service{host: h, name: Node(m.name)}})
		}
		for _, n := range r.routers {
			r.start(n)
		}
	})
	if err != nil {
		return nil, errors.Join(fmt.Errorf("setting up: %w", err), r.close())
	}
	return r, nil
}

// start starts the service, and then the daemon.
func (r *ring) start(n *router) {
	script.Check(n.service.start())
	if r.file.system == Keepalived {
		n.daemons = append(n.daemons, script.Must(n.host.Keepalived(r.file.text())))
		return
	}
	n.daemons = append(n.daemons, script.Must(n.host.Keepmesh(r.bin, r.file.text(), r.file.meshConf(n.machine))))
}

func (r *ring) command(n *router, args ...string) {
	script.Must(n.host.Run(r.ctx, append([]string{r.bin, args[0], "--run-dir", lab.RunDir}, args[1:]...)...))
}

// holders returns the running hosts whose kernel has an address.
func holders(running []*router, address netip.Addr) (found []*router) {
	for _, n := range running {
		if script.Must(n.host.Holds(address)) {
			found = append(found, n)
		}
	}
	return found
}

// misplaced returns an error unless each address is on its preferred host alone.
func (r *ring) misplaced() error {
	for address, index := range r.file.preferred() {
		if found := holders(r.routers, address); len(found) != 1 || found[0] != r.routers[index] {
			return fmt.Errorf("%s is on %d hosts, and not on %s alone", address, len(found), ringMachine(index).name)
		}
	}
	return nil
}

// awaitRest waits until the addresses are at home, their announcements have ended, and a cluster is healthy.
func (r *ring) awaitRest() {
	until(r.ctx, r.misplaced)
	announced := time.After(newHolderTime)
	if r.file.meshConf(r.routers[0].machine) != "" {
		r.command(r.routers[0], "status", "--wait", "1m")
	}
	if r.file.system == Fenced {
		script.Check(script.Must(statusOf(r.ctx, r.routers[0].host)).checkFenced())
	}
	<-announced
}

// ringSample is what the clients saw of one repetition of an event.
type ringSample struct {
	unserved time.Duration // of the address that was unserved for longest
	stall    time.Duration // the longest delay of a client
}

// measure runs an event once, with a client for each address. turn chooses the host that it affects.
func (r *ring) measure(ctx context.Context, e RingEvent, turn int) (s ringSample, err error) {
	ctx, cancel := context.WithTimeout(ctx, sampleTimeout)
	defer cancel()
	r.ctx = ctx
	n := r.routers[turn%len(r.routers)]
	clients := map[netip.Addr]*client{}
	err = script.Attempt(func() {
		r.awaitRest()
		if e.prepare != nil {
			e.prepare(r, n)
		}
		for address := range r.file.preferred() {
			clients[address] = startClient(r.client, address, nativePace, func() {})
		}
		e.run(r, n)
		r.awaitSteady(clients)
	})
	end := lab.Now()
	for _, c := range clients {
		err = errors.Join(err, c.stop())
		stretches, stall := c.seen()
		s.unserved = max(s.unserved, unserved(stretches, end))
		s.stall = max(s.stall, stall)
	}
	return s, err
}

// awaitSteady waits until each address has been served by its preferred host for steadyTime.
func (r *ring) awaitSteady(clients map[netip.Addr]*client) {
	ended := lab.Now()
	until(r.ctx, func() error {
		for address, index := range r.file.preferred() {
			current := clients[address].current()
			if current.server != Node(ringMachine(index).name) || lab.Now()-max(current.from, ended) < steadyTime {
				return fmt.Errorf("%s is not served steadily by %s", address, ringMachine(index).name)
			}
		}
		return r.misplaced()
	})
}

// log returns the output of all daemons.
func (r *ring) log() string {
	var text strings.Builder
	for _, n := range r.routers {
		for _, p := range n.daemons {
			fmt.Fprintf(&text, "\n== %s\n%s", n.machine.name, p.Output())
		}
	}
	return text.String()
}

func (r *ring) close() error {
	if r.network == nil {
		return nil
	}
	err := r.lab.Close()
	for _, n := range r.routers {
		n.service.shutDown()
	}
	return err
}

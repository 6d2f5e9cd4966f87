package sim

import (
	"errors"
	"fmt"
	"iter"
	"net/netip"
	"runtime/debug"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

// machine provides the clock, the wait and the sockets for a process's loop. It implements
// speaker.Machine.
type machine struct {
	*node
	resume  func() (struct{}, bool)
	end     func()
	yield   func(struct{}) bool
	woken   func()        // the event that resumes the process now
	rung    func()        // the event that ends its wait
	wakes   bool          // a woken event is scheduled
	timer   time.Duration // when its wait ends
	packets bool          // a packet ends the wait too
	frozen  time.Duration // the process is frozen until then
	sockets []*socket
	jobs    []func() // functions to run in the process's loop
}

const jobsFD = 1 // the descriptor that signals jobs to the loop

// ended unwinds the stack of a process that was killed.
type ended struct{}

func (m *machine) spawn(run func()) {
	m.resume, m.end = iter.Pull(func(yield func(struct{}) bool) {
		defer func() {
			if r := recover(); r != nil && r != (ended{}) {
				panic(fmt.Sprintf("%v\n%s", r, debug.Stack())) // iter.Pull hides the original stack
			}
		}()
		m.yield = yield
		run()
	})
	m.woken = func() {
		m.wakes = false
		if m.packets {
			m.run()
		}
	}
	m.rung = func() {
		if m.timer == m.cluster.now { // otherwise the timer was reset
			m.timer = 0
			m.run()
		}
	}
}

// wake resumes the process.
func (m *machine) wake() {
	if !m.wakes {
		m.wakes = true
		m.cluster.after(0, m.woken)
	}
}

func (m *machine) run() {
	switch p := m.process; {
	case p == nil || &p.machine != m:
	case max(m.frozen, m.paused) > m.cluster.now:
		m.cluster.at(max(m.frozen, m.paused), m.run)
	default:
		m.resume()
	}
}

// pause yields to the rest of the simulation.
func (m *machine) pause() {
	if !m.yield(struct{}{}) {
		panic(ended{})
	}
}

const maxStall = 8 * time.Second // the longest stall that Options.Stalls causes

// maybeStall randomly stalls the process between two actions.
func (m *machine) maybeStall() {
	c := m.cluster
	if c.calm || c.opt.Stalls == 0 || c.rnd.IntN(100_000) >= c.opt.Stalls {
		return
	}
	d := c.upTo([]time.Duration{2 * time.Millisecond, 300 * time.Millisecond, maxStall}[c.rnd.IntN(3)])
	if d > 100*time.Millisecond {
		c.log("%s stalls for %v between two actions", m.Name, d)
	}
	m.stalled = c.now + d
	m.sleep(c.now + d)
}

func (m *machine) sleep(until time.Duration) {
	before := m.packets
	m.packets = false
	for m.cluster.now < until {
		m.cluster.at(until, m.run)
		m.pause()
	}
	m.packets = before
}

func (m *machine) Now() vrrp.Instant { return m.clock() }
func (m *machine) Wall() time.Time   { return time.Unix(1_700_000_000, 0).Add(m.cluster.now) }

const lateness = 20 * time.Microsecond // how long an idle processor takes to wake up

func (m *machine) Wait(until vrrp.Instant, packets bool) {
	for {
		if packets && m.ready() || until != 0 && m.clock() >= until {
			m.packets = false
			return
		}
		if t := m.when(until) + lateness; until != 0 && t != m.timer {
			m.timer = t
			m.cluster.at(t, m.rung)
		}
		m.packets = packets
		m.pause()
	}
}

func (m *machine) ready() bool {
	return len(m.jobs) > 0 || slices.ContainsFunc(m.sockets, func(s *socket) bool { return len(s.inbox) > 0 })
}

func (m *machine) Ready(list []int) int {
	out := list[:0]
	if len(m.jobs) > 0 {
		out = append(out, jobsFD)
	}
	for _, s := range m.sockets {
		if len(s.inbox) > 0 {
			out = append(out, s.fd)
		}
	}
	return min(len(out), len(list))
}

func (m *machine) open(s *socket) int {
	m.cluster.sockets++
	s.fd = jobsFD + m.cluster.sockets
	m.sockets = append(m.sockets, s)
	return s.fd
}

func (m *machine) OpenLAN(dev string, family uint8) (int, error) {
	return m.open(&socket{lan: m.lanOf(dev), six: family == 6}), nil
}

func (m *machine) OpenUDP(bind netip.AddrPort) (int, error) {
	return m.open(&socket{local: bind}), nil
}

func (m *machine) Close(fd int) {
	m.sockets = slices.DeleteFunc(m.sockets, func(s *socket) bool { return s.fd == fd })
}

func (m *machine) find(fd int) *socket {
	for _, s := range m.sockets {
		if s.fd == fd {
			return s
		}
	}
	return nil
}

func (m *machine) Receive(fd int) (p speaker.Packet, ok bool) {
	s := m.find(fd)
	if s == nil || len(s.inbox) == 0 {
		return p, false
	}
	p = s.inbox[s.read]
	if s.read++; s.read == len(s.inbox) {
		s.inbox, s.read = s.inbox[:0], 0
	}
	return p, true
}

// Send delivers an advert to the other nodes on the LAN, or to its unicast destination.
func (m *machine) Send(fd int, p speaker.Packet) error {
	m.maybeStall()
	from := m.find(fd)
	if from == nil {
		return errors.New("the socket is closed")
	}
	c := m.cluster
	m.record(Advert, netip.AddrPort{}, p.Bytes)
	p.Bytes = c.copyPacket(p.Bytes)
	for _, to := range c.nodes {
		l := to.links[from.lan]
		if to == m.node || l == nil || (!p.To.IsMulticast() && !l.has(p.To)) {
			continue
		}
		if !m.framesReach(to, from.lan) || c.routes.adverts[m.id][to.id] > 0 {
			continue
		}
		if to.Refuses == nil || !to.Refuses(&to.VRRP, from.six, p.Bytes) {
			c.postAfter(m.lag, to, from.port, p)
		}
	}
	return nil
}

// SendUDP delivers a mesh datagram to the node that has the address.
func (m *machine) SendUDP(_ int, datagram []byte, addr netip.AddrPort) error {
	m.maybeStall()
	m.record(Datagram, addr, datagram)
	c, at, p := m.cluster, port{local: addr}, speaker.Packet{Bytes: m.cluster.copyPacket(datagram)}
	for _, to := range c.nodes {
		if to == m.node || !m.reaches(to) || !to.reaches(m.node) {
			continue
		}
		if lan, ok := to.lanWith(addr.Addr()); ok && !c.closed && m.framesReach(to, lan) {
			c.postAfter(m.lag, to, at, p)
		}
		if meshAddress(to.id) == addr.Addr() && c.routes.mesh[m.id][to.id] == 0 {
			c.postAfter(m.lag+(m.Away+to.Away)/2, to, at, p)
		}
	}
	return nil
}

// reaches reports whether Node.Unreachable and Node.Through let n use the peer link to a peer.
func (n *node) reaches(peer *node) bool {
	if via, routed := n.Through[peer.Name]; routed {
		return slices.ContainsFunc(n.cluster.nodes, func(x *node) bool { return x.Name == via && x.process != nil })
	}
	return !slices.Contains(n.Unreachable, peer.Name)
}

// do runs a job in the process's loop.
func (n *node) do(job func(*process)) {
	if p := n.process; p != nil {
		p.jobs = append(p.jobs, func() { job(p) })
		p.wake()
	}
}

// port is the destination of a packet or what a socket listens on. It is either an address for
// datagrams or the adverts of one family on one LAN.
type port struct {
	local netip.AddrPort
	lan   string
	six   bool
}

type socket struct {
	port
	fd    int
	inbox []speaker.Packet // emptied once everything is read
	read  int              // the number of packets read from inbox
}

// fate picks how many copies of a packet arrive and their extra delay.
func (c *Cluster) fate() (copies int, late time.Duration) {
	if c.drops > 0 && c.rnd.IntN(100) < c.drops {
		return 0, 0
	}
	if c.opt.Loss > 0 && !c.calm {
		switch x := c.rnd.IntN(100); {
		case x < c.opt.Loss:
			return 0, 0
		case x < 2*c.opt.Loss:
			return 2, 0
		case x < 3*c.opt.Loss:
			return 1, c.upTo(3 * time.Second)
		}
	}
	return 1, 0
}

// latency picks a packet's transit time on the LAN.
func (c *Cluster) latency() time.Duration {
	if c.opt.InOrder {
		return 150 * time.Microsecond
	}
	return 50*time.Microsecond + c.upTo(200*time.Microsecond)
}

// carry runs put on another node after the transit time, unless the packet is lost.
func (c *Cluster) carry(to *node, put func()) {
	copies, late := c.fate()
	for range copies {
		c.after(late+c.latency(), func() {
			if to.up {
				put()
			}
		})
	}
}

// parcel is a packet in transit. Parcels are reused after delivery.
type parcel struct {
	to     *node
	at     port
	packet speaker.Packet
	arrive func()
}

func (c *Cluster) postAfter(delay time.Duration, to *node, at port, packet speaker.Packet) {
	if delay == 0 {
		c.post(to, at, packet)
		return
	}
	c.after(delay, func() { c.post(to, at, packet) })
}

func (c *Cluster) post(to *node, at port, packet speaker.Packet) {
	copies, late := c.fate()
	for range copies {
		var p *parcel
		if last := len(c.parcels) - 1; last >= 0 {
			p, c.parcels = c.parcels[last], c.parcels[:last]
		} else {
			p = &parcel{}
			p.arrive = func() {
				p.to.deliver(p.at, p.packet)
				c.parcels = append(c.parcels, p)
			}
		}
		p.to, p.at, p.packet = to, at, packet
		c.after(late+c.latency(), p.arrive)
	}
}

// deliver puts a packet into the sockets that listen on its port.
func (n *node) deliver(at port, p speaker.Packet) {
	if !n.up || n.process == nil {
		return
	}
	for _, s := range n.process.sockets {
		if s.port == at {
			s.inbox = append(s.inbox, p)
			n.process.wake()
		}
	}
}

// copyPacket copies a packet whose sender reuses its buffer. Many copies share one allocation.
func (c *Cluster) copyPacket(b []byte) []byte {
	const piece = 1 << 15
	if cap(c.store)-len(c.store) < len(b) {
		c.store = make([]byte, 0, max(piece, len(b)))
	}
	at := len(c.store)
	c.store = append(c.store, b...)
	return c.store[at:len(c.store):len(c.store)]
}

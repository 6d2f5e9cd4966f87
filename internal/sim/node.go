package sim

import (
	"cmp"
	"maps"
	"math"
	"net/netip"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/internal/cluster/standalone/waiver"
	"github.com/keepmesh/keepmesh/internal/fencing"
	"github.com/keepmesh/keepmesh/internal/fencing/lease"
	"github.com/keepmesh/keepmesh/internal/settings"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

// node is a machine with its clocks, its kernel and its vrrp process.
type node struct {
	*Node
	cluster   *Cluster
	id        int
	lag       time.Duration // how late its adverts and datagrams arrive
	unplugged int           // the number of faults that cut its own port off
	rate      float64       // the rate of its clocks
	links     map[string]*network
	local     []netip.Addr              // its own addresses on all interfaces
	down      map[vrrp.TrackerID]string // the conditions that faults have broken, with the reasons

	up       bool
	bootedAt time.Duration
	base     time.Duration // CLOCK_MONOTONIC at that time
	life     uint64
	votes    lease.Memory // outlives the process

	addresses  map[netip.Addr]int // the number of interfaces that have each address
	gate       *gate              // nil if everything passes
	process    *process
	inherited  *fencing.Saved // between the two processes of a restart; nil otherwise
	starts     uint64
	startedAt  time.Duration           // of the latest vrrp process
	respawns   uint64                  // restarts of the vrrp process alone
	latest     *settings.VRRP          // applied at the next reload or start
	standalone *standalone             // nil outside standalone mode
	left       []string                // the instances of a process that has died
	leftBoot   uint64                  // identifies that process to the voters
	paused     time.Duration           // the whole machine is paused until then
	missed     map[*node]time.Duration // since when each neighbour has not answered the kernel

	scripts   map[string]*scripts // by instance; they end with the vrrp process
	stalled   time.Duration       // the end of the vrrp process's latest stall
	lateUntil time.Duration       // until when the control process may be behind after a freeze
	// scriptsStalled is until when the control process starts no script. Only tests set it.
	scriptsStalled time.Duration
}

// network holds a node's addresses on one interface. They differ between nodes only in the host
// part.
type network struct {
	index int
	name  string
	own   []netip.Prefix
	fault portFault // only tests set it
}

// portFault is the state of one interface's cable and switch port. The zero value works.
type portFault struct {
	mute      bool // the frames that the node sends are lost
	deaf      bool // the frames for the node are lost
	noCarrier bool // the node sees that the link is down
}

// portOn returns the fault of the node's port on a LAN.
func (n *node) portOn(lan string) portFault {
	if l := n.links[lan]; l != nil {
		return l.fault
	}
	return portFault{}
}

// framesReach reports whether a LAN carries the node's frames to another node.
func (n *node) framesReach(to *node, lan string) bool {
	return n.cluster.routes.lan[n.id][to.id] == 0 && !n.portOn(lan).mute && !to.portOn(lan).deaf
}

// lanWith returns the LAN on which an address is the node's own, and whether there is one.
func (n *node) lanWith(a netip.Addr) (lan string, ok bool) {
	if !slices.Contains(n.local, a) {
		return "", false
	}
	for name, l := range n.links {
		isFirst := !ok || name < lan // link-local addresses are on all LANs
		if isFirst && l.has(a) {
			lan, ok = name, true
		}
	}
	return lan, ok
}

func newNode(c *Cluster, id int, of *Node) *node {
	n := &node{Node: of, cluster: c, id: id, rate: 1, down: map[vrrp.TrackerID]string{}, missed: map[*node]time.Duration{}, links: map[string]*network{}}
	n.scripts = map[string]*scripts{}
	maps.Copy(n.down, of.Down)
	if s := c.opt.Skew; s > 0 {
		n.rate = 1 + float64(s*(2*c.rnd.Float64()-1)) // the conversion rules out a fused operation, as on arm64
	}
	n.createInterfaces()
	return n
}

// createInterfaces creates the interfaces that the configuration names, each with an address in the
// networks of its virtual addresses.
func (n *node) createInterfaces() {
	host4, host6 := cmp.Or(n.IPv4Host, n.id+1), cmp.Or(n.IPv6Host, n.id+1)
	taken := map[netip.Addr]bool{}
	for _, s := range n.VRRP.Instances {
		for _, a := range s.Addresses() {
			taken[a.Prefix.Addr()] = true
		}
	}
	link := func(name string) *network {
		if n.links[name] == nil {
			linkLocal := netip.AddrFrom16([16]byte{0: 0xfe, 1: 0x80, 15: byte(host6)})
			n.links[name] = &network{index: len(n.links) + 2, name: name, own: []netip.Prefix{netip.PrefixFrom(linkLocal, 64)}}
		}
		return n.links[name]
	}
	for k, s := range n.VRRP.Instances {
		cfg := &n.VRRP.Router.Instances[k]
		l := link(n.lanOf(cfg.Key.Interface))
		if cfg.Source.IsValid() && !slices.ContainsFunc(l.own, func(p netip.Prefix) bool { return p.Addr() == cfg.Source }) {
			l.own = append(l.own, netip.PrefixFrom(cfg.Source, cfg.Source.BitLen()*3/4))
		}
		for _, a := range s.Addresses() {
			l, host := link(n.lanOf(a.Dev)), host4
			if a.Prefix.Addr().Is6() {
				host = host6
			}
			if !slices.ContainsFunc(l.own, func(p netip.Prefix) bool { return p.Masked() == a.Prefix.Masked() }) {
				if own := hostIn(a.Prefix, host-1, taken); own.IsValid() {
					l.own = append(l.own, own)
				}
			}
		}
		if !slices.ContainsFunc(l.own, func(p netip.Prefix) bool { return p.Addr().Is4() }) {
			l.own = append(l.own, netip.PrefixFrom(netip.AddrFrom4([4]byte{169, 254, byte(l.index), byte(host4)}), 24))
		}
	}
	n.local = nil
	for _, name := range slices.Sorted(maps.Keys(n.links)) {
		for _, p := range n.links[name].own {
			n.local = append(n.local, p.Addr())
		}
	}
}

// lanOf returns the parent of a virtual interface.
func (n *node) lanOf(dev string) string {
	for k, s := range n.VRRP.Instances {
		if n.VRRP.Router.Instances[k].Key.Interface == dev && s.Base != "" {
			return s.Base
		}
	}
	return dev
}

// hostIn returns a node's address in the network of a virtual address. The result is invalid if the
// network is too small.
func hostIn(network netip.Prefix, id int, taken map[netip.Addr]bool) netip.Prefix {
	a := network.Masked().Addr()
	for free := 0; ; {
		if a = a.Next(); !network.Masked().Contains(a) || !a.IsValid() {
			return netip.Prefix{}
		}
		if taken[a] {
			continue
		}
		if free == id {
			return netip.PrefixFrom(a, network.Bits())
		}
		free++
	}
}

// own returns the node's first address of the family on the interface, which is the source of its
// adverts.
func (n *node) own(dev string, family uint8) netip.Addr {
	for _, p := range n.links[n.lanOf(dev)].own {
		if a := p.Addr(); a.Is6() == (family == 6) && (family == 4 || a.IsLinkLocalUnicast()) {
			return a
		}
	}
	return netip.Addr{}
}

// has reports whether an address is the node's own on this interface.
func (l *network) has(a netip.Addr) bool {
	return slices.ContainsFunc(l.own, func(p netip.Prefix) bool { return p.Addr() == a })
}

// clock returns CLOCK_MONOTONIC, which equals CLOCK_BOOTTIME because simulated machines are never
// suspended.
func (n *node) clock() vrrp.Instant {
	return vrrp.Instant(n.base + time.Duration(float64(n.cluster.now-n.bootedAt)*n.rate))
}

const forever = time.Duration(math.MaxInt64)

// when converts an instant of the node's clock to simulation time.
func (n *node) when(at vrrp.Instant) time.Duration {
	if at >= vrrp.Instant(math.MaxInt64/2) {
		return forever
	}
	return n.bootedAt + time.Duration(math.Ceil(float64(time.Duration(at)-n.base)/n.rate))
}

func (n *node) boot() {
	if n.up {
		return
	}
	c := n.cluster
	c.log("%s boots", n.Name)
	n.up, n.bootedAt, n.base = true, c.now, 5*time.Second+c.upTo(10*time.Second)
	n.life, n.votes = c.rnd.Uint64(), make(lease.Memory, lease.MemoryWords)
	n.suspendStandalone(waiver.Rebooted)
	n.start()
}

func (n *node) halt() {
	if n.up {
		n.cluster.log("%s has no power", n.Name)
		n.kill()
		n.up, n.paused = false, 0
		n.purge()
	}
}

// kill ends the process at once. Its objects stay in the kernel.
func (n *node) kill() {
	clear(n.scripts)
	n.inherited = nil
	if p := n.process; p != nil {
		n.process = nil
		p.end()
	}
}

// purge removes what a killed process has left, as the guardian or the next start does.
func (n *node) purge() {
	n.addresses, n.gate = map[netip.Addr]int{}, nil
	n.cluster.held.changed(n)
}

const respawnTime = 500 * time.Millisecond // the longest time until a respawned vrrp process runs

// respawn kills the vrrp process and models the daemon's response. The guardian cleans up the
// kernel, the control process resigns for the dead process, and a new one starts.
func (n *node) respawn() {
	p := n.process
	if p == nil || p.speaker == nil { // on a paused machine, a new process has not run yet
		return
	}
	words := p.resignations()
	for _, v := range p.speaker.Views() {
		if v.State == vrrp.Active {
			n.left = append(n.left, v.Name)
			n.leftBoot = p.speaker.Quorum.LeaseHolder().Boot
		}
	}
	n.kill()
	n.purge()
	c := n.cluster
	for _, d := range words {
		for _, to := range c.nodes {
			if meshAddress(to.id) == d.To.Addr() && c.routes.mesh[n.id][to.id] == 0 {
				c.after((n.Away+to.Away)/2, func() { c.post(to, port{local: d.To}, speaker.Packet{Bytes: d.Data}) })
			}
		}
	}
	c.after(c.upTo(respawnTime), func() {
		if n.up && n.process == nil {
			n.respawns++
		}
		n.start()
	})
}

// resignations returns the datagrams that the control process sends for a dead vrrp process.
func (p *process) resignations() []fencing.Datagram {
	if !p.Mesh {
		return nil
	}
	var held []fencing.Held
	for _, v := range p.speaker.Views() {
		if v.State != vrrp.Active {
			continue
		}
		for n := range p.VRRP.Instances {
			cfg, s := &p.VRRP.Router.Instances[n], p.VRRP.Instances[n]
			if cfg.Name != v.Name {
				continue
			}
			h := fencing.Held{Family: cfg.Key.Family, VRID: cfg.Key.VRID, Interval: cfg.AdvertInterval, Source: v.Source}
			h.Leased, h.Mark = p.speaker.Quorum.LeasedAddresses(v.ID)
			for _, a := range s.VIPs {
				h.Addresses = append(h.Addresses, a.Prefix.Addr())
			}
			held = append(held, h)
		}
	}
	words, err := fencing.CrashResignations(p.wire, p.speaker.Quorum.LeaseHolder(), held)
	if err != nil {
		p.cluster.failed = err
	}
	return words
}

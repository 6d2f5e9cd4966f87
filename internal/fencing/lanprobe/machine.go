package lanprobe

import (
	"net/netip"
	"slices"

	"github.com/keepmesh/keepmesh/internal/fencing/outdated"
	"github.com/keepmesh/keepmesh/internal/fencing/veto"
	"github.com/keepmesh/keepmesh/internal/fencing/wire"
	"github.com/keepmesh/keepmesh/vrrp"
)

// Host gives the Machine access to the node's interfaces.
type Host interface {
	// Link returns an interface, or false if it does not exist.
	Link(dev string) (Link, bool)
	// HasMAC reports whether any interface has this MAC address.
	HasMAC(mac [6]byte) bool
	// Neighbours returns addresses on dev that are worth probing, the gateway first.
	Neighbours(dev string) []netip.Addr
	// Gateways returns the default gateways on dev, as of the last call of Neighbours.
	Gateways(dev string) []netip.Addr
	// Send sends one probe, and returns when it left, or false if it could not. The zero source stands
	// for 0.0.0.0, or for the link-local address with IPv6.
	Send(dev string, source, target netip.Addr) (at vrrp.Instant, sent bool)
}

// Link is a network interface.
type Link struct {
	Up       bool
	NoARP    bool           // it has neither ARP nor neighbour discovery
	Prefixes []netip.Prefix // its addresses
	// Base is the interface that probes for this one, and Port the physical port whose budget the
	// probes count against. Empty means this interface itself.
	Base, Port string
}

func (l Link) contains(a netip.Addr) bool {
	return slices.ContainsFunc(l.Prefixes, func(p netip.Prefix) bool { return p.Contains(a) })
}

// Member is another node of the mesh that has instances. The caller keeps it current.
type Member struct {
	Node      veto.NodeID
	Sources   []netip.Addr // the addresses from which it sends adverts
	Binds     []netip.Addr // its addresses on the peer link
	MACs      [][6]byte    // the hardware addresses that it has published for the LANs of its adverts
	LastHeard vrrp.Instant // its last datagram on the peer link; 0: never
}

// Machine runs the probes of one node.
type Machine struct {
	host Host
	node *outdated.Node

	self      veto.NodeID  // zero without a mesh
	binds     []netip.Addr // this node's addresses on the peer link
	members   []*Member
	instances []*Instance

	lans           map[string]*lan              // by the name of the interface that probes
	ports          map[string]*port             // by the name of the physical port
	framesReported map[frameSource]vrrp.Instant // see frameReportDue

	actions []Action
	taken   int // how many of them Next has returned
}

// New returns a Machine without instances or members. The caller keeps node current.
func New(host Host, node *outdated.Node) *Machine {
	return &Machine{host: host, node: node, lans: map[string]*lan{}, ports: map[string]*port{}, framesReported: map[frameSource]vrrp.Instant{}}
}

// SetMembers sets this node's ID and the other members.
func (m *Machine) SetMembers(self veto.NodeID, members []*Member) { m.self, m.members = self, members }

// SetBinds sets this node's addresses on the peer link.
func (m *Machine) SetBinds(binds []netip.Addr) { m.binds = binds }

// SetInstances sets all instances of the node.
func (m *Machine) SetInstances(list []*Instance) { m.instances = list }

// Action is a *Report, *Verified, *DupChecked or *Rescheduled.
type Action interface {
	// Of returns the instance that the action is about. Its Deadline may have changed.
	Of() *Instance
}

// Report is an event for an instance's veto machine.
type Report struct {
	*Instance
	Event veto.Event
}

// Verified is the reply to a member that has asked whether its takeover shows on the LAN.
type Verified struct {
	*Instance
	Asker veto.NodeID
	Nonce uint64
	Seen  wire.Seen
}

// DupChecked is the result of a check for other hosts with an instance's addresses.
type DupChecked struct {
	*Instance
	// Taken is set if the instance must leave its addresses to another host. Outdated is set too if
	// the reason is that this node may run an old configuration.
	Taken, Outdated bool
	// Waiters are the instances whose takeovers have waited for the check.
	Waiters []*Instance
}

// Rescheduled only says that an instance's Deadline has changed.
type Rescheduled struct{ *Instance }

// Next returns the oldest action that has not been taken yet, or nil. Carrying it out may call the
// Machine again.
func (m *Machine) Next() Action {
	if m.taken == len(m.actions) {
		clear(m.actions)
		m.actions, m.taken = m.actions[:0], 0
		return nil
	}
	m.taken++
	return m.actions[m.taken-1]
}

func (m *Machine) emit(a Action) { m.actions = append(m.actions, a) }

func (m *Machine) report(in *Instance, ev veto.Event) { m.emit(&Report{in, ev}) }

// Deadline returns when Due must be called for an instance, or 0.
func (m *Machine) Deadline(in *Instance) vrrp.Instant {
	return vrrp.Earliest(in.checks[forVeto].next, in.checks[forTest].next, in.checks[forOther].next, in.dup.next, m.nextRoutineDupCheck(in))
}

// Due runs the steps of an instance's checks that are due.
func (m *Machine) Due(now vrrp.Instant, in *Instance) {
	m.dupCheckDue(now, in)
	for n := range in.checks {
		m.checkDue(now, in, &in.checks[n])
	}
}

// link returns an interface, or the zero Link if it does not exist.
func (m *Machine) link(dev string) Link {
	link, _ := m.host.Link(dev)
	return link
}

func (m *Machine) isMemberSource(a netip.Addr) bool { return m.memberAt(a) != nil }

// isOwnMAC reports whether a MAC address belongs to this node, whose kernel replies on each
// interface for the addresses of all. A virtual MAC address never counts, since another host may
// have it too.
func (m *Machine) isOwnMAC(mac [6]byte) bool { return !isVirtualMAC(mac) && m.host.HasMAC(mac) }

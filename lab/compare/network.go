package compare

import (
	"context"
	"fmt"
	"net/netip"
	"strings"

	"github.com/keepmesh/keepmesh/lab"
	"github.com/keepmesh/keepmesh/lab/script"
)

// Topology says how the nodes are connected. The package comment has a drawing.
type Topology string

// The topologies.
const (
	Flat  Topology = "flat"  // all hosts are on one switch
	Racks Topology = "racks" // each node shares a switch with a backend that it talks to
)

// Topologies returns all topologies.
func Topologies() []Topology { return []Topology{Flat, Racks} }

// wiring says which kind of interface has the floating address.
type wiring int

const (
	plain  wiring = iota
	bonded        // each node has an active-backup bond of two ports
	tagged        // the clients are in a VLAN, and the cluster uses the untagged network
)

const (
	coreSwitch = "core"
	clientVLAN = 5
)

// machine is the place of a host in the network.
type machine struct {
	name   string
	number byte   // the last byte of its addresses
	rack   string // its switch in the topology Racks
	isNode bool
}

var (
	gatewayMachine = machine{name: "gateway", number: 1, rack: coreSwitch}
	witnessMachine = machine{name: "witness", number: 13, rack: coreSwitch}
	clientMachine  = machine{name: "client", number: 200, rack: coreSwitch}
)

func machineOf(n Node) machine {
	if n == LB1 {
		return machine{name: string(n), number: 11, rack: "rack1", isNode: true}
	}
	return machine{name: string(n), number: 12, rack: "rack2", isNode: true}
}

// backend returns the other host on a node's switch.
func (m machine) backend() machine {
	return machine{name: strings.Replace(m.name, "lb", "backend", 1), number: m.number + 10, rack: m.rack}
}

// address returns the host's address in the clients' network.
func (m machine) address() netip.Addr { return netip.AddrFrom4([4]byte{10, 0, 0, m.number}) }

func (w wiring) clusterAddress(m machine) netip.Addr {
	if w == tagged {
		return netip.AddrFrom4([4]byte{10, 0, 1, m.number})
	}
	return m.address()
}

// iface returns the host's interface in the clients' network.
func (w wiring) iface(m machine) string {
	switch {
	case w == tagged:
		return fmt.Sprintf("eth0.%d", clientVLAN)
	case w == bonded && m.isNode:
		return "bond0"
	}
	return "eth0"
}

// network is a lab with the switches of a topology.
type network struct {
	lab      *lab.Lab
	topology Topology
	wiring   wiring
	uplinks  map[string]string      // the port of each rack's uplink
	client   *lab.Host              // added before the nodes
	attached map[string][]*lab.Host // the hosts of each switch
}

func newNetwork(ctx context.Context, t Topology, w wiring) *network {
	n := &network{topology: t, wiring: w, uplinks: map[string]string{}, attached: map[string][]*lab.Host{}}
	n.lab = script.Must(lab.New(ctx, lab.Options{Name: "compare", Switches: append([]string{coreSwitch}, t.racks()...)}))
	return n
}

// racks returns the switches besides the core.
func (t Topology) racks() []string {
	if t == Flat {
		return nil
	}
	return []string{machineOf(LB1).rack, machineOf(LB2).rack}
}

// cable connects the racks to the core.
func (n *network) cable(ctx context.Context) {
	for _, rack := range n.topology.racks() {
		n.uplinks[rack] = script.Must(n.lab.Uplink(ctx, rack, coreSwitch))
	}
}

// add creates and boots a host.
func (n *network) add(ctx context.Context, m machine) *lab.Host {
	sw := coreSwitch
	if n.topology == Racks {
		sw = m.rack
	}
	opts := lab.HostOptions{Interfaces: []lab.Iface{{Name: "eth0", Switch: sw}}}
	if n.wiring == bonded && m.isNode {
		opts.Interfaces = append(opts.Interfaces, lab.Iface{Name: "eth1", Switch: sw})
	} else {
		opts.Interfaces[0].Addr = netip.PrefixFrom(n.wiring.clusterAddress(m), 24)
	}
	h := script.Must(n.lab.Host(ctx, m.name, opts))
	n.attached[sw] = append(n.attached[sw], h)
	n.configure(ctx, h, m)
	return h
}

// configure sets up the bond, the VLAN and the default route of a host that has just booted.
func (n *network) configure(ctx context.Context, h *lab.Host, m machine) {
	iface := n.wiring.iface(m)
	var commands []string
	switch {
	case n.wiring == tagged:
		commands = append(commands, fmt.Sprintf("link add link eth0 name %s up type vlan id %d", iface, clientVLAN))
	case n.wiring == bonded && m.isNode:
		commands = append(commands, "link add name bond0 up type bond mode active-backup miimon 100",
			"link set eth0 down", "link set eth0 master bond0", "link set eth1 down", "link set eth1 master bond0")
	}
	if iface != "eth0" {
		commands = append(commands, fmt.Sprintf("address add %s/24 dev %s", m.address(), iface))
	}
	if m.isNode {
		commands = append(commands, "route add default via "+gatewayMachine.address().String())
		// A node's ARP request for the client can come from the floating address. The measurement's
		// own traffic would then repair the client's cache, and hide a missing announcement.
		commands = append(commands, fmt.Sprintf("neighbour add %s lladdr %s dev %s", clientMachine.address(), n.client.MAC(0), iface))
	}
	if len(commands) == 0 {
		return
	}
	const batch = "/run/network.batch"
	script.Check(h.WriteFile(batch, 0o600, []byte(strings.Join(commands, "\n")+"\n")))
	script.Must(h.Run(ctx, "ip", "-batch", batch))
}

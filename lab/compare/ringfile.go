package compare

import (
	"fmt"
	"net/netip"
	"strings"
)

// Transport says how the adverts of a ring are sent.
type Transport string

// The transports.
const (
	Multicast Transport = "multicast"
	Unicast   Transport = "unicast"
)

// RingSystems returns the systems of a ring, with the reference first.
func RingSystems() []System { return []System{Keepalived, Plain, Clustered, Fenced} }

// ringFile describes the keepalived.conf of a ring. Each host prefers one instance.
type ringFile struct {
	system    System
	transport Transport
	hosts     int
	roaming   int // the host whose instance also has the address floating
}

// ringMachine returns the place of a ring's host. The first one has the index 0.
func ringMachine(index int) machine {
	return machine{name: fmt.Sprint("lb", index+1), number: byte(11 + index), rack: coreSwitch, isNode: true}
}

func ownAddress(index int) netip.Addr { return netip.AddrFrom4([4]byte{10, 0, 0, byte(101 + index)}) }

// preferred returns the index of the host that holds each address at rest.
func (f ringFile) preferred() map[netip.Addr]int {
	hosts := map[netip.Addr]int{floating: f.roaming}
	for index := range f.hosts {
		hosts[ownAddress(index)] = index
	}
	return hosts
}

// text returns the file, which is the same on all hosts.
func (f ringFile) text() string {
	var text strings.Builder
	for index := range f.hosts {
		fmt.Fprintf(&text, "vrrp_instance VI_%d {\n    interface eth0\n    virtual_router_id %d\n", index+1, 51+index)
		for rank := range f.hosts {
			fmt.Fprintf(&text, "@%s priority %d\n", ringMachine((index+rank)%f.hosts).name, 150-20*rank)
		}
		if f.system == Clustered {
			text.WriteString("    fencing_policy availability\n")
		}
		if f.transport == Unicast {
			f.writePeers(&text)
		}
		fmt.Fprintf(&text, "    virtual_ipaddress {\n        %s/24\n", ownAddress(index))
		if index == f.roaming {
			fmt.Fprintf(&text, "        %s/24\n", floating)
		}
		text.WriteString("    }\n}\n")
	}
	return text.String()
}

func (f ringFile) writePeers(text *strings.Builder) {
	for index := range f.hosts {
		fmt.Fprintf(text, "@%s unicast_src_ip %s\n", ringMachine(index).name, ringMachine(index).address())
	}
	text.WriteString("    unicast_peer {\n")
	for index := range f.hosts {
		fmt.Fprintf(text, "@^%s %s\n", ringMachine(index).name, ringMachine(index).address())
	}
	text.WriteString("    }\n")
}

// meshConf returns the mesh.conf of a host, or "" without a cluster.
func (f ringFile) meshConf(m machine) string {
	if f.system != Clustered && f.system != Fenced {
		return ""
	}
	var seeds []string
	for index := range f.hosts {
		seeds = append(seeds, ringMachine(index).address().String())
	}
	return fmt.Sprintf(meshTemplate, m.name, "voter", m.address(), strings.Join(seeds, " "), f.hosts, keyFile)
}

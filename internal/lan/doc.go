// Package lan finds out by ARP and neighbour discovery which hosts on a LAN have an address, within
// the control process's share of the budget of each port (ADR 20). This host does not hear its own
// probes, so a reply comes from another one.
//
// Pushes, preflight and the status use it to find duplicate IPs and silent hosts. The vrrp process has
// its own probes, in internal/fencing/lanprobe.
//
// Read in this order:
//
//	client.go, port.go  probes on request, and the budget of a port
//	watch.go            listens on a LAN
//	lanmon/             monitors the LANs of the instances for duplicate IPs
//	hostprobe/          finds out by TCP whether a host is up
//	mtu/                detects paths between members that drop large packets
package lan

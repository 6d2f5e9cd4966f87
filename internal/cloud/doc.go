// Package cloud makes a cloud provider route each floating address to its holder. Most
// clouds ignore gratuitous ARP, so with cloud_address a new holder also calls the provider's API.
//
//	vrrp process ──▶ Service ──▶ reassign.Machine, one for each instance or sync group
//	gossip       ──▶         ◀── Move, Read, Yield
//	                    └──────▶ provider.Provider, one for each backend
//
// The Machine decides, a Provider makes the calls, and the Service runs both. Nothing waits for
// Raft or a disk. The Machine identifies nodes by name. Their IDs at the provider differ by
// interface, and are exchanged through gossip.
//
// Read in this order:
//
//	reassign/          the pure core, which decides when to move an address; it has the DESIGN.md
//	provider/          the interface of a provider
//	cloud.go, unit.go  the Service, and the addresses that move together
//	calls.go           carries out the moves and reads that the Machine requests
//	orders.go          planned moves, as in a manual failover
//	aws/               secondary addresses, routes and Elastic IPs of EC2
//	hetzner/           floating IPs and alias IPs
//	program/           an operator's own program
//	outbound/          the providers' HTTP requests
//	traffic/           observes whether clients reach this machine
package cloud

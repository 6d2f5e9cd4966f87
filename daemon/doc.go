// Package daemon has no code. Its packages are the Go client of a running daemon, and the types that the
// client returns. The daemon itself is in internal/process.
//
// Read in this order:
//
//	client/     the client of the API socket
//	status/     the reports of a node and of a cluster, and their text
//	events/     a node's event log
//	versions/   the versions of the cluster's configuration, and the effects of a push
//	failover/   the plan of a manual failover
//	preflight/  the checks of the network before nodes form a cluster
//	vrids/      the VRIDs that are in use on a LAN
//	ipc/        the messages between a node's processes, with the state of an instance
//
// Only client and the types that it exposes stay compatible between releases.
package daemon

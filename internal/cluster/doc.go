// Package cluster keeps this node in the cluster that mesh.conf names, and implements the
// `keepmesh cluster` commands that change who belongs to it.
//
//	mesh.conf ──▶ Manager ──▶ admission: is this start the real node, or a copy?
//	                 │            └──▶ Member: gossip, Raft, the peer link
//	                 └──▶ off: reports why, and retries
//
// A Manager lives as long as the process. A Member lives for one mesh session: from admission until
// the node stops, is removed or reset, or mesh.conf changes. The package reaches the rest of the
// process only through Process and Hooks.
//
// # Files in data_dir
//
//	seat          this node's tenure and the voters (tenurefile.go)
//	members       the last known addresses of the members (memberfiles.go)
//	member_names  their names by UUID (memberfiles.go)
//	lease_voters  the last known set of lease voters (memberfiles.go)
//	cluster_name  the cluster that the Raft state belongs to (storedcluster.go)
//	removed       marks a node that was removed from the cluster (removed.go)
//
// # Reading order
//
// DESIGN.md has the reasons, and docs/internals/architecture.md follows a join through the code.
//
//	manager.go, admission.go  the start of a mesh session
//	member.go, voters.go      gossip, Raft and the voters of leases
//	invite.go, enrol.go       a join, on the member and on the new node
//	remove.go, recovery.go    removal, and recovery from a lost majority
//	keyring.go, rotation.go   the cluster's keys
//	clonecheck/               tells a node from a copy of it (pure)
//	peerstatus/               collects the members' status reports
//	syncgroups/               shares the sync groups of all nodes
//	standalone/               holds addresses without a majority
//	valuebackup/              puts the values of `cluster put` into a backup
package cluster

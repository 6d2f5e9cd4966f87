// Package preemption weighs a node's own configuration against the health of the other nodes.
//
//   - A node that is behind does not preempt (package internal/fencing/outdated), unless a weighted check of the
//     holder fails. Holders finds those instances.
//   - A node that cannot run a fetched version as written holds its addresses only as a last resort,
//     unless a weighted check fails on all other nodes. Overrides lowers its priorities.
//
// The package does no I/O. It decides from the snapshot of the vrrp process and from gossip.
package preemption

// Package mesh provides cluster membership by gossip, and spreads the state that each node
// publishes about itself.
//
//	Publish ─> pieces ─> broadcast queue ─> UDP gossip ──┐
//	                                                     ├─> table (table.go, pure) ─> View, Watch
//	push/pull over TLS streams (mesh/link) ──────────────┘
//
// # Membership
//
// A member is identified by its UUID; its name and address may change. Gossip runs over UDP on the
// shared port, encrypted with the cluster key and labelled with the cluster name. Streams run
// through mesh/link. A second live node with a member's name or UUID is rejected on both sides.
//
// Seeds are only addresses to try. A seed whose node is not a member is retried forever, with a
// backoff of 1 to 30 s, and so is the last address of a dead member. A seed that does not resolve
// is logged and is never fatal.
//
// # Soft state
//
// Each node owns one Digest, which describes its VRRP instances and its peer link. The digest is
// split into pieces that each fit a datagram, so a change to one instance costs one small message.
// With hundreds of instances, several share a piece. Only the owner creates pieces. A piece is
// replaced by one with a higher boot number, or with the same boot number and a higher sequence
// number.
//
// The state of a dead node stays readable, with the time at which it was published. Soft state is
// for display and planning: no fencing decision depends on it.
//
// If nothing changes, the owner republishes every Config.Refresh, which advances that time.
//
// # Datagrams
//
// Broadcast is for messages that are useful only for a moment. It sends one datagram to each
// member, which is never repeated or stored.
//
// # Concurrency
//
// A Mesh is safe for concurrent use. Besides memberlist's goroutines it runs one for each UDP
// socket, one that joins and one that flushes published state. Callbacks from memberlist hold the
// single mutex briefly and never block.
//
// To start a node, pass the results of [link.OpenIdentity] and [link.Listen] to [Start]. The example does
// that, and adds the store of package consensus.
package mesh

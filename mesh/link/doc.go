// Package link implements the single TCP port that the nodes of a cluster share. It defines a
// node's identity, authenticates peers, and routes each stream to its protocol.
//
//	bind address:port ── TCP ── TLS 1.3, mutual ── ALPN ─┬─ keepmesh-gossip   memberlist streams
//	                                                     ├─ keepmesh-raft     Raft RPCs
//	                                                     ├─ keepmesh-forward  writes forwarded to the leader
//	                                                     ├─ keepmesh-api      HTTP/1.1
//	                                                     └─ keepmesh-join     new nodes with an invitation
//
// # Identity
//
// A node is identified by a UUID and a P-256 key. Both are created at first startup and stored in
// one file with mode 0600 in the data directory. They never change, so addresses and names may.
// Copying the file clones the node: a Listener rejects its own UUID from another host, and package
// clonecheck decides which copy may run.
//
// # Certificates without an operator's CA
//
// The gossip key alone must be enough to form a cluster. The cluster's CA is therefore an Ed25519
// key, derived by HKDF-SHA256 from the gossip key and the cluster name. Any holder of the key file
// can issue itself a certificate, which carries the URI keepmesh://CLUSTER/UUID and the node name.
// This proves membership, but does not protect members from each other: a holder of the key file
// can issue a certificate for any UUID.
//
// Operators can supply their own CA in the tls block. A certificate without our URI is then
// accepted, and the node proves its UUID by signing the TLS exporter with its own key.
//
// Derived certificates do not expire (99991231235959Z; RFC 5280, section 4.1.2.5). Expiry would
// revoke nothing, since a key holder can issue a new certificate, and a wrong clock or a long
// uptime could break the mesh. To revoke access, rotate the key.
//
// # Rejections
//
// Both ends complete the handshake before they verify each other, so that each can report what
// differs: the cluster name, the key, the CA, or a duplicate UUID. No protocol data is exchanged
// before that.
//
// # Datagrams
//
// PairKey gives two nodes a shared 32-byte key that no third node can compute. It protects the peer
// link, which runs in another process. Announce encodes the public half in under 200 bytes, signed
// with a key derived from the gossip key so that an outsider cannot replace it.
//
// # Concurrency
//
// Everything exported is safe for concurrent use. A Listener runs one goroutine for each bind
// address and one for each handshake. Handshakes are limited in number and duration.
package link

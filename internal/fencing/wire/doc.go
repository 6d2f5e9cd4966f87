// Package wire encodes the datagrams of the peer link: adverts, the queries and answers of the
// veto, and leases. Each is authenticated with a key that only two nodes share.
//
// It is pure: bytes in, values out. A [Sealer] belongs to one thread. Append
// and Open do not allocate once their buffers have grown.
//
// # Layout
//
// Integers are big-endian. Every datagram is at most [MaxSize] bytes.
//
//	 0  4  magic "KMW2"
//	 4  1  version, 1
//	 5  1  type
//	 6  2  length of the body
//	 8 16  sender, a node's UUID
//	24  8  boot of the sender's daemon: never goes back
//	32  8  sequence within that boot, from 1
//	40  8  sender's monotonic clock when it sealed, nanoseconds
//	48  n  body: the instance's tag, then what the type says
//	 .. 16  HMAC-SHA256 over all before it, cut to 16 bytes
//
//	tag:     family (4 or 6), VRID, 8 bytes digest of all addresses,
//	         count, then that many addresses of 4 or 16 bytes, sorted
//	address: length (0, 4 or 16), then the bytes
//	Advert:  priority, interval in microseconds (4), source address
//	Query:   nonce (8), node asked about (16)
//	Answer:  nonce (8), kind, flags, priority, age of its last advert (8),
//	         age of the last advert it heard (8), source address
//	Unheard, Yield, Decline, Verify: nonce (8)
//	Released: nanoseconds since the sender ran its MASTER scripts (8)
//	Packet:  source address, length (2), a VRRP message of that length
//	Verified: nonce (8), outcome, address asked for, MAC address (6)
//
// Request and Promise, of package lease, concern two nodes and no instance: they have no tag. Their
// numbers have 8 bytes, in the order of the structures; lists are counted by a byte each, before
// the first of them. A Promise has Wait, or with a Session Consent in its place and Tail in bits 9
// and 10 of that number, and HearsMajority in bit 11. Shorten is a last release, of the address [lease.Tails]. Held and Urgent
// of a claim are bits 0 and 1 of one byte.
// UrgentDuration is left out where it is 0. Those that repeat the last one are
// brief: see brief.go.
//
// # Replay
//
// The boot of a peer never goes back, and within a boot an advert is newer than every advert before
// it; other messages may be reordered within 64. A recording made in an earlier boot of the peer is
// refused as soon as one datagram of the present boot was seen, or at once if [Sealer.RequireBoot]
// was told of it. Where two nodes have two paths each datagram is sealed once and sent by both: the
// copy that comes second is refused as a replay. A datagram reflected to its sender is refused by
// its sender field. Boot must come from a source that only grows over restarts; where it went back,
// peers refuse the node's datagrams and VRRP alone is left.
package wire

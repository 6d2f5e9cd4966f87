package wire

import (
	"net/netip"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/lease"
	"github.com/keepmesh/keepmesh/internal/fencing/veto"
)

// Sizes of a datagram in bytes. MaxSize fits every path with IPv6's least MTU.
const (
	MaxSize = 1200
	KeySize = 32
	// MaxAddresses is how many of an instance's addresses a tag carries; the digest covers all.
	MaxAddresses = 32
)

// Type is the kind of a Message. The values are part of the protocol.
type Type uint8

// The message types. Query to Decline carry the veto events of the same names.
const (
	TypeAdvert Type = iota + 1
	TypeQuery
	TypeAnswer
	TypeUnheard
	TypeYield
	TypeDecline
	TypePacket
	TypeVerify
	TypeVerified
	TypeReleased // a holder has released the addresses, so the new one announces them again
	TypeRequest  // to a voter, under the policy quorum
	TypePromise  // its answer
)

// Message is a decoded datagram. Type says which of the other fields are set. One Message may be
// passed to every Open, which reuses its slices.
type Message struct {
	Header
	Tag    Tag
	Advert Advert
	Packet Packet
	About  [16]byte    // Query: the holder in question; zero if the sender does not know it
	Answer veto.Answer // without From and Nonce
	Seen   Seen
	Nonce  uint64 // all but Advert and Packet

	// The lease messages have no Tag and no Nonce.
	Request lease.Request
	Promise lease.Answer
}

// Header is filled by Open; Append takes only Type and Sent from it.
type Header struct {
	Type     Type
	Sender   [16]byte
	Boot     uint64
	Sequence uint64
	// Sent is the sender's monotonic clock in nanoseconds. Values are comparable within one Boot.
	Sent uint64
}

// Tag identifies an instance between nodes, by its VRID and addresses.
type Tag struct {
	Family    uint8 // 4 or 6: of the adverts
	VRID      uint8 // 1 to 255
	Digest    uint64
	Addresses []netip.Addr // the first MaxAddresses, sorted
}

// Relation says how a received tag compares to that of a local instance.
type Relation uint8

// The relations, from the weakest. Other is another family or VRID. Differs is the same VRID
// without a common address, so the configurations differ. Overlaps is the same instance during a
// change of its addresses.
const (
	Other Relation = iota
	Differs
	Overlaps
	Same
)

// NewTag makes the tag of an instance from its advertised addresses, in any order.
func NewTag(family, vrid uint8, addresses []netip.Addr) Tag {
	all := slices.Clone(addresses)
	for i := range all {
		all[i] = all[i].Unmap().WithZone("")
	}
	slices.SortFunc(all, netip.Addr.Compare)
	all = slices.Compact(all)
	t := Tag{Family: family, VRID: vrid, Digest: 14695981039346656037, Addresses: all[:min(len(all), MaxAddresses)]}
	for _, a := range all {
		b := a.AsSlice()
		t.Digest = fnv(fnv(t.Digest, []byte{byte(len(b))}), b)
	}
	return t
}

// Marked returns the tag with a mark added, to distinguish instances that would have the same tag.
func (t Tag) Marked(mark string) Tag {
	t.Digest = fnv(t.Digest, []byte(mark))
	return t
}

// fnv continues a 64-bit FNV-1a hash.
func fnv(h uint64, text []byte) uint64 {
	for _, b := range text {
		h = (h ^ uint64(b)) * 1099511628211
	}
	return h
}

// Compare returns the relation of a received tag to this one, and how many of their listed
// addresses they share.
func (own *Tag) Compare(received *Tag) (r Relation, common int) {
	if own.Family != received.Family || own.VRID != received.VRID {
		return Other, 0
	}
	for _, a := range own.Addresses {
		if slices.Contains(received.Addresses, a) {
			common++
		}
	}
	switch {
	case own.Digest == received.Digest:
		return Same, common
	case common > 0:
		return Overlaps, common
	}
	return Differs, 0
}

// Advert is a VRRP advertisement on the peer link, sent after the copy on the LAN.
type Advert struct {
	Priority uint8
	Interval time.Duration // whole microseconds, up to 71 minutes
	Source   netip.Addr    // the sender's primary address of the instance
}

// Packet is a whole VRRP message, for an instance with advert_transport udp. Open does not copy the
// PDU. A message longer than MaxPDU is sent as an Advert instead.
type Packet struct {
	Source netip.Addr // the sender's primary address of the instance
	PDU    []byte
}

// MaxPDU is the longest PDU that fits into a datagram beside the largest tag.
const MaxPDU = MaxSize - headerSize - macSize - (11 + 17*MaxAddresses) - 19

// Seen is the body of TypeVerified: the result of a member's ARP or ND probe for a new holder's
// address.
type Seen struct {
	Outcome veto.Finding
	Address netip.Addr // the address that was probed
	MAC     [6]byte    // the host that replied
}

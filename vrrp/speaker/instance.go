package speaker

import (
	"net/netip"
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/packet"
	"github.com/keepmesh/keepmesh/vrrp/senders"
)

// Instance is the Speaker's state for one VRRP instance. It survives a reload that keeps the
// instance's vrrp.Key. The exported fields are for the Mesh, and read-only unless they say otherwise.
type Instance struct {
	ID       vrrp.InstanceID
	Config   vrrp.InstanceConfig
	Settings *Settings

	// State and Priority are the state and the effective priority that the Router last reported.
	// They lag behind the Router while a step's adverts and address changes are carried out.
	State    vrrp.State
	Priority uint8
	// Source is the address from which adverts are sent. It is invalid while there is none.
	Source netip.Addr
	// Holds is set while the instance's addresses are in the kernel.
	Holds bool
	// SentOnLAN is set if the kernel accepted the last advert, for at least one destination.
	SentOnLAN bool

	sending

	// Stats are the counters. The Mesh counts MeshSent and MeshReceived.
	Stats Stats
	// Senders has the last advert of each router; see Record.
	Senders senders.Table
	// LANGap is the time between the last two adverts of one sender on the LAN. The Mesh resets it
	// to 0 when it has read it.
	LANGap time.Duration

	expect     packet.Expect // what a valid advert looks like
	ah         *packet.AH    // the sequence numbers of auth_type AH, which outlive a reload
	oldUnicast bool          // a peer uses the old unicast checksum, so this node does too

	lastSource      netip.Addr // the sender of the last accepted advert
	addressesWarned netip.Addr // the sender that was last reported for listing other addresses
	skewWarned      netip.Addr // the sender that was last reported for its clock
	// answeredBatch is the value of Speaker.batches when this master last answered a lower priority.
	answeredBatch uint64

	rejectedInARow int            // rejected adverts since the last accepted one
	lastRejection  packet.Verdict // why the last of them was rejected
	rejections     map[rejectionKey]*rejection

	// repeated is the master's last advert, and repeatCount is how often it has arrived in a row, up
	// to repeatsBeforeFilter. See repeats.go.
	repeated    repeatedAdvert
	repeatCount uint8
}

// sending is the state that every advert needs. It is kept together, with copies of some settings,
// because cache misses are most of this package's cost for a master of many instances.
type sending struct {
	encoder *packet.Encoder // nil while Source is invalid
	socket  *socket         // nil while none is open
	hmac    *packet.HMAC    // the replay state of auth_hmac, which outlives a reload

	group        netip.Addr   // Settings.Group
	udp, unicast bool         // Settings.UDP and Config.Key.Unicast
	destinations []netip.Addr // Settings.Peers without this host

	sentPriority uint8 // the priority in the last advert
	sendErrors   int   // consecutive failures to send
}

// CanEncode reports whether the instance can build adverts, which takes a source address.
func (in *Instance) CanEncode() bool { return in.encoder != nil }

// PDU returns the instance's VRRP message without an IP header. It is valid until the next advert is
// built. CanEncode must be true.
func (in *Instance) PDU(priority uint8) []byte { return in.encoder.PDU(priority) }

// Shares returns what the address list of an advert has in common with the instance's.
func (in *Instance) Shares(a *packet.Advert) packet.Shared { return in.expect.Shares(a) }

// UsesAH reports whether the instance has auth_type AH.
func (in *Instance) UsesAH() bool { return in.expect.AuthType == packet.AuthAH }

// Rejecting reports whether adverts currently arrive and are all rejected, and why.
func (in *Instance) Rejecting(now vrrp.Instant) (packet.Verdict, bool) {
	recent := now.Sub(in.Stats.RefusedAt) < 2*in.Config.AdvertInterval
	return in.lastRejection, in.rejectedInARow > 0 && recent
}

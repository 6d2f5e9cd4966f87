package ipc

import (
	"net/netip"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/reasoncode"
	"github.com/keepmesh/keepmesh/vrrp"
)

// MaxExcluded limits the virtual_ipaddress_excluded addresses that are reported for an instance.
const MaxExcluded = 1000

// Addresses yields all addresses with their prefix lengths, the advertised ones first. dev is empty
// for an address on the instance's own interface.
func (i *InstanceStatus) Addresses(yield func(address, dev string) bool) {
	for n := range len(i.VIPs) + len(i.Excluded) {
		var address, dev string
		if n < len(i.VIPs) {
			address = i.VIPs[n]
		} else {
			address = i.Excluded[n-len(i.VIPs)]
		}
		if n < len(i.Devs) {
			dev = i.Devs[n]
		}
		if !yield(address, dev) {
			return
		}
	}
}

// Place returns the index in Addresses of an address given without a prefix length, or -1.
func (i *InstanceStatus) Place(address string) int {
	n := 0
	for a := range i.Addresses {
		if rest, ok := strings.CutPrefix(a, address); ok && (rest == "" || rest[0] == '/') {
			return n
		}
		n++
	}
	return -1
}

// InstanceStatus is the state of one instance on one node. Nodes exchange it, and the public API
// exposes it, so its names and types are fixed. State and the addresses have typed accessors.
//
// It is closed: a field added here, or to a type in it, is public for ever. A fact that only the
// control process needs belongs in Snapshot, in a list by instance name.
type InstanceStatus struct {
	Name           string    `json:"Name"`
	Family         int       `json:"Family"`
	VRID           int       `json:"VRID"`
	Interface      string    `json:"Interface"`
	Base           string    `json:"Base,omitempty"` // the configured interface, if Interface is a virtual one on top of it
	State          string    `json:"State"`
	Transition     Mark      `json:"Transition,omitzero"` // the transition that led to State
	Since          time.Time `json:"Since"`
	Priority       int       `json:"Priority"`
	Effective      int       `json:"Effective"`
	Reason         string    `json:"Reason"`
	Cause          Cause     `json:"Cause,omitzero"` // Reason in fields
	Terms          []Term    `json:"Terms,omitempty"`
	Checks         []Check   `json:"Checks,omitempty"`
	VIPs           []string  `json:"VIPs"`
	Excluded       []string  `json:"Excluded,omitempty"` // virtual_ipaddress_excluded, up to MaxExcluded
	Devs           []string  `json:"Devs,omitempty"`     // see Addresses; empty if all are on Interface
	Source         string    `json:"Source"`
	Master         string    `json:"Master,omitempty"` // the source address of the last accepted advert, if not own
	MasterPriority int       `json:"MasterPriority,omitempty"`
	AdvertMS       int64     `json:"AdvertMS"` // own advert_int
	LearntMS       int64     `json:"LearntMS"` // the master's advert interval, which the timers use
	DownMS         int64     `json:"DownMS"`   // Active_Down_Interval
	// Patience is a [PreemptMode], not a timeout.
	Patience string `json:"Patience,omitempty"`
	Unasked  bool   `json:"Unasked,omitempty"` // its addresses must not be probed (lan_probe off)
	// a cloud provider routes the addresses, so ARP proves nothing
	Routed  bool     `json:"Routed,omitempty"`
	Unicast []string `json:"Unicast,omitempty"` // its unicast peers
	// OffLAN names the members that have instances, but none in a subnet of this one's interface.
	OffLAN []string `json:"OffLAN,omitempty"`
	// Apart names the members that this backup has found to hold it on another part of a split LAN.
	Apart []string `json:"Apart,omitempty"`
	// HasMasterScript is set if a script or a FIFO is notified when the instance becomes MASTER.
	HasMasterScript bool `json:"HasMasterScript,omitempty"`
	// CloudSpeed is the configured failover_speed of an instance that moves with a cloud_address,
	// even if that overrides it. Releases that always override it leave this empty.
	CloudSpeed string `json:"CloudSpeed,omitempty"`
	// Protocol is the IP protocol of its adverts, which auth_type AH changes.
	Protocol int          `json:"Protocol,omitempty"`
	Policy   string       `json:"Policy"`
	Epoch    uint64       `json:"Epoch,omitempty"`   // of its lease; 0 without one
	LeaseMS  int64        `json:"LeaseMS,omitempty"` // the time left on the lease
	Leased   []netip.Addr `json:"Leased,omitempty"`  // the addresses that the lease covers
	Mark     string       `json:"Mark,omitempty"`    // see [github.com/keepmesh/keepmesh/internal/fencing.Speaker.LeasedAddresses]
	// PromisedMS is how long a majority of the voters will refuse all these addresses to others,
	// even if the holder may continue without them. It is negative if there is no such promise.
	PromisedMS int64 `json:"PromisedMS,omitempty"`
	// ReservedMS is how long the voters would refuse the addresses to others if the holder died
	// now, including their margin beyond the lease.
	ReservedMS int64 `json:"ReservedMS,omitempty"`
	// TermMS is the lease duration: how long a holder may be silent before others may take over.
	// Brake is a timing.Brake that says why it is not shorter.
	TermMS int64  `json:"TermMS,omitempty"`
	Brake  string `json:"Brake,omitempty"`
	// PairMS is how soon this backup of a pair replaces a dead holder without a lease. If it is 0
	// although Speed is set, Brake says why.
	PairMS int64 `json:"PairMS,omitempty"`
	// NoHeir is set for a backup that would wait for its down timer even if the holder's lease is short.
	NoHeir bool `json:"NoHeir,omitempty"`
	// HoldsUnleased means that a holder keeps the addresses when it loses the majority (on_mesh_loss hold).
	HoldsUnleased bool `json:"HoldsUnleased,omitempty"`
	// the lease is so long that backups also wait for their down timers
	ByTimer     bool            `json:"ByTimer,omitempty"`
	Speed       string          `json:"Speed,omitempty"`    // its failover_speed on this node, if it uses a lease or names a time
	SlowedBy    string          `json:"SlowedBy,omitempty"` // another node whose slower failover_speed applies
	UDP         bool            `json:"UDP,omitempty"`      // it uses advert_transport udp
	UDPPort     uint16          `json:"UDPPort,omitempty"`  // the port of those adverts, if not the peer link's
	Verdict     string          `json:"Verdict,omitempty"`
	VerdictText string          `json:"VerdictText,omitempty"`
	VerdictCode reasoncode.Code `json:"VerdictCode,omitempty"` // the cause of Verdict
	Heard       []Heard         `json:"Heard,omitempty"`
	Left        time.Time       `json:"Left,omitzero"`        // when it last left MASTER; set by the control process
	Strangers   []Stranger      `json:"Strangers,omitempty"`  // routers of other clusters that use its VRID
	CannotSend  bool            `json:"CannotSend,omitempty"` // it is MASTER, and the kernel keeps refusing its adverts
	Shut        bool            `json:"Shut,omitempty"`       // it is MASTER, but the gate silences its addresses
	// Silent means that the gate silences addresses that are on the interface but not held, as in
	// clouds that put them on every node.
	Silent   bool      `json:"Silent,omitempty"`
	Verified *Verified `json:"Verified,omitempty"` // set while it is MASTER and members can probe it
	// Cloud is the provider's state for cloud_address; set by the control process.
	Cloud *Cloud `json:"Cloud,omitempty"`
	// Connections is the state of end_connections; set by the control process.
	Connections *Connections `json:"Connections,omitempty"`
	// Kept is the state of keep_connections on the holder; set by the control process.
	Kept  *KeptConnections `json:"Kept,omitempty"`
	Pool  *Pool            `json:"Pool,omitempty"` // nil unless it has the keyword spread and a mesh
	Stats Stats            `json:"Stats"`
	// Refused counts the rejected adverts by cause. Refuser is the sender of the last one, and
	// RefusedAt its time.
	Refused   []Refusal `json:"Refused,omitempty"`
	Refuser   string    `json:"Refuser,omitempty"`
	RefusedAt time.Time `json:"RefusedAt,omitzero"`
}

// Connections is the state of end_connections for an instance on one node.
type Connections struct {
	Listed   int      `json:"listed"`             // TCP connections in its list; 0 unless it holds
	Unlisted int      `json:"unlisted,omitempty"` // connections beyond the node's limit
	AgeMS    int64    `json:"age_ms"`             // of the list
	Backups  []string `json:"backups,omitempty"`  // the nodes that have a copy
	Closed   uint64   `json:"closed"`             // sockets closed since startup
	Notified uint64   `json:"notified"`           // connections whose clients were notified since startup
}

// KeptConnections is the state of keep_connections for an instance, as its holder sees it.
type KeptConnections struct {
	Open   int              `json:"open"`   // established connections and UDP flows through virtual servers
	Copies []ConnectionCopy `json:"copies"` // one for each other live member that has the instance
}

// ConnectionCopy says how many of the holder's connections another node could continue.
type ConnectionCopy struct {
	Node     string `json:"node"`
	Copied   int    `json:"copied"`
	Complete bool   `json:"complete"`          // it has all connections, and receives the new ones
	Problem  string `json:"problem,omitempty"` // why the copy is incomplete
}

// Cloud is what a node knows of an instance's addresses at its cloud provider.
type Cloud struct {
	Provider string       `json:"provider"`
	Ready    bool         `json:"ready"`             // the provider's API was reachable a moment ago
	Places   []CloudPlace `json:"places,omitempty"`  // as last reported; unknown addresses are omitted
	Read     time.Time    `json:"read,omitzero"`     // when Places was read
	Moving   string       `json:"moving,omitempty"`  // the node to which they are being moved
	Trouble  string       `json:"trouble,omitempty"` // why requests to the provider fail
	Unfit    string       `json:"unfit,omitempty"`   // why the addresses cannot be moved to this node
	Since    time.Time    `json:"since,omitzero"`    // when Trouble began
	// another client keeps taking the addresses, and keepmesh has given up
	Left     bool   `json:"left,omitempty"`
	Moves    uint64 `json:"moves"` // move requests accepted since startup; Failures counts the others
	Failures uint64 `json:"failures"`
}

// CloudPlace is the location of one address. At is a node's name, or the provider's name for
// another machine.
type CloudPlace struct {
	Address string `json:"address"`
	At      string `json:"at"`             // empty if it is unassigned
	Here    bool   `json:"here,omitempty"` // it is at the reporting node
}

// Verified says whether other nodes reach the addresses at this holder. By is the first member
// whose ARP or neighbour discovery probe did, and At when; both are zero if none has. Doubt is what
// a failed probe found.
type Verified struct {
	By    string    `json:"By"`
	At    time.Time `json:"At"`
	Doubt string    `json:"Doubt"`
}

// The values of Heard.Wire, the path on which an advert arrived.
const (
	WireLAN  = "lan"
	WireMesh = "mesh" // the peer link
)

// Heard is the last advert from one sender on one path.
type Heard struct {
	Source   string `json:"Source"`         // address on the LAN
	Node     string `json:"Node,omitempty"` // the node ID in hex, on the peer link
	Wire     string `json:"Wire"`           // WireLAN or WireMesh
	Priority int    `json:"Priority"`
	Usual    int    `json:"Usual,omitempty"` // its priority before it resigned; 0 if unknown
	AgeMS    int64  `json:"AgeMS"`
	// it has other addresses but is obeyed anyway; see Stranger
	Foreign bool `json:"Foreign,omitempty"`
	// Released is set if the sender has reported on the peer link since that it removed the addresses.
	Released bool `json:"Released,omitempty"`
}

// Stranger is a foreign router, neither a member nor a peer, that uses an instance's VRID for other
// addresses. Numbers are the other VRIDs heard on the interface.
type Stranger struct {
	Source    string   `json:"Source"`
	Priority  int      `json:"Priority"`
	Addresses []string `json:"Addresses"`
	AgeMS     int64    `json:"AgeMS"`
	// the instance yields to it, so its own addresses may be unreachable
	Obeyed  bool  `json:"Obeyed,omitempty"`
	Numbers []int `json:"Numbers"`
}

// Stats are an instance's packet and transition counters.
type Stats vrrp.Counters

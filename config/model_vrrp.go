package config

import (
	"iter"
	"net/netip"
	"time"
)

// State is an instance's initial state, as the keyword state sets it.
type State int

// The initial states.
const (
	StateUnset State = iota
	Backup
	Master
)

// String returns "BACKUP" or "MASTER", or "" if the state is unset.
func (s State) String() string { return [...]string{Backup: "BACKUP", Master: "MASTER"}[s] }

// Family is an IP version.
type Family int

// The address families.
const (
	FamilyUnset Family = 0
	IPv4        Family = 4
	IPv6        Family = 6
)

// AuthType is the VRRPv2 authentication of RFC 2338.
type AuthType int

// The values of auth_type.
const (
	AuthNone AuthType = iota
	AuthPass
	AuthAH
)

// Auth is an authentication block. Pass holds at most 8 bytes.
type Auth struct {
	Type AuthType
	Pass string
}

// Track is one line of a track_... block.
type Track struct {
	Name               string
	Weight             int
	HasWeight, Reverse bool
	HasReverse         bool // reverse or noreverse was given
	Pos                Pos
}

// Over returns the effective weight. The line's own weight overrides that of the tracked object.
func (t *Track) Over(weight int, reverse bool) (int, bool) {
	if t.HasWeight {
		weight = t.Weight
	}
	if t.HasReverse {
		reverse = t.Reverse
	}
	return weight, reverse
}

// Tracking lists the objects that an instance or a sync group tracks.
type Tracking struct {
	TrackInterfaces []Track
	TrackScripts    []Track
	TrackFiles      []Track
	TrackProcesses  []Track
	TrackBFDs       []Track
}

// UnicastPeer is one line of unicast_peer. The TTL window is 0..255 unless HasTTL.
type UnicastPeer struct {
	Addr           netip.Addr
	MinTTL, MaxTTL int
	HasTTL         bool
	Pos            Pos
}

// ChecksumMode is old_unicast_checksum.
type ChecksumMode int

// The values of old_unicast_checksum.
const (
	ChecksumAuto ChecksumMode = iota
	ChecksumAlways
	ChecksumNever
)

// VMAC is use_vmac or use_ipvlan.
type VMAC struct {
	Name, MAC, Group string
	NetlinkNotify    bool
	Addr             netip.Prefix // ipvlan only
	Mode             string       // ipvlan only: bridge, private, vepa
}

// HMACKey is a key line of auth_hmac: the text after the id is kept as given.
type HMACKey struct {
	ID   int
	Spec string
	Pos  Pos
}

// HMAC is auth_hmac (keepalived 2.4).
type HMAC struct {
	Keys             []HMACKey
	ActiveKey        int
	TimeWindow       time.Duration
	AntiReplay, Mode string
}

// Toggle is an auto, on or off setting of a keepmesh keyword.
type Toggle int

// The values of a Toggle.
const (
	Auto Toggle = iota
	On
	Off
)

// Instance is a vrrp_instance, global defaults folded in.
type Instance struct {
	Block
	Name                        string
	State                       State  // Master only for MASTER or an unset state with priority 255
	Interface                   string // empty if adverts are routed to unicast peers
	VRF                         string // the VRF for routed adverts
	VRID, Priority, Version     int
	Family                      Family
	NativeIPv6                  bool
	AdvertInterval              time.Duration
	Auth                        Auth
	HMAC                        *HMAC
	NoPreempt, DontTrackPrimary bool
	PreemptDelay                time.Duration
	Tracking
	Fault     string // why it has to stay in FAULT; empty when it may run
	Unread    []Pos  // positions of addresses that could not be read
	SyncGroup string // the group this instance belongs to; empty for none

	McastSrcIP, UnicastSrcIP                        netip.Addr
	McastDstIP                                      netip.Addr // the group in use, defaults folded in
	UnicastPeers                                    []UnicastPeer
	Unicast                                         bool // adverts go to UnicastPeers
	UnicastFaultNoPeer, TrackSrcIP, CheckUnicastSrc bool
	UnicastTTL                                      int // 0..255; -1 is the default
	OldUnicastChecksum                              ChecksumMode
	V3ChecksumAsV2                                  bool

	VIPs, VIPsExcluded []Address
	NoVIP              bool
	VirtualRoutes      []Route
	VirtualRules       []Rule
	PromoteSecondaries bool

	VMAC, IPVlan              *VMAC
	UseVMACAddr, VMACXmitBase bool

	GARP                                                        GARP
	HigherPrioSendAdvert, LowerPrioNoAdvert, OwnerIgnoreAdverts bool
	DownTimerAdverts                                            int
	TimerExpiredBackup                                          int // 0: off
	Accept, Strict, SkipCheckAdvAddr, LinkBeatPolling           bool
	Debug                                                       int
	KernelRxBuf                                                 uint
	LVSSyncInterface                                            string

	Notify                           Notify
	SMTPAlert, NotifyPriorityChanges bool

	// keepmesh extensions.
	FencingPolicy   string // "", availability or quorum
	AdvertTransport string // "", lan, both or udp
	AdvertPort      int    // of udp; 0: that of the peer link
	TrackChecks     *int   // weight of checks that fail on this node alone; 0: the best director holds; nil: not tracked
	LANProbe        Toggle
	FailoverSpeed   string // "", auto, quick, vrrp or a number of seconds
	LostAddress     string // "", restore or yield
	EndConnections  *bool  // nil inherits from global_defs
	Cloud           *CloudAddress
	// CloudPollInterval, CloudReadTimeout and CloudMoveTimeout are 0 for the provider's default.
	CloudPollInterval, CloudReadTimeout, CloudMoveTimeout time.Duration
	// Spread is the pool that the instance itself names. Pool is the one that it belongs to, by that
	// keyword or through its sync group. Both are empty for none.
	Spread, Pool string
	// Subnet is valid if `interface` has a subnet. Interface is then the name that it stands for, or the
	// subnet as text while none is known; see AwaitsSubnet.
	Subnet netip.Prefix
}

// DropsTrafficImplicitly reports whether vrrp_strict drops the traffic to the addresses, without a
// no_accept that says that this is intended.
func (i *Instance) DropsTrafficImplicitly() bool {
	return i.Strict && !i.Accept && !i.Has("no_accept") && i.Priority != 255
}

// Addresses iterates over all addresses that the instance holds, the advertised ones first.
func (i *Instance) Addresses() iter.Seq2[int, *Address] {
	return func(yield func(int, *Address) bool) {
		for n := range i.VIPs {
			if !yield(n, &i.VIPs[n]) {
				return
			}
		}
		for n := range i.VIPsExcluded {
			if !yield(len(i.VIPs)+n, &i.VIPsExcluded[n]) {
				return
			}
		}
	}
}

// RouteType is a route's type in the words of ip-route(8), such as "blackhole".
type RouteType string

// NextHop is one nexthop of a multipath route, or the single gateway of a plain one.
type NextHop struct {
	Via    netip.Addr
	Dev    string
	Weight int // 1..256
	OnLink bool
	Encap  []string
	Realms string
}

// Route is one line of virtual_routes or static_routes. Values that iproute2 has names for (Table,
// Scope, Protocol, TOS, Realms) are stored as numbers, unless the machine's name files were not
// available. Numeric fields are nil if not given. Metrics that only the kernel interprets are
// stored by name in Metrics, and locked ones also in Locked.
type Route struct {
	Type                         RouteType // unicast, blackhole, ...; empty is unicast
	Default                      bool
	Dst, From                    netip.Prefix
	Family                       Family
	Via, Src                     netip.Addr
	Dev, VRF                     string
	Metric, Expires              *uint32
	Table                        string // empty is main
	Scope, Protocol, TOS, Realms string
	OnLink                       bool
	Pref                         string
	Encap                        []string
	Add                          bool // only where there is no other route to Dst
	Append                       bool // behind the others instead of before them
	Metrics                      map[string]string
	Locked                       []string
	NextHops                     []NextHop
	NoTrack                      bool
	TrackGroup                   string
	Raw                          []string
	Pos                          Pos

	crossVia bool // the gateway's family was named
}

// Rule is one line of virtual_rules or static_rules, with numbers for names as in a Route.
type Rule struct {
	Family                           Family
	Not, L3MDev                      bool
	From, To                         netip.Prefix
	Priority, SuppressPrefixLen      *uint32
	Table, SuppressIfGroup, Realms   string
	FwMark                           string // N or N/MASK
	IIF, OIF                         string
	UIDRange, SPort, DPort           string // A-B
	TOS, TunnelID, Protocol, IPProto string
	Action                           string // "", goto, nop, blackhole, unreachable, prohibit
	Goto                             uint32
	NoTrack                          bool
	TrackGroup                       string
	Raw                              []string
	Pos                              Pos
}

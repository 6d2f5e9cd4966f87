package config

import (
	"net/netip"
	"time"
)

// Config is a whole keepalived.conf with all defaults filled in. It shares no memory with the
// parser, so it can be kept and compared.
type Config struct {
	Global              Global
	StaticAddresses     []Address
	StaticRoutes        []Route
	StaticRules         []Rule
	TrackGroups         []*TrackGroup
	GARPGroups          []*GARPGroup
	LinkBeat            []LinkBeat
	UpDownDelays        []UpDownDelay
	Scripts             []*Script
	TrackFiles          []*TrackFile
	TrackProcesses      []*TrackProcess
	BFDs                []*BFD
	SyncGroups          []*SyncGroup
	Instances           []*Instance
	SSL                 *SSL
	VirtualServerGroups []*VirtualServerGroup
	VirtualServers      []*VirtualServer
	Bundle              Bundle
	PassedOver          []PassedOver
	IneffectiveChecks   []IneffectiveCheck
	ForOthers           []string // the IDs of the @id lines, if none of them matches this node
	NodeID              string   // the ID that @id lines were matched against; set only if there is a pool
}

// IneffectiveCheck is a tracked vrrp_script that cannot move an address: it is disabled or ignored, or
// it tries to stop a keepalived that does not run.
type IneffectiveCheck struct {
	Name      string
	Instances []string // those that track it, themselves or through their sync group
	Pos       Pos      // of the Problem that says why
}

// Seen records the first position of a keyword in a block.
type Seen struct {
	Keyword string
	Pos     Pos
}

// Block is the common part of all named blocks, with their position and the keywords that they
// contain. Real servers and checkers can be very numerous, so they record only keywords whose
// presence matters.
type Block struct {
	Pos  Pos
	End  Pos // of the closing brace
	Seen []Seen
}

// At returns the position of a keyword in the block, or false if it is absent.
func (b *Block) At(keyword string) (Pos, bool) {
	for i := range b.Seen {
		if b.Seen[i].Keyword == keyword {
			return b.Seen[i].Pos, true
		}
	}
	return b.Pos, false
}

// Has reports whether the block contains the keyword.
func (b *Block) Has(keyword string) bool {
	_, ok := b.At(keyword)
	return ok
}

// ScriptSpec is a command. Line is the text as written, and Args are its words as keepalived splits
// them. User and Group are empty for the defaults.
type ScriptSpec struct {
	Args              []string
	Line, User, Group string
	Pos               Pos
}

// Notify holds the scripts run on changes of state; nil means none.
type Notify struct {
	Master, Backup, Fault, Stop, Any *ScriptSpec
	MasterRxLowerPri, Deleted        *ScriptSpec
	DeletedBare                      bool // notify_deleted without a script: DELETED is passed to Any
}

// BroadcastMode says how an address's broadcast address is chosen.
type BroadcastMode int

// The ways in which an address's broadcast address can be given.
const (
	BroadcastNone  BroadcastMode = iota // not given
	BroadcastSet                        // all host bits set ("+")
	BroadcastClear                      // all host bits clear ("-")
	BroadcastAddr                       // given
)

// Address is one line of virtual_ipaddress, virtual_ipaddress_excluded or
// static_ipaddress. Scope -1 is the kernel's default (global).
type Address struct {
	Prefix                                    netip.Prefix // the address with its length, host bits kept
	Dev                                       string       // empty: the instance's interface, or default_interface
	Label                                     string
	BroadcastMode                             BroadcastMode
	Broadcast                                 netip.Addr // with BroadcastAddr
	Scope                                     int
	Peer                                      netip.Prefix
	NoTrack                                   bool
	TrackGroup                                string
	DAD                                       bool // -nodad was given: duplicate address detection stays on
	Home, ManageTemp, NoPrefixRoute, AutoJoin bool
	PreferredLft                              *uint32 // seconds; nil when not given, MaxUint32 is forever
	UseVMAC                                   bool
	VMACName, VMACAddr                        string
	Raw                                       []string // the line's words as written
	Pos                                       Pos
}

// IsDefaultSource reports whether Linux may prefer the address as the source of outgoing connections
// although the configuration does not ask for that. It applies to global IPv6 addresses with a
// prefix; a /128 is deprecated by default.
func (a *Address) IsDefaultSource() bool {
	return a.Prefix.Addr().Is6() && a.Prefix.Addr().IsGlobalUnicast() && !a.Prefix.IsSingleIP() && a.PreferredLft == nil
}

// TrackGroup faults its instances when a static object that names it is lost.
type TrackGroup struct {
	Block
	Name    string
	Members []Ref
}

// Ref is a name that points to another block.
type Ref struct {
	Name string
	Pos  Pos
}

// GARPGroup shares the gaps between announcements among interfaces.
type GARPGroup struct {
	Block
	GARPInterval, GNAInterval time.Duration
	Interface                 string
	Interfaces                []Ref
}

// LinkBeat names an interface whose link is polled; Method is MII, ETHTOOL, IOCTL or empty.
type LinkBeat struct{ Interface, Method string }

// UpDownDelay debounces an interface's link transitions.
type UpDownDelay struct {
	Interface string
	Down, Up  time.Duration
	Pos       Pos
}

// Script is a vrrp_script block.
type Script struct {
	Block
	Name       string
	Spec       ScriptSpec
	Interval   time.Duration
	Timeout    time.Duration // defaults to Interval
	Weight     int           // -253..253
	Reverse    bool
	Rise, Fall int
	InitFail   bool
	// PrimaryOnly marks a check that is meant to pass on exactly one node.
	PrimaryOnly bool
	// StopsDaemon means that a line of the script seems to stop this daemon. It needs Options.Scripts.
	StopsDaemon bool
	// Check replaces Spec if it has a URL.
	Check URLCheck

	badUser bool // its user does not exist
}

// TrackFile is a file whose integer content moves priorities.
type TrackFile struct {
	Block
	Name, Path string
	Weight     int
	Reverse    bool
	Init       bool // create the file when absent
	InitValue  int
	Overwrite  bool
}

// ParamMatch says how a tracked process's parameters are compared.
type ParamMatch int

// The values of param_match.
const (
	ParamNone ParamMatch = iota
	ParamExact
	ParamInitial
	ParamPartial
)

// TrackProcess is a vrrp_track_process block.
type TrackProcess struct {
	Block
	Name                      string
	Process                   []string
	Match                     ParamMatch
	FullCommand, Reverse      bool
	Weight, Quorum            int
	QuorumMax                 int // MaxInt when unlimited
	TerminateDelay, ForkDelay time.Duration
}

// BFD is a bfd_instance block.
type BFD struct {
	Block
	Name                     string
	Source, Neighbor         netip.Addr
	MinRx, MinTx, IdleTx     time.Duration
	Multiplier, TTL, MaxHops int
	Passive, Multihop        bool
	Weight                   int
	Reverse                  bool
	VRRP, Checker            bool // who receives its events; both are set if the file names neither
}

// ForVRRP reports whether instances and sync groups can track the session.
func (b *BFD) ForVRRP() bool { return b.VRRP || !b.Checker }

// ForCheckers reports whether a BFD_CHECK can track the session.
func (b *BFD) ForCheckers() bool { return b.Checker || !b.VRRP }

// SyncGroup is a vrrp_sync_group block.
type SyncGroup struct {
	Block
	Name           string
	Members        []Ref
	GlobalTracking bool // sync_group_tracking_weight or the older global_tracking
	Tracking
	Notify                           Notify
	SMTPAlert, NotifyPriorityChanges bool
	FencingPolicy                    string // keepmesh extension; empty for the cluster's policy
	Spread                           string // keepmesh extension; the pool that the group itself names
}

// SSL holds the client material of SSL_GET.
type SSL struct {
	Block
	Password, CA, Certificate, Key string
}

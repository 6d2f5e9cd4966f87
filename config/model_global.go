package config

import (
	"cmp"
	"net/netip"
	"time"
)

// FIFO is a notify FIFO with its owner and the program that consumes it.
type FIFO struct {
	Path, User, Group string
	Script            *ScriptSpec
}

// Sched holds the scheduling settings of one kind of process. RTPriority 0 is
// off; RLimitRTTime is in microseconds.
type Sched struct {
	Nice         int
	NoSwap       bool
	RTPriority   int
	CPUAffinity  []int
	RLimitRTTime uint
}

// GARP holds the announcement settings of an instance, or the defaults.
type GARP struct {
	MasterDelay         time.Duration // before the second set; 0: no second set
	MasterRepeat        int
	MasterRefresh       time.Duration // 0: off
	MasterRefreshRepeat int
	LowerPrioDelay      time.Duration
	LowerPrioRepeat     int
	ExtraIf             time.Duration // garp_extra_if; 0: off
	ExtraIfAll          bool
}

// LVSTimeouts are the IPVS connection timeouts in seconds; 0 leaves one alone.
type LVSTimeouts struct{ TCP, TCPFin, UDP uint }

// LVSSync is the IPVS connection synchronisation daemon.
type LVSSync struct {
	Interface, Instance string
	ID                  int // -1 when not given
	MaxLen, Port, TTL   int
	Group               netip.Addr
	Pos                 Pos
}

// SMTPServer is the value of smtp_server.
type SMTPServer struct {
	Host string
	Port int
}

// DynamicInterfaces says whether interfaces may appear later.
type DynamicInterfaces int

// The values of dynamic_interfaces.
const (
	DynamicOff DynamicInterfaces = iota
	DynamicOn
	DynamicAllowChanges
)

// FlushOnStop says what is flushed from IPVS at shutdown.
type FlushOnStop int

// The values of lvs_flush_on_stop.
const (
	FlushNone FlushOnStop = iota
	FlushAll
	FlushVS
)

// IPTables names the chains used for filtering; empty when off.
type IPTables struct {
	On      bool
	In, Out string
	IPSets  []string
	NoSets  bool
}

// NFTables describes one of the daemon's nftables tables. Table is empty if it is not used.
type NFTables struct {
	Table    string
	Priority int
}

// Global is global_defs and the settings that stand at the top level.
type Global struct {
	Block
	// Root level.
	NetNamespace, NetNamespaceIPVS, Instance    string
	UsePidDir, LinkBeatPolling, NamespaceIPSets bool
	ChildWaitTime                               time.Duration

	RouterID                                             string
	ScriptUser, ScriptGroup                              string
	ScriptSecurity, UseSymlinkPaths, SupplementaryGroups bool

	// Mail.
	NotificationEmailFrom                      string
	NotificationEmail                          []string
	SMTPServer                                 *SMTPServer
	SMTPHelo                                   string
	SMTPConnectTimeout                         time.Duration
	SMTPAlert, SMTPAlertVRRP, SMTPAlertChecker *bool
	NoEmailFaults, NoCheckerEmails             bool

	// Scripts and FIFOs.
	NotifyAlarm                                               *ScriptSpec
	StartupScript, ShutdownScript                             *ScriptSpec
	StartupTimeout, ShutdownTimeout                           time.Duration
	NotifyFIFO, VRRPNotifyFIFO, LVSNotifyFIFO                 FIFO
	NotifyPriorityChanges, FIFOStatesOnReload, RSInitNotifies bool
	CheckerLogAllFailures                                     bool

	// VRRP.
	DefaultInterface                     string
	DynamicInterfaces                    DynamicInterfaces
	DisableLocalIGMP                     bool
	McastGroup4, McastGroup6             netip.Addr
	Version                              int
	Strict, SkipCheckAdvAddr             bool
	CheckUnicastSrc, V3ChecksumAsV2      bool
	GARP                                 GARP
	MinGARP                              bool
	GARPInterval, GNAInterval            time.Duration
	DownTimerAdverts                     int
	LowerPrioNoAdvert, HigherPrioSendAdv bool
	OwnerIgnoreAdverts                   bool
	StartupDelay, DelayAfterBoot         time.Duration
	LogUnknownVRIDs                      bool
	VMACPrefix, VMACAddrPrefix           string
	RxBufsPolicy                         string
	RxBufsMultiplier                     int
	IPTables                             IPTables
	NFTables                             NFTables
	NFTablesIfindex, NFTablesCounters    bool

	// LVS.
	LVSTimeouts    LVSTimeouts
	LVSFlush       bool
	LVSFlushOnStop FlushOnStop
	LVSSync        *LVSSync
	NFTablesIPVS   NFTables
	IPVSFwmark     uint32

	// Processes.
	VRRP, Checker, BFD                 Sched
	ProcessNames                       bool
	ProcessName, VRRPProcessName       string
	CheckerProcessName, BFDProcessName string
	MaxAutoPriority                    int
	MinAutoPriorityDelay               uint
	RcvBufs                            map[string]uint // bytes, by keyword; the ..._force keywords hold 1

	// SNMP and DBus.
	SNMPSocket                                         string
	Traps, SNMPVRRP, SNMPRFCv2, SNMPRFCv3, SNMPChecker bool
	SNMPVSInterval, SNMPRSInterval                     time.Duration
	DBus                                               bool
	DBusServiceName, DBusNoInterface                   string

	// Files and reload.
	Umask                                      *uint32
	RandomSeed                                 *uint
	ReloadCheckConfig, ReloadRepeat            bool
	ReloadCheckLog, ReloadTimeFile             string
	ReloadFile                                 string // "-" when given without a path
	IncludeCheck                               []string
	ConfigSaveDir, TmpConfigDir                string
	DataUseInstance                            bool
	JSONVersion                                int
	IPRouteUsrDir, IPRouteEtcDir               string
	StateDumpFile, StatsDumpFile, JSONDumpFile string

	// keepmesh extensions.
	LostAddress        string // "", restore or yield
	EndConnections     *bool  // nil is off
	KeepConnections    *bool  // nil is off
	KeepConnectionsPos Pos
	GateOnStall        string // "", on or off
	// GateInterfaces are shell patterns that limit the gate to some interfaces; empty means all.
	GateInterfaces []string
	// MetricsListen is where the metrics are served, unless mesh.conf has a value. It is nil if it is not set.
	MetricsListen *netip.AddrPort
	Sharing       Sharing
	SpreadWeight  *int // nil is 1
}

// FileMask returns the umask for new files and scripts. The default is keepalived's, which allows
// only the owner.
func (g *Global) FileMask() uint32 { return *cmp.Or(g.Umask, new(uint32(0o177))) }

// IPVSNamespace returns the network namespace of the IPVS table as a name or a path, or "" for the
// daemon's own. net_namespace_ipvs without a name means the initial namespace.
func (g *Global) IPVSNamespace() string {
	if g.NetNamespaceIPVS == "" && g.Has("net_namespace_ipvs") {
		return "/proc/1/ns/net"
	}
	return g.NetNamespaceIPVS
}

// Processes returns the configured names of the daemon's processes. Unset ones are empty.
func (g *Global) Processes() (parent, vrrp, checker string) {
	parent, vrrp, checker = g.ProcessName, g.VRRPProcessName, g.CheckerProcessName
	if g.ProcessNames {
		parent, vrrp, checker = cmp.Or(parent, "keepalived"), cmp.Or(vrrp, "keepalived_vrrp"), cmp.Or(checker, "keepalived_lvs")
	}
	return parent, vrrp, checker
}

// The named values of Global.RxBufsPolicy. Any other value is a size in bytes.
const (
	RxBufsMTU    = "MTU"
	RxBufsAdvert = "ADVERT"
)

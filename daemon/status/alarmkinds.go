package status

import (
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/reasoncode"
)

// AlarmKind has all that is the same for the alarms of one kind. docs/reference/alarms.md is generated from it.
type AlarmKind struct {
	Name    string // the value of Alarm.Kind, which stays the same while the counts and ages in the text change
	Meaning string
	// Severity is the usual one. A single alarm may be more or less urgent.
	Severity Severity
	// IsOwn means that a node raises such alarms about itself. The queried node derives the others from the
	// reports of all nodes.
	IsOwn bool
	// Reason is that of an alarm which a node raises itself, unless it has another or is only a note.
	Reason reasoncode.Code
	// Try is the suggested command, with placeholders in capitals; see Ways.
	Try string
	// RunsLocally means that the suggested command must run on the node that has raised the alarm.
	RunsLocally bool

	// Delay is how long an alarm that is not critical must last before a message is sent; 0: AlarmDelay.
	Delay time.Duration
	// Excuses are the circumstances under which no message is sent, besides those that apply to all kinds.
	Excuses Excuse
	// AllowsUpgrade means that such alarms do not stop a rolling upgrade or a deployment (status --wait).
	AllowsUpgrade bool
}

// Excuse is a set of circumstances that explain an alarm.
type Excuse uint8

// The excuses.
const (
	ByPush           Excuse = 1 << iota // nodes run different versions during a push
	ByAbsence                           // all nodes that are absent are in maintenance
	ByAnyMaintenance                    // any node is in maintenance
	ByBrokenDisk                        // the node's disk has an alarm of its own, and makes many writes fail
)

// How long an alarm must last before a message is sent.
const (
	// AlarmDelay outlasts a failover and a seamless restart.
	AlarmDelay = 10 * time.Second
	// retryDelay lets the next attempts to deliver a message succeed.
	retryDelay = 30 * time.Second
	// editDelay leaves an operator time to push an edited file.
	editDelay = 15 * time.Minute
)

// The names of the kinds.
const (
	OfReload       = "reload"
	OfConfig       = "config"
	OfMesh         = "mesh"
	OfStore        = "store"
	OfCertificate  = "certificate"
	OfGate         = "gate"
	OfProbe        = "probe"
	OfLog          = "error"
	OfCloud        = "cloud"
	OfNotify       = "notify"
	OfConnections  = "connections"
	OfSecurity     = "security"
	OfFlapping     = "flapping"
	OfBalancer     = "balancer"
	OfConntrack    = "conntrack"
	OfEdit         = "edit"
	OfDamping      = "damping"
	OfAlarmProgram = "notify_alarm"
	OfAlarmMail    = "smtp_alert"
	OfSeed         = "seed"
	OfBFD          = "bfd"
	OfInterface    = "interface"
	OfMetrics      = "metrics"
	OfHolder       = "holder"
	OfConflict     = "conflict"
	OfPair         = "pair"
	OfFence        = "fence"
	OfStranger     = "stranger"
	OfNumber       = "number"
	OfArrival      = "arrival"
	OfRefusal      = "refusal"
	OfVerdict      = "verdict"
	OfWaiting      = "waiting"
	OfFault        = "fault"
	OfCheck        = "check"
	OfMaintenance  = "maintenance"
	OfDifference   = "difference"
	OfPush         = "push"
	OfPort         = "port"
	OfDaemon       = "daemon"
	OfNode         = "node"
	OfService      = "service"
	OfQuorum       = "quorum"
)

// AlarmKinds declares each kind of alarm.
var AlarmKinds = []AlarmKind{
	{
		Name: OfReload, Severity: Warning, IsOwn: true, Excuses: ByPush, RunsLocally: true,
		Meaning: "a reload was refused, in whole or in part",
	},
	{
		Name: OfConfig, Severity: Warning, IsOwn: true, Excuses: ByPush,
		Meaning: "the node's configuration differs from the cluster's",
	},
	{
		Name: OfMesh, Severity: Warning, IsOwn: true, Excuses: ByAbsence,
		Meaning: "the cluster connections are off or impaired, or find no other node",
	},
	{
		Name: OfStore, Severity: Warning, IsOwn: true, RunsLocally: true,
		Meaning: "replicated values cannot be stored",
	},
	{
		Name: OfCertificate, Severity: Warning, IsOwn: true, RunsLocally: true,
		Meaning: "a certificate expires soon or is unusable",
	},
	{
		Name: OfGate, Severity: Warning, IsOwn: true,
		Meaning: "the gate would not silence a stalled daemon",
	},
	{
		Name: OfProbe, Severity: Warning, IsOwn: true,
		Meaning: "a probe_listen port is closed on the holder",
	},
	{
		Name: OfLog, Severity: Warning, IsOwn: true, Excuses: ByBrokenDisk,
		Meaning: "an error was logged recently, or a virtual server is down or cannot be set up",
	},
	{
		Name: OfCloud, Severity: Warning, IsOwn: true, Reason: reasoncode.CloudTrouble,
		Meaning: "the cloud provider does not route an address to its holder",
	},
	{
		Name: OfNotify, Severity: Warning, IsOwn: true,
		Meaning: "a notify script has failed, does not finish, or has started too late",
	},
	{
		Name: OfConnections, Severity: Warning, IsOwn: true,
		Meaning: "end_connections or keep_connections does not work, in whole or in part",
	},
	{
		Name: OfSecurity, Severity: Warning, IsOwn: true, AllowsUpgrade: true,
		Meaning: "a key file or the HTTP listener is open to others",
	},
	{
		Name: OfFlapping, Severity: Warning, IsOwn: true, AllowsUpgrade: true,
		Meaning: "faults keep moving an address, between any nodes",
	},
	{
		Name: OfBalancer, Severity: Warning, IsOwn: true, Reason: reasoncode.BalancerTrouble,
		Meaning: "a setting of the host or a failing path keeps a virtual server from working",
	},
	{
		Name: OfConntrack, Severity: Warning, IsOwn: true,
		Meaning: "the kernel's connection tracking table is full",
	},
	{
		Name: OfEdit, Severity: Warning, IsOwn: true, Delay: editDelay, Excuses: ByPush, AllowsUpgrade: true,
		Meaning: "the node's own file was edited, but the node runs a pushed version",
	},
	{
		Name: OfDamping, Severity: Warning, IsOwn: true, AllowsUpgrade: true,
		Meaning: "a check keeps failing right after takeovers, so its failures count later",
	},
	{
		Name: OfAlarmProgram, Severity: Warning, IsOwn: true, Delay: retryDelay, AllowsUpgrade: true,
		Meaning: "the program of notify_alarm fails, and messages wait; a note if a witness skips it and has no mail",
	},
	{
		Name: OfAlarmMail, Severity: Warning, IsOwn: true, Delay: retryDelay, AllowsUpgrade: true,
		Meaning: "the mail relay does not accept a mail, or one of its recipients",
	},
	{
		Name: OfSeed, Severity: Warning, IsOwn: true, AllowsUpgrade: true,
		Meaning: "a host in a `join` list is not a member, and the cluster does not depend on it",
	},
	{
		Name: OfBFD, Severity: Warning, IsOwn: true, AllowsUpgrade: true,
		Meaning: "a neighbour has shut its BFD session down, so a failure of that path is not detected",
	},
	{
		Name: OfInterface, Severity: Warning, IsOwn: true,
		Meaning: "after a restart, the subnet in `interface` would not select the interface that is in use",
	},
	{
		Name: OfMetrics, Severity: Warning, IsOwn: true, AllowsUpgrade: true,
		Meaning: "the port of metrics_listen cannot be opened",
	},
	{
		Name: OfHolder, Severity: Critical, Try: "keepmesh explain INSTANCE",
		Meaning: "an address has no known holder",
	},
	{
		Name: OfConflict, Severity: Critical, Try: "keepmesh explain INSTANCE",
		Meaning: "an address has several holders",
	},
	{
		Name: OfPair, Severity: Warning, Excuses: ByAbsence, AllowsUpgrade: true,
		Meaning: "fencing_policy quorum has only two voters, so it needs both",
	},
	{
		Name: OfFence, Severity: Warning, AllowsUpgrade: true,
		Meaning: "the cluster fences by default, although that endangers an address or does not protect it",
	},
	{
		Name: OfStranger, Severity: Critical,
		Meaning: "duplicate IP: a machine other than the holder answers",
	},
	{
		Name: OfNumber, Severity: Warning, Try: "keepmesh vrids",
		Meaning: "another cluster uses the virtual_router_id",
	},
	{
		Name: OfArrival, Severity: Warning,
		Meaning: "other nodes cannot reach an address at its holder",
	},
	{
		Name: OfRefusal, Severity: Warning, Excuses: ByPush,
		Meaning: "adverts arrive but are rejected",
	},
	{
		Name: OfVerdict, Severity: Warning, Excuses: ByPush, Try: "keepmesh preflight",
		Meaning: "a backup hears no advert but does not take over",
	},
	{
		Name: OfWaiting, Severity: Warning, Excuses: ByPush,
		Meaning: "a backup waits for any other reason",
	},
	{
		Name: OfFault, Severity: Warning, Try: "keepmesh explain INSTANCE",
		Meaning: "an instance is in FAULT",
	},
	{
		Name: OfCheck, Severity: Warning, Try: "keepmesh explain INSTANCE",
		Meaning: "a tracked check that fails, or finds no primary or several",
	},
	{
		Name: OfMaintenance, Severity: Warning, Excuses: ByAnyMaintenance, Try: "keepmesh explain INSTANCE",
		Meaning: "a node in maintenance still holds an address",
	},
	{
		Name: OfDifference, Severity: Warning, Excuses: ByPush,
		Meaning: "a setting differs between nodes",
	},
	{
		Name: OfPush, Severity: Advice, Excuses: ByPush, Try: "keepmesh config pending",
		Meaning: "a configuration push is in progress",
	},
	{
		Name: OfPort, Severity: Warning, Excuses: ByAbsence, Try: "keepmesh preflight",
		Meaning: "a port is blocked between two nodes",
	},
	{
		Name: OfDaemon, Severity: Warning, Excuses: ByAbsence, Try: daemonStatus,
		Meaning: "a host is up, but its daemon is not",
	},
	{
		Name: OfNode, Severity: Warning, Excuses: ByAbsence,
		Meaning: "a node is unreachable",
	},
	{
		Name: OfService, Severity: Warning, AllowsUpgrade: true,
		Meaning: "a cause of the verdict that no other kind covers",
	},
	{
		Name: OfQuorum, Severity: Warning, Excuses: ByAbsence,
		Meaning: "quorum is lost or at risk",
	},
}

// Kinds lists the kinds of the alarms that a node raises itself.
var Kinds = ownKinds()

func ownKinds() (names []string) {
	for _, kind := range AlarmKinds {
		if kind.IsOwn {
			names = append(names, kind.Name)
		}
	}
	return names
}

// unknownKind stands for a kind of a later release, and for the alarms of the earliest, which have none.
var unknownKind = AlarmKind{Severity: Warning}

// KindOf returns the declaration of a kind. The caller must not modify it.
func KindOf(name string) *AlarmKind {
	if at := slices.IndexFunc(AlarmKinds, func(kind AlarmKind) bool { return kind.Name == name }); at >= 0 {
		return &AlarmKinds[at]
	}
	return &unknownKind
}

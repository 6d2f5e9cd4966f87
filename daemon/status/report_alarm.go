package status

import (
	"time"

	"github.com/keepmesh/keepmesh/reasoncode"
)

// Severity says how urgent an alarm is.
type Severity string

// The severities. Critical means that an address has no holder, several, an unreachable one, or one
// whose service has failed. Advice is no reason to wake anybody.
const (
	Critical Severity = "critical"
	Warning  Severity = "warning"
	Advice   Severity = "note"
)

// exitCodes maps severities to the exit codes of status --check.
var exitCodes = map[Severity]int{Critical: 2, Warning: 1}

// Code returns the exit code of status --check for an alarm of this severity. A worse severity has
// a higher code.
func (s Severity) Code() int { return exitCodes[s] }

// Alarm is a problem that an operator should look at. Programs decide by Severity and Kind.
type Alarm struct {
	Severity Severity  `json:"severity"`
	Kind     string    `json:"kind,omitempty"` // one of the Of constants
	Node     string    `json:"node,omitempty"`
	Instance string    `json:"instance,omitempty"`
	Text     string    `json:"text"`
	Try      string    `json:"try,omitempty"`    // a command that fixes the problem or shows more
	TryOn    string    `json:"try_on,omitempty"` // the nodes on which to run Try; empty if it works on any
	At       time.Time `json:"at,omitzero"`      // when the problem was last seen; zero if it is current
	// Reason is set on the alarms that can degrade the verdict. Unlike Kind, it stays the same while
	// the diagnosis changes, as from a silent host to a stopped daemon. An alarm with
	// reasoncode.InMaintenance describes something planned.
	Reason reasoncode.Code `json:"reason,omitempty"`
	// Incident is the same for all alarms that one fault causes, such as a dead node and the quorum
	// that it takes along, or a check that many instances track. It is the same on every node, and
	// stays so while the fault lasts. It is empty for an alarm that stands alone.
	Incident string `json:"incident,omitempty"`
	// Service is the cluster's verdict on the one alarm that states its cause, and empty on all others.
	Service ServiceState `json:"service,omitempty"`
}

// Kinds of the alarms that a node raises itself.
const (
	OfCloud       = "cloud"       // the cloud provider does not route an address to its holder
	OfReload      = "reload"      // a reload was refused, in whole or in part
	OfConfig      = "config"      // the node's configuration differs from the cluster's
	OfEdit        = "edit"        // the node's own file was edited, but the node runs a pushed version
	OfMesh        = "mesh"        // the mesh is off, or finds no other node
	OfSeed        = "seed"        // a host in a `join` list is not a member, and the cluster does not depend on it
	OfStore       = "store"       // replicated values cannot be stored
	OfCertificate = "certificate" // a certificate expires soon or is unusable
	OfGate        = "gate"        // the gate would not silence a stalled daemon
	OfProbe       = "probe"       // a probe_listen port is closed on the holder
	OfNotify      = "notify"      // a notify script has failed, does not finish, or has started too late
	OfConnections = "connections" // end_connections or keep_connections does not work, in whole or in part
	OfSecurity    = "security"    // a key file or the HTTP listener is open to others
	OfFlapping    = "flapping"    // faults keep moving an address to or from the node
	OfDamping     = "damping"     // a check keeps failing right after takeovers, so its failures count later
	OfBalancer    = "balancer"    // a setting of the host or a failing path keeps a virtual server from working
	OfConntrack   = "conntrack"   // the kernel's connection tracking table is full
	OfLog         = "error"       // an error was logged recently

	OfAlarmProgram = "notify_alarm" // the program of notify_alarm fails, and messages wait
	OfAlarmMail    = "smtp_alert"   // the mail relay does not accept a mail, or one of its recipients
)

// Kinds lists the kinds of the alarms that a node raises itself.
var Kinds = []string{OfReload, OfConfig, OfMesh, OfStore, OfCertificate, OfGate, OfProbe, OfLog, OfCloud, OfNotify, OfConnections, OfSecurity, OfFlapping, OfBalancer, OfConntrack, OfEdit, OfDamping, OfAlarmProgram, OfAlarmMail, OfSeed}

// Code returns the exit code of status --check: 2 with a critical alarm, 1 with a warning, else 0.
func (s *Status) Code() int {
	code := 0
	for _, a := range s.Alarms {
		code = max(code, a.Severity.Code())
	}
	return code
}

// Kinds of the alarms that the queried node derives from all reports. A kind stays the same while
// the counts and ages in the alarm's text change. Kinds lists those that nodes raise themselves.
const (
	OfHolder      = "holder"      // an address has no known holder
	OfConflict    = "conflict"    // an address has several holders
	OfPair        = "pair"        // fencing_policy quorum has only two voters, so it needs both
	OfStranger    = "stranger"    // duplicate IP: a machine other than the holder answers
	OfNumber      = "number"      // another cluster uses the virtual_router_id
	OfArrival     = "arrival"     // other nodes cannot reach an address at its holder
	OfRefusal     = "refusal"     // adverts arrive but are rejected
	OfVerdict     = "verdict"     // a backup hears no advert but does not take over
	OfWaiting     = "waiting"     // a backup waits for any other reason
	OfFault       = "fault"       // an instance is in FAULT
	OfCheck       = "check"       // a tracked check that fails, or finds no primary or several
	OfMaintenance = "maintenance" // a node in maintenance still holds an address
	OfDifference  = "difference"  // a setting differs between nodes
	OfPush        = "push"        // a configuration push is in progress
	OfPort        = "port"        // a port is blocked between two nodes
	OfDaemon      = "daemon"      // a host is up, but its daemon is not
	OfNode        = "node"        // a node is unreachable
	OfService     = "service"     // a cause of the verdict that no other kind covers
	OfQuorum      = "quorum"      // quorum is lost or at risk
)

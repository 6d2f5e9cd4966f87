package status

import (
	"slices"
	"strings"
)

// Kinds of the alarms that the queried node derives from all reports. A kind stays the same while
// the counts and ages in the alarm's text change. Kinds lists those that nodes raise themselves.
const (
	OfHolder      = "holder"      // an address has no known holder
	OfConflict    = "conflict"    // an address has several holders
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
	OfQuorum      = "quorum"      // quorum is lost or at risk
)

// Way is a suggested command that fixes a problem or shows more about it. About is the kind of the
// alarm, optionally followed by a space and a topic.
type Way struct{ About, Command string }

// Ways lists all suggested commands. Words in capitals are placeholders, which Try fills in.
var Ways = []Way{
	{OfHolder, "keepmesh explain INSTANCE"},
	{OfConflict, "keepmesh explain INSTANCE"},
	{OfFault, "keepmesh explain INSTANCE"},
	{OfCheck, "keepmesh explain INSTANCE"},
	{OfMaintenance, "keepmesh explain INSTANCE"},
	{OfVerdict, "keepmesh preflight"},
	{OfPort, "keepmesh preflight"},
	{OfNumber, "keepmesh vrids"},
	{OfPush, "keepmesh config pending"},
	{OfDaemon, daemonStatus},
	{AboutSeed, daemonStatus},
	{AboutFile, "keepmesh check FILE"},
	{AboutDetached, "keepmesh config release NODE"},
	{AboutLeftOut, "keepmesh config rollback VERSION"},
	{AboutWrong, "keepmesh config show VERSION"},
	{AboutConfirm, "keepmesh config confirm"},
	{AboutHTTPS, "keepmesh reload"},
	{AboutDisk, "df -h DIRECTORY"},
}

// Topics of the alarms that a node raises itself and that have a suggested command.
const (
	AboutSeed     = OfMesh + " seed"        // no reply from an address in the join list of mesh.conf
	AboutFile     = OfReload + " file"      // a file was refused, in whole or in part
	AboutDetached = OfConfig + " detached"  // the node runs its own file
	AboutLeftOut  = OfConfig + " without"   // a push skipped the node
	AboutWrong    = OfConfig + " wrong"     // the node cannot run the cluster's version
	AboutConfirm  = OfConfig + " confirm"   // a push awaits confirmation
	AboutHTTPS    = OfCertificate + " http" // the files of http_tls are unusable
	AboutDisk     = OfStore + " disk"       // data_dir is not writable
)

// localKinds are the kinds whose command must be run on the node that has raised the alarm.
var localKinds = []string{OfReload, OfCertificate, OfStore}

// releaseHere is what a detached node of an earlier release suggests. On any other node that
// command would return the whole cluster to its own files.
const releaseHere = "keepmesh config release"

// daemonStatus names both units, because keepmesh may run under keepalived's name.
const daemonStatus = "systemctl status keepmesh keepalived"

// Try returns the suggested command for a kind or topic, or "" if there is none. words are pairs of
// a placeholder and its value, which is quoted for the shell if necessary.
func Try(about string, words ...string) string {
	words = slices.Clone(words)
	for n := 1; n < len(words); n += 2 {
		words[n] = shellWord(words[n])
	}
	for _, a := range Ways {
		if a.About == about {
			return strings.NewReplacer(words...).Replace(a.Command)
		}
	}
	return ""
}

// shellWord returns text in a form that a shell reads as one word, without expanding anything.
func shellWord(text string) string {
	const plain = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-./:@+,="
	if strings.Trim(text, plain) == "" {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}

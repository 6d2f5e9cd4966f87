package status

import (
	"slices"
	"strings"
)

// Way is a suggested command that fixes a problem or shows more about it. About is the kind of the
// alarm, optionally followed by a space and a topic.
type Way struct{ About, Command string }

// Ways lists all suggested commands. Words in capitals are placeholders, which Try fills in.
var Ways = append(waysOfKinds(), []Way{
	{AboutSeed, daemonStatus},
	{AboutFile, "keepmesh check FILE"},
	{AboutDetached, "keepmesh config release NODE"},
	{AboutLeftOut, "keepmesh config rollback VERSION"},
	{AboutWrong, "keepmesh config show VERSION"},
	{AboutConfirm, "keepmesh config confirm"},
	{AboutHTTPS, "keepmesh reload"},
	{AboutDelivery, "keepmesh preflight --notify"},
	{AboutDisk, "df -h DIRECTORY"},
	{AboutDirector, "keepmesh failover INSTANCE --to NODE"},
	{AboutOwner, "keepmesh maintenance on NODE"},
}...)

func waysOfKinds() (ways []Way) {
	for _, kind := range AlarmKinds {
		if kind.Try != "" {
			ways = append(ways, Way{kind.Name, kind.Try})
		}
	}
	return ways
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
	AboutDelivery = OfNotify + " alarm"     // alarm messages cannot be delivered
	AboutDisk     = OfStore + " disk"       // data_dir is not writable
)

// Topics of the alarms that compare the nodes.
const (
	AboutDirector = OfBalancer + " better" // another director would serve better than the holder
	AboutOwner    = OfBalancer + " owner"  // the same, but the holder has priority 255
)

// daemonStatus names both units, because keepmesh may run under keepalived's name.
const daemonStatus = "systemctl status keepmesh keepalived"

// WitnessStatus replaces the command for OfDaemon on a witness, which may have a unit of its own.
const WitnessStatus = "systemctl status keepmesh 'keepmesh-witness@*'"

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

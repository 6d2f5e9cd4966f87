package cluster

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
	"github.com/keepmesh/keepmesh/mesh"
)

const (
	// seedGracePeriod is how long a node may take to reach a seed.
	seedGracePeriod = 5 * time.Second
	// maxNamedSeeds limits the seeds that one alarm names.
	maxNamedSeeds = 3
)

// SeedAlarms reports the seeds that are not members: one alarm for those that reject this node, as with
// a wrong key, and one for those that do not reply.
func SeedAlarms(view mesh.View, now time.Time) (out []status.Alarm) {
	var rejecting, silent []mesh.SeedStatus
	for _, s := range failedSeeds(&view, now) {
		if s.Unreachable {
			silent = append(silent, s)
		} else {
			rejecting = append(rejecting, s)
		}
	}
	if len(rejecting) > 0 {
		out = append(out, seedAlarm(rejecting)) // the error says what to do
	}
	if len(silent) == 0 {
		return out
	}
	a := seedAlarm(silent)
	advice := FirewallAdvice(portOf(&view, silent[0].Seed))
	if hasPeers(&view) { // this node may not need the seed
		a.Severity = status.Advice
		a.Text += ". Start keepmesh there, and " + advice + ". " + goneSeedAdvice(&view)
	} else {
		a.Text += ". Start keepmesh there, and " + advice
		a.Try, a.TryOn = status.Try(status.AboutSeed), hostOf(silent[0].Seed)
	}
	return append(out, a)
}

// goneSeedAdvice says how to do without a seed. A cluster that has not formed would keep waiting for it.
func goneSeedAdvice(view *mesh.View) string {
	const edit = "If that node is gone permanently, take it out of `join`"
	if slices.ContainsFunc(view.Nodes, func(n mesh.Node) bool { return n.Consensus.Bootstrapped }) {
		return edit + " and run `keepmesh reload`"
	}
	return edit + ", set `bootstrap_expect` to the number of remaining voters, and run `keepmesh reload`, all on each node"
}

// StatusSeedAlarms is SeedAlarms for status. Once a node is a member of a cluster that has formed, it
// reports only the seeds that conflict with it, as with a wrong key. isComplete means that this node is
// the whole cluster.
func StatusSeedAlarms(view mesh.View, hasFormed, isComplete bool, now time.Time) []status.Alarm {
	conflicting := slices.DeleteFunc(failedSeeds(&view, now), func(s mesh.SeedStatus) bool { return !s.Conflicts })
	if !isComplete && (!hasFormed || !hasPeers(&view)) {
		return SeedAlarms(view, now)
	}
	if len(conflicting) == 0 {
		return nil
	}
	a := seedAlarm(conflicting)
	if hasPeers(&view) { // otherwise this node's key may be the wrong one
		a.Kind = status.OfSeed
	}
	return []status.Alarm{a}
}

// failedSeeds returns the seeds that this node cannot join. Seeds that once were members are reported as
// members instead.
func failedSeeds(view *mesh.View, now time.Time) []mesh.SeedStatus {
	return slices.DeleteFunc(slices.Clone(view.Seeds), func(s mesh.SeedStatus) bool {
		hasFailed := !s.OK && s.Err != "" && now.Sub(s.Since) > seedGracePeriod
		return !hasFailed || isMemberAt(view, hostOf(s.Seed))
	})
}

func hasPeers(view *mesh.View) bool {
	return slices.ContainsFunc(view.Nodes, func(n mesh.Node) bool { return n.UUID != view.Self && n.Status == mesh.Alive })
}

// FirewallAdvice says which ports a cluster needs, as the end of a sentence.
func FirewallAdvice(port uint16) string {
	return fmt.Sprintf("allow TCP %d and UDP %[1]d and %d in the firewalls and security groups between the nodes", port, port+1)
}

// seedAlarm names seeds, with the error of the first.
func seedAlarm(seeds []mesh.SeedStatus) status.Alarm {
	names := xslices.Map(seeds, func(s mesh.SeedStatus) string { return s.Seed })
	text := fmt.Sprintf("no member of the cluster at %s, which %s listed in `join` in mesh.conf: %s",
		phrase.FirstOf(names, maxNamedSeeds), phrase.Either(len(seeds) == 1, "is", "are"), seeds[0].Err)
	return status.NewAlarm(status.OfMesh, text).Because(status.CauseSeedMissing)
}

func isMemberAt(view *mesh.View, host string) bool {
	return slices.ContainsFunc(view.Nodes, func(n mesh.Node) bool {
		return n.Status != mesh.Left && (n.Addr.Addr().String() == host || n.Name == host)
	})
}

// portOf returns the port of a seed, which by default is this node's own.
func portOf(view *mesh.View, seed string) uint16 {
	if a, err := netip.ParseAddrPort(seed); err == nil {
		return a.Port()
	}
	for n := range xslices.Refs(view.Nodes) {
		if n.UUID == view.Self {
			return n.Addr.Port()
		}
	}
	return 0
}

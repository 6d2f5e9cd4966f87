package sim

import (
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/internal/override"
)

// No worse than plain VRRP: wherever the same story without a cluster serves the clients from one holder, the
// cluster does so too.

// plainLag is how much later the cluster may serve. It counts from when plain VRRP serves, or from VRRP's
// timeout after the last change of the faults if that is later: plain VRRP may have had another holder. The
// two seconds are for the LAN test of a holder that has seen packet loss.
func (s *site) plainLag() time.Duration { return max(s.interval(), 2*time.Second) }

// exceptions are the only situations in which the cluster may serve worse. README.md has the same list.
var exceptions = []struct {
	name  string
	until func(*story) time.Duration // the end of the situation; 0: it does not apply
}{
	{"no majority", (*story).lacksMajority},
	{"priority overrides", (*story).isOverridden},
	{"no probes", (*story).cannotProbe},
	{"a port that only sends", (*story).hasDeafPort},
	{"a dead port for adverts", (*story).hasDeadAdvertPort},
	{"part of a sync group", (*story).hasPartialHolder},
}

func foreverIf(applies bool) time.Duration {
	if applies {
		return forever
	}
	return 0
}

func (x *story) lacksMajority() (until time.Duration) {
	if !x.site.hasLeases() {
		return 0
	}
	for _, n := range x.cluster.nodes {
		if n.starts > 1 { // it may not vote yet
			until = max(until, n.startedAt+newVoters)
		}
	}
	return max(until, foreverIf(!slices.ContainsFunc(x.candidates(), (*node).hasMajority)))
}

func (x *story) isOverridden() (until time.Duration) {
	if x.control.gaveBack != 0 { // perhaps to a node whose fault was not known yet
		until = x.control.gaveBack + x.site.timeout()
	}
	isBarred := func(k *controller) bool { return k.requests.Combine().Barred != "" }
	return max(until, foreverIf(len(x.candidates()) == 0 && slices.ContainsFunc(x.control.controllers, isBarred)))
}

func (x *story) cannotProbe() time.Duration {
	return foreverIf(slices.Contains(x.site.keywords, "lan_probe off") && x.hasDeadPort(clientLAN))
}

// hasDeadPort reports whether a node's port on a LAN fails while its link is up.
func (x *story) hasDeadPort(lan string) bool {
	return slices.ContainsFunc(x.cluster.nodes, func(n *node) bool {
		f := n.portOn(lan)
		return f != portFault{} && !f.noCarrier
	})
}

func (x *story) hasDeafPort() (until time.Duration) {
	for _, n := range x.cluster.nodes {
		if n.portOn(clientLAN) == (portFault{deaf: true}) {
			until = max(until, x.heldUntil(n), foreverIf(isCut(x.cluster.routes.adverts)))
		}
	}
	return until
}

// isCut reports whether a fault blocks any of the paths.
func isCut(paths [][]int) bool { return slices.Max(slices.Concat(paths...)) > 0 }

// heldUntil returns when a node has last answered for an address, or 0.
func (x *story) heldUntil(n *node) (until time.Duration) {
	for _, t := range x.cluster.Tenures() {
		if t.Node == n.Name {
			until = max(until, t.To)
		}
	}
	return until
}

func (x *story) hasDeadAdvertPort() time.Duration {
	if !x.hasDeadPort(syncLAN) {
		return 0
	}
	return max(x.changes[len(x.changes)-1].at+2*x.site.timeout(), foreverIf(isCut(x.cluster.routes.mesh) && !x.site.hasLeases()))
}

func (x *story) hasPartialHolder() time.Duration {
	hasOverride := func(k *controller) bool { return k.requests != override.Requests{} }
	isTroubled := len(x.lasting) > 0 || slices.ContainsFunc(x.control.controllers, hasOverride)
	if !isTroubled || x.site.missingOn < 0 {
		return 0
	}
	return x.heldUntil(x.cluster.nodes[x.site.missingOn])
}

func TestReadmeListsTheExceptionsToPlainVRRP(t *testing.T) {
	page, err := os.ReadFile("README.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "\n## Compared with plain VRRP\n")
	section, _, _ = strings.Cut(section, "\n## ")
	var got, want []string
	for line := range strings.Lines(section) {
		if row, isRow := strings.CutPrefix(line, "| **"); isRow {
			name, _, _ := strings.Cut(row, "**")
			got = append(got, name)
		}
	}
	for _, e := range exceptions {
		want = append(want, e.name)
	}
	if !slices.Equal(got, want) {
		t.Errorf("README.md lists the exceptions %q, want %q", got, want)
	}
}

// candidates returns the routers that run, pass their checks, have a working port to the clients, and are not barred.
func (x *story) candidates() (out []*node) {
	for _, k := range x.control.controllers {
		isHealthy := k.isRunning() && k.reachesClients() && k.portOn(clientLAN) == portFault{}
		if isHealthy && k.requests.Combine().Barred == "" {
			out = append(out, k.node)
		}
	}
	return out
}

// excusedUntil returns until when an exception applies to a lull that ends now.
func (x *story) excusedUntil(l *lull) (until time.Duration) {
	for _, e := range exceptions {
		if end := min(e.until(x), l.to); end > l.from {
			until = max(until, end)
			met.add(map[string]int{"lulls with the exception: " + e.name: 1})
		}
	}
	return until
}

// servedSince returns from when until the end of the lull the clients reach an address at exactly one node,
// apart from handovers. It returns the end of the lull if they do not.
func (l *lull) servedSince(tenures []Tenure, a netip.Addr) time.Duration {
	var visible []Tenure
	edges := []time.Duration{l.from, l.to}
	for _, t := range tenures {
		if t.Address == a && t.To > l.from && t.From < l.to && slices.Contains(l.connected, t.Node) {
			visible = append(visible, t)
			edges = append(edges, max(t.From, l.from), min(t.To, l.to))
		}
	}
	slices.Sort(edges)
	edges = slices.Compact(edges)
	since, lastServed := l.from, l.from
	for k, from := range edges[:len(edges)-1] {
		to, holders := edges[k+1], 0
		for _, t := range visible {
			if t.From <= from && t.To >= to {
				holders++
			}
		}
		if holders == 1 {
			lastServed = to
		} else if to-lastServed > maxHandover || lastServed == since {
			since, lastServed = to, to
		}
	}
	return since
}

// worseThanPlain describes the first lull in which the cluster served later than plain VRRP allows.
func (x *story) worseThanPlain(plain *Cluster) (findings []string) {
	ours, theirs := x.cluster.Tenures(), plain.Tenures()
	for _, l := range x.lulls {
		for _, a := range l.addresses {
			got, want := l.servedSince(ours, a), l.servedSince(theirs, a)
			if got > max(want, l.from+x.site.timeout(), l.excused)+x.site.plainLag() {
				return []string{fmt.Sprintf("worse than plain VRRP: in the %.1f s from %.1f s, %s is not served from one holder for %.1f s instead of %.1f s (%s)",
					(l.to - l.from).Seconds(), l.from.Seconds(), a, (got - l.from).Seconds(), (want - l.from).Seconds(), l.faults)}
			}
		}
	}
	return nil
}

package status

import (
	"cmp"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
)

// describe returns the failover time and what limits it: "2.4 s. lb1 stalled for 1.2 s on ...".
func (x *Replaced) describe() string {
	text := fmt.Sprintf("%.1f s", math.Round(float64(x.WithinMS)/100)/10)
	if x.Text != "" {
		text += ". " + x.Text
	}
	return text
}

// writeFailoverTimes prints the failover times that leases decide, and the holders that no node
// would replace. A time that applies to all instances is printed once, without names.
func (s *Status) writeFailoverTimes(w io.Writer) {
	type entry struct {
		holder, text string
		blocked      bool
	}
	var entries []entry
	instances := map[entry][]string{}
	perHolder := map[string]int{}
	uniform := true
	for _, i := range s.Instances {
		e := entry{holder: i.Owner}
		switch {
		case i.Replaced != nil:
			e.text = i.Replaced.describe() + phrase.Either(i.Replaced.Text == "", "", ".")
		case i.Owner != "" && i.Failover != nil && i.Failover.Blocked != "":
			e.text, e.blocked = i.Failover.Blocked, true
		default:
			uniform = false
			continue
		}
		if instances[e] == nil {
			entries = append(entries, e)
			perHolder[e.holder]++
		}
		instances[e] = append(instances[e], i.Name)
		uniform = uniform && !e.blocked && e.text == entries[0].text
	}
	if uniform && len(entries) > 0 {
		section(w, "Failover time: "+entries[0].text)
		return
	}
	// Holders with one and the same forecast for all their instances share a line.
	alike := map[entry][]string{}
	for _, e := range entries {
		if perHolder[e.holder] == 1 {
			forecast := entry{text: e.text, blocked: e.blocked}
			alike[forecast] = append(alike[forecast], e.holder)
		}
	}
	var lines []string
	for _, e := range entries {
		subject := "for " + phrase.Abridged(instances[e]) + " if " + e.holder + " fails"
		if perHolder[e.holder] == 1 {
			holders := alike[entry{text: e.text, blocked: e.blocked}]
			if e.holder != holders[0] {
				continue
			}
			subject = "if " + phrase.Joined(holders, "or") + " fails"
		}
		lines = append(lines, phrase.Either(e.blocked, "No failover possible ", "Failover time ")+subject+": "+e.text)
	}
	section(w, lines...)
}

// InStartupDelay completes "NODE is" for a node with so many milliseconds of its startup delay left.
func InStartupDelay(leftMS int64) string {
	return fmt.Sprintf("in the startup delay for another %d s", (leftMS+999)/1000)
}

// outlook has the lines of explain about what delays a takeover and about the death of the holder, or is empty.
func (i *Instance) outlook(s *Status) string {
	places := i.Places(s)
	holder := slices.IndexFunc(places, func(p Peer) bool { return p.Node == i.Owner })
	var lines []string
	for _, p := range places {
		outranksHolder := holder >= 0 && p.IsBackup() && p.EffectivePriority > places[holder].EffectivePriority
		switch {
		case p.StartupDelayMS > 0:
			lines = append(lines, fmt.Sprintf("%s is %s, and cannot take over until then (vrrp_startup_delay or vrrp_delay_after_boot).", p.Node, InStartupDelay(p.StartupDelayMS)))
		case outranksHolder && ipc.PreemptMode(p.Patience).IsDelay():
			lines = append(lines, fmt.Sprintf("%s has a higher priority than %s, but takes over only after its %s.", p.Node, i.Owner, p.Patience))
		}
	}
	if text := i.forecastText(s); text != "" {
		lines = append(lines, text)
	}
	return strings.Join(lines, "\n")
}

// forecastText is the sentence about the death of the holder, or empty.
func (i *Instance) forecastText(s *Status) string {
	holder, f := cmp.Or(i.Owner, i.Master), i.Failover
	if holder == "" || f == nil {
		return ""
	}
	router, priority := "", 0
	for _, p := range i.Places(s) {
		if p.Node == f.Successor {
			priority = p.EffectivePriority
		}
	}
	if at := slices.IndexFunc(i.Routers, func(r Router) bool { return r.Address != holder && r.Priority > priority }); at >= 0 {
		router = i.Routers[at].Address
	}
	then := "no node is known that would take over"
	switch {
	case f.Successor == "" && router != "":
		then = router + " takes over, if it is still running"
	case f.Blocked != "":
		return fmt.Sprintf("If %s dies now, no node takes over: %s.", holder, f.Blocked)
	case f.Successor == "":
	case f.AfterMS == 0 && i.Replaced != nil:
		then = fmt.Sprintf("%s takes over within %s", f.Successor, i.Replaced.describe())
	case f.AfterMS == 0:
		then = fmt.Sprintf("%s takes over within %.1f s", f.Successor, float64(f.WithinMS)/1000)
	default:
		then = fmt.Sprintf("%s takes over after %.1f to %.1f s", f.Successor, float64(f.AfterMS)/1000, float64(f.WithinMS)/1000)
		if router != "" {
			then += ", or " + router + " before it, if that router is still running"
		}
	}
	return fmt.Sprintf("If %s dies now: %s.", holder, then)
}

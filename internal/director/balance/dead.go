package balance

import (
	"fmt"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
)

// deadServerNotes returns a note for each dead real server.
func deadServerNotes(servers []status.VirtualServer) (notes []status.Alarm) {
	var dead []*status.RealServer     // the first with each address
	virtuals := map[string][]string{} // by that address
	for v := range xslices.Refs(servers) {
		for r := range xslices.Refs(v.RealServers) {
			if v.Suspended || !r.IsDead() {
				continue
			}
			if virtuals[r.Address] == nil {
				dead = append(dead, r)
			}
			virtuals[r.Address] = append(virtuals[r.Address], v.Name)
		}
	}
	note := func(subject, text string) {
		a := status.NewAlarm(status.OfBalancer, text).Because(status.CauseRealServerDown).As(status.Advice)
		a.Subject = subject
		notes = append(notes, a)
	}
	for _, r := range dead[:min(len(dead), maxTroubles)] {
		note(r.Address, fmt.Sprintf("real server %s of %s is down (%s)", r.Address, phrase.Abridged(virtuals[r.Address]), r.DownReason()))
	}
	if len(dead) > maxTroubles {
		note("real servers", fmt.Sprintf("%d real servers are down in all; see `keepmesh lvs`", len(dead)))
	}
	return notes
}

// awaitsChecks reports whether a real server may take clients after its first checks.
func awaitsChecks(v *status.VirtualServer) bool {
	return slices.ContainsFunc(v.RealServers, func(r status.RealServer) bool { return r.Drain == nil && r.AwaitsChecks() })
}

// isOutage reports whether a virtual server, none of whose real servers takes clients, refuses clients
// because those are dead. If a live server was drained after the last one died, an operator has forced that.
func isOutage(v *status.VirtualServer) bool {
	if !v.Held || v.Sorry != nil || awaitsChecks(v) {
		return false
	}
	var lastDeath time.Time
	for r := range xslices.Refs(v.RealServers) {
		if r.IsDead() && r.Since.After(lastDeath) {
			lastDeath = r.Since
		}
	}
	wasForced := func(r status.RealServer) bool {
		return r.Drain != nil && r.Drain.Since.After(lastDeath) && (r.Alive || r.Since.After(r.Drain.Since))
	}
	return !lastDeath.IsZero() && !slices.ContainsFunc(v.RealServers, wasForced)
}

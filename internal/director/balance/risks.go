package balance

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
	"github.com/keepmesh/keepmesh/lvs"
	"github.com/keepmesh/keepmesh/lvs/ipvs"
)

// countersTimeout bounds how long a reload waits for the connections of the servers that it removes.
const countersTimeout = time.Second

// destination is a real server in one service of the kernel.
type destination struct {
	service lvs.Key
	real    netip.AddrPort
}

// removal is a destination that a new configuration removes while this node forwards its connections.
type removal struct {
	destination
	open uint32
	at   time.Time
}

// Risks returns how a configuration would harm this node's clients, each with its fix. It changes
// nothing. The loop must not call it.
func (b *Balancer) Risks(ctx context.Context, next *config.Config) []string {
	keeps := next.Global.KeepConnections
	warnings, _ := b.risks(ctx, translateOffline(next), keeps != nil && *keeps)
	return warnings
}

func (b *Balancer) risks(ctx context.Context, next *lvs.Config, keepsConnections bool) (warnings []string, removals []removal) {
	var k ipvs.Kernel
	var current []lvs.VirtualServer
	keptNAT := false
	b.do(func() {
		if b.table.absent == nil {
			k = b.table.kernel
		}
		if b.started {
			current = b.plan.made.Config.VirtualServers
			keptNAT = b.plan.setup.KeepsConnections && slices.ContainsFunc(current, usesNAT)
		}
	})
	if k == nil {
		return nil, nil
	}
	if shrunk := shrunkServers(current, next.VirtualServers); len(shrunk) > 0 {
		removals = b.busyRemovals(ctx, shrunk, next)
	}
	if len(removals) > 0 {
		warnings = append(warnings, removalWarning(removals, isOff(k, ipvs.ExpireNodestConn)))
	}
	keepsNAT := keepsConnections && slices.ContainsFunc(next.VirtualServers, usesNAT)
	if keepsNAT && !keptNAT && allowsSourceNAT(k) {
		warnings = append(warnings, masqueradingNote)
	}
	for v := range xslices.Refs(next.VirtualServers) {
		if persistsToFailed(v) && isOff(k, ipvs.ExpireQuiescentTemplate) {
			return append(warnings, persistenceNote), removals
		}
	}
	return warnings, removals
}

// shrunkServers returns the IDs of the virtual servers that may lose a destination. It is cheap, since
// most reloads remove none.
func shrunkServers(current, next []lvs.VirtualServer) map[string]bool {
	byID := make(map[string]*lvs.VirtualServer, len(next))
	for v := range xslices.Refs(next) {
		byID[v.ID] = v
	}
	shrunk := map[string]bool{}
	for was := range xslices.Refs(current) {
		if v := byID[was.ID]; v == nil || !slices.Equal(was.Targets, v.Targets) || !keepsInOrder(was.Reals, v.Reals) {
			shrunk[was.ID] = true
		}
	}
	return shrunk
}

// keepsInOrder reports whether next has all of the current real servers, in the same order.
func keepsInOrder(current, next []lvs.Real) bool {
	for r := range xslices.Refs(next) {
		if len(current) > 0 && current[0].ID() == r.ID() {
			current = current[1:]
		}
	}
	return len(current) == 0
}

// busyRemovals returns the destinations of some virtual servers that next removes while they have
// open connections on this node.
func (b *Balancer) busyRemovals(ctx context.Context, ids map[string]bool, next *lvs.Config) (out []removal) {
	ctx, cancel := context.WithTimeout(ctx, countersTimeout)
	defer cancel()
	open := map[destination]uint32{}
	for service := range xslices.Refs(b.counters(ctx)) {
		for d := range xslices.Refs(service.Dests) {
			if count := phrase.Either(service.Key.Protocol == lvs.UDP, d.Inactive, d.Active); count > 0 {
				open[destination{service.Key, d.Real}] = count
			}
		}
	}
	if len(open) == 0 {
		return nil
	}
	planned, err := planOffline(next)
	if err != nil {
		return nil // the configuration is refused
	}
	for v := range xslices.Refs(planned) {
		for _, d := range destinationsOf(v) {
			delete(open, d)
		}
	}
	s := b.survey()
	for i := range s.planned {
		if !ids[s.planned[i].Config.ID] || !s.VirtualServers[i].Held {
			continue
		}
		for _, d := range destinationsOf(&s.planned[i]) {
			if open[d] > 0 {
				out = append(out, removal{d, open[d], time.Now()})
			}
		}
	}
	return out
}

// rememberRemovals follows the commit of a plan. It forgets the servers that the plan has added again.
func (b *Balancer) rememberRemovals(removals []removal) {
	if len(b.removals) > 0 {
		configured := map[destination]bool{}
		for v := range xslices.Refs(b.planner.Status()) {
			for _, d := range destinationsOf(v) {
				configured[d] = true
			}
		}
		b.forgetRemovals(configured)
	}
	b.removals = append(b.removals, removals...)
}

func (b *Balancer) forgetRemovals(selected map[destination]bool) {
	b.removals = slices.DeleteFunc(b.removals, func(r removal) bool { return selected[r.destination] })
}

func destinationsOf(v *lvs.VirtualStatus) (out []destination) {
	for _, service := range v.Services {
		for r := range xslices.Refs(v.Reals) {
			out = append(out, destination{service, v.Config.DestOf(r.Config, service)})
		}
	}
	return out
}

// sumRemovals returns the real servers and their open connections.
func sumRemovals(removals []removal) (servers string, open uint32) {
	var names []string
	for _, r := range removals {
		names = append(names, addrText(r.real))
		open += r.open
	}
	slices.Sort(names)
	return phrase.Abridged(slices.Compact(names)), open
}

func removalWarning(removals []removal, clientsHang bool) string {
	servers, open := sumRemovals(removals)
	return fmt.Sprintf("removing the real server %s %s %s. To avoid that, run `keepmesh lvs drain %s --wait` before the removal",
		servers, phrase.Either(clientsHang, "stalls", "resets"), phrase.Plural(uint64(open), "open connection"), addrText(removals[0].real))
}

// persistsToFailed reports whether a failed real server stays in the table with its templates.
func persistsToFailed(v *lvs.VirtualServer) bool {
	return v.Persistence > 0 && slices.ContainsFunc(v.Reals, func(r lvs.Real) bool { return r.Inhibit && len(r.Checkers) > 0 })
}

var persistenceNote = "with inhibit_on_failure and persistence_timeout, returning clients will still be sent to a failed real server, " +
	"because expire_quiescent_template is 0. " + turnOnFix(ipvs.ExpireQuiescentTemplate)

func usesNAT(v lvs.VirtualServer) bool {
	return slices.ContainsFunc(v.Reals, func(r lvs.Real) bool { return r.Forward.Method == lvs.NAT })
}

func allowsSourceNAT(k ipvs.Kernel) bool {
	value, err := k.Sysctl(ipvs.Conntrack)
	return err == nil && value != "0"
}

const masqueradingNote = "net.ipv4.vs.conntrack is on. If this node masquerades towards its NAT real servers, " +
	"keep_connections cannot keep those connections. Use SNAT to a virtual address instead"

func turnOnFix(name ipvs.Sysctl) string {
	return fmt.Sprintf("Run `sysctl -w %s=1`, and add it to /etc/sysctl.d", name)
}

// isOff reports whether a sysctl exists and is 0.
func isOff(k ipvs.Kernel, name ipvs.Sysctl) bool {
	value, err := k.Sysctl(name)
	return err == nil && value == "0"
}

package status

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
)

// StopWarning says what would stop being served if a node stopped, as it may under maintenance. It
// is empty if nothing would.
func (s *Status) StopWarning(node string) string {
	if lost := s.instancesWhere(func(i *Instance) bool { return slices.Contains(i.Service.DependsOn, node) }); len(lost) > 0 {
		return fmt.Sprintf("%s would stop being served if %s stops. Cause: %s", labels(lost), node, lost[0].Service.Text)
	}
	others := slices.DeleteFunc(xslices.Map(s.Maintenance, func(m Maintenance) string { return m.Node }), func(name string) bool { return name == node })
	if !s.hasVotesWithout(others) || s.hasVotesWithout(append(slices.Clone(others), node)) {
		return ""
	}
	if lost := s.instancesWhere((*Instance).isLeased); len(lost) > 0 && len(others) > 0 {
		return fmt.Sprintf("%s would stop being served if %s stops during the maintenance of %s, because the other voters are no majority",
			labels(lost), node, phrase.Listed(others))
	}
	return ""
}

// MaintenanceWarning is StopWarning with the remedy, for the start of a maintenance.
func (s *Status) MaintenanceWarning(node string) string {
	warning := s.StopWarning(node)
	if warning == "" {
		return ""
	}
	return warning + ". With --wait DURATION, `maintenance on` waits until the node may be rebooted"
}

// hasVotesWithout reports whether the voters that run, apart from some nodes, are a majority.
func (s *Status) hasVotesWithout(nodes []string) bool {
	running := 0
	for _, v := range s.Voters {
		running += phrase.Bit(v.Running && !slices.Contains(nodes, v.Node))
	}
	return running > len(s.Voters)/2
}

// RemovalWarning says what would stop being served, or lose its spare or its fencing, if a node were removed from
// the cluster. It is empty if nothing would.
func (s *Status) RemovalWarning(node string) string {
	_, tolerance, hasLeases := s.Tolerance(node)
	backups := func(i *Instance) int { return len(i.FitBackups) - phrase.Bit(slices.Contains(i.FitBackups, node)) }
	lost := s.instancesWhere(func(i *Instance) bool {
		// Without a lease, a holder that cannot hand over stays as a plain VRRP router.
		letsGo := i.Owner == node && (i.isLeased() || i.Failover != nil && i.Failover.Successor != "")
		return letsGo && backups(i) == 0 || hasLeases && i.isLeased() && tolerance < 0
	})
	if len(lost) > 0 {
		return fmt.Sprintf("%s would stop being served without %s", labels(lost), node)
	}
	fenceEnd := s.fenceEndWarning(node)
	if fenceEnd != "" && !s.DefaultFence.HasNamed { // the others become a plain pair
		return fenceEnd
	}
	spare := s.spareWarning(node, backups)
	if fenceEnd != "" && spare != "" {
		return spare + ". Also, " + fenceEnd
	}
	return cmp.Or(spare, fenceEnd)
}

// spareWarning is the part of RemovalWarning about the instances that stay served. backups counts the remaining ones.
func (s *Status) spareWarning(node string, backups func(*Instance) int) string {
	_, tolerance, hasLeases := s.Tolerance(node)
	standbys := s.rescuingStandbys(node)
	needsEveryVote := func(i *Instance) bool {
		return i.Service.State == Redundant && hasLeases && i.isLeased() && tolerance == 0
	}
	unspared := s.instancesWhere(func(i *Instance) bool {
		spares := backups(i) - phrase.Bit(i.Owner == node)
		losesLastBackup := i.Service.State == Redundant && spares < 1 && len(i.FitBackups) > 0
		return losesLastBackup || (needsEveryVote(i) && len(standbys) == 0)
	})
	if len(unspared) > 0 {
		return fmt.Sprintf("%s would have no spare without %s, so one failure would stop the service", labels(unspared), node)
	}
	if exposed := s.instancesWhere(needsEveryVote); len(exposed) > 0 {
		return fmt.Sprintf("%s will vote about 8 s after %s is removed; until then, one failure would stop %s", phrase.Listed(standbys), node, labels(exposed))
	}
	return ""
}

// instancesWhere returns the served instances that satisfy a condition.
func (s *Status) instancesWhere(is func(*Instance) bool) (out []*Instance) {
	for i := range xslices.Refs(s.Instances) {
		if i.Service.State != NotServed && is(i) {
			out = append(out, i)
		}
	}
	return out
}

func (i *Instance) isLeased() bool { return i.Fencing.Policy == config.PolicyQuorum }

// maxLabels limits the instances or virtual servers that a warning names.
const maxLabels = 10

// labels names instances, each with its first address.
func labels(instances []*Instance) string {
	return phrase.FirstOf(xslices.Map(instances, func(i *Instance) string {
		if len(i.VIPs) == 0 {
			return i.Name
		}
		return i.Name + " (" + phrase.BareAddress(i.VIPs[0]) + ")"
	}), maxLabels)
}

// DrainWarning says which virtual servers would stop being served if a real server were drained. real
// and virtual are the arguments of `keepmesh lvs drain`. It is empty if none would.
func (l *LVS) DrainWarning(real, virtual string) string {
	candidates := l.VirtualServers
	if virtual != "" {
		candidates = l.Named(strings.TrimPrefix(virtual, "group "))
	}
	var lost []string
	for v := range xslices.Refs(candidates) {
		serving := slices.DeleteFunc(slices.Clone(v.RealServers), func(r RealServer) bool { return !r.TakesClients() })
		if len(serving) == 0 || slices.ContainsFunc(serving, func(r RealServer) bool { return !r.matches(real) }) {
			continue
		}
		name := v.Name
		if v.Sorry != nil {
			name += " (except by its sorry server " + v.Sorry.Address + ")"
		}
		lost = append(lost, name)
	}
	if len(lost) == 0 {
		return ""
	}
	return fmt.Sprintf("%s would stop being served, because %s is the last healthy real server", phrase.FirstOf(lost, maxLabels), real)
}

// matches reports whether a name is keepalived's for the server, or its address with or without the port.
func (r *RealServer) matches(name string) bool {
	own, err := netip.ParseAddrPort(r.Address)
	if err != nil || name == r.Name {
		return name == r.Name
	}
	if a, err := netip.ParseAddr(strings.Trim(name, "[]")); err == nil {
		return a == own.Addr()
	}
	other, err := netip.ParseAddrPort(name)
	return err == nil && other == own
}

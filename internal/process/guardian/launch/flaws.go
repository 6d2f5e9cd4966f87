package launch

import (
	"fmt"
	"slices"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/settings"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// ineffectiveCheck returns the flaw that a problem describes, or nil.
func ineffectiveCheck(c *config.Config, p *config.Problem) *settings.Flaw {
	if p.Kind == config.KindChecksVirtualAddress {
		// The holder still notices a dead service, so the verdict of no instance changes.
		return &settings.Flaw{Reason: reasoncode.CheckIneffective, Runs: true}
	}
	at := slices.IndexFunc(c.IneffectiveChecks, func(x config.IneffectiveCheck) bool { return x.Pos == p.Pos })
	if at < 0 || !p.Degrades() && p.Kind != config.KindControlsKeepalived {
		return nil
	}
	check := &c.IneffectiveChecks[at]
	return &settings.Flaw{Reason: reasoncode.CheckIneffective, Instances: check.Instances, Check: check.Name, Runs: !p.Degrades()}
}

// droppedTraffic returns the defects of the instances whose traffic vrrp_strict drops.
func droppedTraffic(c *config.Config) (out []settings.Defect) {
	byUse := map[bool][]string{}
	for _, i := range c.Instances {
		if i.DropsTrafficImplicitly() && len(i.VIPs) > 0 {
			mayBeGateway := len(c.VirtualServers) == 0 && !tracksService(c, i)
			byUse[mayBeGateway] = append(byUse[mayBeGateway], i.Name)
		}
	}
	for _, mayBeGateway := range []bool{false, true} {
		if names := byUse[mayBeGateway]; len(names) > 0 {
			out = append(out, settings.Defect{
				Text: fmt.Sprintf("vrrp_strict drops all traffic to the addresses of %s, including ping and services. "+
					"Remove vrrp_strict and strict_mode. If they are only used as gateways, add no_accept to the instance", phrase.Abridged(names)),
				Flaw: &settings.Flaw{Reason: reasoncode.TrafficDropped, Instances: names, Runs: true, MayBeGateway: mayBeGateway},
			})
		}
	}
	return out
}

// tracksService reports whether an instance or its sync group tracks a script or a process.
func tracksService(c *config.Config, i *config.Instance) bool {
	tracks := func(t *config.Tracking) bool { return len(t.TrackScripts)+len(t.TrackProcesses) > 0 }
	return tracks(&i.Tracking) || slices.ContainsFunc(c.SyncGroups, func(g *config.SyncGroup) bool { return g.Name == i.SyncGroup && tracks(&g.Tracking) })
}

package translate

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/fencing/timing"
	"github.com/keepmesh/keepmesh/internal/settings"
	"github.com/keepmesh/keepmesh/vrrp"
)

// policy returns the fencing policy that applies to an instance now.
func (t *translator) policy(i *config.Instance) string {
	if t.mesh != nil && t.mesh.Standalone {
		return config.PolicyAvailability
	}
	return t.configuredPolicy(i)
}

// configuredPolicy returns the fencing policy of an instance: its own, else its sync group's, else the
// mesh's. The members of a group share one lease, so quorum on one of them applies to all. An
// address owner is exempt, because its addresses belong to its host.
func (t *translator) configuredPolicy(i *config.Instance) string {
	if i.Priority == int(vrrp.Owner) {
		return config.PolicyAvailability
	}
	if g, member := t.policies[i.Name]; member {
		return g
	}
	return t.onePolicy("", i)
}

// onePolicy returns quorum if any of the instances has that policy, by its own keyword or by
// default.
func (t *translator) onePolicy(policy string, instances ...*config.Instance) string {
	if policy == "" && t.mesh != nil {
		policy = t.mesh.Fencing.Policy
	}
	for _, i := range instances {
		if cmp.Or(i.FencingPolicy, policy) == config.PolicyQuorum {
			return config.PolicyQuorum
		}
	}
	return config.PolicyAvailability
}

func (t *translator) groupPolicies() map[string]string {
	out := map[string]string{}
	for _, g := range t.c.SyncGroups {
		var members []*config.Instance
		for _, n := range t.members(g) {
			members = append(members, t.c.Instances[n])
		}
		policy := t.onePolicy(g.FencingPolicy, members...)
		for _, m := range members {
			out[m.Name] = policy
		}
	}
	return out
}

// speed returns the failover_speed that applies to the instance.
func (t *translator) speed(i *config.Instance) string {
	if i.FailoverSpeed == "" && t.mesh != nil {
		return t.mesh.FailoverSpeed
	}
	return cmp.Or(i.FailoverSpeed, config.SpeedAuto)
}

// lastResort is the priority of a router that serves only where no other does.
const lastResort = 1

// incomplete reports whether a configuration error has cost an instance some of its addresses. Such
// an instance must not win against a router that has them all. An address owner has them on its
// interface anyway.
func incomplete(i *config.Instance) bool {
	return len(i.Unread) > 0 && i.Fault == "" && i.Priority != int(vrrp.Owner)
}

// setLastResort gives the lowest priority to incomplete instances, and to the other members of
// their sync groups.
func setLastResort(c *config.Config, instances []vrrp.InstanceConfig) {
	weak := map[string]bool{}
	for _, i := range c.Instances {
		if incomplete(i) {
			weak[i.Name] = true
		}
	}
	for _, g := range c.SyncGroups {
		if slices.ContainsFunc(g.Members, func(m config.Ref) bool { return weak[m.Name] }) {
			for _, m := range g.Members {
				weak[m.Name] = true
			}
		}
	}
	for n := range instances {
		if i := &instances[n]; weak[i.Name] && i.Priority != vrrp.Owner {
			i.Priority = lastResort
		}
	}
}

// A Weakness reports an instance that lacks an address because a line cannot be read.
type Weakness struct {
	Effect string     // names the instance and says how it runs meanwhile
	Line   config.Pos // the first unreadable line
}

// Weakened returns the instances that have lost addresses to an error in the configuration.
func Weakened(c *config.Config) (out []Weakness) {
	for _, i := range c.Instances {
		switch {
		case len(i.Unread) > 0 && i.Fault != "":
			out = append(out, Weakness{fmt.Sprintf("vrrp_instance %s stays in FAULT (%s)", i.Name, i.Fault), i.Unread[0]})
		case incomplete(i):
			effect := fmt.Sprintf("vrrp_instance %s lacks an address and has priority %d, so that a node with all addresses is preferred", i.Name, lastResort)
			out = append(out, Weakness{effect, i.Unread[0]})
		}
	}
	return out
}

// moved configures an instance whose addresses a cloud provider moves, together with its sync
// group.
//
// Preemption is off and the control process hands over instead, because a holder that yielded at
// once would leave the addresses unserved until the provider has switched. Without a mesh there is
// no handover, so VRRP's preemption stays.
func (t *translator) moved(i *config.Instance, r *vrrp.InstanceConfig, s *settings.Instance) {
	s.Cloud = i.Cloud != nil
	if t.mesh == nil || !t.inCloud(i) {
		return
	}
	r.NoPreempt, r.PreemptDelay = true, 0
	s.CloudSpeed = s.Speed
	if t.cloudOverridesSpeed(i) {
		s.Speed = config.SpeedVRRP
	}
}

// unit returns the members of an instance's sync group, or only the instance if it has none.
func (t *translator) unit(i *config.Instance) (unit []*config.Instance) {
	g := t.groupOf[i.Name]
	if g == nil {
		return []*config.Instance{i}
	}
	for _, n := range t.members(g) {
		unit = append(unit, t.c.Instances[n])
	}
	return unit
}

// inCloud reports whether an instance or a member of its sync group has cloud_address.
func (t *translator) inCloud(i *config.Instance) bool {
	return slices.ContainsFunc(t.unit(i), func(m *config.Instance) bool { return m.Cloud != nil })
}

// cloudOverridesSpeed reports whether cloud_address makes an instance use VRRP's timing. A needless
// failover costs two provider calls, so only an explicit time is used, and only under quorum, where
// a lease covers each call.
func (t *translator) cloudOverridesSpeed(i *config.Instance) bool {
	if !t.inCloud(i) {
		return false
	}
	isTimed := func(m *config.Instance) bool { return timing.Speed(t.speed(m)).IsTimed() }
	return t.policy(i) != config.PolicyQuorum || !slices.ContainsFunc(t.unit(i), isTimed)
}

func (t *translator) clouds() (out []settings.Cloud) {
	for _, i := range t.c.Instances {
		if i.Cloud == nil || i.Fault != "" {
			continue
		}
		options := i.Cloud.Options
		if option, file := i.Cloud.Secret(); file != "" && !slices.Contains(options, option) {
			options = append(slices.Clone(options), option, file)
		}
		x := settings.Cloud{
			Instance: i.Name, Group: i.SyncGroup, Provider: i.Cloud.Provider, Options: options, Program: command(i.Cloud.Program), Interface: i.Interface,
			Priority: i.Priority, NoPreempt: i.NoPreempt, PreemptDelay: i.PreemptDelay, Quorum: t.policy(i) == config.PolicyQuorum,
			Overlap: t.overlaps(i), Conflicts: i.Cloud.Conflicts, Own: i.Cloud.Own, IsTranslated: slices.Contains(options, "eip"),
			PollInterval: i.CloudPollInterval, ReadTimeout: i.CloudReadTimeout, MoveTimeout: i.CloudMoveTimeout,
		}
		if i.Pool != "" { // there the keywords only govern rebalancing
			x.NoPreempt, x.PreemptDelay = false, 0
		}
		first := len(out)
		for _, m := range i.CloudMoves() {
			at := slices.IndexFunc(out[first:], func(c settings.Cloud) bool { return c.Dev == m.Dev })
			if at < 0 {
				x.Dev = m.Dev
				at, out = len(out)-first, append(out, x)
			}
			c := &out[first+at]
			if c.Addresses = append(c.Addresses, m.Prefix.Addr()); !m.Prefix.IsSingleIP() {
				c.Prefixes = append(c.Prefixes, m.Prefix)
			}
		}
	}
	return out
}

// overlaps reports whether two nodes may accept an instance's traffic during a planned move. A
// lease forbids that, and so does a MASTER script in its sync group, which may have to run before
// clients arrive.
func (t *translator) overlaps(i *config.Instance) bool {
	return t.policy(i) != config.PolicyQuorum && !slices.ContainsFunc(t.c.Instances, func(o *config.Instance) bool {
		return (o == i || i.SyncGroup != "" && o.SyncGroup == i.SyncGroup) && t.scripts(o).Promote
	})
}

// delivered reports whether a cloud decides which node receives the traffic for an instance's
// addresses. See settings.Instance.
func (t *translator) delivered(i *config.Instance) bool {
	isMoved := i.Cloud != nil && !i.Cloud.Own.IsValid() // the gate must not silence a node's own address
	return isMoved || i.Priority != int(vrrp.Owner) && slices.ContainsFunc(t.probes, func(p settings.ProbePort) bool { return slices.Contains(p.Of, t.places[i.Name]) })
}

// probePorts finds the instances of each probe_listen. A port whose instances cannot all be found
// stays closed, since a port that is open on two nodes would split the traffic.
func (t *translator) probePorts() (out []settings.ProbePort) {
	if t.mesh == nil {
		return nil
	}
	for _, p := range t.mesh.Probes {
		port := settings.ProbePort{Listen: p.Listen}
		for _, name := range p.Of {
			of, fault := t.named(name)
			port.Fault = cmp.Or(port.Fault, fault)
			if fault == "" {
				port.Of = withNew(port.Of, of)
			}
		}
		if len(p.Of) == 0 {
			for n := range t.c.Instances {
				port.Of = append(port.Of, n)
			}
		}
		if len(port.Of) == 0 && port.Fault == "" {
			port.Fault = "this node has no vrrp_instance"
		}
		for _, n := range port.Of {
			port.Fault = cmp.Or(port.Fault, unguarded(t.c.Instances[n]), spreadApart(t.c.Instances[port.Of[0]], t.c.Instances[n]))
		}
		out = append(out, port)
	}
	return out
}

// unguarded returns why the gate cannot detect a stall for this instance, or "" if it can.
func unguarded(i *config.Instance) string {
	switch {
	case i.Priority == int(vrrp.Owner):
		return fmt.Sprintf("the addresses of vrrp_instance %s belong to its host (priority 255); give it a lower priority", i.Name)
	case i.DownTimerAdverts < 2:
		return fmt.Sprintf("vrrp_instance %s leaves no time to detect a stalled node; give it down_timer_adverts 2 or more", i.Name)
	}
	return ""
}

// named finds the instance with an address, or with that name.
func (t *translator) named(name string) (place int, fault string) {
	place = -1
	for n, i := range t.c.Instances {
		has := func(a config.Address) bool { return a.Prefix.Addr().String() == name }
		if i.Name != name && !slices.ContainsFunc(i.VIPs, has) && !slices.ContainsFunc(i.VIPsExcluded, has) {
			continue
		}
		if place >= 0 {
			return -1, fmt.Sprintf("%s belongs to both vrrp_instance %s and %s; name one of them in probe_listen", name, t.c.Instances[place].Name, i.Name)
		}
		place = n
	}
	if place < 0 {
		return -1, "no vrrp_instance of this node has " + name
	}
	return place, ""
}

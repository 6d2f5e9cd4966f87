package fencedefault

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/keepmesh/keepmesh/internal/fencing/majority"
)

// This file finds the single failures that leave a router without a majority while its clients still reach it.

// topology is the members' paths, by name.
type topology struct {
	voters []string
	paths  map[string]majority.Paths
}

// observed returns the paths that the members have reported.
func observed(members []Member) topology {
	t := topology{paths: map[string]majority.Paths{}}
	for _, m := range members {
		t.paths[m.Name] = m.Paths
		if !m.IsObserver {
			t.voters = append(t.voters, m.Name)
		}
	}
	return t
}

// expected returns the paths that the members have if the port is open on each LAN of their adverts.
func expected(members []Member) topology {
	t := observed(members)
	beside := make([]map[string]bool, len(members)) // the instances whose adverts avoid the port of bind
	for n, m := range members {
		beside[n] = map[string]bool{}
		for _, i := range m.Instances {
			if i.HasLAN && m.port(i.advertsOn()) != m.port(m.OnlyPath) {
				beside[n][subjectOf(i)] = true
			}
		}
	}
	for n, m := range members {
		paths := m.Paths
		paths.OnLAN = slices.Clone(paths.OnLAN)
		for k, other := range members {
			isShared := func(i Instance) bool { return beside[n][subjectOf(i)] && beside[k][subjectOf(i)] }
			if len(beside[n]) > 0 && slices.ContainsFunc(m.Instances, isShared) {
				paths.OnLAN = append(paths.OnLAN, other.Name)
			}
		}
		if slices.ContainsFunc(members, isOld) {
			paths.OnLAN = nil
		}
		t.paths[m.Name] = paths
	}
	return t
}

func isOld(m Member) bool { return m.IsOld }

func (t topology) after(f majority.Failure, candidate string) majority.Tally {
	return majority.After(f, candidate, t.voters, func(node string) majority.Paths { return t.paths[node] })
}

// stoppedByNetwork describes an instance that the failure of a member's cluster network would stop although its
// clients are on another. It returns "" if there is none.
func (t topology) stoppedByNetwork(m *Member, counts selection) string {
	if tally := t.after(majority.Failure{OfNetwork: true}, m.Name); tally.HasMajority || len(tally.CutOff) == 0 {
		return ""
	}
	for _, i := range m.Instances {
		for _, dev := range m.clientsOf(i) {
			if counts(i) && m.port(dev) != m.port(m.OnlyPath) {
				return fmt.Sprintf("the votes of %s depend on %s alone, but %s has clients on %s", m.Name, m.OnlyPath, i.Name, dev)
			}
		}
	}
	return ""
}

// port returns the physical port of an interface.
func (m *Member) port(dev string) string {
	dev = m.resolve(dev)
	return cmp.Or(m.Ports[dev], dev)
}

// resolve returns the name of an interface. In a configuration that another node has read, a subnet may
// stand for it.
func (m *Member) resolve(dev string) string {
	if !strings.Contains(dev, "/") {
		return dev
	}
	subnet, _ := netip.ParsePrefix(dev) // an invalid one contains nothing
	own := slices.SortedFunc(maps.Keys(m.Own), netip.Addr.Compare)
	if at := slices.IndexFunc(own, subnet.Contains); at >= 0 {
		return m.Own[own[at]]
	}
	return dev
}

func (i *Instance) advertsOn() string {
	if len(i.Interfaces) == 0 {
		return ""
	}
	return i.Interfaces[0]
}

// clientsOf returns the interfaces on which the clients of an instance arrive. The instance's own stands for
// one that leads nowhere, or does not exist yet, as a VMAC before a push.
func (m *Member) clientsOf(i Instance) (devs []string) {
	if m.Ports == nil {
		return i.Interfaces // before capability 17
	}
	isUsable := func(dev string) bool { return m.Ports[m.resolve(dev)] != "" }
	for _, dev := range i.Devs {
		if isUsable(dev) {
			devs = append(devs, dev)
		}
	}
	if isComplete := len(devs) > 0 && len(devs) == len(i.Devs); !isComplete && isUsable(i.advertsOn()) {
		devs = append(devs, i.advertsOn())
	}
	return devs
}

const addPath = "add a second address to `bind` in each mesh.conf and reload"

// ofFailures returns the lasting obstacles in the paths.
func ofFailures(members []Member, counts selection) (found []Obstacle) {
	t, uses := expected(members), usesOf(members, counts)
	old := slices.IndexFunc(members, isOld)
	for _, m := range members {
		if !slices.ContainsFunc(m.Instances, counts) {
			continue
		}
		if reason := t.stoppedByNetwork(&m, counts); reason != "" {
			remedy := "To keep them served if that network fails, " + addPath + ", or " + exempt
			if old >= 0 {
				remedy += ". Upgrading " + members[old].Name + " may be enough"
			}
			found = append(found, Obstacle{SeparatePath, m.Name, reason, remedy})
		}
		for _, dead := range members {
			if dead.Name != m.Name {
				found = append(found, t.ofDeath(&dead, &m, uses)...)
			}
		}
	}
	return found
}

// ofDeath returns an obstacle if a router reaches its majority only through another member.
func (t topology) ofDeath(dead, router *Member, uses map[netip.Addr]use) []Obstacle {
	mayHold := func(a netip.Addr) bool { return slices.Contains(uses[a].routers, dead.Name) }
	has := func(a netip.Addr) bool { return dead.Own[a] != "" || mayHold(a) }
	tally := t.after(majority.Failure{Node: dead.Name, Has: has}, router.Name)
	if tally.HasMajority || len(tally.CutOff) == 0 {
		return nil
	}
	voter := slices.Min(slices.Collect(maps.Keys(tally.CutOff)))
	gateway := tally.CutOff[voter]
	reason := fmt.Sprintf("%s and %s reach each other only through %s on %s", router.Name, voter, gateway, dead.Name)
	if mayHold(gateway) {
		reason = fmt.Sprintf("%s and %s reach each other only through the virtual address %s", router.Name, voter, gateway)
	}
	return []Obstacle{{Gateway, gateway.String(), reason, "Add routes between the nodes that avoid that address, or " + exempt}}
}

// ofSilentLANs returns the obstacles that remain because an expected path carries nothing.
func ofSilentLANs(members []Member) (found []Obstacle) {
	members = slices.Clone(members)
	for n := range members {
		members[n].OnlyPath = cmp.Or(members[n].OnlyPath, members[n].OnlyWorking)
	}
	t := observed(members)
	for _, m := range members {
		remedy := fmt.Sprintf("Open UDP port %d on the LANs of the adverts if the routers share those subnets, or %s", m.Port, addPath)
		if m.OnlyWorking != "" {
			remedy = fmt.Sprintf("Open UDP port %d on both networks of `bind`", m.Port)
		}
		if reason := t.stoppedByNetwork(&m, isUnnamed); reason != "" {
			found = append(found, Obstacle{SilentLAN, m.Name, reason, remedy})
		}
	}
	return found
}

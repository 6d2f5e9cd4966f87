package push

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/ipc"
)

// contender is one node's instance that is not in FAULT, before or after a switch.
type contender struct {
	*config.Instance
	node      string
	addresses []netip.Addr
	holds     bool // the node holds this virtual router before the switch
	reranked  bool // the switch adds the instance or changes its priority
}

// virtualRouter identifies the instances that compete with each other.
type virtualRouter struct {
	family config.Family
	vrid   int
	dev    string // only if a node uses the ID twice, since the nodes' interface names may differ
}

// lost returns the addresses that are available now, and that no holder would have after the
// switch. An address is also lost if only a backup has it.
func (p *switchPlan) lost(reports []client.ConfigReport) (out []string) {
	var before, after []contender
	for _, m := range p.members {
		at := slices.IndexFunc(reports, func(r client.ConfigReport) bool { return r.Node == m.Name })
		if at < 0 {
			continue
		}
		now := contenders(&reports[at], m.Runs)
		before = append(before, now...)
		if next := p.next[m.Name]; next != nil {
			now = afterSwitch(m.Name, now, next)
		}
		after = append(after, now...)
	}
	available, kept := served(before), served(after)
	for _, a := range slices.SortedFunc(maps.Keys(available), netip.Addr.Compare) {
		if kept[a] == "" {
			out = append(out, fmt.Sprintf("%s (%s)", a, available[a]))
		}
	}
	return out
}

// lostServers returns the virtual servers that the switch removes from a node that may be serving them.
func (p *switchPlan) lostServers(reports []client.ConfigReport) []string {
	isBackup := map[string]bool{}
	for _, r := range reports {
		instances := contenders(&r, nil)
		isBackup[r.Node] = len(instances) > 0 && !slices.ContainsFunc(instances, func(x contender) bool { return x.holds })
	}
	lost := map[string]bool{}
	for _, m := range p.members {
		next := p.next[m.Name]
		if next == nil || m.Runs == nil || isBackup[m.Name] {
			continue
		}
		kept := slices.Sorted(next.Services())
		for service := range m.Runs.Services() {
			if _, isKept := slices.BinarySearch(kept, service); !isKept {
				lost[service] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(lost))
}

// contenders returns a node's running instances. Their addresses come from the report, because a
// node's own file may have been edited since it was loaded. No report lists the excluded ones.
func contenders(r *client.ConfigReport, runs *config.Config) (out []contender) {
	configured := map[string]*config.Instance{}
	for _, i := range cmp.Or(runs, &config.Config{}).Instances {
		configured[i.Name] = i
	}
	for n, i := range r.Instances {
		state := ipc.RouterState(i.State)
		if state == ipc.Fault {
			continue
		}
		unknown := &config.Instance{Name: i.Name, VRID: -1 - n} // competes with no configured instance
		x := contender{Instance: cmp.Or(configured[i.Name], unknown), node: r.Node, holds: state == ipc.Master}
		for _, vip := range i.VIPs {
			text, _, _ := strings.Cut(vip, "/")
			if a, err := netip.ParseAddr(text); err == nil {
				x.addresses = append(x.addresses, a)
			}
		}
		for _, a := range x.VIPsExcluded {
			x.addresses = append(x.addresses, a.Prefix.Addr())
		}
		out = append(out, x)
	}
	return out
}

// afterSwitch returns the instances of a node that switches to next.
func afterSwitch(node string, now []contender, next *config.Config) (out []contender) {
	previous := map[virtualRouter]contender{}
	for _, x := range now {
		previous[virtualRouter{x.Family, x.VRID, x.Interface}] = x
	}
	for _, i := range next.Instances {
		was, ran := previous[virtualRouter{i.Family, i.VRID, i.Interface}]
		x := contender{Instance: i, node: node, holds: was.holds, reranked: !ran || was.Priority != i.Priority}
		for _, a := range i.Addresses() {
			x.addresses = append(x.addresses, a.Prefix.Addr())
		}
		out = append(out, x)
	}
	return out
}

// served returns the addresses that every likely holder of a virtual router has, each with the name
// of its instance.
func served(all []contender) map[netip.Addr]string {
	out := map[netip.Addr]string{}
	for _, group := range byVirtualRouter(all) {
		holders := likelyHolders(group)
		count := map[netip.Addr]int{}
		for _, x := range holders {
			for _, a := range x.addresses {
				if count[a]++; count[a] == len(holders) {
					out[a] = x.Name
				}
			}
		}
	}
	return out
}

// likelyHolders returns the present holder of a virtual router and, if there is an election, the
// nodes with the highest priority.
func likelyHolders(group []contender) []contender {
	held := slices.ContainsFunc(group, func(x contender) bool { return x.holds })
	election := !held || slices.ContainsFunc(group, func(x contender) bool { return x.reranked })
	best := slices.MaxFunc(group, func(a, b contender) int { return cmp.Compare(a.Priority, b.Priority) }).Priority
	return slices.DeleteFunc(group, func(x contender) bool {
		mayWin := election && x.Priority == best
		return !x.holds && !mayWin
	})
}

func byVirtualRouter(all []contender) map[virtualRouter][]contender {
	type use struct {
		node   string
		router virtualRouter
	}
	seen, reused := map[use]bool{}, map[virtualRouter]bool{}
	for _, x := range all {
		u := use{x.node, virtualRouter{family: x.Family, vrid: x.VRID}}
		reused[u.router] = reused[u.router] || seen[u]
		seen[u] = true
	}
	out := map[virtualRouter][]contender{}
	for _, x := range all {
		key := virtualRouter{family: x.Family, vrid: x.VRID}
		if reused[key] {
			key.dev = x.Interface
		}
		out[key] = append(out[key], x)
	}
	return out
}

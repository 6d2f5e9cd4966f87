package rollout

import (
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
)

// graceRising is how long pending checks may keep an address in FAULT on all nodes.
const graceRising = 5 * time.Second

// prospect sums up the nodes that have one address.
type prospect struct {
	canServe bool   // one of them can
	isRising bool   // one of them only waits for a pending check
	holder   string // the one that holds the address, if any
	causes   []Bad  // their new problems
	reported []time.Duration
}

// outages returns a cause for each address that was served, and that no node can serve with the new version.
func (j *Judge) outages(now time.Duration, nodes []Seen, lasts lasting) (found []Bad) {
	prospects := map[string]*prospect{}
	for n := range nodes {
		for k := range nodes[n].Instances {
			i := &nodes[n].Instances[k]
			for _, vip := range i.VIPs {
				if prospects[plain(vip)] == nil {
					prospects[plain(vip)] = &prospect{}
				}
				j.addTo(prospects[plain(vip)], &nodes[n], i)
			}
		}
	}
	for _, vip := range j.Baseline.Held {
		p := prospects[vip]
		if p == nil || p.canServe || len(p.causes) == 0 {
			continue
		}
		grace := graceWrong
		if p.isRising {
			grace = graceRising
		}
		if lasts("outage "+vip, now, grace, p.reported...) {
			found = append(found, Bad{Node: p.causes[0].Node, Why: p.causes[0].Why + ", and " + p.consequence(vip) + adviceForce})
		}
	}
	return found
}

// consequence says what the problems mean for an address. A weighted check leaves it on its holder.
func (p *prospect) consequence(vip string) string {
	if p.holder == "" {
		return "no other node can serve " + vip
	}
	return "no node for " + vip + " is healthy, although " + p.holder + " still holds it"
}

// addTo adds a node's instance to a prospect. A holder keeps serving in spite of the problems that it had before.
func (j *Judge) addTo(p *prospect, n *Seen, i *Instance) {
	alone := Seen{Node: n.Node, Instances: []Instance{*i}, Failing: i.Failing}
	problems := alone.problems()
	at := slices.IndexFunc(problems, func(w problem) bool { return n.Runs && !j.known(w.key+" "+n.Node) })
	if at >= 0 {
		p.causes = append(p.causes, Bad{Node: n.Node, Why: problems[at].text})
	}
	p.canServe = p.canServe || len(problems) == 0 || (at < 0 && i.state() == ipc.Master)
	if i.state() == ipc.Master {
		p.holder = n.Node
	}
	p.isRising = p.isRising || n.isRising(i)
	p.reported = append(p.reported, n.At)
}

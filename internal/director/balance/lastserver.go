package balance

import (
	"fmt"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
)

// DrainOrder is an operator's request to drain real servers.
type DrainOrder struct {
	Reals   []string      `json:"reals"`             // each ADDRESS or ADDRESS:PORT
	Virtual string        `json:"virtual,omitempty"` // empty for all virtual servers
	Limit   time.Duration `json:"limit,omitempty"`   // 0 lasts until Undrain
	Force   bool          `json:"force,omitempty"`   // also drain the last healthy server
}

// LastServerError refuses a drain that would leave a virtual server without a healthy server.
type LastServerError struct {
	Real, Virtual string
	Sorry         string // the address of the sorry server; empty if there is none
}

// Error names the consequence of the drain, and the alternatives.
func (e *LastServerError) Error() string {
	consequence := "every new client would be refused"
	if e.Sorry != "" {
		consequence = "every new client would get the sorry server " + e.Sorry
	}
	return fmt.Sprintf("refused: %s is the last healthy real server of %s, so %s; undrain or repair another server first, or use --force",
		e.Real, e.Virtual, consequence)
}

// Proposal is a valid DrainOrder that has not been applied yet.
type Proposal struct {
	Servers []Drained // those that the order matches
	List    []byte    // the cluster's list with the order, as from Drains
	Changes int       // the local changes that List includes, for Shared
}

// Propose validates an order and adds it to the cluster's list, before, which may be empty. It
// changes nothing. health is the holders' view of the servers. If the result is stored only while
// the list is still before, simultaneous orders on several nodes cannot drain all servers.
func (b *Balancer) Propose(order *DrainOrder, before []byte, health *status.LVS) (out Proposal, err error) {
	if !b.do(func() { out, err = b.propose(order, before, health) }) {
		err = errEnded
	}
	return out, err
}

func (b *Balancer) propose(order *DrainOrder, before []byte, health *status.LVS) (out Proposal, err error) {
	now := b.opt.Clock()
	list, version := b.mergedWith(before, now)
	next := list
	for _, text := range order.Reals {
		real, err := parseReal(text)
		if err != nil {
			return out, err
		}
		d := newDrain(real, order.Virtual, order.Limit, now)
		matches := b.matching(&d)
		if len(matches) == 0 {
			return out, noSuchServer(real, order.Virtual)
		}
		out.Servers = append(out.Servers, matches...)
		next = b.afterChange(next, &change{Real: real, Virtual: order.Virtual, Drain: &d})
	}
	if !order.Force {
		if err := keepsAServer(health, b.drainedBy(list), b.drainedBy(next)); err != nil {
			return out, err
		}
	}
	out.List, out.Changes = forOthers(next, version, now), len(b.drains.changes)
	return out, nil
}

// serverName identifies a real server in a virtual server, by keepalived's names.
type serverName struct{ virtual, real string }

// drainedBy returns the servers that a list of drains matches.
func (b *Balancer) drainedBy(list []drain) map[serverName]bool {
	out := map[serverName]bool{}
	for n := range list {
		for _, x := range b.matching(&list[n]) {
			out[serverName{x.Virtual, x.Name}] = true
		}
	}
	return out
}

// keepsAServer returns a *LastServerError if a virtual server has a server for new clients with the
// drains before, and none with the drains after.
func keepsAServer(health *status.LVS, before, after map[serverName]bool) error {
	for i := range health.VirtualServers {
		v := &health.VirtualServers[i]
		lost, isServed := "", false
		for j := range v.RealServers {
			r := &v.RealServers[j]
			switch name := (serverName{v.Name, r.Name}); {
			case !r.TakesClients() || before[name]:
			case after[name]:
				lost = r.Address
			default:
				isServed = true
			}
		}
		if lost == "" || isServed {
			continue
		}
		refusal := &LastServerError{Real: lost, Virtual: v.Name}
		if v.Sorry != nil {
			refusal.Sorry = v.Sorry.Address
		}
		return refusal
	}
	return nil
}

// withLocalChanges applies this node's unshared changes to the cluster's list. Drains that were made
// apart from each other may add up to all servers of a virtual server. The oldest of them then ends.
func (b *Balancer) withLocalChanges(list []drain) []drain {
	for n := range b.drains.changes {
		c := &b.drains.changes[n]
		next := b.afterChange(list, c)
		for c.KeepsAServer {
			oldest := b.oldestDrainIn(b.emptied(list, next), next)
			if oldest < 0 {
				break
			}
			next = slices.Delete(next, oldest, oldest+1)
		}
		list = next
	}
	return list
}

// emptied returns the IDs of the virtual servers that have an undrained real server with the drains
// before, and none with the drains after.
func (b *Balancer) emptied(before, after []drain) (ids []string) {
	if b.plan == nil {
		return nil
	}
	was, is := b.drainedBy(before), b.drainedBy(after)
	made := b.plan.made
	for n := range made.Virtual {
		v, vs := &made.Virtual[n], &made.Config.VirtualServers[n]
		hadOne, hasOne := false, false
		for i := range vs.Reals {
			name := serverName{v.Name, v.RealName(&vs.Reals[i])}
			hadOne = hadOne || !was[name]
			hasOne = hasOne || !is[name]
		}
		if hadOne && !hasOne {
			ids = append(ids, vs.ID)
		}
	}
	return ids
}

// oldestDrainIn returns the index of the oldest drain that applies to one of the virtual servers, or -1.
func (b *Balancer) oldestDrainIn(ids []string, list []drain) int {
	oldest := -1
	for n := range list {
		applies := slices.ContainsFunc(b.matching(&list[n]), func(x Drained) bool { return slices.Contains(ids, x.VS) })
		if applies && (oldest < 0 || list[n].Since.Before(list[oldest].Since)) {
			oldest = n
		}
	}
	return oldest
}

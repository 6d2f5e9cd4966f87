package sim

import (
	"fmt"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing"
	"github.com/keepmesh/keepmesh/internal/settings"
	"github.com/keepmesh/keepmesh/vrrp"
)

// The control process is not simulated. This file models what it does for notify scripts, to check
// that under the policy quorum the scripts of two nodes are never both MASTER.

const (
	// maxNotifyDelay is the longest time from a transition to the start of its scripts.
	maxNotifyDelay = 3 * time.Millisecond
	// expiryDelay is the time from the end of a lease until the control process has demoted the
	// scripts of a stalled vrrp process.
	expiryDelay = 4 * time.Millisecond
)

// scripts is the state of one instance's notify scripts on one node.
type scripts struct {
	name        string // of the instance
	master      bool
	leaseEnd    vrrp.Instant // as published to the control process
	transitions int          // reported by the vrrp process
	handled     int          // by the control process
}

// assignScripts finds the scripts of a configured instance. It has none unless it needs a lease.
func (p *process) assignScripts(id vrrp.InstanceID, name string, set *settings.Instance) {
	delete(p.scriptsByID, id)
	if !set.Leases() || (!set.Scripts.Demote && !set.Scripts.End) {
		return
	}
	if p.scripts[name] == nil {
		p.scripts[name] = &scripts{name: name}
	}
	p.scriptsByID[id] = p.scripts[name]
}

// WatchScripts implements fencing.Host.
func (p *process) WatchScripts(id vrrp.InstanceID) fencing.ScriptWatch { return p.scriptsByID[id] }

// Started implements fencing.ScriptWatch. s is nil for an instance without scripts.
func (s *scripts) Started() bool { return s == nil || s.handled == s.transitions }

// Renewed implements fencing.ScriptWatch.
func (s *scripts) Renewed(until vrrp.Instant) {
	if s != nil {
		s.leaseEnd = until
	}
}

func (p *process) publishLease(id vrrp.InstanceID, end vrrp.Instant) { p.scriptsByID[id].Renewed(end) }

// notify passes a transition to the scripts after a delay. A MASTER that is superseded, or whose
// lease has ended, is dropped.
func (p *process) notify(change *vrrp.StateChanged) {
	s, c := p.scriptsByID[change.Instance], p.cluster
	if s == nil {
		return
	}
	s.transitions++
	n, name := p.node, s.name
	number, to := s.transitions, change.To
	c.at(max(c.now, n.scriptsStalled)+c.upTo(maxNotifyDelay), func() {
		if number < s.handled || n.scripts[name] != s {
			return
		}
		s.handled = number
		if to != vrrp.Active {
			s.master = false
		} else if number == s.transitions && s.leaseEnd > n.clock() {
			s.master = true
			c.checkPrimaries(n, name)
		}
	})
}

// checkPrimaries records a violation if another node's scripts are MASTER too.
func (c *Cluster) checkPrimaries(promoted *node, name string) {
	for _, n := range c.nodes {
		s := n.scripts[name]
		if n == promoted || s == nil || !s.master || n.controlLate() || promoted.controlLate() {
			continue
		}
		if demoted := n.when(s.leaseEnd) + expiryDelay; demoted <= c.now && n.when(s.leaseEnd) < n.stalled {
			continue // the control process has seen the lease expire while the vrrp process was stalled
		}
		text := fmt.Sprintf("the scripts of %s are MASTER on %s and %s at %v", name, n.Name, promoted.Name, c.now)
		c.log("%s", text)
		c.twoPrimaries = append(c.twoPrimaries, text)
	}
}

// controlLate reports whether one of the documented exceptions applies: the whole daemon or the
// machine is frozen, or has just been.
func (n *node) controlLate() bool {
	return n.lateUntil > n.cluster.now || n.process != nil && n.process.frozen > n.cluster.now
}

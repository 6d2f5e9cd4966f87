package vrrpd

import (
	"fmt"
	"log/slog"
	"net/netip"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/process/vrrpd/probeport"
	"github.com/keepmesh/keepmesh/internal/settings"
	"github.com/keepmesh/keepmesh/netif"
	"github.com/keepmesh/keepmesh/reasoncode"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

// ports manages the TCP ports that load balancers probe (probe_listen). They belong to the process
// that holds the addresses, so that they close if it dies, and only then.
type ports struct {
	log    *slog.Logger
	event  func(code reasoncode.Code, instance, text string)
	loop   *speaker.Loop
	lookup func(id vrrp.InstanceID) *instance

	stale   bool
	retryAt vrrp.Instant // when to retry a port that could not be opened; 0: there is none
	list    []probePort
}

// probePort is one probe_listen port.
type probePort struct {
	at          netip.AddrPort
	of          []vrrp.InstanceID
	configError string // a configuration error that keeps it closed
	open        *probeport.Port
	reason      string // why it is closed, or what is wrong with it while open
	failed      bool   // the reason is a fault, not just that this node is backup
}

// portRetry is how often a port that is in use is tried again.
const portRetry = time.Second

// configure applies the ports of a configuration. Unchanged ports stay open.
func (x *ports) configure(list []settings.ProbePort, ids []vrrp.InstanceID) {
	old := x.list
	x.list, x.stale = nil, true
	for _, p := range list {
		now := probePort{at: p.Listen, configError: p.Fault}
		for _, place := range p.Of {
			now.of = append(now.of, ids[place])
		}
		for n := range old {
			if old[n].at == now.at {
				now.open, now.reason, now.failed = old[n].open, old[n].reason, old[n].failed
				old[n].open = nil
			}
		}
		x.list = append(x.list, now)
	}
	for n := range old {
		old[n].close()
	}
}

func (p *probePort) close() {
	if p.open != nil {
		p.open.Close()
		p.open = nil
	}
}

// guards returns the index of each port's deadline in the gate. They follow those of the instances.
func (x *ports) guards(instances int) map[uint16]int {
	out := make(map[uint16]int, len(x.list))
	for n := range x.list {
		out[x.list[n].at.Port()] = instances + 1 + n
	}
	return out
}

// notHeld names an instance of the port that is not master here, or returns "".
func (x *ports) notHeld(p *probePort) string {
	for _, id := range p.of {
		i := x.lookup(id)
		if i == nil {
			return "its vrrp_instance is gone"
		}
		if !i.holding {
			return i.cfg.Name + " is not held here"
		}
	}
	return ""
}

// released closes the ports of released instances, before their addresses are removed.
func (x *ports) released() {
	for n := range x.list {
		if p := &x.list[n]; p.open != nil {
			if reason := x.notHeld(p); reason != "" {
				p.close()
				p.reason, p.failed = reason, false
			}
		}
	}
}

// update opens and closes the ports. A port is not opened without a gate. An open port that loses
// its gate keeps serving, unless the gate was turned off on purpose.
func (x *ports) update(ungated string, off bool) {
	x.stale, x.retryAt = false, 0
	for n := range x.list {
		p := &x.list[n]
		reason, failed := x.notHeld(p), false
		switch {
		case p.configError != "":
			reason, failed = p.configError, true
			p.close()
		case reason != "":
			p.close()
			if err := probeport.Free(p.at); err != nil { // find a conflict before this node has to take over
				reason, failed = err.Error(), true
				x.retryAt = speaker.Now().Add(portRetry)
			}
		case ungated != "":
			reason, failed = "the load balancer could not detect a stalled daemon, because "+ungated, true
			if off {
				p.close()
			}
		case p.open == nil:
			var err error
			if p.open, err = probeport.Open(x.loop, p.at); err != nil {
				reason, failed = err.Error(), true
				x.retryAt = speaker.Now().Add(portRetry)
			}
		}
		x.setStatus(p, reason, failed)
	}
}

// updatePorts opens and closes the ports. The gate must be up to date.
func (p *process) updatePorts(vrrp.Instant) {
	p.ports.update(p.gates.missing(&p.cfg), p.cfg.Ungated)
	p.gates.deadlines().Settle()
}

// setStatus records why a port is closed, and reports a new fault.
func (x *ports) setStatus(p *probePort, reason string, failed bool) {
	same := p.reason == reason
	p.reason, p.failed = reason, failed
	if failed && !same {
		x.log.Warn(p.fault())
		x.event(reasoncode.ProbePortFailed, "", p.fault())
	}
}

// fault describes a problem with the port for status, or returns "".
func (p *probePort) fault() string {
	switch {
	case !p.failed:
		return ""
	case p.open != nil:
		return fmt.Sprintf("probe_listen %s is open, but %s", p.at, p.reason)
	}
	return fmt.Sprintf("probe_listen %s stays closed: %s", p.at, p.reason)
}

// statuses returns the state of all ports for the snapshot.
func (x *ports) statuses() (out []ipc.ProbePort) {
	for n := range x.list {
		p := &x.list[n]
		out = append(out, ipc.ProbePort{Listen: p.at.String(), Open: p.open != nil, Why: p.reason, Fault: p.fault()})
	}
	return out
}

// closeAll closes all ports.
func (x *ports) closeAll() {
	for n := range x.list {
		x.list[n].close()
	}
	x.list = nil
}

// gateDeadlines is the gate as the keeper sees it, with only the instances' deadlines. A port's
// deadline is the earliest one of its instances.
type gateDeadlines struct {
	*netif.Gate
	instances int
	ports     *ports
}

// Guards returns the number of the instances' deadlines.
func (s *gateDeadlines) Guards() int { return s.instances }

// Settle updates the deadlines of the ports. A closed port needs none, since it refuses connections
// anyway.
func (s *gateDeadlines) Settle() {
	for n := range s.ports.list {
		until := uint64(netif.NeverShut)
		if p := &s.ports.list[n]; p.open != nil {
			for _, id := range p.of {
				if guard := int(id) + 1; guard <= s.instances {
					until = min(until, s.Until(guard))
				}
			}
		}
		if guard := s.instances + 1 + n; guard <= s.Gate.Guards() {
			s.Set(guard, until)
		}
	}
	s.Gate.Settle()
}

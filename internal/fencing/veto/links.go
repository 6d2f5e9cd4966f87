package veto

import (
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
)

// Links is the state of an instance's interfaces. The zero value is one working interface.
type Links struct {
	// Lost is set while the link of the adverts is down and clients need it. The instance is not in FAULT
	// then only with dont_track_primary.
	Lost bool
	// Unprobed is set if the LAN of the adverts cannot or must not be probed.
	Unprobed bool
	// Elsewhere is set if the instance has addresses on another LAN, whose link is up.
	Elsewhere bool
}

// SetLinks records the state of the instance's interfaces. It changes no deadline.
func (m *Machine) SetLinks(links Links) { m.links = links }

// holderHasNoLink reports whether the holder has lost its link. This node is then no worse without its own, as
// when a cable between the two has failed.
func (m *Machine) holderHasNoLink(now vrrp.Instant) bool {
	return m.find(func(p *member) bool { return p.answer.LinkLost && m.answeredLately(now, p) }) != nil
}

// linkIsBack reports whether the instance has shut because of a lost link, which is up again. That has to do
// where no probe can show that the LAN works.
func (m *Machine) linkIsBack() bool { return m.holder.linkLost && !m.links.Lost && m.links.Unprobed }

// isLastResort reports whether a shut instance has to hold again although its LAN test fails. That test says
// nothing about addresses on another LAN, and no other node has taken them within VRRP's timeout.
func (m *Machine) isLastResort(now vrrp.Instant) bool {
	timeout := time.Duration(m.cfg.DownAdverts+1) * max(m.interval, m.backup.anyInterval)
	return m.links.Elsewhere && now.Sub(max(m.backup.anyAt, m.holder.shutAt)) >= timeout
}

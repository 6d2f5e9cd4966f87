package lan

import (
	"context"
	"errors"
	"maps"
	"net/netip"
)

// LAN is ARP, or neighbour discovery, on one interface.
type LAN struct {
	Dev string
	Six bool
}

// Support says which probes a LAN carries.
type Support uint8

// The results of testing a LAN.
const (
	Untested    Support = iota
	Works               // a probe like those for floating addresses got a reply
	ZeroDropped         // ARP from 0.0.0.0 gets no reply, ordinary ARP does
	AllDropped          // no probe gets a reply, although the LAN carries the mesh
)

// Unusable reports whether floating addresses cannot be probed.
func (s Support) Unusable() bool { return s == ZeroDropped || s == AllDropped }

// Support returns what is known about a LAN. Silence means something only where it is Works.
func (c *Client) Support(l LAN) Support {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.support[l]
}

// Supports returns the Support of all LANs that have been tested.
func (c *Client) Supports() map[LAN]Support {
	c.mu.Lock()
	defer c.mu.Unlock()
	return maps.Clone(c.support)
}

// SetSupport records the Support of a LAN.
func (c *Client) SetSupport(l LAN, s Support) {
	c.mu.Lock()
	previous := c.support[l]
	c.support[l] = s
	c.mu.Unlock()
	if s != previous && c.changed != nil {
		c.changed(l, s)
	}
}

var errNoControl = errors.New("no member is known to be alive on the LAN")

// Control is a member that is known to be alive.
type Control struct {
	Addr netip.Addr // its own address on the LAN
	// MeshOnLAN is set if it has just replied to gossip over this LAN, which so works both ways.
	MeshOnLAN bool
}

const (
	// controlMisses control probes get no reply before a LAN counts as dropping them. It takes twice
	// as many where they used to work, since loss is then more likely.
	controlMisses = 3
	ordinaryTries = 2
)

// Test probes live members as if their addresses were floating ones, and reports whether one
// replied. If none does although the LAN works both ways, the LAN's Support becomes unusable. Total
// silence changes nothing: the port may be dead. alive returns the members to choose from.
func (c *Client) Test(ctx context.Context, l LAN, alive func() []Control) (replied bool, err error) {
	known, tries := c.Support(l), controlMisses
	if known == Works {
		tries *= 2
	} else if known.Unusable() {
		tries = 1
	}
	var last Control
	// probe reports a reply. It fails if no member is alive any more.
	probe := func(turn int, fromZero bool) (bool, error) {
		list := alive()
		if len(list) == 0 {
			return false, errNoControl
		}
		last = list[turn%len(list)]
		r, err := c.Probe(ctx, Request{Dev: l.Dev, Addr: last.Addr, FromZero: fromZero})
		return r.Replied(), err
	}
	for turn := range tries {
		if replied, err := probe(turn, true); replied || err != nil {
			return replied, err
		}
	}
	if known.Unusable() {
		return false, nil
	}
	for turn := range ordinaryTries {
		switch replied, err := probe(turn, false); {
		case err != nil:
			return false, err
		case replied && l.Six:
			return true, nil // IPv6 has only one kind of probe
		case replied:
			// The LAN may just have come back, so the control has to fail once more.
			r, err := c.Probe(ctx, Request{Dev: l.Dev, Addr: last.Addr, FromZero: true})
			if err == nil && !r.Replied() {
				c.SetSupport(l, ZeroDropped)
			}
			return r.Replied(), err
		}
	}
	if known == Untested && last.MeshOnLAN {
		c.SetSupport(l, AllDropped)
	}
	return false, nil
}

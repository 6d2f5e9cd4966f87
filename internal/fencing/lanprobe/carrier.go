package lanprobe

import "github.com/keepmesh/keepmesh/internal/fencing/veto"

// With dont_track_primary, an instance runs on while the link of its adverts is down. If its addresses are on
// that link, this is a dead port. If the adverts have a link of their own, clients still reach the addresses.

// Links returns the state of the instance's interfaces.
func (m *Machine) Links(in *Instance) veto.Links {
	links := veto.Links{Lost: m.hasLostLink(in), Unprobed: in.Mode == veto.ProbeOff || !m.canProbe(in)}
	for _, own := range in.Own {
		links.Elsewhere = links.Elsewhere || (m.link(own.Dev).Up && m.lanName(own.Dev) != m.lanName(in.Dev))
	}
	return links
}

// hasLostLink reports whether the link of the adverts is down, and does not merely carry adverts.
func (m *Machine) hasLostLink(in *Instance) bool {
	if link, known := m.host.Link(in.Dev); !known || link.Up {
		return false
	}
	for _, own := range in.Own {
		// Clients reach an address on lo or on a dummy interface through some other link.
		if link := m.link(own.Dev); !link.Up || link.NoARP {
			return true
		}
	}
	return len(in.Own) == 0
}

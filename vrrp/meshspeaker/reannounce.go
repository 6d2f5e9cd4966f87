package meshspeaker

import (
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/dispute"
	"github.com/keepmesh/keepmesh/vrrp/senders"
)

// A holder announces its addresses again when another node may have announced them in the meantime.
// keepalived does not send these announcements, so they are kept few: one at once, and one a second
// later in case the first is lost or comes too early.

const reannounceGap = time.Second

// reannouncement is the state of those announcements.
type reannouncement struct {
	next    vrrp.Instant // when one is due; 0: none is
	isFirst bool         // that one is the first of the two
}

// reannounce starts the announcements, unless they are running.
func (s *Speaker) reannounce(now vrrp.Instant, in *instance) {
	if in.reannounce.next == 0 || in.reannounce.isFirst {
		s.announceAgain(now, in)
	}
}

// announceAgain starts them anew, because another node has certainly announced the addresses.
func (s *Speaker) announceAgain(now vrrp.Instant, in *instance) {
	if in.State != vrrp.Active {
		return
	}
	s.host.Announce([]vrrp.Announce{{Instance: in.ID, Repeat: 1}})
	in.reannounce = reannouncement{next: now.Add(reannounceGap)}
	s.schedule(in)
}

func (s *Speaker) reannounceDue(now vrrp.Instant, in *instance) {
	due := in.reannounce
	if due.next == 0 || due.next > now {
		return
	}
	in.reannounce = reannouncement{}
	if due.isFirst {
		s.announceAgain(now, in)
	} else if in.State == vrrp.Active {
		s.host.Announce([]vrrp.Announce{{Instance: in.ID, Repeat: 1}})
	}
}

// justSucceeded reports whether this node has just taken the instance over from p while it heard p on the LAN.
// The announcements of the takeover are then the latest ones.
func (s *Speaker) justSucceeded(now vrrp.Instant, in *instance, p *peer) bool {
	v, _ := s.Instance(in.ID)
	return now.Sub(v.Since) < reannounceGap && slices.ContainsFunc(in.Senders, func(h senders.Advert) bool {
		return h.Wire == vrrp.LAN && slices.Contains(p.Sources, h.Source) && v.Since.Sub(h.At) < 2*in.Config.AdvertInterval
	})
}

// endIsolation is called for each datagram of a peer. If a ping went unanswered before it, the
// other nodes may have held and announced this node's addresses.
func (s *Speaker) endIsolation(now vrrp.Instant, pl *peerLink) {
	isolated := pl.unanswered > 1 || pl.unanswered == 1 && now.Sub(pl.pingedAt) > reannounceGap/2
	pl.unanswered = 0
	if !isolated {
		return
	}
	for _, in := range s.instances {
		switch {
		case in == nil || in.State != vrrp.Active || in.reannounce.next != 0:
		case in.leased:
			s.announceAgain(now, in)
		default: // it may be about to learn that it was replaced
			in.reannounce = reannouncement{next: now.Add(dispute.Restraint), isFirst: true}
			s.schedule(in)
		}
	}
}

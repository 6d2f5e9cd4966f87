package fencing

import (
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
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
func (an *Announcer) reannounce(now vrrp.Instant, in *instance) {
	if in.reannounce.next == 0 || in.reannounce.isFirst {
		an.announceAgain(now, in)
	}
}

// announceAgain starts them anew, because another node has certainly announced the addresses.
func (an *Announcer) announceAgain(now vrrp.Instant, in *instance) {
	if in.State != vrrp.Active {
		return
	}
	an.host.Announce([]vrrp.Announce{{Instance: in.ID, Repeat: 1}})
	in.reannounce = reannouncement{next: now.Add(reannounceGap)}
	an.timers.schedule(in)
}

func (an *Announcer) reannounceDue(now vrrp.Instant, in *instance) {
	due := in.reannounce
	if due.next == 0 || due.next > now {
		return
	}
	in.reannounce = reannouncement{}
	if due.isFirst {
		an.announceAgain(now, in)
	} else if in.State == vrrp.Active {
		an.host.Announce([]vrrp.Announce{{Instance: in.ID, Repeat: 1}})
	}
}

// justSucceeded reports whether this node has just taken the instance over from p while it heard p on the LAN.
// The announcements of the takeover are then the latest ones.
func (an *Announcer) justSucceeded(now vrrp.Instant, in *instance, p *peer) bool {
	v, _ := an.router.Instance(in.ID)
	return now.Sub(v.Since) < reannounceGap && slices.ContainsFunc(in.Senders, func(h senders.Advert) bool {
		return h.Wire == vrrp.LAN && slices.Contains(p.Sources, h.Source) && v.Since.Sub(h.At) < 2*in.Config.AdvertInterval
	})
}

// endIsolation is called when a member is heard again after an unanswered ping. The other nodes may have
// held and announced this node's addresses.
func (an *Announcer) endIsolation(now vrrp.Instant) {
	for _, in := range an.instances.all {
		if in == nil || in.State != vrrp.Active || in.reannounce.next != 0 {
			continue
		}
		if wait := in.policy.restraint(); wait > 0 {
			in.reannounce = reannouncement{next: now.Add(wait), isFirst: true}
			an.timers.schedule(in)
		} else {
			an.announceAgain(now, in)
		}
	}
}

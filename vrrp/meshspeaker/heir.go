package meshspeaker

import (
	"slices"

	"github.com/keepmesh/keepmesh/reasoncode"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/heir"
	"github.com/keepmesh/keepmesh/vrrp/lanprobe"
	"github.com/keepmesh/keepmesh/vrrp/lease"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
	"github.com/keepmesh/keepmesh/vrrp/timing"
	"github.com/keepmesh/keepmesh/vrrp/veto"
)

// This file gathers the evidence for package heir, and carries out its decisions.

// heirs are the groups that wait to claim the lease of a silent holder.
type heirs struct {
	waiting []*leaseGroup
	probed  vrrp.Instant // when their LANs were last probed
}

// renewedBy records a peer's request. If the peer was suspected, its heirs stop waiting.
func (l *leases) renewedBy(now vrrp.Instant, p *peer, r *lease.Request) {
	if wasSuspected := p.holder.Requested(now, r); wasSuspected {
		l.heirs.waiting = slices.DeleteFunc(l.heirs.waiting, func(g *leaseGroup) bool { return g.predecessor == p })
	}
}

// hurryHeirs lets the heirs of a peer claim again after a request that has not dismissed them. If a deaf
// holder has given up, its lease ends sooner than the voters have told them.
func (l *leases) hurryHeirs(now vrrp.Instant, p *peer) {
	for _, g := range l.heirs.waiting {
		if g.predecessor == p {
			g.claimAt = min(g.claimAt, now)
		}
	}
}

// heirDeadline returns when runHeirs has to be called next, or 0.
func (l *leases) heirDeadline() (next vrrp.Instant) {
	for _, p := range l.speaker.peers() {
		next = vrrp.Earliest(next, p.holder.SuspectAt(l.long))
	}
	for _, g := range l.heirs.waiting {
		next = vrrp.Earliest(next, g.claimAt)
	}
	return next
}

// runHeirs detects holders that have fallen silent, and claims their leases when the time has come.
func (l *leases) runHeirs(now vrrp.Instant) {
	pl := l.speaker.peerLink
	if pl == nil {
		return
	}
	for _, p := range pl.peers {
		if at := p.holder.SuspectAt(l.long); at != 0 && at <= now {
			l.suspect(now, p)
		}
	}
	if len(l.heirs.waiting) == 0 {
		return
	}
	l.holder.Seek(now.Add(2 * l.holder.Retry()))
	l.needsFlush = true
	l.probeLANs(now)
	waiting := l.heirs.waiting
	l.heirs.waiting = nil
	for _, g := range waiting {
		if g.claimAt > now || l.tryClaim(now, g) {
			l.heirs.waiting = append(l.heirs.waiting, g)
		}
	}
}

// suspect makes this node an heir of every group that a silent peer holds.
func (l *leases) suspect(now vrrp.Instant, p *peer) {
	p.holder.Suspected = true
	l.watchVacancies(now)
	for _, g := range l.groups {
		if g != nil {
			l.becomeHeir(now, g, p)
		}
	}
}

// becomeHeir makes a group wait for the lease of a silent peer, if that peer has it.
func (l *leases) becomeHeir(now vrrp.Instant, g *leaseGroup, p *peer) {
	if len(g.addresses) == 0 || !g.canInherit() || !l.heldLastBy(p, g) {
		return
	}
	g.predecessor = p
	g.claimAt = now.Add(l.holder.Retry())
	if !slices.Contains(l.heirs.waiting, g) {
		l.heirs.waiting = append(l.heirs.waiting, g)
	}
}

// heldLastBy reports whether p was the last holder of a group. The adverts tell if this node has no
// vote, or if p got its majority without it.
func (l *leases) heldLastBy(p *peer, g *leaseGroup) bool {
	owner, granted := l.voter.Last(g.addresses[0])
	return granted && owner == p.Node || heir.AdvertisedLast(g.instances[0].Senders, p.Node, p.Sources)
}

// CannotInherit reports whether a backup would wait for its VRRP timer even if its holder has a short
// lease, for example because it does not receive that holder's renewals yet.
func (s *Speaker) CannotInherit(id vrrp.InstanceID) bool {
	in, l := s.lookup(id), s.leases
	g := in.leaseGroup
	if g == nil || len(g.addresses) == 0 || in.State != vrrp.Backup {
		return false
	}
	first := g.instances[0]
	if s.prober.CannotConfirmLAN(s.loop.Now(), first.probes) && !s.votersAreOn(s.links[first.dev()]) {
		return true
	}
	isMonitoredHolder := func(p *peer) bool { return p.holder.IsMonitored(l.long) && l.heldLastBy(p, g) }
	return !g.canInherit() || l.holder.Set() == 0 || !slices.ContainsFunc(s.peers(), isMonitoredHolder)
}

// canInherit reports whether the group may take over before VRRP's timer expires.
func (g *leaseGroup) canInherit() bool { return g.speed != timing.SpeedVRRP && g.isPlainBackup() }

// isPlainBackup reports whether all instances are backups, and none sees a foreign router.
func (g *leaseGroup) isPlainBackup() bool {
	return !slices.ContainsFunc(g.instances, func(in *instance) bool {
		return in.State != vrrp.Backup || len(in.foreign) > 0
	})
}

// tryClaim claims a group's lease if package heir says so, and reports whether it keeps waiting.
func (l *leases) tryClaim(now vrrp.Instant, g *leaseGroup) bool {
	s, in := l.speaker, g.instances[0]
	holder := g.predecessor
	action := heir.Decide(now, &holder.holder, &heir.Situation{
		Eligible:      g.canInherit(),
		Long:          l.long,
		Replaced:      holder.holder.Replaced(in.Senders, holder.Node, holder.Sources),
		Claiming:      l.holder.Has(g.id),
		HearsMajority: l.holder.Hears(now, holder.holder.Grace(l.holder.Retry())),
		LANWorks:      s.lanWorks(now, g),
		Outranked:     in.Senders.OutsiderOutranks(in.Priority, s.isMemberSource),
	})
	g.claimAt = now.Add(l.holder.Retry())
	if action == heir.Claim {
		s.claimFrom(now, g, holder)
	}
	if action == heir.GiveUp {
		l.watchVacancies(now)
	}
	return action != heir.GiveUp
}

// contest joins the voters' queue if a lower priority waits there for a holder that this node no
// longer hears either. That backup's VRRP timer has expired first because it lost the holder first.
func (l *leases) contest(now vrrp.Instant, claims []lease.Claim, refused []lease.Refusal) {
	s := l.speaker
	for _, r := range refused {
		owner, _ := l.voter.Last(r.Address) // r.Owner is this node while it has a head start
		holder := s.peerLink.peer(owner)
		if holder == nil || !holder.holder.IsSilent(now) || s.node.Suspect() {
			continue
		}
		rival := claims[slices.IndexFunc(claims, func(c lease.Claim) bool { return c.Address == r.Address })]
		at := slices.IndexFunc(l.groups, func(g *leaseGroup) bool { return g != nil && slices.Contains(g.addresses, r.Address) })
		if at < 0 || rival.Held {
			continue
		}
		g := l.groups[at]
		in := g.instances[0]
		idle := g.isPlainBackup() && !l.holder.Has(g.id) && !slices.Contains(l.heirs.waiting, g)
		if idle && in.Priority > rival.Rank && in.probes.AdvertsArrivedUntil(holder.holder.LastRequest) {
			s.claimFrom(now, g, holder)
		}
	}
}

// claimFrom claims the lease of a silent holder.
func (s *Speaker) claimFrom(now vrrp.Instant, g *leaseGroup, holder *peer) {
	takeover := &veto.Takeover{Code: reasoncode.HolderLeaseExpired, Reason: holder.Name + " stopped responding, and its lease has expired"}
	if last, _ := g.instances[0].Senders.Latest(); last.At < g.heldUntil { // that node had only claimed it
		takeover = freeLeaseTakeover()
	}
	s.permit(now, g.instances[0], false, takeover)
}

// probeLANs probes a neighbour on each LAN of a waiting group until one replies. A node that
// hears no majority could not claim anyway, and saves its ARP budget.
func (l *leases) probeLANs(now vrrp.Instant) {
	if now.Sub(l.heirs.probed) < l.holder.Retry() || !l.holder.Hears(now, 0) {
		return
	}
	l.heirs.probed = now
	s := l.speaker
	var done []*lanprobe.Instance
	for _, g := range l.heirs.waiting {
		probes := g.instances[0].probes
		sameLAN := func(other *lanprobe.Instance) bool { return s.prober.ShareLAN(probes, other) }
		if slices.ContainsFunc(done, sameLAN) || !g.predecessor.holder.IsSilent(now) || s.lanWorks(now, g) {
			continue
		}
		done = append(done, probes)
		s.prober.ProbeForHeir(now, probes, s.silence(g))
	}
}

// silence describes the holder that a group waits for.
func (s *Speaker) silence(g *leaseGroup) lanprobe.Silence {
	since, port := g.predecessor.holder.LastRequest, s.Port(g.instances[0].dev())
	carriedRenewals := func(p *udpPath) bool { return p.dev == port && since.Sub(p.heardAt) < lease.RetryInterval }
	return lanprobe.Silence{Retry: s.leases.holder.Retry(), Holder: &g.predecessor.onLAN, Since: since, OnLAN: slices.ContainsFunc(s.peerLink.lans, carriedRenewals)}
}

// lanWorks reports whether the LAN of an heir has carried frames since the holder fell silent.
func (s *Speaker) lanWorks(now vrrp.Instant, g *leaseGroup) bool {
	in := g.instances[0]
	return s.votersAreOn(s.links[in.dev()]) || s.prober.LANWorks(now, in.probes, s.silence(g))
}

// votersAreOn reports whether link is the only path of the peer link. The replies of the voters then
// prove that the LAN works both ways.
func (s *Speaker) votersAreOn(link speaker.Link) bool {
	pl := s.peerLink
	if pl == nil || len(pl.lans) > 0 || len(pl.Binds) != 1 || !inside(pl.Binds[0].Addr(), link) {
		return false
	}
	return !slices.ContainsFunc(pl.all, func(p *peer) bool { return len(p.Addrs) != 1 || !inside(p.Addrs[0].Addr(), link) })
}

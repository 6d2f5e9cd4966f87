package meshspeaker

import (
	"slices"

	"github.com/keepmesh/keepmesh/reasoncode"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/heir"
	"github.com/keepmesh/keepmesh/vrrp/lanprobe"
	"github.com/keepmesh/keepmesh/vrrp/lease"
	"github.com/keepmesh/keepmesh/vrrp/vacancy"
	"github.com/keepmesh/keepmesh/vrrp/veto"
)

// This file gathers the evidence about free leases for package vacancy, and carries out its decisions.

// idleRetries is how many retries apart the checks are while no majority is heard.
const idleRetries = 3

func freeLeaseTakeover() *veto.Takeover {
	return &veto.Takeover{Code: reasoncode.HolderReleased, Reason: "no node holds the lease"}
}

// watchVacancies schedules a check. Call it whenever a lease may have become free.
func (l *leases) watchVacancies(now vrrp.Instant) {
	if l != nil {
		l.vacancyCheckAt = vrrp.Earliest(l.vacancyCheckAt, now.Add(l.holder.Retry()))
	}
}

// noteReleases takes the releases in a peer's request, which it repeats until they are confirmed.
func (l *leases) noteReleases(now vrrp.Instant, p *peer, released []lease.Address) {
	if len(released) == 0 {
		return
	}
	for _, g := range l.groups {
		if g != nil && len(g.addresses) > 0 && slices.Contains(released, g.addresses[0]) {
			l.noteFreed(now, g, p)
		}
	}
}

// noteFreed records that a peer has given up a group, or its claim of it.
func (l *leases) noteFreed(now vrrp.Instant, g *leaseGroup, p *peer) {
	if heir.AdvertisedLast(g.instances[0].Senders, p.Node, p.Sources) {
		g.instances[0].freedAt = now
	}
	l.watchVacancies(now)
}

// lacksHolder reports whether a group with a short lease has had a holder, and the adverts show none now.
func (l *leases) lacksHolder(now vrrp.Instant, g *leaseGroup) bool {
	if g.short == 0 || len(g.addresses) == 0 || !g.canInherit() {
		return false
	}
	history := g.instances[0].history()
	history.HeldUntil = g.heldUntil
	return history.LacksHolder(now, g.resigned)
}

// checkVacancies claims the leases that have been free for long enough.
func (l *leases) checkVacancies(now vrrp.Instant) {
	if l.vacancyCheckAt == 0 || l.vacancyCheckAt > now {
		return
	}
	l.vacancyCheckAt = 0
	hears, retry := l.holder.Hears(now, 0), l.holder.Retry()
	for _, g := range l.groups {
		if g == nil {
			continue
		}
		if l.speaker.peerLink == nil || !l.lacksHolder(now, g) {
			g.vacancy.Reset()
			continue
		}
		next := now.Add(idleRetries * retry)
		switch owner, _, promised := l.voter.Owner(now, g.addresses[0]); {
		case promised && owner != l.self, g.returning():
			g.vacancy.Reset()
		case !hears:
			g.vacancy.Reset()
			l.speaker.inferRelease(now, g)
			l.holder.Seek(now.Add(retry))
		default:
			l.holder.Seek(now.Add(2 * retry))
			next = l.claimVacancy(now, g)
		}
		l.vacancyCheckAt = vrrp.Earliest(l.vacancyCheckAt, next)
	}
}

// claimVacancy claims a free lease if this node's turn has come, and returns when to check again.
func (l *leases) claimVacancy(now vrrp.Instant, g *leaseGroup) vrrp.Instant {
	s, in := l.speaker, g.instances[0]
	retry := l.holder.Retry()
	s.inferRelease(now, g)
	last, _ := in.Senders.Latest()
	turn, needsProof := g.vacancy.Free(now, last.At, retry, in.Priority)
	canServe := needsProof && s.canServe(now, g)
	if now < turn {
		return min(turn, now.Add(retry))
	}
	hesitates := func(in *instance) bool { return s.hesitates(now, in) }
	if canServe && !l.holder.Has(g.id) && !slices.ContainsFunc(g.instances, hesitates) {
		g.vacancy.Reset()
		s.permit(now, in, false, freeLeaseTakeover())
	}
	return now.Add(retry)
}

// inferRelease starts the election after a resignation whose Released message was lost.
func (s *Speaker) inferRelease(now vrrp.Instant, g *leaseGroup) {
	for _, in := range g.instances {
		r := in.resignation
		at := slices.IndexFunc(s.peers(), func(p *peer) bool { return slices.Contains(p.Sources, r.Source) })
		if at >= 0 && r.At.Sub(in.releaseHeardAt) > lease.RetryInterval {
			s.handleReleased(now, in, s.peers()[at], 0)
		}
	}
}

// canServe reports whether this node's LAN works and no host has the addresses without a lease. It
// sends the probes that are still needed to know.
func (s *Speaker) canServe(now vrrp.Instant, g *leaseGroup) bool {
	for _, in := range g.instances {
		if s.mayBeHeldElsewhere(now, in) && !in.probes.AllowsTakeover(now) {
			if !in.probes.IsTaken() || in.probes.IsDupCheckDue(now) {
				s.checkDuplicates(now, in)
			}
			return false
		}
	}
	in := g.instances[0]
	silence := lanprobe.Silence{Holder: &lanprobe.Member{}, Since: g.vacancy.Since(), Retry: s.leases.holder.Retry()}
	port := s.Port(in.dev())
	carriesAnswers := func(p *udpPath) bool { return p.dev == port && p.heardAt >= silence.Since }
	lan := vacancy.LAN{
		HasVoters:     s.votersAreOn(s.links[in.dev()]),
		Replied:       s.prober.LANWorks(now, in.probes, silence),
		OutOfProbes:   s.prober.CannotConfirmLAN(now, in.probes),
		CarriesLeases: slices.ContainsFunc(s.peerLink.lans, carriesAnswers),
	}
	if lan.Works() {
		return true
	}
	s.prober.ProbeForHeir(now, in.probes, silence)
	return false
}

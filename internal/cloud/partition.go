package cloud

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/cloud/reassign"
	"github.com/keepmesh/keepmesh/internal/cloud/traffic"
	"github.com/keepmesh/keepmesh/internal/util/clock"
	"github.com/keepmesh/keepmesh/mesh"
)

// This file gathers the evidence that a holder needs in a partition, and tells the vrrp process where the
// provider has the addresses.

const (
	// A member is silent after minSilence without a reply. If gossip still lists it after maxSuspicion,
	// other nodes relay its state.
	minSilence, maxSuspicion = time.Second, 15 * time.Second
	// returnTime is how long the gossip of a member that was silent may be outdated.
	returnTime = 3 * time.Second
	// watchTime is how long the holder polls fast while a member is silent.
	watchTime = 30 * time.Second
	// pairTurn is how often the holder of a pair checks whether its peer is silent.
	pairTurn = 250 * time.Millisecond
	// A sample of the traffic ends after sampleTime without a client, and the next follows after samplePause.
	sampleTime, samplePause = 5 * time.Second, 250 * time.Millisecond
)

// silence tracks whether this node hears one member.
type silence struct {
	since     time.Duration // of the current or last silence; 0 if there was none
	until     time.Duration // when it was last found silent
	isOrderly bool          // the member has shut down during the current silence
}

// update takes the member's gossip, or nil if it is dead or has left. It returns since when its gossip
// cannot be trusted, or 0 if it can.
func (s *silence) update(now time.Duration, node *mesh.Node) time.Duration {
	lasted := unheardFor(node)
	if node == nil || minSilence <= lasted && lasted < maxSuspicion {
		s.since = cmp.Or(s.since, max(now-lasted, 1))
		s.until = now
	}
	if now-s.until >= returnTime {
		s.since = 0
	}
	return s.since
}

// unheardFor returns for how long a suspect member has not replied, and 0 for any other.
func unheardFor(node *mesh.Node) time.Duration {
	switch {
	case node == nil || node.Status != mesh.Suspect:
		return 0
	case node.Contact < 0: // it has only just joined
		return max(time.Since(node.Heard), minSilence)
	}
	return node.Contact
}

// isSilent reports whether the member was silent at the given update, and not just recently.
func (s *silence) isSilent(now time.Duration) bool { return s.since != 0 && s.until == now }

// hear updates the silences of a unit's members. It reports whether one may be taking the addresses
// unnoticed, or has returned after this node stopped watching. left names those that have shut down.
func (u *unit) hear(now time.Duration, nodes []mesh.Node, left []string) (needsPoll bool) {
	for name, m := range u.members {
		var node *mesh.Node
		if at := slices.IndexFunc(nodes, func(n mesh.Node) bool { return n.Name == name }); at >= 0 {
			node = &nodes[at]
		}
		m.SilentSince = m.silence.update(now, node)
		m.silence.isOrderly = m.SilentSince != 0 && (m.silence.isOrderly || slices.Contains(left, name))
		if m.SilentSince == 0 || m.silence.isOrderly {
			continue
		}
		isWatched := m.silence.until-m.SilentSince < watchTime
		if m.silence.isSilent(now) {
			needsPoll = needsPoll || isWatched
		} else {
			needsPoll = needsPoll || !isWatched
		}
	}
	return needsPoll && !u.isLeased()
}

// maxAbsent is how many absent members a unit remembers, so that replaced machines do not accumulate.
const maxAbsent = 8

// forgetAbsent drops the member that has been absent longest, if there are too many.
func (u *unit) forgetAbsent() {
	var oldest *member
	absent := 0
	for _, m := range u.members {
		if m.Heard {
			continue
		}
		absent++
		if oldest == nil || m.SilentSince < oldest.SilentSince {
			oldest = m
		}
	}
	if absent > maxAbsent {
		delete(u.members, oldest.Name)
	}
}

func (u *unit) isLeased() bool { return u.needsLease.Load() }

// needsTraffic reports whether client traffic would be evidence now. Traffic from a time in which the
// members reply says nothing about a partition.
// A holder therefore samples only without a quorum, while its only peer is silent, or when the provider fails.
func (u *unit) needsTraffic(now time.Duration, isPeerOverdue bool) bool {
	if u.confirmsByTraffic() {
		return true
	}
	if u.isLeased() {
		return false
	}
	if isPeerOverdue {
		return u.machine.HasAddress()
	}
	if !u.machine.NeedsTraffic() {
		return false
	}
	hearsAny := false
	for _, m := range u.members {
		if m.silence.isSilent(now) && m.Heard {
			return true
		}
		hearsAny = hearsAny || m.Heard
	}
	return !hearsAny
}

// confirmsByTraffic reports whether client traffic has to stand in for the provider's confirmation. With
// an Elastic IP it looks like any other traffic to this node.
func (u *unit) confirmsByTraffic() bool { return u.machine.IsBlind() && !u.clients().Translated }

// clients describes a unit's client traffic.
func (u *unit) clients() traffic.Clients {
	// Adverts from a silent member show that packets pass in one direction only.
	c := traffic.Clients{Addresses: u.hostAddresses(), TwoWay: time.Since(u.challengedAt) < sampleTime}
	for _, p := range u.parts {
		c.Routes = append(c.Routes, p.Prefixes...)
		c.Links = append(c.Links, traffic.Link{Interface: p.Interface, Dev: p.Dev})
		c.Translated = c.Translated || p.IsTranslated
	}
	if u.machine.IsBlind() { // a starting member probes the addresses, and may bypass the provider
		for _, m := range u.members {
			c.Except = append(c.Except, m.source)
		}
	}
	return c
}

// watchTraffic starts or ends a sample of a unit's traffic. The caller holds the mutex.
func (s *Service) watchTraffic(u *unit, now time.Duration, isPeerOverdue bool) {
	switch needed := u.needsTraffic(now, isPeerOverdue); {
	case needed && u.endSample == nil:
		ctx, cancel := context.WithTimeout(s.life, sampleTime)
		u.endSample = cancel
		clients := u.clients()
		s.busy.Go(func() { s.sample(ctx, u, clients) })
	case !needed && u.endSample != nil:
		u.endSample()
	}
}

func (s *Service) sample(ctx context.Context, u *unit, clients traffic.Clients) {
	arrives, err := s.set.Arrives(ctx, clients)
	s.mu.Lock()
	if isOneWay := !clients.TwoWay && u.clients().TwoWay; arrives && !isOneWay {
		u.machine.Served(s.now())
	}
	if arrives && u.confirmsByTraffic() {
		u.machine.Confirm(reassign.Confirmation{At: here, When: s.now()})
	}
	isNewError := err != nil && !u.sampleFailed
	u.sampleFailed = err != nil
	s.mu.Unlock()
	if isNewError {
		s.log.Warn("cannot observe client traffic, so an address that an unreachable node takes will stay there", "instance", u.name, "err", err)
	}
	if arrives || ctx.Err() == nil {
		clock.Wait(s.life, samplePause)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	u.endSample()
	u.endSample = nil
	s.wakeUp()
}

// sentAssignment is what the vrrp process knows about the provider, in the term that began at since.
type sentAssignment struct {
	reassign.Assignment
	since time.Time
}

// shareAssignment tells the vrrp process where the provider has the addresses, if that has changed. One
// message is under way at a time, so they stay in order. The caller holds the mutex.
func (s *Service) shareAssignment(u *unit, now time.Duration) {
	next := sentAssignment{u.machine.Assignment(now), u.since}
	isKnown := next.Assignment == u.assignment.Assignment && next.since.Equal(u.assignment.since)
	if isKnown || u.isSharing || u.isLeased() || s.set.Assign == nil {
		return
	}
	u.assignment = next
	if !u.holds {
		return
	}
	u.isSharing = true
	message := &ipc.Assignment{
		Instance: u.parts[0].Instance.Instance, Here: next.Assignment == reassign.Here, Elsewhere: next.Assignment == reassign.Elsewhere,
	}
	s.busy.Go(func() {
		err := s.set.Assign(s.life, message)
		s.mu.Lock()
		defer s.mu.Unlock()
		u.isSharing = false
		if err != nil {
			u.assignment.since = time.Time{} // the next turn tries again
			return
		}
		s.wakeUp()
	})
}

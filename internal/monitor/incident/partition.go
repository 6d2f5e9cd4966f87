package incident

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// Partitions keeps the repair of a network from looking like a new fault. A node that is cut off takes
// the others for down and the addresses for lost, and usually cannot deliver that. After its return it
// waits, and a node that saw the addresses served meanwhile withdraws those messages. Without such a node
// they are delivered, however late.
//
// All times are by this node's clock. The zero value is ready to use.
type Partitions struct {
	presentSince map[string]time.Time // of the members that gossip shows now
	missed       map[string]sighting  // the last poll that has missed each member
	outageAt     time.Time            // the last poll that could not vouch for the service
	aliveAt      time.Time            // the last call of SetMembers
	runningSince time.Time            // this node's start, or the end of its last long stall
	seemsCutOff  bool                 // by the last poll
	endedAt      map[ID]time.Time     // when the alarm of an undelivered message was first found gone
}

type sighting struct {
	at        time.Time
	hadQuorum bool
}

// reunionTime is how long the sides of a partition may need to merge their ledgers.
const reunionTime = 15 * time.Second

// maxUpdateGap is the longest time between two calls of SetMembers that does not count as a stall.
const maxUpdateGap = 15 * time.Second

// SetMembers records the members that gossip shows. Call it regularly, also if they have not changed.
func (p *Partitions) SetMembers(members []Member, now time.Time) {
	if now.Sub(p.aliveAt) > maxUpdateGap {
		p.runningSince = now
	}
	p.aliveAt = now
	present := make(map[string]time.Time, len(members))
	for _, m := range members {
		present[m.Name] = cmp.Or(p.presentSince[m.Name], now)
	}
	p.presentSince = present
}

// Observe records a poll.
func (p *Partitions) Observe(o *Observation, now time.Time) {
	if p.missed == nil {
		p.missed = map[string]sighting{}
	}
	maps.DeleteFunc(p.missed, func(_ string, x sighting) bool { return now.Sub(x.at) > maxIdlePoll })
	for name := range o.Silent {
		p.missed[name] = sighting{now, o.HasQuorum}
	}
	p.seemsCutOff = o.seemsCutOff()
	if o.MayBeUnserved {
		p.outageAt = now
	}
}

// IsAlone reports whether this node knows neither of another member nor of a holder that clients reach.
func (p *Partitions) IsAlone() bool { return p.seemsCutOff && len(p.presentSince) == 1 }

// WasApart reports whether gossip has not shown a member all the time since an instant.
func (p *Partitions) WasApart(member string, at time.Time) bool {
	since, isPresent := p.presentSince[member]
	return !isPresent || at.Before(since)
}

// claimsAbsence reports whether a message says what a node concludes if it is cut off itself.
func (m *Message) claimsAbsence() bool {
	reasons := []reasoncode.Code{reasoncode.NodeDown, reasoncode.NoHolder, reasoncode.TooFewVotes}
	return m.State == Firing && m.Severity != status.Advice && slices.Contains(reasons, reasoncode.Code(m.Reason))
}

// MayBeFromPartition reports whether an undelivered message may come from a node that was cut off.
func (l *Ledger) MayBeFromPartition() bool {
	return slices.ContainsFunc(l.Messages, func(m Message) bool { return m.Pending != 0 && m.claimsAbsence() })
}

// AwaitsReunion reports whether deliveries have to wait, because the alarm of such a message has only
// just ended. o is the latest poll.
func (p *Partitions) AwaitsReunion(l *Ledger, o *Observation, now time.Time) (waits bool) {
	current := map[string]bool{}
	for _, c := range o.Conditions {
		current[c.Reason] = true
	}
	ended := map[ID]time.Time{}
	for _, m := range l.Messages {
		if m.Pending != 0 && m.claimsAbsence() && !current[m.Reason] {
			ended[m.ID()] = cmp.Or(p.endedAt[m.ID()], now)
			waits = waits || now.Sub(ended[m.ID()]) < reunionTime
		}
	}
	p.endedAt = ended
	return waits
}

// Withdraw cancels, in another node's ledger that is about to be merged, the messages that a node could not
// deliver while this one served without it. ahead is how far that ledger's clock is ahead. An alarm that
// outlasts the repair is announced again.
func (p *Partitions) Withdraw(ours, theirs *Ledger, ahead time.Duration) {
	var firing []Message                                                 // as they were before
	withdrawn, delivered := map[string]Channels{}, map[string]Channels{} // by reason
	for i := range theirs.Messages {
		m := &theirs.Messages[i]
		if ours.find(m.ID()) != nil || !p.servedWithout(ours, m.Reporter, m.At.Add(-ahead)) {
			continue
		}
		if m.State == Firing && m.Severity != status.Advice {
			firing = append(firing, *m)
			withdrawn[m.Reason] |= m.Pending
			delivered[m.Reason] |= ^m.Pending
			m.record(m.Pending, nil)
		} else {
			m.record(withdrawn[m.Reason]&^delivered[m.Reason], nil)
		}
	}
	for key, e := range theirs.Entries {
		// A channel that has heard of an incident must also hear of its end.
		missed, heard := Channels(0), ours.Entries[key].Notified
		for _, m := range firing {
			if m.mayAnnounce(key, &e) {
				missed |= m.Pending
				heard |= e.Notified &^ m.Pending
			}
		}
		if missed != 0 {
			e.Notified = e.Notified&^missed | heard
			e.Version++
			theirs.Entries[key] = e
		}
	}
}

// servedWithout reports whether a member was cut off at an instant, and this node has seen no outage since.
// A node without a quorum that could not deliver its own messages may have been cut off too.
func (p *Partitions) servedWithout(ours *Ledger, member string, at time.Time) bool {
	last := p.missed[member]
	wasRunning := at.Sub(p.runningSince) >= Settle // an alarm begins that long before its message
	wasWatching := wasRunning && last.at.After(p.outageAt) && at.Sub(last.at) < maxOpenPoll
	return wasWatching && at.After(p.outageAt) && p.WasApart(member, at) && (last.hadQuorum || !ours.MayBeFromPartition())
}

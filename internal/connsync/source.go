package connsync

import (
	"net/netip"
	"time"

	"github.com/keepmesh/keepmesh/internal/connsync/conntable"
)

// source is another director that holds addresses. Its changes keep two tables equal only if they
// were equal before. So this node requests a full copy (a round) after each move, and then removes
// the entries that the copy did not include. mu guards it.
type source struct {
	claim      claim
	round      conntable.Round // the last one requested; 0 if another is needed
	isMirrored bool            // that round has ended
	outdatedAt time.Time
	heardAt    time.Time
}

// hasSource reports whether a matching source claims an address. The caller holds mu.
func (d *director) hasSource(a netip.Addr, matches func(*source) bool) bool {
	for _, s := range d.sources {
		if matches(s) && d.covers(&s.claim, a) {
			return true
		}
	}
	return false
}

// isMirrored reports whether the table has all entries of an address's holder. The caller holds mu.
func (d *director) isMirrored(a netip.Addr) bool {
	return !d.isOverLimit() && d.hasSource(a, func(s *source) bool { return s.isMirrored && time.Since(s.heardAt) < staleAfter })
}

// outdateSources makes every holder repeat its table. The caller holds mu.
func (d *director) outdateSources() {
	for name := range d.sources {
		d.outdate(name)
	}
}

func (d *director) outdate(name string) {
	s := d.sources[name]
	s.round, s.isMirrored = 0, false
	s.outdatedAt = time.Now()
	if p := d.peers[name]; p != nil {
		p.requestFlush()
	}
}

// updateSource records the claim of a request. It returns nil if the sender claims nothing.
// The caller holds mu.
func (d *director) updateSource(request *copyRequest) *source {
	s := d.sources[request.From]
	switch {
	case request.Claim.isEmpty():
		d.removeSource(request.From)
		return nil
	case s == nil || !s.claim.equal(&request.Claim):
		s = &source{claim: request.Claim}
		d.sources[request.From] = s
		d.outdateSources() // the sender may have withdrawn their entries while both claimed an address
	case s.round != 0 && s.round != request.Round: // it has restarted, or has skipped changes
		d.outdate(request.From)
	}
	s.heardAt = time.Now()
	return s
}

func (d *director) removeSource(name string) {
	if d.sources[name] != nil {
		delete(d.sources, name)
		d.outdateSources()
	}
}

// advanceRound begins or ends a round, and returns the entries for the kernel. The caller holds mu.
func (d *director) advanceRound(s *source, request *copyRequest) []conntable.Entry {
	switch {
	case s.round == 0:
		// The holder gets this node's last entries first, or the round would remove them.
		p := d.peers[request.From]
		hasSentAll := d.listed == d.releases && p != nil && p.isFlushed()
		if d.isReady() && (hasSentAll || time.Since(s.outdatedAt) > maxRoundDelay) {
			s.round = d.table.BeginRound()
		}
	case !s.isMirrored && request.completes(d.incarnation):
		s.isMirrored = true
		d.kernelChanged()
		return d.table.EndRound(d.now(), s.round, func(a netip.Addr) bool { return d.covers(&s.claim, a) })
	}
	return nil
}

// maxRoundDelay bounds how long a round waits for this node's last entries to reach the holder.
const maxRoundDelay = lastListingTime + callTimeout

// trust says which entries of a request count. The caller holds mu while it is used.
func (d *director) trust(request *copyRequest) conntable.Sender {
	isTakeover := time.Now().Before(d.holdBackUntil)
	isOther := func(s *source) bool { return s != d.sources[request.From] }
	return conntable.Sender{
		Holds: func(a netip.Addr) bool { return d.covers(&request.Claim, a) },
		FillsGaps: func(a netip.Addr) bool {
			switch {
			case !d.isReady(): // the sender starts again when it learns the incarnation
				return false
			case d.role(a) == conntable.Holder:
				return isTakeover
			}
			return !d.hasSource(a, isOther)
		},
	}
}

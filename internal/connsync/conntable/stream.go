package conntable

import (
	"cmp"
	"net/netip"
	"slices"
	"time"
)

// Batch is a part of one director's Table on its way to another.
type Batch struct {
	Changes []Entry // forwarded by the sender's kernel; they replace the receiver's versions
	Copies  []Entry // all other entries; they only fill gaps
	// End is the position that the Stream reaches when the batch is delivered.
	End uint64
	// IsLast means that the receiver has a full copy with this batch.
	IsLast bool
}

// Stream is another director's position in a Table. It begins with a full copy, and continues with
// the entries of the own kernel.
type Stream struct {
	delivered uint64
	copyEnd   uint64 // the Table's head when the last full copy began
	// repeatEnd is how far the stream had got before Repeat.
	repeatEnd uint64
}

// NewStream starts a full copy.
func (t *Table) NewStream() Stream { return Stream{copyEnd: t.head} }

// Repeat makes a stream deliver all entries of the addresses that this director holds again.
func (t *Table) Repeat(s *Stream) {
	*s = Stream{copyEnd: t.head, repeatEnd: max(s.repeatEnd, s.delivered)}
}

// HasGap reports whether the Table has forgotten the end of a connection before the stream could
// deliver it. The receiver then needs another [Round].
func (t *Table) HasGap(s *Stream) bool { return t.forgotten > max(s.delivered, s.copyEnd) }

// Delivered records that the receiver has a batch.
func (s *Stream) Delivered(b *Batch) { s.delivered = b.End }

// pending yields the positions that a stream has yet to deliver.
func (t *Table) pending(now time.Duration, s *Stream, yield func(position) bool) {
	first, _ := slices.BinarySearchFunc(t.log, s.delivered+1, func(p position, seq uint64) int { return cmp.Compare(p.seq, seq) })
	for _, p := range t.log[first:] {
		if p.isCurrent() && !p.record.hasTimedOut(now) && t.isOwed(s, p.record) && !yield(p) {
			return
		}
	}
}

func (t *Table) isOwed(s *Stream, r *record) bool {
	switch {
	case r.seq > s.copyEnd && !r.isWithdrawn:
		return r.origin != received // its sender serves every director
	case t.role(r.address()) == Holder:
		return true
	}
	return !r.isWithdrawn && r.seq > s.repeatEnd
}

// isChange reports whether a record replaces the receiver's version.
func (t *Table) isChange(s *Stream, r *record) bool {
	role := t.role(r.address())
	isFromEarlierTerm := role == Backup && r.seq <= s.copyEnd && s.repeatEnd == 0
	return role == Holder || r.origin == local || r.origin == reported && !isFromEarlierTerm
}

// Next returns the next batch of a stream, with entries of about maxBytes at most. It may be empty.
func (t *Table) Next(now time.Duration, s *Stream, maxBytes int) *Batch {
	b, size := &Batch{End: t.head}, 0
	t.pending(now, s, func(p position) bool {
		if size >= maxBytes {
			b.End = p.seq - 1
			return false
		}
		size += len(p.record.entry)
		if t.isChange(s, p.record) {
			b.Changes = append(b.Changes, p.record.current(now))
		} else {
			b.Copies = append(b.Copies, p.record.current(now))
		}
		return true
	})
	// A change moves an entry behind copyEnd, so only the end of the log proves a full copy.
	b.IsLast = b.End == t.head
	return b
}

// IsEmpty reports whether the batch has no entries.
func (b *Batch) IsEmpty() bool { return len(b.Changes)+len(b.Copies) == 0 }

// Missing returns, by virtual address, the open connections whose current state a stream has not
// delivered.
func (t *Table) Missing(now time.Duration, s *Stream) map[netip.Addr]int {
	out := map[netip.Addr]int{}
	t.pending(now, s, func(p position) bool {
		if e := p.record.entry; e.isOpen() && !p.record.isWithdrawn && p.seq > s.repeatEnd {
			out[e.Service().Addr()]++
		}
		return true
	})
	return out
}

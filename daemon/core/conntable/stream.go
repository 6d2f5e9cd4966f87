package conntable

import (
	"cmp"
	"net/netip"
	"slices"
	"time"
)

// Batch is a part of one director's Table on its way to another.
type Batch struct {
	Changes []Entry // reported by the sender's kernel; they replace the receiver's versions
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
	copyEnd   uint64 // the Table's head when the stream began
}

// NewStream starts a full copy.
func (t *Table) NewStream() Stream { return Stream{copyEnd: t.head} }

// Delivered records that the receiver has a batch.
func (s *Stream) Delivered(b *Batch) { s.delivered = b.End }

// pending yields the positions that a stream has yet to deliver.
func (t *Table) pending(now time.Duration, s *Stream, yield func(position) bool) {
	first, _ := slices.BinarySearchFunc(t.log, s.delivered+1, func(p position, seq uint64) int { return cmp.Compare(p.seq, seq) })
	for _, p := range t.log[first:] {
		isEcho := p.record.origin == received && p.seq > s.copyEnd // its sender serves every director
		if p.isCurrent() && p.record.expires > now && !isEcho && !yield(p) {
			return
		}
	}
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
		if p.record.origin == reported {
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
		if e := p.record.entry; e.isOpen() {
			out[e.Service().Addr()]++
		}
		return true
	})
	return out
}

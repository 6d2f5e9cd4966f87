package noholder

import (
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/senders"
)

// silentIntervals is how many advert intervals without an advert show that no router holds.
const silentIntervals = 2

// History is what a node has seen of the holders of an instance.
type History struct {
	// Last is the latest advert of another router. Its At is 0 if there has been none.
	Last     senders.Advert
	Interval time.Duration // between adverts
	// HeldUntil is when this node last stopped holding; 0: it never has.
	HeldUntil vrrp.Instant
	// FreedAt is when the sender of the latest advert last said that it has released the addresses.
	FreedAt vrrp.Instant
}

// HeldLast reports whether this node was the last holder.
func (h *History) HeldLast() bool { return h.Last.At < h.HeldUntil }

// isEmpty reports whether no holder has been seen at all.
func (h *History) isEmpty() bool { return h.Last.At == 0 && h.HeldUntil == 0 }

// presumesHolder reports whether another router has held last, and has not said that it stopped.
func (h *History) presumesHolder() bool {
	return !h.HeldLast() && h.Last.Priority > 0 && h.Last.At > h.FreedAt
}

// showsHolder reports whether that router is still advertising.
func (h *History) showsHolder(now vrrp.Instant) bool {
	return h.presumesHolder() && now.Sub(h.Last.At) < silentIntervals*h.Interval
}

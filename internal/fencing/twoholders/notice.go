package twoholders

import (
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
)

// Proof is a successor's evidence that it serves the clients. The values are part of the protocol.
type Proof uint8

// The kinds of proof, from the weakest.
const (
	// NoProof only asks whether the previous holder still holds.
	NoProof Proof = iota
	// Unprobed means that the sender's probes prove nothing, so it may have been cut off too.
	Unprobed
	// ByProbes means that the sender has reached its LAN, where the address was silent. That LAN may
	// be one half of a split one, with a gateway of its own.
	ByProbes
	// ByProvider means that a cloud provider sends the clients to the sender.
	ByProvider
)

// Notice tells a holder that it has been replaced. It is the nonce of a query and of its answer:
//
//	bit 61       set, while bits 62 and 63 (polls and elections) are clear
//	bits 59..60  the Proof
//	bits 16..58  when the receiver sent the last advert, or reply to a poll, before the sender took over
//	bits 0..15   when the receiver sent the last datagram that the sender has read, modulo 65536
//
// Both times are milliseconds on the receiver's clock.
type Notice uint64

const (
	kindShift, proofShift, advertShift = 61, 59, 16
	proofMask                          = 1<<(kindShift-proofShift) - 1
	advertMask                         = 1<<(proofShift-advertShift) - 1

	// noticeLifetime is how long a Notice counts after the datagram that it echoes.
	noticeLifetime = 100 * time.Millisecond
)

func millis(at vrrp.Instant) uint64 { return uint64(time.Duration(at).Milliseconds()) }

func newNotice(proof Proof, advertSent, datagramSent vrrp.Instant) Notice {
	n := 1<<kindShift | uint64(proof)<<proofShift
	n |= millis(advertSent) & advertMask << advertShift
	n |= uint64(uint16(millis(datagramSent)))
	return Notice(n)
}

// IsValid reports whether a nonce is a Notice.
func (n Notice) IsValid() bool { return n>>kindShift == 1 }

func (n Notice) proof() Proof { return Proof(n >> proofShift & proofMask) }

// Stall is a time in which a node's timers were overdue, for at least MinStall. The zero value is none.
type Stall struct{ From, To vrrp.Instant }

// Term is a holder's current time as MASTER.
type Term struct {
	Since    vrrp.Instant
	Interval time.Duration // between adverts
	Stall    Stall         // the latest one
	// Tolerance is the length below which a stall moves no address.
	Tolerance time.Duration
	// LANFailedAt is when its gateway, or every host on a LAN without one, last failed to reply; 0: never.
	LANFailedAt vrrp.Instant
	// IsOwner is set for an address owner, which never yields.
	IsOwner bool
}

// confirms reports whether the holder's own evidence completes a proof. advertSent is when it sent the
// last advert that has arrived.
func (t *Term) confirms(proof Proof, advertSent vrrp.Instant) bool {
	stalled := t.stallExplains(advertSent)
	switch proof {
	case NoProof:
	case Unprobed:
		return stalled
	case ByProbes:
		return stalled || t.LANFailedAt > advertSent
	case ByProvider:
		return true
	}
	return false
}

// stallExplains reports whether the latest stall can have caused the takeover.
func (t *Term) stallExplains(advertSent vrrp.Instant) bool {
	// A later stall does not explain why the next advert was missed.
	isInTime := t.Stall.To > advertSent && t.Stall.From <= advertSent.Add(t.Interval*5/4)
	return isInTime && t.Stall.To.Sub(t.Stall.From) >= t.Tolerance
}

// Verdict is what a holder does about a Notice.
type Verdict uint8

// The verdicts.
const (
	// Stay answers that this node holds the addresses.
	Stay Verdict = iota
	// Concede releases them.
	Concede
	// Expired sends a ping in place of an answer, which the next Notice can echo.
	Expired
)

// Judge returns what a holder does about a Notice.
func (i *Incumbent) Judge(now vrrp.Instant, n Notice, term Term) Verdict {
	advertSent := uint64(n) >> advertShift & advertMask
	isAboutThisTerm := millis(term.Since) <= advertSent && advertSent <= millis(now)
	isProven := term.confirms(n.proof(), vrrp.Instant(time.Duration(advertSent)*time.Millisecond))
	age := time.Duration(uint16(millis(now))-uint16(n)) * time.Millisecond
	switch {
	case n.proof() == NoProof || advertSent == i.refused:
		return Stay
	case !isAboutThisTerm || !isProven || term.IsOwner:
		i.refused = advertSent // the sender may yield once it has this answer
		return Stay
	case age >= noticeLifetime:
		return Expired
	}
	return Concede
}

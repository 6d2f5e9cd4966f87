package wire

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/lease"
	"github.com/keepmesh/keepmesh/internal/fencing/veto"
)

const (
	magic      = "KMW2"
	version    = 1
	headerSize = 48
	macSize    = 16
	headerHead = 8 // bytes before the sender
)

// ErrMessage marks a wrong value in a message that was to be encoded.
var ErrMessage = errors.New("message out of range")

// codec writes or reads the fields of a datagram, so that each layout is described only once.
type codec struct {
	b     []byte // the bytes written so far, or left to read
	reads bool
	err   error // the first value that is out of range
}

// encode appends a datagram without its MAC, and without the length of its body.
func encode(b []byte, h *Header, m *Message) ([]byte, error) {
	c := codec{b: append(append(b, magic...), version, byte(h.Type), 0, 0)}
	c.datagram(h, m)
	return c.b, c.err
}

// decode reads an authenticated datagram without its MAC.
func decode(d []byte, m *Message) bool {
	c := codec{b: d[headerHead:], reads: true}
	m.Type, m.Nonce = Type(d[5]), 0
	c.datagram(&m.Header, m)
	return c.err == nil && len(c.b) == 0 && int(binary.BigEndian.Uint16(d[6:])) == len(d)-headerSize
}

func (c *codec) datagram(h *Header, m *Message) {
	c.bytes(h.Sender[:])
	number(c, 8, &h.Boot)
	number(c, 8, &h.Sequence)
	number(c, 8, &h.Sent)
	switch h.Type { // lease messages concern no instance, and have no tag
	case TypeRequest:
		c.request(&m.Request)
	case TypePromise:
		c.promise(&m.Promise)
	default:
		c.tag(&m.Tag)
		c.tagged(m)
	}
}

func (c *codec) tagged(m *Message) {
	if m.Type != TypeAdvert && m.Type != TypePacket {
		number(c, 8, &m.Nonce)
	}
	switch m.Type {
	case TypeAdvert:
		number(c, 1, &m.Advert.Priority)
		us := m.Advert.Interval / time.Microsecond
		if number(c, 4, &us); us>>32 != 0 {
			c.fail("interval %v", m.Advert.Interval)
		}
		m.Advert.Interval = us * time.Microsecond
		c.addr(&m.Advert.Source)
	case TypeQuery:
		c.bytes(m.About[:])
	case TypeAnswer:
		a := &m.Answer
		if number(c, 1, &a.Kind); a.Kind > veto.UnfitKind {
			c.fail("answer kind %d", a.Kind)
		}
		c.flags(&a.Candidate, &a.LinkLost, &a.Standalone)
		number(c, 1, &a.Priority)
		for _, age := range [...]*time.Duration{&a.AdvertAge, &a.LANHeard} {
			number(c, 8, age)
			*age = max(*age, veto.Never)
		}
		c.addr(&a.Source)
	case TypeUnheard, TypeYield, TypeDecline, TypeVerify, TypeReleased:
	case TypePacket:
		c.addr(&m.Packet.Source)
		n := len(m.Packet.PDU)
		if number(c, 2, &n); n > MaxPDU {
			c.fail("PDU of %d bytes", n)
		} else if pdu := c.next(n); c.reads {
			m.Packet.PDU = pdu
		} else {
			copy(pdu, m.Packet.PDU)
		}
	case TypeVerified:
		if number(c, 1, &m.Seen.Outcome); m.Seen.Outcome > veto.Answered {
			c.fail("outcome %d", m.Seen.Outcome)
		}
		c.addr(&m.Seen.Address)
		c.bytes(m.Seen.MAC[:])
	case TypeRequest, TypePromise:
	default:
		c.fail("type %d", m.Type)
	}
}

func (c *codec) tag(t *Tag) {
	number(c, 1, &t.Family)
	number(c, 1, &t.VRID)
	number(c, 8, &t.Digest)
	if t.Family != 4 && t.Family != 6 || t.VRID == 0 {
		c.fail("tag of family %d, VRID %d", t.Family, t.VRID)
	}
	list(c, &t.Addresses, MaxAddresses)
	for i := range t.Addresses {
		if c.addr(&t.Addresses[i]); !t.Addresses[i].IsValid() {
			c.fail("invalid address in a tag")
		}
	}
}

func (c *codec) request(r *lease.Request) {
	number(c, 8, &r.Boot)
	number(c, 8, &r.Round)
	c.duration(&r.Duration)
	c.counter(&r.Set)
	list(c, &r.Claims, lease.MaxClaims)
	releases := r.Releases
	if r.Shorten && !c.reads {
		releases = append(slices.Clip(releases), lease.Tails)
	}
	list(c, &releases, lease.MaxClaims-len(r.Claims))
	for i := range r.Claims {
		x := &r.Claims[i]
		number(c, 8, &x.Address)
		c.counter(&x.Epoch)
		c.flags(&x.Held, &x.Urgent)
		number(c, 1, &x.Rank)
	}
	for i := range releases {
		number(c, 8, &releases[i])
	}
	if c.reads {
		r.Releases, r.Shorten, r.UrgentDuration = releases, false, 0
		if last := len(releases) - 1; last >= 0 && releases[last] == lease.Tails {
			r.Releases, r.Shorten = releases[:last], true
		}
	}
	if r.UrgentDuration != 0 || c.reads && len(c.b) > 0 {
		if c.duration(&r.UrgentDuration); r.UrgentDuration == 0 {
			c.fail("zero urgent duration")
		}
	}
}

// tailShift is the position of the two bits of Answer.Tail in the number that has the Consent.
const tailShift = 9

// hearsMajority is the bit of lease.Answer.HearsMajority, above those of its Tail.
const hearsMajority = 4 << tailShift

func (c *codec) promise(a *lease.Answer) {
	number(c, 8, &a.Boot)
	number(c, 8, &a.Round)
	number(c, 8, &a.Session)
	c.counter(&a.Set)
	wait := a.Wait
	if a.Session != 0 { // Consent takes the place of Wait
		if wait = time.Duration(a.Consent); a.Consent == lease.Agrees {
			wait |= readsBrief
		}
		wait |= time.Duration(a.Tail) << tailShift
		if a.HearsMajority {
			wait |= hearsMajority
		}
	}
	if c.duration(&wait); c.reads {
		if a.Wait, a.Consent, a.Tail = wait, lease.Unsupported, lease.TailUnknown; a.Session != 0 {
			a.Wait, a.Consent, a.Tail = 0, lease.Consent(wait), lease.Tail(wait>>tailShift&3)
		}
		a.HearsMajority = a.Session != 0 && wait&hearsMajority != 0
	}
	list(c, &a.Refused, lease.MaxClaims)
	for i := range a.Refused {
		r := &a.Refused[i]
		number(c, 8, &r.Address)
		c.counter(&r.Epoch)
		c.bytes(r.Owner[:])
		c.duration(&r.Left)
	}
}

func (c *codec) fail(format string, args ...any) {
	switch {
	case c.err != nil:
	case c.reads:
		c.err = ErrFormat
	default:
		c.err = fmt.Errorf("%w: %s", ErrMessage, fmt.Sprintf(format, args...))
	}
}

// next returns the next n bytes to write or read. Once the input is exhausted, everything reads as
// zero.
func (c *codec) next(n int) []byte {
	at := len(c.b)
	switch {
	case !c.reads:
		c.b = slices.Grow(c.b, n)[:at+n]
		return c.b[at:]
	case at < n:
		c.fail("")
		c.b = nil
		return make([]byte, n)
	}
	x := c.b[:n]
	c.b = c.b[n:]
	return x
}

func (c *codec) bytes(v []byte) {
	if b := c.next(len(v)); c.reads {
		copy(v, b)
	} else {
		copy(b, v)
	}
}

func number[T ~uint8 | ~int | ~int64 | ~uint64](c *codec, size int, v *T) {
	var x [8]byte
	if b := c.next(size); c.reads {
		copy(x[8-size:], b)
		*v = T(binary.BigEndian.Uint64(x[:]))
	} else {
		binary.BigEndian.PutUint64(x[:], uint64(*v))
		copy(b, x[8-size:])
	}
}

// flags are the bits of one byte, the lowest first.
func (c *codec) flags(all ...*bool) {
	n := 0
	for bit, v := range all {
		if *v {
			n |= 1 << bit
		}
	}
	number(c, 1, &n)
	for bit, v := range all {
		*v = n>>bit&1 == 1
	}
}

func (c *codec) duration(v *time.Duration) {
	if number(c, 8, v); *v < 0 {
		c.fail("duration %v", *v)
	}
}

// counter handles a number that only ever grows in small steps. A value near the maximum is
// rejected, since no later one could exceed it.
func (c *codec) counter(v *uint64) {
	const sane = 1 << 48
	if number(c, 8, v); *v >= sane {
		c.fail("counter %d", *v)
	}
}

// addr handles an address as its length and bytes, without the zone.
func (c *codec) addr(v *netip.Addr) {
	n := v.BitLen() / 8
	switch number(c, 1, &n); {
	case n != 0 && n != 4 && n != 16:
		c.fail("address of %d bytes", n)
	case c.reads:
		*v, _ = netip.AddrFromSlice(c.next(n)) // of no bytes: none
	default:
		c.b, _ = v.WithZone("").AppendBinary(c.b) // never fails
	}
}

// list is the length of a list, which is made so long when it is read.
func list[T any](c *codec, l *[]T, most int) {
	n := len(*l)
	if number(c, 1, &n); n > most {
		c.fail("%d in a list of at most %d", n, most)
		n = 0
	}
	if c.reads {
		*l = slices.Grow((*l)[:0], n)[:n]
	}
}

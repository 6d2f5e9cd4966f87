package wire

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
)

// The errors of Open. Their texts are part of the JSON of status.
var (
	ErrFormat  = errors.New("not a datagram of the peer link")
	ErrSender  = errors.New("sender is not this peer")
	ErrMAC     = errors.New("wrong MAC: the two nodes do not share a key")
	ErrOldBoot = errors.New("boot of the sender went back")
	ErrReplay  = errors.New("sequence was seen already, or is too old")
)

// Sealer seals datagrams to one peer and opens those that come from it.
type Sealer struct {
	self, peer [16]byte
	boot       uint64
	sequence   uint64
	mac        hash.Hash
	sum        [sha256.Size]byte

	peerBoot uint64
	advert   uint64 // highest sequence of an advert or packet
	highest  uint64 // highest sequence of anything else
	window   uint64 // bit i: highest-i was seen

	exchange exchange
}

// NewSealer returns a sealer for two nodes that share a key with nobody else. boot must be higher
// than that of any earlier sealer of this node.
func NewSealer(key []byte, self, peer [16]byte, boot uint64) (*Sealer, error) {
	if len(key) != KeySize {
		return nil, fmt.Errorf("key of %d bytes for the peer link, want %d", len(key), KeySize)
	}
	if self == peer {
		return nil, fmt.Errorf("sealer between %x and itself", self)
	}
	return &Sealer{self: self, peer: peer, boot: boot, mac: hmac.New(sha256.New, key)}, nil
}

// Authenticate replaces the HMAC with another MAC, which must have at least 16 bytes.
func (s *Sealer) Authenticate(mac hash.Hash) { s.mac = mac }

// RequireBoot makes Open refuse earlier boots of the peer. boot must come from a source that is
// safe from replays.
func (s *Sealer) RequireBoot(boot uint64) {
	if boot > s.peerBoot {
		s.renew(boot)
	}
}

func (s *Sealer) renew(boot uint64) {
	s.peerBoot = boot
	s.advert, s.highest, s.window = 0, 0, 0
}

// Append seals m and appends the datagram to dst. It sets Sender, Boot and Sequence itself. On an
// error, which wraps ErrMessage, it returns dst unchanged.
func (s *Sealer) Append(dst []byte, m *Message) ([]byte, error) {
	start := len(dst)
	h := Header{Type: m.Type, Sender: s.self, Boot: s.boot, Sequence: s.sequence + 1, Sent: m.Sent}
	b, err := encode(dst, &h, m)
	if err != nil {
		return dst, err
	}
	body := len(b) - start - headerSize
	binary.BigEndian.PutUint16(b[start+6:], uint16(body))
	s.sequence++
	b = append(b, s.tag(b[start:])...)
	return b[:start+len(s.exchange.shorten(b[start:]))], nil
}

// lastSequence is higher than any sequence number that a running process reaches.
const lastSequence = 1 << 62

// Finish makes all further datagrams newer than any that a process with this boot can have sent.
func (s *Sealer) Finish() { s.sequence = max(s.sequence, lastSequence) }

func (s *Sealer) tag(b []byte) []byte {
	s.mac.Reset()
	s.mac.Write(b)
	return s.mac.Sum(s.sum[:0])[:macSize]
}

// Peek returns the ID of a datagram's sender, or its first bytes for the brief form. It
// authenticates nothing.
func Peek(d []byte) (sender []byte, ok bool) {
	if isBrief(d) {
		return d[1 : 1+briefSender], true
	}
	if len(d) < headerSize+macSize || len(d) > MaxSize || string(d[:4]) != magic || d[4] != version {
		return nil, false
	}
	return d[8:24], true
}

// Open authenticates a datagram, rejects replays, and decodes it into m.
func (s *Sealer) Open(d []byte, m *Message) error {
	sender, ok := Peek(d)
	if !ok {
		return ErrFormat
	}
	if !bytes.HasPrefix(s.peer[:], sender) {
		return ErrSender
	}
	brief := isBrief(d)
	if brief {
		if d = s.exchange.expand(d); d == nil {
			return ErrBrief
		}
	}
	body := d[:len(d)-macSize]
	switch {
	case hmac.Equal(s.tag(body), d[len(body):]):
	case brief:
		return ErrBrief
	default:
		return ErrMAC
	}
	if !decode(body, m) {
		return ErrFormat
	}
	err := s.admit(&m.Header)
	if err == nil && m.Sequence == s.highest {
		s.exchange.record(body, m, brief)
	}
	return err
}

// admit checks an authenticated datagram against the replay windows, and updates them.
func (s *Sealer) admit(h *Header) error {
	switch {
	case h.Boot < s.peerBoot:
		return ErrOldBoot
	case h.Boot > s.peerBoot:
		s.renew(h.Boot)
	}
	if h.Sequence == 0 {
		return ErrReplay
	}
	if h.Type == TypeAdvert || h.Type == TypePacket {
		if h.Sequence <= s.advert {
			return ErrReplay
		}
		s.advert = h.Sequence
		return nil
	}
	if h.Sequence > s.highest {
		s.window <<= min(h.Sequence-s.highest, 64)
		s.highest = h.Sequence
		s.window |= 1
		return nil
	}
	back := s.highest - h.Sequence
	if back >= 64 || s.window&(1<<back) != 0 {
		return ErrReplay
	}
	s.window |= 1 << back
	return nil
}

// A holder renews its leases with each voter many times a second. Each Request and Promise equals
// the previous one except for three slowly growing numbers, so they are sent in a brief form. The
// receiver restores the rest from the last full datagram of the same type:
//	 0  1  mark: 'q' for a Request, 'p' for a Promise
//	 1  4  first bytes of the sender's UUID
//	 5  3  last bytes of the sequence
//	 8  5  last bytes of the clock
//	13  3  last bytes of the round
//	16 16  MAC of the full datagram
// A Request is brief if the previous one was answered, and a Promise if its Request was brief.
// After a loss or a restart of the receiver, the full form is thus sent again.

package wire

import (
	"bytes"
	"encoding/binary"
	"errors"
	"strings"
)

const (
	briefMarks  = "qp"
	briefSender = 4
	briefSize   = 1 + briefSender + 3 + 5 + 3 + macSize
)

// growing are the offsets of those three numbers' last bytes in a full datagram.
var growing = [...]struct{ from, to int }{{37, 40}, {43, 48}, {61, roundEnd}}

const (
	roundEnd = headerSize + 16
	// readsBrief is set beside lease.Agrees in the Promise of a node that understands the brief
	// form.
	readsBrief   = 1 << 8
	readsBriefAt = headerSize + 38 // that bit's byte
)

// ErrBrief is returned for a brief datagram whose full predecessor is unknown. The sender falls
// back to the full form by itself.
var ErrBrief = errors.New("short datagram without a known predecessor")

// exchange is the state of the brief form. sent and received hold the last full Request and
// Promise, indexed like briefMarks.
type exchange struct {
	sent, received [2][]byte
	reads          bool   // the peer understands the brief form
	asked          uint64 // round of the last Request
	waits          bool   // that Request is unanswered
	briefly        bool   // the last Request of the peer was brief
	whole          []byte
}

func markOf(t Type) int { return int(t) - int(TypeRequest) }

// shorten returns the brief form of a datagram that was just sealed, if that is allowed, or else d.
func (x *exchange) shorten(d []byte) []byte {
	n := markOf(Type(d[5]))
	if n < 0 || n >= len(briefMarks) {
		return d
	}
	may := x.briefly
	if n == 0 {
		may = x.reads && !x.waits
		x.asked, x.waits = binary.BigEndian.Uint64(d[roundEnd-8:]), true
	}
	whole := d[:len(d)-macSize]
	if !may || !alike(whole, x.sent[n]) {
		x.sent[n] = append(x.sent[n][:0], whole...)
		return d
	}
	var b [briefSize]byte
	out := append(append(b[:0], briefMarks[n]), d[8:8+briefSender]...)
	for _, g := range growing {
		out = append(out, d[g.from:g.to]...)
	}
	return append(d[:0], append(out, d[len(whole):]...)...)
}

func alike(a, b []byte) bool {
	if len(a) != len(b) {
		return false
	}
	from := 0
	for _, g := range growing {
		if !bytes.Equal(a[from:g.from], b[from:g.from]) {
			return false
		}
		from = g.to
	}
	return bytes.Equal(a[from:], b[from:])
}

func isBrief(d []byte) bool {
	return len(d) == briefSize && strings.IndexByte(briefMarks, d[0]) >= 0
}

// expand restores a full datagram from a brief one. It returns nil if the predecessor is unknown.
func (x *exchange) expand(d []byte) []byte {
	before := x.received[strings.IndexByte(briefMarks, d[0])]
	if before == nil {
		return nil
	}
	x.whole = append(append(x.whole[:0], before...), d[briefSize-macSize:]...)
	at := 1 + briefSender
	for _, g := range growing {
		at += copy(x.whole[g.from:g.to], d[at:])
	}
	return x.whole
}

// record notes the peer's newest datagram.
func (x *exchange) record(whole []byte, m *Message, brief bool) {
	n := markOf(m.Type)
	if n < 0 || n >= len(briefMarks) {
		return
	}
	if !brief {
		x.received[n] = append(x.received[n][:0], whole...)
	}
	if m.Type == TypeRequest {
		x.briefly = brief
		return
	}
	x.reads = whole[readsBriefAt]&1 != 0 && m.Promise.Session != 0
	x.waits = x.waits && m.Promise.Round != x.asked
}

// Package nlattr encodes and decodes netlink messages and their attributes.
package nlattr

import (
	"encoding/binary"
	"iter"

	"golang.org/x/sys/unix"
)

// Message is one message from the kernel. Its body belongs to the receive buffer.
type Message struct {
	Type, Flags uint16
	Seq         uint32
	Body        []byte
}

// Messages iterates over the messages of a datagram. It stops at the first truncated one.
func Messages(b []byte) iter.Seq[Message] {
	return func(yield func(Message) bool) {
		ne := binary.NativeEndian
		for len(b) >= unix.NLMSG_HDRLEN {
			size := int(ne.Uint32(b))
			if size < unix.NLMSG_HDRLEN || size > len(b) {
				return
			}
			if !yield(Message{ne.Uint16(b[4:]), ne.Uint16(b[6:]), ne.Uint32(b[8:]), b[unix.NLMSG_HDRLEN:size]}) {
				return
			}
			b = b[min((size+unix.NLMSG_ALIGNTO-1)&^(unix.NLMSG_ALIGNTO-1), len(b)):]
		}
	}
}

// Refusal parses an NLMSG_ERROR. It returns nil for an acknowledgement, and otherwise the errno
// with the kernel's message, if any.
func (m Message) Refusal() (words string, errno error) {
	if len(m.Body) < 4 {
		return "", unix.EBADMSG
	}
	code := int32(binary.NativeEndian.Uint32(m.Body))
	if code == 0 {
		return "", nil
	}
	skip := 4 + unix.NLMSG_HDRLEN // the request's header comes back, and without the flag its body too
	if m.Flags&unix.NLM_F_CAPPED == 0 && len(m.Body) >= skip {
		skip = 4 + int(binary.NativeEndian.Uint32(m.Body[4:])+3)&^3
	}
	if m.Flags&unix.NLM_F_ACK_TLVS != 0 && skip >= 0 && skip <= len(m.Body) {
		for typ, v := range All(m.Body[skip:]) {
			if typ == unix.NLMSGERR_ATTR_MSG {
				words = unix.ByteSliceToString(v)
			}
		}
	}
	return words, unix.Errno(-code)
}

// AppendHeader appends a message's header; its length is to be filled in.
func AppendHeader(b []byte, typ, flags uint16, seq uint32) []byte {
	b = binary.NativeEndian.AppendUint32(b, 0)
	b = binary.NativeEndian.AppendUint16(b, typ)
	b = binary.NativeEndian.AppendUint16(b, flags)
	b = binary.NativeEndian.AppendUint32(b, seq)
	return append(b, 0, 0, 0, 0) // the kernel fills in the port
}

// All gives the attributes of a message, or of one that holds others, by their types without
// the flags for nesting and byte order. It stops at the first that does not fit.
func All(b []byte) iter.Seq2[uint16, []byte] {
	return func(yield func(uint16, []byte) bool) {
		for len(b) >= unix.SizeofNlAttr {
			size := int(binary.NativeEndian.Uint16(b))
			if size < unix.SizeofNlAttr || size > len(b) {
				return
			}
			if !yield(binary.NativeEndian.Uint16(b[2:])&^(unix.NLA_F_NESTED|unix.NLA_F_NET_BYTEORDER), b[unix.SizeofNlAttr:size]) {
				return
			}
			b = b[min((size+unix.NLA_ALIGNTO-1)&^(unix.NLA_ALIGNTO-1), len(b)):]
		}
	}
}

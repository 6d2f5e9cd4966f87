package netif

import (
	"encoding/binary"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/internal/util/nlattr"
)

// message builds a netlink message around a body.
func message(typ uint16, body []byte) []byte {
	b := binary.NativeEndian.AppendUint32(nil, uint32(unix.NLMSG_HDRLEN+len(body)))
	b = binary.NativeEndian.AppendUint16(b, typ)
	return append(append(b, make([]byte, 10)...), body...)
}

// FuzzDecode looks for messages that make the decoders panic, which would crash the process that
// holds the addresses.
func FuzzDecode(f *testing.F) {
	rule := append(make([]byte, unix.SizeofRtMsg), 4, 0, unix.FRA_PROTOCOL, 0)
	route := append(make([]byte, unix.SizeofRtMsg), 6, 0, unix.RTA_VIA, 0, 1, 0, 0, 0)
	address := append(make([]byte, unix.SizeofIfAddrmsg), 5, 0, unix.IFA_LOCAL, 0, 1, 0, 0, 0)
	f.Add(message(unix.RTM_DELRULE, rule))
	f.Add(message(unix.RTM_DELROUTE, route))
	f.Add(append(message(unix.RTM_NEWADDR, address), message(unix.RTM_DELADDR, address[:7])...))
	f.Add(message(unix.NLMSG_ERROR, []byte{0xfe, 0xff, 0xff, 0xff}))
	f.Fuzz(func(t *testing.T, b []byte) {
		for m := range nlattr.Messages(b) {
			body := m.Body
			switch m.Type {
			case unix.RTM_NEWADDR, unix.RTM_DELADDR:
				decodeAddr(m.Type, body, func(e Event) {
					if a, ok := e.(AddrAdded); ok && !a.Prefix.IsValid() {
						t.Errorf("an address without a prefix: %+v", a)
					}
				})
			case unix.RTM_DELROUTE:
				decodeRoute(body, false, func(Event) {})
			case unix.RTM_DELRULE:
				decodeRule(body, func(Event) {})
			case unix.NLMSG_ERROR:
				_ = refusal(m)
			}
		}
	})
}

// The layout must also be right on 32-bit machines.
func TestMessagesAreLaidOutAsTheKernelReadsThem(t *testing.T) {
	if got, want := unsafe.Sizeof(mmsghdr{}), unsafe.Sizeof(unix.Msghdr{})+unsafe.Sizeof(uintptr(0)); got != want {
		t.Errorf("struct mmsghdr has %d bytes, want %d", got, want)
	}
}

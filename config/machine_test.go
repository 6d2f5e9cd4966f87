package config

import (
	"encoding/binary"
	"net/netip"
	"slices"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

// An address that a MASTER has added is not the machine's own, wherever the kernel lists it.
func TestFirstAddresses(t *testing.T) {
	message := func(index uint32, flags, proto byte, address string) syscall.NetlinkMessage {
		a := netip.MustParseAddr(address)
		b := binary.NativeEndian.AppendUint32([]byte{0, 0, flags, 0}, index)
		attribute := func(typ uint16, value []byte) {
			b = binary.NativeEndian.AppendUint16(b, uint16(4+len(value)))
			b = binary.NativeEndian.AppendUint16(b, typ)
			b = append(b, value...)
			b = append(b, make([]byte, -len(value)&3)...)
		}
		attribute(syscall.IFA_ADDRESS, a.AsSlice())
		if proto != 0 {
			attribute(11, []byte{proto})
		}
		return syscall.NetlinkMessage{Header: syscall.NlMsghdr{Type: syscall.RTM_NEWADDR}, Data: b}
	}
	for name, c := range map[string]struct {
		list []syscall.NetlinkMessage
		want []string
	}{
		"of another interface": {[]syscall.NetlinkMessage{message(1, 0, 0, "127.0.0.1")}, nil},
		"oldest first and last": {[]syscall.NetlinkMessage{
			message(2, 0, 0, "10.0.0.1"), message(2, 0, 0, "10.0.0.2"),
			message(2, 0, 0, "2001:db8::2"), message(2, 0, 0, "2001:db8::1"), message(2, 0, 0, "fe80::1"),
		}, []string{"10.0.0.1", "2001:db8::1"}},
		"held by this node": {[]syscall.NetlinkMessage{
			message(2, 0, 18, "10.0.0.100"), message(2, 0, 3, "10.0.0.1"), message(2, unix.IFA_F_NODAD, 18, "2001:db8::100"), message(2, 0, 0, "fe80::1"),
		}, []string{"10.0.0.1"}},
		"held under an old kernel": {[]syscall.NetlinkMessage{message(2, unix.IFA_F_NODAD, 0, "2001:db8::100")}, nil},
	} {
		var got []string
		for _, a := range firstOf(c.list, 2) {
			got = append(got, a.String())
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}

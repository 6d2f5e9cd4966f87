package speaker

import (
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"
)

// The layout must also be right on 32-bit machines.
func TestMessagesAreLaidOutAsTheKernelReadsThem(t *testing.T) {
	if got, want := unsafe.Sizeof(mmsghdr{}), unsafe.Sizeof(unix.Msghdr{})+unsafe.Sizeof(uintptr(0)); got != want {
		t.Errorf("struct mmsghdr has %d bytes, want %d", got, want)
	}
	if want := unix.CmsgSpace(unix.SizeofInet6Pktinfo); pktinfoSpace != want {
		t.Errorf("the second control message begins at %d, want %d", pktinfoSpace, want)
	}
	if want := unix.CmsgSpace(unix.SizeofInet6Pktinfo) + unix.CmsgSpace(4); controlSize != want {
		t.Errorf("control messages have %d bytes, want %d", controlSize, want)
	}
}

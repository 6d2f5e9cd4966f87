package hostprobe

import (
	"context"
	"net"
	"net/netip"
	"os"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/daemon/status"
)

// A firewall's rejection arrives at once, but says nothing about the host behind it.
func TestConnectErrorsAreClassified(t *testing.T) {
	for err, want := range map[error]status.Sign{
		syscall.ECONNREFUSED: status.Refuses, syscall.ENETUNREACH: status.Unrouted, syscall.EHOSTUNREACH: status.Silent, syscall.EACCES: status.Silent,
		syscall.EADDRNOTAVAIL: status.Unasked, context.DeadlineExceeded: status.Unasked,
	} {
		if got := classifyError(&net.OpError{Op: "dial", Err: os.NewSyscallError("connect", err)}); got != want {
			t.Errorf("%v: %q, want %q", err, got, want)
		}
	}
}

// The kernel of a host replies while its daemon is busy. A host without power does not.
func TestHostIsUpWhileItsDaemonIsBusy(t *testing.T) {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	if err := unix.Bind(fd, &unix.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}); err != nil {
		t.Fatal(err)
	}
	if err := unix.Listen(fd, 0); err != nil {
		t.Fatal(err)
	}
	at, err := unix.Getsockname(fd)
	if err != nil {
		t.Fatal(err)
	}
	host := []netip.AddrPort{netip.AddrPortFrom(netip.MustParseAddr("127.0.0.1"), uint16(at.(*unix.SockaddrInet4).Port))}
	if isUp, _ := probe(t.Context(), host, time.Minute); !isUp {
		t.Error("the host counts as down because nothing accepts the connection")
	}
	// With a full backlog the kernel drops new connections, which looks like a dead host.
	for {
		c, err := net.DialTimeout("tcp", host[0].String(), 100*time.Millisecond)
		if err != nil {
			break
		}
		defer c.Close()
	}
	if isUp, _ := probe(t.Context(), host, 50*time.Millisecond); isUp {
		t.Error("the host counts as up although nothing replies")
	}
	unix.Close(fd)
	if isUp, _ := probe(t.Context(), host, time.Minute); !isUp {
		t.Error("the host counts as down although it refuses the connection")
	}
}

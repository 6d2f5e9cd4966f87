package link

import (
	"log/slog"
	"net"
	"net/netip"
	"testing"

	"golang.org/x/sys/unix"
)

// Both ends of a stream send small segments, even if one of them runs an older release that does
// not limit them.
func TestSegmentSizeIsLimitedInBothDirections(t *testing.T) {
	id, err := OpenIdentity(IdentityConfig{Cluster: "edge", Name: "lb1", DataDir: t.TempDir(), Key: make([]byte, 32)})
	if err != nil {
		t.Fatal(err)
	}
	l, err := Listen(Config{Bind: []netip.Addr{netip.MustParseAddr("127.0.0.1")}, Identity: id, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	older, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer older.Close()
	for name, dial := range map[string]func() (net.Conn, error){
		"to an older release":   func() (net.Conn, error) { return l.dialer(older.Addr().String()).Dial("tcp", older.Addr().String()) },
		"from an older release": func() (net.Conn, error) { return net.Dial("tcp", l.Addrs()[0].String()) },
	} {
		conn, err := dial()
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		raw, err := conn.(*net.TCPConn).SyscallConn()
		if err != nil {
			t.Fatal(err)
		}
		size := 0
		if e := raw.Control(func(fd uintptr) { size, err = unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_MAXSEG) }); e != nil || err != nil {
			t.Fatal(e, err)
		}
		if size > maxSegment {
			t.Errorf("%s: segments have %d bytes", name, size)
		}
	}
}

package link

import (
	"context"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/internal/util/sockets"
	"github.com/keepmesh/keepmesh/lab/virtual"
)

// accepting opens a listening port, and sends each accepted connection to the channel.
func accepting(t *testing.T) (netip.AddrPort, chan net.Conn) {
	t.Helper()
	l, err := sockets.Listen(t.Context(), new(net.ListenConfig), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	got := make(chan net.Conn, 4)
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			got <- c
		}
	}()
	return l.Addr().(*net.TCPAddr).AddrPort(), got
}

func refusing(t *testing.T) netip.AddrPort {
	t.Helper()
	l, err := sockets.Listen(t.Context(), new(net.ListenConfig), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	return l.Addr().(*net.TCPAddr).AddrPort()
}

func TestSecondPathIsTakenWhereTheFirstFails(t *testing.T) {
	virtual.Test(t, testSecondPathIsTakenWhereTheFirstFails)
}

func testSecondPathIsTakenWhereTheFirstFails(t *testing.T) {
	first, atFirst := accepting(t)
	second, atSecond := accepting(t)
	dead := refusing(t)
	for name, c := range map[string]struct {
		to   netip.AddrPort
		want chan net.Conn
	}{"the first works": {first, atFirst}, "the first refuses": {dead, atSecond}} {
		l := &Listener{}
		l.SetPaths(map[netip.AddrPort][]netip.AddrPort{c.to: {second}})
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		conn, err := l.connect(ctx, c.to.String())
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		select {
		case <-c.want:
		case <-ctx.Done():
			t.Errorf("%s: connected to %s", name, conn.RemoteAddr())
		}
		conn.Close()
		cancel()
	}
	l := &Listener{}
	l.SetPaths(map[netip.AddrPort][]netip.AddrPort{dead: {refusing(t)}})
	if conn, err := l.connect(t.Context(), dead.String()); err == nil {
		t.Errorf("connected to %s", conn.RemoteAddr())
	}
	if others := l.Others(first); len(others) != 0 {
		t.Errorf("paths to a node that has none: %v", others)
	}
}

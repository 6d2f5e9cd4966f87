package compare

import (
	"context"
	"net"
	"net/netip"
	"sync/atomic"
)

// clientPortBase is far below the ephemeral ports, which the client's requests use.
const clientPortBase = 10000

// idleDialer opens the idle connections of a site. Each gets a client port of its own, because that
// port identifies the server's end. The kernel would reuse the port of a connection that was reset.
type idleDialer struct {
	inNetwork func(func() error) error // runs a function in the client's network namespace
	attempts  atomic.Int32
}

func (d *idleDialer) dial(ctx context.Context) (conn net.Conn, err error) {
	port := clientPortBase + int(d.attempts.Add(1))
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{Port: port}}
	err = d.inNetwork(func() (err error) {
		conn, err = dialer.DialContext(ctx, "tcp4", netip.AddrPortFrom(floating, idlePort).String())
		return err
	})
	return conn, err
}

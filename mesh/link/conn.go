package link

import (
	"crypto/tls"
	"io"
	"net"
	"sync/atomic"
)

// Conn is a TLS stream with an authenticated peer; see PeerOf.
type Conn struct {
	*tls.Conn
	peer     Peer
	excluded *atomic.Pointer[func(uuid string) bool] // nil for a stream that Exclude does not cover
	identity *Identity                               // tracks the stream; nil for the Join protocol
	evidence *evidence                               // nil for the Join protocol
}

// Close implements net.Conn.
func (c *Conn) Close() error {
	if c.identity != nil {
		c.identity.streams.Delete(c)
	}
	return c.Conn.Close()
}

// Read implements net.Conn. It discards what an excluded peer sends, and closes the stream; see
// Listener.Exclude.
func (c *Conn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if c.excluded == nil {
		return n, err
	}
	if excluded := c.excluded.Load(); excluded != nil && (*excluded)(c.peer.UUID) {
		c.Close()
		return 0, io.EOF
	}
	return n, err
}

// PeerOf returns the node at the other end of a connection of this package,
// also through wrappers that have a NetConn method.
func PeerOf(conn net.Conn) (Peer, bool) {
	if c, ok := Under[*Conn](conn); ok {
		return c.peer, true
	}
	return Peer{}, false
}

// Under unwraps conn through NetConn methods until it finds a connection of type C.
func Under[C any](conn net.Conn) (found C, ok bool) {
	for {
		if found, ok = conn.(C); ok {
			return found, true
		}
		outer, wraps := conn.(interface{ NetConn() net.Conn })
		if !wraps {
			return found, false
		}
		conn = outer.NetConn()
	}
}

package consensus

import (
	"context"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/keepmesh/keepmesh/mesh/link"
)

// stream is Raft's share of the node's port. Closing it also aborts the outgoing connections, because
// Raft's shutdown would otherwise wait for the timeout of each call to a dead node.
type stream struct {
	net.Listener
	link   *link.Listener
	self   raft.ServerAddress
	ctx    context.Context
	cancel context.CancelFunc
	open   sync.Map // the server's UUID, by *outgoingConn
}

func newStream(port *link.Listener, self raft.ServerAddress) *stream {
	ctx, cancel := context.WithCancel(context.Background())
	return &stream{Listener: port.Protocol(link.Raft), link: port, self: self, ctx: ctx, cancel: cancel}
}

func (s *stream) Close() error {
	s.cancel()
	return s.Listener.Close()
}

func (s *stream) Dial(to raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(s.ctx, timeout)
	defer cancel()
	uuid, addr := splitAddress(to)
	conn, err := s.link.DialNode(ctx, link.Raft, addr, uuid)
	if err != nil {
		return nil, err
	}
	out := &outgoingConn{Conn: withIdleTimeout(conn), stream: s, detach: context.AfterFunc(s.ctx, func() { conn.Close() })}
	s.open.Store(out, uuid)
	return out, nil
}

// isConnected reports whether an outgoing connection to a matching server is open.
func (s *stream) isConnected(matches func(uuid string) bool) bool {
	for _, value := range s.open.Range {
		if uuid, _ := value.(string); matches(uuid) {
			return true
		}
	}
	return false
}

// outgoingConn is a connection that ends with its stream.
type outgoingConn struct {
	net.Conn
	stream *stream
	detach func() bool
}

func (c *outgoingConn) Close() error {
	c.detach()
	c.stream.open.Delete(c)
	return c.Conn.Close()
}

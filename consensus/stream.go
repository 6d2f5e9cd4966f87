package consensus

import (
	"context"
	"net"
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
	return &outgoingConn{Conn: withIdleTimeout(conn), detach: context.AfterFunc(s.ctx, func() { conn.Close() })}, nil
}

// outgoingConn is a connection that ends with its stream.
type outgoingConn struct {
	net.Conn
	detach func() bool
}

func (c *outgoingConn) Close() error {
	c.detach()
	return c.Conn.Close()
}

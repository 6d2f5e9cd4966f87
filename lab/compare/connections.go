package compare

import (
	"context"
	"net"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// batchSize is how many idle connections the client opens at a time.
	batchSize = 3
	// dialTimeout is below TCP's first retransmission, so a batch goes to the node that serves now.
	dialTimeout = 500 * time.Millisecond
	// deliveryTimeout is how long a byte may take on a working connection.
	deliveryTimeout = time.Second
)

// Connections counts the idle connections of a sample by their fate.
type Connections struct {
	Opened int `json:"opened"`
	// Lost connections no longer carry data. They include the kinds below.
	Lost int `json:"lost"`
	// Hanging connections are lost, but the client's end is open.
	Hanging int `json:"hanging"`
	// Orphaned connections are lost, and only the server's end is open.
	Orphaned int `json:"orphaned"`
	// LostFromBefore were opened before the event.
	LostFromBefore int `json:"lost_from_before"`
	// LostOnHolder were accepted by the node that holds the address in the end.
	LostOnHolder int `json:"lost_on_holder"`
	// Broken counts the breaks of a busy connection, which is opened again each time. BrokenLater are those after
	// exchangeTime. Only the event with two masters has such a connection.
	Broken      int `json:"broken,omitempty"`
	BrokenLater int `json:"broken_later,omitempty"`
}

func (c Connections) halfOpen() int { return c.Hanging + c.Orphaned }

// serverEnd is an accepted connection.
type serverEnd struct {
	node Node
	conn net.Conn
}

// serverEnds are the idle connections that the nodes have accepted.
type serverEnds struct {
	mu   sync.Mutex
	list []serverEnd
}

func (s *serverEnds) add(n Node, c net.Conn) {
	keepSilent(c)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.list = append(s.list, serverEnd{node: n, conn: c})
}

// of returns the other end of a client's connection, or the zero value if no node has accepted it.
func (s *serverEnds) of(client net.Conn) serverEnd {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, end := range slices.Backward(s.list) {
		if end.conn.RemoteAddr().String() == client.LocalAddr().String() {
			return end
		}
	}
	return serverEnd{}
}

// closeOn closes the ends that the given nodes have.
func (s *serverEnds) closeOn(nodes ...Node) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, end := range s.list {
		if slices.Contains(nodes, end.node) {
			end.conn.Close()
		}
	}
}

// keepSilent turns off the keepalives that Go turns on, and the retransmissions after Close.
func keepSilent(c net.Conn) {
	// Both fail only on a socket that is closed.
	_ = c.(*net.TCPConn).SetKeepAlive(false)
	_ = c.(*net.TCPConn).SetLinger(0)
}

// clientEnds are the idle connections that the client has opened in one sample.
type clientEnds struct {
	dialer  *idleDialer
	dialing sync.WaitGroup

	mu   sync.Mutex
	list []net.Conn
}

// open starts to open a batch of connections. They fail if nobody has the address.
func (c *clientEnds) open(ctx context.Context) { c.openWithin(ctx, dialTimeout) }

func (c *clientEnds) openWithin(ctx context.Context, timeout time.Duration) {
	for range batchSize {
		c.dialing.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, timeout)
			defer cancel()
			conn, err := c.dialer.dial(ctx)
			if err != nil {
				return
			}
			keepSilent(conn)
			c.mu.Lock()
			defer c.mu.Unlock()
			c.list = append(c.list, conn)
		})
	}
}

// opened waits for the attempts in progress, and returns all connections. It must not run at the
// same time as open.
func (c *clientEnds) opened() []net.Conn {
	c.dialing.Wait()
	return c.list
}

func (c *clientEnds) close() {
	for _, conn := range c.opened() {
		conn.Close()
	}
}

// judge counts the connections by the kernels' view of their ends. A connection that is open at both
// ends must also carry a byte, since the address may have left its server.
func (c *clientEnds) judge(servers *serverEnds, holder Node) Connections {
	count := Connections{Opened: len(c.opened())}
	for i, conn := range c.opened() {
		server := servers.of(conn)
		clientOpen, serverOpen := isEstablished(conn), isEstablished(server.conn)
		if clientOpen && serverOpen && delivers(conn, server.conn) {
			continue
		}
		count.Lost++
		switch {
		case clientOpen:
			count.Hanging++
		case serverOpen:
			count.Orphaned++
		}
		if i < batchSize {
			count.LostFromBefore++
		}
		if server.node == holder {
			count.LostOnHolder++
		}
	}
	return count
}

// delivers reports whether a byte from the client reaches the server.
func delivers(client, server net.Conn) bool {
	if _, err := client.Write([]byte{0}); err != nil {
		return false
	}
	// Short reads notice a reset of the client early, and outlast a stall of this process.
	const step = 50 * time.Millisecond
	for range deliveryTimeout / step {
		_ = server.SetReadDeadline(time.Now().Add(step))
		if n, _ := server.Read(make([]byte, 1)); n == 1 {
			return true
		}
		if !isEstablished(client) {
			break
		}
	}
	return false
}

func isEstablished(c net.Conn) (established bool) {
	if c == nil {
		return false
	}
	raw, err := c.(*net.TCPConn).SyscallConn()
	if err == nil {
		err = raw.Control(func(fd uintptr) { established = tcpState(int(fd)) == unix.BPF_TCP_ESTABLISHED })
	}
	return err == nil && established
}

// tcpState returns the kernel's state of a socket.
func tcpState(fd int) uint8 {
	info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
	if err != nil {
		return unix.BPF_TCP_CLOSE
	}
	return info.State
}

package link

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
)

const (
	// maxPending limits each of the two lists of pendingConns.
	maxPending = 128
	// maxPendingBytes is how much a peer may send before it has authenticated. It covers a handshake with a
	// long certificate chain, and a join request.
	maxPendingBytes = 32<<10 + maxMessage
	// maxMemberAddrs bounds the memory for the addresses of members, which come and go.
	maxMemberAddrs = 1024
)

var errTooMuchData = errors.New("the peer sent too much data before it authenticated")

// pendingConns are the incoming connections that have shown neither the key nor an invitation. When a list
// is full, an old connection is closed, because refusing the new one would let idle clients lock out members.
//
// Connections from the addresses of members have their own list, so no other host can displace them.
type pendingConns struct {
	mu          sync.Mutex
	fromMembers []*incomingConn // oldest first
	fromOthers  []*incomingConn // oldest first
	memberAddrs map[netip.Addr]bool
}

// incomingConn is an accepted TCP connection, below TLS.
type incomingConn struct {
	net.Conn
	source  netip.Addr
	pending *pendingConns
	ctx     context.Context // ends when the connection or the listener is closed
	cancel  context.CancelFunc

	isAuthenticated atomic.Bool
	received        int // in bytes, until isAuthenticated; TLS serializes the reads
}

// add registers a new connection, and closes another one if there are too many.
func (p *pendingConns) add(ctx context.Context, raw net.Conn) *incomingConn {
	c := &incomingConn{Conn: raw, source: remoteIP(raw), pending: p}
	c.ctx, c.cancel = context.WithCancel(ctx)
	if displaced := p.insert(c); displaced != nil {
		displaced.Close()
	}
	return c
}

func (p *pendingConns) insert(c *incomingConn) (displaced *incomingConn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	list := &p.fromOthers
	if p.memberAddrs[c.source] {
		list = &p.fromMembers
	}
	*list = append(*list, c)
	if len(*list) > maxPending {
		at := oldestOfBusiestSource(*list)
		displaced = (*list)[at]
		*list = slices.Delete(*list, at, at+1)
	}
	return displaced
}

// oldestOfBusiestSource returns the index of the connection to close. A host that opens many only
// displaces its own.
func oldestOfBusiestSource(list []*incomingConn) int {
	counts := map[netip.Addr]int{}
	highest := 0
	for _, c := range list {
		counts[c.source]++
		highest = max(highest, counts[c.source])
	}
	return slices.IndexFunc(list, func(c *incomingConn) bool { return counts[c.source] == highest })
}

func (p *pendingConns) remove(c *incomingConn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	isSame := func(other *incomingConn) bool { return other == c }
	p.fromMembers = slices.DeleteFunc(p.fromMembers, isSame)
	p.fromOthers = slices.DeleteFunc(p.fromOthers, isSame)
}

// noteMember records that a peer at this address has proved the key.
func (p *pendingConns) noteMember(addr netip.Addr) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.memberAddrs == nil || len(p.memberAddrs) >= maxMemberAddrs {
		p.memberAddrs = map[netip.Addr]bool{}
	}
	p.memberAddrs[addr] = true
}

func (p *pendingConns) isMember(addr netip.Addr) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.memberAddrs[addr]
}

// markAuthenticated lifts the limits from the connection.
func (c *incomingConn) markAuthenticated() {
	c.isAuthenticated.Store(true)
	c.pending.remove(c)
}

// Read implements net.Conn, and enforces maxPendingBytes.
func (c *incomingConn) Read(b []byte) (int, error) {
	if c.isAuthenticated.Load() {
		return c.Conn.Read(b)
	}
	left := maxPendingBytes - c.received
	if left == 0 {
		return 0, errTooMuchData
	}
	n, err := c.Conn.Read(b[:min(len(b), left)])
	c.received += n
	return n, err
}

// Close implements net.Conn.
func (c *incomingConn) Close() error {
	c.pending.remove(c)
	c.cancel()
	return c.Conn.Close()
}

// NetConn returns the TCP connection; see Under.
func (c *incomingConn) NetConn() net.Conn { return c.Conn }

func remoteIP(conn net.Conn) netip.Addr {
	at, _ := netip.ParseAddrPort(conn.RemoteAddr().String()) // a TCP connection always has one
	return at.Addr().Unmap()
}

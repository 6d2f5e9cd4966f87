package cluster

import (
	"context"
	"crypto/rand"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/internal/lan"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/sockets"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
	"github.com/keepmesh/keepmesh/mesh/link"
)

// callback lets a member test whether it reaches a joining host that is behind NAT.
type callback struct {
	Addr netip.AddrPort `json:"addr"` // the host's future cluster address, at which it listens while it joins
	// Nonce is what the host sends there. Another host may have the same private address.
	Nonce string `json:"nonce"`
	// Sources are the host's addresses. A request from any other has been translated.
	Sources []netip.Addr `json:"sources"`
}

const (
	// callbackTimeout allows for two lost SYNs.
	callbackTimeout = 4 * time.Second
	// maxCallbackSources keeps the request of a host with many addresses small.
	maxCallbackSources = 32
)

// listenForCallback replies to members at an address until stop is called.
func listenForCallback(ctx context.Context, at netip.AddrPort) (c *callback, stop func(), err error) {
	listener, err := sockets.Listen(ctx, new(net.ListenConfig), "tcp", at.String())
	if err != nil {
		return nil, nil, fmt.Errorf("cannot listen at %s (%w); choose another address with --bind, or another port with --port", at, err)
	}
	nonce := rand.Text()
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			_ = link.WriteMessage(conn, []byte(nonce)) // the member reports a failure
			conn.Close()
		}
	}()
	addrs, _ := net.InterfaceAddrs() // without them, the member merely calls back
	sources := append([]netip.Addr{at.Addr()}, xslices.Map(lan.Prefixes(addrs), netip.Prefix.Addr)...)
	c = &callback{Addr: at, Nonce: nonce, Sources: sources[:min(len(sources), maxCallbackSources)]}
	return c, func() { listener.Close() }, nil
}

// isAnswered reports whether the joining host replies at its address.
func (c *callback) isAnswered(ctx context.Context, from netip.Addr) bool {
	deadline := time.Now().Add(callbackTimeout)
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	conn, err := sockets.Dial(ctx, &net.Dialer{LocalAddr: net.TCPAddrFromAddrPort(netip.AddrPortFrom(from, 0))}, "tcp", c.Addr.String())
	if err != nil {
		return false
	}
	defer conn.Close()
	conn.SetDeadline(deadline)
	nonce, err := link.ReadMessage(conn, uint32(len(c.Nonce)))
	return err == nil && string(nonce) == c.Nonce
}

// checkReachable refuses a host behind NAT that this node cannot reach at its own address. It changes nothing.
func (m *Member) checkReachable(ctx context.Context, n *joinRequest) error {
	source := link.JoinSource(ctx)
	if n.Callback == nil || slices.Contains(n.Callback.Sources, source) {
		return nil
	}
	// Only an invited host may make this node open a connection.
	if m.invitations.pendingFor(n) == nil {
		lookup, cancel := context.WithTimeout(ctx, host.StoreTimeout)
		defer cancel()
		if err := m.invitations.checkLocally(lookup, n); err != nil {
			return err
		}
	}
	link.MarkInvited(ctx)
	if n.Callback.isAnswered(ctx, m.port.Addrs()[0].Addr()) {
		return nil
	}
	return fmt.Errorf("this host is behind NAT: its request came from %s, and %s cannot reach it at its own address %s. "+
		"Members must reach each other at their own addresses. Route that address and allow its port, use host networking in a container, "+
		"or give the address of a VPN with --bind. The invitation is still valid", source, m.cfg.NodeName, n.Callback.Addr)
}

// Package sockets opens the sockets of the mesh and the API, so that tests can run whole clusters
// in virtual time on an in-memory network.
//
// Its variables call the standard library and add nothing. Only package lab/virtual assigns them,
// during package initialisation, and the product does not link that package.
package sockets

import (
	"context"
	"net"
	"net/netip"
	"syscall"

	"golang.org/x/sys/unix"
)

// Datagrams is the part of a UDP socket that gossip uses.
type Datagrams interface {
	ReadFromUDPAddrPort(b []byte) (int, netip.AddrPort, error)
	WriteToUDPAddrPort(b []byte, to netip.AddrPort) (int, error)
	SetReadBuffer(bytes int) error
	Close() error
}

var (
	// Listen opens a TCP or Unix listener, like net.ListenConfig.Listen.
	Listen = listen
	// Dial opens a TCP or Unix connection, like net.Dialer.DialContext.
	Dial = dial
	// ListenUDP opens a UDP socket.
	ListenUDP = listenUDP
	// Credentials returns the credentials of the peer of a Unix connection, or nil if they are unknown.
	Credentials = credentials
	// Read calls a function until it returns true, and waits for the descriptor to become readable
	// between the calls, like syscall.RawConn.Read.
	Read = syscall.RawConn.Read
)

func listen(ctx context.Context, config *net.ListenConfig, network, addr string) (net.Listener, error) {
	return config.Listen(ctx, network, addr)
}

func dial(ctx context.Context, dialer *net.Dialer, network, addr string) (net.Conn, error) {
	return dialer.DialContext(ctx, network, addr)
}

func listenUDP(addr netip.AddrPort) (Datagrams, error) {
	conn, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(addr))
	if err != nil {
		return nil, err // a nil *net.UDPConn would be a non-nil interface
	}
	return conn, nil
}

func credentials(conn net.Conn) *unix.Ucred {
	unixConn, ok := conn.(*net.UnixConn)
	if !ok {
		return nil
	}
	raw, err := unixConn.SyscallConn()
	if err != nil {
		return nil
	}
	var cred *unix.Ucred
	var optionErr error
	err = raw.Control(func(fd uintptr) {
		cred, optionErr = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED)
	})
	if err != nil || optionErr != nil {
		return nil // after an error, cred is all zeros, which would mean root
	}
	return cred
}

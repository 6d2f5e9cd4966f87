package traffic

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// maxPackets bounds the work and the memory of one sample on a busy machine.
	maxPackets = 4096
	// headerSize covers the longest IPv4 header and the start of a TCP header.
	headerSize = 80
)

// Arrives reports whether this machine serves clients whose packets come through the provider. It
// returns at the first evidence, after maxPackets, or when ctx ends.
func Arrives(ctx context.Context, clients Clients) (bool, error) {
	own, err := ownAddresses()
	if err != nil {
		return false, err
	}
	isUplink, err := uplinks(&clients)
	if err != nil {
		return false, err
	}
	socket, err := listen()
	if err != nil {
		return false, fmt.Errorf("opening a packet socket: %w", err)
	}
	defer socket.Close()
	defer context.AfterFunc(ctx, func() { _ = socket.SetReadDeadline(time.Unix(1, 0)) })()
	d := newDetector(clients, own)
	header := make([]byte, headerSize)
	for range maxPackets {
		n, link, err := receive(socket, header)
		if errors.Is(err, os.ErrDeadlineExceeded) {
			break
		}
		if err != nil {
			return false, fmt.Errorf("reading a packet socket: %w", err)
		}
		switch {
		case link == nil || link.Hatype == unix.ARPHRD_LOOPBACK:
		case link.Pkttype == unix.PACKET_HOST && isUplink[link.Ifindex] && d.incoming(header[:n]):
			return true, nil
		case link.Pkttype == unix.PACKET_OUTGOING && d.outgoing(header[:n]):
			return true, nil
		}
	}
	return false, nil
}

func ownAddresses() (own []netip.Addr, err error) {
	all, err := net.InterfaceAddrs()
	if err != nil {
		return nil, fmt.Errorf("listing the addresses of this host: %w", err)
	}
	for _, a := range all {
		if p, err := netip.ParsePrefix(a.String()); err == nil {
			own = append(own, p.Addr())
		}
	}
	return own, nil
}

// listen opens a socket that receives packets without their link-layer header.
func listen() (*os.File, error) {
	allProtocols := binary.NativeEndian.Uint16(binary.BigEndian.AppendUint16(nil, unix.ETH_P_ALL))
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, int(allProtocols))
	if err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(fd), "packet socket"), nil
}

// receive reads the start of one packet.
func receive(socket *os.File, b []byte) (n int, link *unix.SockaddrLinklayer, err error) {
	raw, err := socket.SyscallConn()
	if err != nil {
		return 0, nil, err
	}
	var from unix.Sockaddr
	var readErr error
	err = raw.Read(func(fd uintptr) bool {
		n, from, readErr = unix.Recvfrom(int(fd), b, 0)
		return !errors.Is(readErr, unix.EAGAIN)
	})
	link, _ = from.(*unix.SockaddrLinklayer)
	return n, link, errors.Join(err, readErr)
}

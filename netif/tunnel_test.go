package netif

import (
	"encoding/binary"
	"net/netip"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// tunnel is the other end of an interface that carries bare IP packets.
type tunnel int

func openTunnel(t *testing.T, name string) tunnel {
	t.Helper()
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	require(t, "needs tunnel interfaces", err)
	t.Cleanup(func() { unix.Close(fd) })
	req, err := unix.NewIfreq(name)
	if err != nil {
		t.Fatal(err)
	}
	req.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI)
	require(t, "needs tunnel interfaces", unix.IoctlIfreq(fd, unix.TUNSETIFF, req))
	return tunnel(fd)
}

// ping reports whether an address replies to an echo request from the tunnel. The first packet may
// be lost, because IPv6 takes a moment on a new interface.
func (u tunnel) ping(t *testing.T, from, to netip.Addr, isExpected bool) bool {
	t.Helper()
	echo := []byte{8, 0, 0, 0, 0, 7, 0, 1}
	var p []byte
	if to.Is4() {
		binary.BigEndian.PutUint16(echo[2:], checksum(echo))
		p = []byte{0x45, 0, 0, 28, 0, 0, 0, 0, 64, unix.IPPROTO_ICMP, 0, 0}
		p = append(append(p, from.AsSlice()...), to.AsSlice()...)
		binary.BigEndian.PutUint16(p[10:], checksum(p))
	} else {
		echo[0] = 128
		pseudo := append(append(from.AsSlice(), to.AsSlice()...), 0, 0, 0, byte(len(echo)), 0, 0, 0, unix.IPPROTO_ICMPV6)
		binary.BigEndian.PutUint16(echo[2:], checksum(append(pseudo, echo...)))
		p = append([]byte{0x60, 0, 0, 0, 0, byte(len(echo)), unix.IPPROTO_ICMPV6, 64}, append(from.AsSlice(), to.AsSlice()...)...)
	}
	reply := map[bool]byte{true: 0, false: 129}[to.Is4()]
	at := map[bool]int{true: 20, false: 40}[to.Is4()]
	buf := make([]byte, 1500)
	for try := range replyTimeout(isExpected).Milliseconds() {
		if try%100 == 0 {
			if _, err := unix.Write(int(u), append(p[:at:at], echo...)); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(time.Millisecond)
		n, err := unix.Read(int(u), buf)
		if err == nil && n > at && buf[0]>>4 == p[0]>>4 && buf[at] == reply {
			return true
		}
	}
	return false
}

func checksum(b []byte) uint16 {
	sum := uint32(0)
	for n := 0; n+1 < len(b); n += 2 {
		sum += uint32(binary.BigEndian.Uint16(b[n:]))
	}
	for sum > 0xffff {
		sum = sum>>16 + sum&0xffff
	}
	return ^uint16(sum)
}

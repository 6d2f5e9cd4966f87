package lab

import (
	"fmt"
	"sync"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// frameReader passes the frames of a sniffer's socket to a handler.
type frameReader struct {
	lab     *Lab
	handler func(Frame)

	mu   sync.Mutex // guards the following, and is held while the handler runs
	buf  []byte
	oob  []byte // aligned, as any allocation of its size
	from unix.RawSockaddrLinklayer
	err  error // of the last read that failed
}

func newFrameReader(l *Lab, handler func(Frame)) *frameReader {
	return &frameReader{lab: l, handler: handler, buf: make([]byte, maxFrame), oob: make([]byte, 256)}
}

// drain reads from a non-blocking socket until it is empty or fails. It returns the last error of any call.
func (r *frameReader) drain(fd int) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	for {
		n, oobn, errno := recvmsg(uintptr(fd), r.buf, r.oob, &r.from)
		switch errno {
		case 0:
			// A bridge's own copy of a frame has no known port.
			if p, ok := (*r.lab.ports.Load())[int(r.from.Ifindex)]; ok {
				r.handler(Frame{At: stamp(r.oob[:oobn]), Host: p.host, Iface: p.iface, Bytes: r.buf[:n]})
			}
		case unix.EINTR, unix.ENETDOWN:
			continue // one port went down, but the others still work
		case unix.EAGAIN:
			return r.err
		default:
			r.err = fmt.Errorf("reading frames: %w", errno)
			return r.err
		}
	}
}

// droppedFrames returns how many frames the kernel has dropped because the socket's buffer was full.
func droppedFrames(fd int) uint32 {
	stats, err := unix.GetsockoptTpacketStats(fd, unix.SOL_PACKET, unix.PACKET_STATISTICS)
	if err != nil {
		return 0
	}
	return stats.Drops
}

// recvmsg is recvmsg(2) without the allocations of unix.Recvmsg, as thousands
// of frames a second come in.
func recvmsg(fd uintptr, buf, oob []byte, from *unix.RawSockaddrLinklayer) (n, oobn int, errno syscall.Errno) {
	iov := unix.Iovec{Base: &buf[0]}
	iov.SetLen(len(buf))
	msg := unix.Msghdr{
		Name: (*byte)(unsafe.Pointer(from)), Namelen: unix.SizeofSockaddrLinklayer,
		Iov: &iov, Iovlen: 1, Control: &oob[0],
	}
	msg.SetControllen(len(oob))
	r, _, errno := unix.Syscall(unix.SYS_RECVMSG, fd, uintptr(unsafe.Pointer(&msg)), 0)
	if errno != 0 {
		return 0, 0, errno
	}
	return int(r), int(msg.Controllen), 0
}

// stamp converts the kernel's wall-clock timestamp to the monotonic clock. The offset between the
// clocks is measured for each frame, so that a step of the wall clock affects only the frames
// around it.
func stamp(oob []byte) time.Duration {
	mono := Now()
	if len(oob) < unix.CmsgSpace(int(unsafe.Sizeof(unix.Timespec{}))) {
		return mono
	}
	header := (*unix.Cmsghdr)(unsafe.Pointer(&oob[0]))
	if header.Level != unix.SOL_SOCKET || header.Type != unix.SCM_TIMESTAMPNS {
		return mono
	}
	ts := (*unix.Timespec)(unsafe.Pointer(&oob[unix.CmsgLen(0)]))
	at := time.Duration(ts.Nano())
	return mono - (time.Duration(time.Now().UnixNano()) - at)
}

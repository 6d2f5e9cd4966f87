package probe

import (
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// quietConn is a reusable TCP client connection for one goroutine, made for frequent checks in an
// otherwise idle process. It makes only raw, non-blocking calls (see rawcalls.go), and waits through its
// own long-lived epoll set.
//
// Measured side by side with url-cost in lab/bench, the type stream needs 1.35 times as much CPU time
// for an HTTP check, and 1.5 times for a TCP check. With it, ten HTTP checks a second would miss their
// target on the machine of docs/performance.md, which leaves a margin of less than a tenth.
type quietConn struct {
	set   *os.File // the epoll set, which the runtime's poller watches
	setFD int
	raw   syscall.RawConn // of set

	// sparesOverloaded makes connect return errOverloaded rather than wait for such a service.
	sparesOverloaded bool
	// isUnseen makes Close reset the connection before the handshake is complete.
	isUnseen bool

	ctx      context.Context // of the current connection
	fd       int             // the socket, or -1
	watched  bool            // fd is in the set
	deadline time.Time
}

func newQuietConn() (*quietConn, error) {
	fd, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		return nil, err
	}
	_ = unix.SetNonblock(fd, true) // if this fails, so does SetReadDeadline
	c := &quietConn{set: os.NewFile(uintptr(fd), "check"), setFD: fd, fd: -1}
	c.raw, err = c.set.SyscallConn()
	if err = errors.Join(err, c.set.SetReadDeadline(time.Time{})); err != nil {
		c.set.Close()
		return nil, err
	}
	return c, nil
}

// connect opens a connection, which has to be closed even after an error. The deadline applies
// until SetDeadline changes it.
func (c *quietConn) connect(ctx context.Context, to netip.AddrPort, deadline time.Time) error {
	c.ctx, c.deadline = ctx, deadline
	for range connectAttempts {
		fd, err := unix.Socket(family(to.Addr()), unix.SOCK_STREAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
		if err != nil {
			return err
		}
		c.fd, c.watched = fd, false
		if c.isUnseen {
			delayACK(fd)
			resetOnClose(fd)
		}
		if err := c.establish(to); err != nil || !abortIfSelfConnected(fd, to) {
			return err
		}
		c.Close()
	}
	return unix.ECONNREFUSED
}

// establish connects the socket.
func (c *quietConn) establish(to netip.AddrPort) error {
	for {
		// Repeating connect returns the result of the first call.
		errno := rawConnect(c.fd, to)
		switch {
		case errno == 0, isReset(errno): // a reset means that it was accepted
			return nil
		case errno == unix.EINPROGRESS: // a local server has already replied
		case errno != unix.EALREADY:
			return errno
		case c.sparesOverloaded && isOverloaded(to):
			return errOverloaded
		default:
			err := c.wait(unix.EPOLLOUT)
			if isTimeout(err) && c.sparesOverloaded && isOverloaded(to) {
				return errOverloaded
			}
			if err != nil {
				return err
			}
		}
	}
}

// wait blocks until the socket has one of the events or an error, the deadline passes or the
// context ends.
func (c *quietConn) wait(events uint32) error {
	op := unix.EPOLL_CTL_ADD
	if c.watched {
		op = unix.EPOLL_CTL_MOD
	}
	if err := unix.EpollCtl(c.setFD, op, c.fd, &unix.EpollEvent{Events: events | unix.EPOLLONESHOT}); err != nil {
		return err
	}
	c.watched = true
	if err := c.set.SetReadDeadline(c.deadline); err != nil {
		return err
	}
	defer c.set.SetReadDeadline(time.Time{}) // or its timer would wake the process again
	defer context.AfterFunc(c.ctx, func() { c.set.SetReadDeadline(time.Unix(1, 0)) })()
	return c.raw.Read(func(set uintptr) bool {
		var event unix.EpollEvent
		n, _, _ := unix.RawSyscall6(unix.SYS_EPOLL_PWAIT, set, uintptr(unsafe.Pointer(&event)), 1, 0, 0, 0)
		return n != 0
	})
}

// transfer makes one call of recvfrom or sendto, once the socket is ready for it.
func (c *quietConn) transfer(call uintptr, b []byte, flags uintptr, ready uint32) (int, error) {
	for time.Now().Before(c.deadline) {
		n, _, errno := unix.RawSyscall6(call, uintptr(c.fd), uintptr(unsafe.Pointer(unsafe.SliceData(b))), uintptr(len(b)), flags, 0, 0)
		if errno == 0 {
			return int(n), nil
		}
		if errno != unix.EAGAIN {
			return 0, errno
		}
		if err := c.wait(ready); err != nil {
			return 0, err
		}
	}
	return 0, os.ErrDeadlineExceeded
}

func (c *quietConn) Read(b []byte) (int, error) {
	n, err := c.transfer(unix.SYS_RECVFROM, b, 0, unix.EPOLLIN)
	if n == 0 && err == nil && len(b) > 0 {
		return 0, io.EOF
	}
	return n, err
}

func (c *quietConn) Write(b []byte) (written int, err error) {
	for written < len(b) && err == nil {
		var n int
		n, err = c.transfer(unix.SYS_SENDTO, b[written:], unix.MSG_NOSIGNAL, unix.EPOLLOUT)
		written += n
	}
	return written, err
}

// Close closes the current connection, if any. The next one reuses the epoll set.
func (c *quietConn) Close() error {
	if c.fd < 0 {
		return nil
	}
	if c.watched {
		// A child process may share the socket until it execs, which would keep it in the set.
		_ = unix.EpollCtl(c.setFD, unix.EPOLL_CTL_DEL, c.fd, nil)
	}
	rawClose(c.fd)
	c.fd = -1
	return nil
}

func (c *quietConn) SetDeadline(t time.Time) error {
	c.deadline = t
	return nil
}

// The remaining methods of net.Conn exist for crypto/tls, which does not depend on them.

func (c *quietConn) SetReadDeadline(time.Time) error  { return errors.ErrUnsupported }
func (c *quietConn) SetWriteDeadline(time.Time) error { return errors.ErrUnsupported }
func (c *quietConn) LocalAddr() net.Addr              { return &net.TCPAddr{} }
func (c *quietConn) RemoteAddr() net.Addr             { return &net.TCPAddr{} }

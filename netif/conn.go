package netif

import (
	"encoding/binary"
	"fmt"
	"time"
	"unsafe"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/internal/util/nlattr"
)

// batchSize is the number of requests in one sendmsg. The kernel runs the whole batch before the
// call returns, so this also bounds how long the thread blocks.
const batchSize = 64

// errLate is the timeout of a netlink request. The request may still have been carried out.
var errLate = fmt.Errorf("the kernel did not answer within %v: %w", Timeout, unix.ETIMEDOUT)

// conn is a netlink socket that sends many requests in one system call. The kernel runs them in
// order and queues its replies before the send returns (netlink_rcv_skb). It replies to the
// requests that fail, and to the last one, which asks for an acknowledgement.
type conn struct {
	fd   int
	seq  uint32
	wbuf []byte
	rx   *answerRoom
	// background makes send an ordinary system call; see Kernel.SetBackground.
	background bool

	// The state of the current batch.
	x       exchange
	waiting [batchSize]bool
}

// An acknowledgement has some forty bytes, and at most a line of text.
const (
	answers    = batchSize
	answerSize = 1024
)

// answerRoom is the buffer for the replies to one batch.
type answerRoom struct {
	msgs [answers]mmsghdr
	iovs [answers]unix.Iovec
	buf  [answers][answerSize]byte
}

func newAnswerRoom() *answerRoom {
	r := &answerRoom{}
	for n := range r.msgs {
		r.iovs[n].Base = &r.buf[n][0]
		r.iovs[n].SetLen(answerSize)
		r.msgs[n].hdr.Iov = &r.iovs[n]
		r.msgs[n].hdr.SetIovlen(1)
	}
	return r
}

func dialNetlink() (*conn, error) { return dial(unix.NETLINK_ROUTE) }

func dial(protocol int) (*conn, error) {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC, protocol)
	if err != nil {
		return nil, err
	}
	tv := unix.NsecToTimeval(Timeout.Nanoseconds())
	for _, set := range []func() error{
		func() error { return unix.Bind(fd, &unix.SockaddrNetlink{Family: unix.AF_NETLINK}) },
		func() error { return unix.SetsockoptTimeval(fd, unix.SOL_SOCKET, unix.SO_RCVTIMEO, &tv) },
		func() error { return unix.SetsockoptTimeval(fd, unix.SOL_SOCKET, unix.SO_SNDTIMEO, &tv) },
		// Ask for replies that omit the request but include the kernel's error text.
		func() error { return unix.SetsockoptInt(fd, unix.SOL_NETLINK, unix.NETLINK_CAP_ACK, 1) },
		func() error { return unix.SetsockoptInt(fd, unix.SOL_NETLINK, unix.NETLINK_EXT_ACK, 1) },
	} {
		if err := set(); err != nil {
			unix.Close(fd)
			return nil, err
		}
	}
	return &conn{fd: fd, rx: newAnswerRoom()}, nil
}

func (c *conn) close() error { return unix.Close(c.fd) }

// run sends the requests, in order, in as few system calls as batchSize
// allows, and returns one result per request. A nil request is skipped. The
// errors are unix.Errno values, possibly wrapped with the kernel's text.
func (c *conn) run(reqs []*nl.NetlinkRequest) []error {
	return c.each(len(reqs), func(b []byte, i int, seq uint32) []byte {
		if reqs[i] == nil {
			return b
		}
		reqs[i].Seq = seq
		reqs[i].Flags &^= unix.NLM_F_ACK
		return append(b, reqs[i].Serialize()...)
	})
}

// each is like run, for requests that are encoded directly into the batch. encode appends the
// complete i-th request without NLM_F_ACK, or nothing to skip it.
func (c *conn) each(count int, encode func(b []byte, i int, seq uint32) []byte) []error {
	errs := make([]error, count)
	for start := 0; start < count; start += batchSize {
		c.runBatch(start, errs[start:min(start+batchSize, count)], encode)
	}
	return errs
}

// exchange tracks which requests of a batch have no reply yet.
type exchange struct {
	first   uint32 // sequence number of the first request
	errs    []error
	waiting []bool
	left    int
}

func (c *conn) runBatch(start int, errs []error, encode func([]byte, int, uint32) []byte) {
	clear(c.waiting[:])
	x := &c.x
	*x = exchange{first: c.seq + 1, errs: errs, waiting: c.waiting[:]}
	c.seq += uint32(len(errs))
	c.wbuf = c.wbuf[:0]
	last := 0
	for i := range errs {
		before := len(c.wbuf)
		c.wbuf = encode(c.wbuf, start+i, x.first+uint32(i))
		if len(c.wbuf) == before {
			continue
		}
		c.wbuf = padded(c.wbuf)
		x.waiting[i] = true
		x.left++
		last = before
	}
	if x.left == 0 {
		return
	}
	flags := c.wbuf[last+6:] // struct nlmsghdr
	binary.NativeEndian.PutUint16(flags, binary.NativeEndian.Uint16(flags)|unix.NLM_F_ACK)
	if errno := c.send(); errno != 0 {
		x.fail(fmt.Errorf("sending to the kernel: %w", errno))
		return
	}
	c.collect(x)
}

// send hands the batch to the kernel, which carries it out before it returns. In the
// foreground this is a raw system call: the runtime takes the processor from a thread that
// spends more than about 20 µs in an ordinary one, and getting it back takes longer than most
// batches.
func (c *conn) send() unix.Errno {
	for {
		var errno unix.Errno
		if c.background {
			_, _, errno = unix.Syscall6(unix.SYS_SENDTO, uintptr(c.fd), uintptr(unsafe.Pointer(&c.wbuf[0])), uintptr(len(c.wbuf)), 0, 0, 0)
		} else {
			_, _, errno = unix.RawSyscall6(unix.SYS_SENDTO, uintptr(c.fd), uintptr(unsafe.Pointer(&c.wbuf[0])), uintptr(len(c.wbuf)), 0, 0, 0)
		}
		if errno != unix.EINTR {
			return errno
		}
	}
}

// collect reads replies until each request of the batch has one. They are normally all queued
// already, so only a second read waits.
func (c *conn) collect(x *exchange) {
	deadline := time.Now().Add(Timeout)
	for flags := uintptr(unix.MSG_DONTWAIT); x.left > 0; flags = unix.MSG_WAITFORONE {
		var got uintptr
		var errno unix.Errno
		if flags == unix.MSG_DONTWAIT {
			got, _, errno = unix.RawSyscall6(unix.SYS_RECVMMSG, uintptr(c.fd), uintptr(unsafe.Pointer(&c.rx.msgs[0])), answers, flags, 0, 0)
		} else {
			got, _, errno = unix.Syscall6(unix.SYS_RECVMMSG, uintptr(c.fd), uintptr(unsafe.Pointer(&c.rx.msgs[0])), answers, flags, 0, 0)
		}
		switch {
		case errno == unix.EAGAIN && flags == unix.MSG_DONTWAIT, errno == unix.EINTR:
			continue
		case errno == unix.EAGAIN:
			x.fail(errLate)
			return
		case errno != 0:
			x.fail(fmt.Errorf("reading the kernel's answer: %w", errno))
			return
		}
		for n := range int(got) {
			for m := range nlattr.Messages(c.rx.buf[n][:min(c.rx.msgs[n].len, answerSize)]) {
				x.answerInOrder(m)
			}
		}
		if x.left > 0 && time.Now().After(deadline) {
			x.fail(errLate)
			return
		}
	}
}

// answer handles one reply. It ignores replies to an earlier exchange that timed out.
func (x *exchange) answer(m nlattr.Message) {
	i := m.Seq - x.first
	if m.Type != unix.NLMSG_ERROR || i >= uint32(len(x.errs)) || !x.waiting[i] {
		return
	}
	x.waiting[i] = false
	x.left--
	x.errs[i] = refusal(m)
}

// answerInOrder handles a reply that also implies the success of the requests before it.
func (x *exchange) answerInOrder(m nlattr.Message) {
	before := m.Seq - x.first
	if m.Type != unix.NLMSG_ERROR || before >= uint32(len(x.errs)) {
		return
	}
	for i := range before {
		if x.waiting[i] {
			x.waiting[i] = false
			x.left--
		}
	}
	x.answer(m)
}

// fail sets err for each request that has no reply.
func (x *exchange) fail(err error) {
	for i := range x.errs {
		if x.waiting[i] {
			x.errs[i] = err
		}
	}
}

func align4(n int) int { return (n + 3) &^ 3 }

// padded pads b to the alignment of the next message or attribute.
func padded(b []byte) []byte { return append(b, make([]byte, align4(len(b))-len(b))...) }

// refusal decodes an NLMSG_ERROR, and returns nil for an acknowledgement.
func refusal(m nlattr.Message) error {
	words, err := m.Refusal()
	if words != "" {
		return fmt.Errorf("%w (%s)", err, words)
	}
	return err
}

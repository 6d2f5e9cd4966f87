package probe

import (
	"errors"
	"fmt"
	"math"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/checks"
	"github.com/keepmesh/keepmesh/checks/internal/due"
)

// dialer runs all TCP_CHECKs with non-blocking connects, one epoll set, one heap of timeouts and
// one goroutine. A pending connection costs one slot and its socket.
//
//	start: connect some, poll ──▶ deliver what is ready
//	       └─▶ epoll set ──▶ serve: SO_ERROR ──▶ deliver
//	           limits ──▶ timer ──▶ expire ─────▶┘
//
// A nearby target replies while the rest of its batch is being connected. Such a check takes five
// system calls and a share of one poll, without another thread. The runtime's poller waits on the
// epoll set, so no thread blocks in it.
type dialer struct {
	p *Prober

	set     *os.File // the epoll set
	fd      int      // its descriptor
	began   time.Time
	running sync.WaitGroup

	mu     sync.Mutex
	closed bool
	slots  []slot
	free   []int32
	limits due.Queue[int32, time.Duration] // slots by when they run out, since began
	timer  *time.Timer
	armed  time.Duration // when the timer fires, since began; 0 when it does not

	// Owned by serve.
	kernel []unix.EpollEvent
	events []checks.Event
}

type slot struct {
	Request
	fd  int
	use int32 // counts the connections that the slot has had
}

func newDialer(p *Prober) (*dialer, error) {
	fd, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("creating an epoll set: %w", err)
	}
	_ = unix.SetNonblock(fd, true) // else it is not given to the runtime's poller, as the deadline would say
	d := &dialer{
		p: p, fd: fd, set: os.NewFile(uintptr(fd), "checks"), began: time.Now(), kernel: make([]unix.EpollEvent, 256),
	}
	raw, err := d.set.SyscallConn()
	if err = errors.Join(err, d.set.SetReadDeadline(time.Time{})); err != nil {
		d.set.Close()
		return nil, fmt.Errorf("watching an epoll set: %w", err)
	}
	d.timer = time.AfterFunc(time.Hour, d.expire)
	d.timer.Stop()
	d.running.Go(func() { d.serve(raw) })
	return d, nil
}

func (d *dialer) now() time.Duration { return time.Since(d.began) }

// batch is how many connections are begun before their results are looked at.
const batch = 32

// start begins checks, all of a *TCP, and tells those that end at once.
func (d *dialer) start(rs []Request) {
	for some := range slices.Chunk(rs, batch) {
		d.startSome(some)
	}
}

func (d *dialer) startSome(rs []Request) {
	var polled [batch]unix.PollFd
	var asked [batch]*Request
	pending := 0
	events := make([]checks.Event, 0, len(rs))
	for i := range rs {
		fd, o := rs[i].Target.(*TCP).begin(unix.SOCK_STREAM, unix.IPPROTO_TCP, func(fd int) {
			d.p.starve(nil)
			delayACK(fd)
		})
		if o != nil {
			events = append(events, d.p.event(&rs[i], *o))
			continue
		}
		polled[pending] = unix.PollFd{Fd: int32(fd), Events: unix.POLLOUT}
		asked[pending] = &rs[i]
		pending++
	}
	pollNow(polled[:pending])
	for i, r := range asked[:pending] {
		fd := int(polled[i].Fd)
		var ev checks.Event
		if polled[i].Revents == 0 {
			ev = d.watch(r, fd)
		} else {
			ev = d.result(r, fd, polled[i].Revents&(unix.POLLERR|unix.POLLHUP) == 0)
			rawClose(fd)
		}
		if ev != nil {
			events = append(events, ev)
		}
	}
	if len(events) > 0 {
		d.p.opts.Done(events)
	}
}

// result reads how a connection ended; one that was polled without an error is
// made.
func (d *dialer) result(r *Request, fd int, made bool) checks.Event {
	if made {
		return d.p.event(r, passed(""))
	}
	if errno := notMade(fd); errno != 0 {
		return d.p.event(r, failed(failure(errno, r.Target.Limit())))
	}
	return d.p.event(r, passed(""))
}

// watch waits for a connection; an event says why it cannot.
func (d *dialer) watch(r *Request, fd int) checks.Event {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.closed {
		unix.Close(fd)
		return d.p.event(r, skipped(errClosed))
	}
	n := int32(len(d.slots))
	if last := len(d.free) - 1; last >= 0 {
		n, d.free = d.free[last], d.free[:last]
	} else {
		d.slots = append(d.slots, slot{})
	}
	use := d.slots[n].use + 1
	ev := unix.EpollEvent{Events: unix.EPOLLOUT | unix.EPOLLONESHOT, Fd: n, Pad: use}
	if err := unix.EpollCtl(d.fd, unix.EPOLL_CTL_ADD, fd, &ev); err != nil {
		unix.Close(fd)
		d.free = append(d.free, n)
		return d.p.event(r, skipped(fmt.Errorf("watching a socket: %w", err)))
	}
	d.slots[n] = slot{Request: *r, fd: fd, use: use}
	d.limits.Set(n, d.now()+r.Target.Limit())
	d.arm()
	return nil
}

// arm makes the timer fire at the first limit at the latest. Most connections
// end before theirs, so that it is seldom set.
func (d *dialer) arm() {
	if _, first, ok := d.limits.First(); ok && (d.armed == 0 || first < d.armed) {
		d.armed = first
		d.timer.Reset(first - d.now())
	}
}

// end fails the connections whose timeout is not after until. It releases the caller's lock while
// it delivers the results.
func (d *dialer) end(until time.Duration, why func(*slot) outcome) {
	var events []checks.Event
	for n, at, ok := d.limits.First(); ok && at <= until; n, at, ok = d.limits.First() {
		s := &d.slots[n]
		events = append(events, d.p.event(&s.Request, why(s)))
		d.release(n)
	}
	if len(events) > 0 {
		d.running.Go(func() { d.p.opts.Done(events) })
	}
}

func (d *dialer) expire() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.armed = 0
	d.end(d.now(), func(s *slot) outcome { return failed(timedOut(s.Target.Limit())) })
	d.arm()
}

// serve reads results as they come, until the set is closed.
func (d *dialer) serve(raw syscall.RawConn) {
	for {
		err := raw.Read(func(uintptr) bool { return d.collect() })
		if len(d.events) > 0 {
			d.p.opts.Done(d.events)
			clear(d.events)
			d.events = d.events[:0]
		}
		if err != nil {
			return
		}
	}
}

// collect reads what is ready; false means that there was nothing.
func (d *dialer) collect() bool {
	for {
		n, err := unix.EpollWait(d.fd, d.kernel, 0)
		if errors.Is(err, unix.EINTR) {
			continue
		}
		if n <= 0 {
			return len(d.events) > 0
		}
		d.mu.Lock()
		for _, ev := range d.kernel[:n] {
			// A connection that ended by its limit while the event was on its way has left
			// its slot, perhaps to the next one.
			if s := &d.slots[ev.Fd]; s.Target != nil && s.use == ev.Pad {
				d.events = append(d.events, d.result(&s.Request, s.fd, false))
				d.release(ev.Fd)
			}
		}
		d.mu.Unlock()
		if n < len(d.kernel) {
			return len(d.events) > 0
		}
	}
}

// release closes a slot's socket, which takes it out of the epoll set.
func (d *dialer) release(n int32) {
	d.limits.Remove(n)
	rawClose(d.slots[n].fd)
	d.slots[n] = slot{use: d.slots[n].use}
	d.free = append(d.free, n)
}

func (d *dialer) close() {
	d.mu.Lock()
	d.closed = true
	d.timer.Stop()
	d.end(math.MaxInt64, func(*slot) outcome { return skipped(errClosed) })
	d.mu.Unlock()
	d.set.Close()
	d.running.Wait()
}

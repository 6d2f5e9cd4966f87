package compare

import (
	"errors"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/lab"
)

// pace is the timing of a client's requests.
type pace struct {
	interval time.Duration
	// connectTimeout is the time for the kernels' handshake. A SYN that has waited longer in the
	// client's ARP queue counts as unserved.
	connectTimeout time.Duration
	// replyTimeout is the time for the service's reply, which depends on this process being scheduled.
	replyTimeout time.Duration
}

var (
	nativePace = pace{interval: 20 * ms, connectTimeout: 60 * ms, replyTimeout: 500 * ms}
	// emulatedPace leaves a virtual machine's only CPU to the daemons.
	emulatedPace = pace{interval: 100 * ms, connectTimeout: 150 * ms, replyTimeout: 2 * time.Second}
)

// stretch is a time in which one node, or nobody, served every request. It lasts until the next one.
type stretch struct {
	from   time.Duration // by lab.Now
	server Node
}

// client sends requests to a floating address, and records who serves them.
type client struct {
	to     netip.Addr
	pace   pace
	onMove func() // called when another node starts to serve; must not block
	quit   atomic.Bool
	done   chan error

	mu        sync.Mutex
	stretches []stretch
	server    Node          // the last node that has served
	stall     time.Duration // the longest delay of a request
}

// request is a connection attempt.
type request struct {
	fd       int
	sent     time.Duration
	finished bool
	server   Node
}

func startClient(h *lab.Host, to netip.Addr, p pace, onMove func()) *client {
	c := &client{to: to, pace: p, onMove: onMove, done: make(chan error, 1)}
	go func() { c.done <- h.InNetwork(c.run) }()
	return c
}

// stop ends the requests. It must be called once.
func (c *client) stop() error {
	c.quit.Store(true)
	return <-c.done
}

// run uses non-blocking sockets on one thread, because many clients run on a small machine.
func (c *client) run() error {
	var pending []*request
	defer func() {
		for _, r := range pending {
			r.finish(Nobody)
		}
	}()
	for previous := lab.Now(); !c.quit.Load(); {
		r, err := sendRequest(c.to)
		if err != nil {
			return err
		}
		pending = append(pending, r)
		c.noteDelay(r.sent - previous - c.pace.interval)
		previous = r.sent
		sleepThread(c.pace.interval)
		for _, r := range pending {
			r.poll(c.pace)
		}
		for len(pending) > 0 && pending[0].finished {
			c.record(pending[0])
			pending = pending[1:]
		}
	}
	return nil
}

// sleepThread sleeps in the kernel, which is cheaper than time.Sleep on a locked thread.
func sleepThread(d time.Duration) {
	left := unix.NsecToTimespec(int64(d))
	for errors.Is(unix.Nanosleep(&left, &left), unix.EINTR) {
		continue
	}
}

func sendRequest(to netip.Addr) (*request, error) {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	r := &request{fd: fd, sent: lab.Now()}
	// A reset leaves no socket in TIME_WAIT.
	if err := unix.SetsockoptLinger(fd, unix.SOL_SOCKET, unix.SO_LINGER, &unix.Linger{Onoff: 1}); err != nil {
		r.finish(Nobody)
		return nil, err
	}
	err = unix.Connect(fd, &unix.SockaddrInet4{Addr: to.As4(), Port: webPort})
	if err != nil && !errors.Is(err, unix.EINPROGRESS) {
		r.finish(Nobody)
	}
	return r, nil
}

// poll finishes the request if it has a reply, has failed or has timed out.
func (r *request) poll(p pace) {
	if r.finished {
		return
	}
	age := lab.Now() - r.sent
	var reply [16]byte
	n, err := unix.Read(r.fd, reply[:])
	switch {
	case n > 0:
		r.finish(Node(reply[:n]))
	case !errors.Is(err, unix.EAGAIN), age > p.replyTimeout:
		r.finish(Nobody)
	case age > p.connectTimeout && tcpState(r.fd) == unix.BPF_TCP_SYN_SENT:
		r.finish(Nobody)
	}
}

func (r *request) finish(server Node) {
	if r.finished {
		return
	}
	r.finished = true
	r.server = server
	unix.Close(r.fd)
}

func (c *client) noteDelay(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stall = max(c.stall, d)
}

func (c *client) record(r *request) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.stretches) == 0 || c.stretches[len(c.stretches)-1].server != r.server {
		c.stretches = append(c.stretches, stretch{from: r.sent, server: r.server})
	}
	if r.server == Nobody {
		return
	}
	if c.server != Nobody && c.server != r.server {
		c.onMove()
	}
	c.server = r.server
}

// seen returns the stretches so far, and the longest delay of a request.
func (c *client) seen() ([]stretch, time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.stretches), c.stall
}

// current returns the last stretch, or the zero value before the first request has finished.
func (c *client) current() stretch {
	stretches, _ := c.seen()
	if len(stretches) == 0 {
		return stretch{}
	}
	return stretches[len(stretches)-1]
}

// unserved returns for how long nobody served, up to the given end.
func unserved(stretches []stretch, end time.Duration) (total time.Duration) {
	for _, s := range slices.Backward(stretches) {
		if s.server == Nobody {
			total += end - s.from
		}
		end = s.from
	}
	return total
}

// moves returns how often the serving node changed.
func moves(stretches []stretch) (count int) {
	last := Nobody
	for _, s := range stretches {
		if s.server == Nobody {
			continue
		}
		if last != Nobody && s.server != last {
			count++
		}
		last = s.server
	}
	return count
}

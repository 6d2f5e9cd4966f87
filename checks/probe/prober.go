package probe

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/keepmesh/keepmesh/checks"
)

// Request asks the Prober to run one attempt of a check.
type Request struct {
	Checker checks.Number // with Run: of the checks.Start that this carries out
	Run     uint32
	Part    int // URL of an *HTTP, otherwise not used
	Target  Target
}

// Options configure a Prober.
type Options struct {
	// Done receives the results, *checks.Finished and *checks.Skipped, in batches. It may be called
	// concurrently from any goroutine, including from within Start. It must not block for long or
	// keep the slice.
	Done func([]checks.Event)
	// Alarm, if not nil, is called with the cause when this host runs out of resources for checks,
	// and with nil when that has been over for a few seconds. It is called once per change, from
	// its own goroutine, and never after Close.
	Alarm func(error)
	// Concurrent bounds the checks that need a goroutine and run at the same time
	// (HTTP, SSL, SMTP, DNS, UDP, PING); more wait for their turn, and their time limit
	// starts with it. 0 means 4096.
	Concurrent int
}

// Prober runs checks concurrently and reports their results through Options.Done. It is safe for
// concurrent use.
type Prober struct {
	opts    Options
	dialer  *dialer // TCP
	stopped context.Context
	stop    context.CancelFunc

	starved atomic.Int64 // when resources last ran out, in Unix nanoseconds; 0 if they have not
	alarm   sync.Mutex   // around a change of starved
	alarms  chan error   // changes to be told

	mu      sync.Mutex
	waiting []Request // for a worker
	workers int
	ended   sync.WaitGroup
}

// errClosed is why a check was skipped at the end.
var errClosed = errors.New("the prober is closed")

// New makes a Prober and starts its epoll loop. The error says what the kernel
// refused.
func New(o Options) (*Prober, error) {
	o.Concurrent = cmp.Or(o.Concurrent, 4096)
	p := &Prober{opts: o}
	p.stopped, p.stop = context.WithCancel(context.Background())
	d, err := newDialer(p)
	if err != nil {
		p.stop()
		return nil, err
	}
	p.dialer = d
	// Changes are seconds apart: the buffer is never full unless Alarm hangs.
	p.alarms = make(chan error, 16)
	p.ended.Go(p.tellAlarms)
	return p, nil
}

// Start begins checks; it does not wait for them. Their answers come by Done in
// any order; those that are known at once come from within Start.
func (p *Prober) Start(rs []Request) {
	tcp := make([]Request, 0, len(rs))
	for i := range rs {
		r := &rs[i]
		switch t := r.Target.(type) {
		case *TCP:
			tcp = append(tcp, *r)
		case *Misc:
			p.script(*r, t)
		default:
			p.enqueue(*r)
		}
	}
	p.dialer.start(tcp)
}

// enqueue gives a check to a worker. There are as many as run at the same time,
// and none when nothing does.
func (p *Prober) enqueue(r Request) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.waiting = append(p.waiting, r)
	if p.workers < p.opts.Concurrent {
		p.workers++
		p.ended.Go(p.work)
	}
}

func (p *Prober) work() {
	for {
		p.mu.Lock()
		if len(p.waiting) == 0 {
			p.workers--
			p.waiting = nil
			p.mu.Unlock()
			return
		}
		r := p.waiting[0]
		p.waiting[0] = Request{}
		p.waiting = p.waiting[1:]
		p.mu.Unlock()
		p.answer(&r, p.check(&r))
	}
}

// outcome is a result, or why there is none.
type outcome struct {
	checks.Result
	skipped error
}

func passed(reason string) outcome { return outcome{OK: true, Reason: reason} }

func failed(reason string) outcome { return outcome{Reason: reason} }

func skipped(err error) outcome { return outcome{skipped: err} }

func (p *Prober) check(r *Request) outcome {
	if p.stopped.Err() != nil {
		return skipped(errClosed)
	}
	switch t := r.Target.(type) {
	case *HTTP:
		return p.http(t, r.Part)
	case *SMTP:
		return p.smtp(t)
	case *DNS:
		return t.query(p.stopped)
	case *UDP:
		return p.udp(t)
	case *Ping:
		return p.ping(t)
	}
	return skipped(fmt.Errorf("there is no check of a %T", r.Target))
}

// answer delivers an outcome. A check that Close interrupted has no result.
func (p *Prober) answer(r *Request, o outcome) {
	if o.skipped == nil && !o.OK && p.stopped.Err() != nil {
		o = skipped(errClosed)
	}
	if o.skipped == nil {
		p.starve(nil) // a TCP check says so when it has its socket
	}
	p.opts.Done([]checks.Event{p.event(r, o)})
}

// event converts an outcome to an event for checks.Machine. Skips at shutdown or for lack of
// resources are marked as Known.
func (p *Prober) event(r *Request, o outcome) checks.Event {
	if o.skipped == nil {
		return &checks.Finished{Checker: r.Checker, Run: r.Run, Result: o.Result}
	}
	want := starving(o.skipped)
	if want {
		p.starve(o.skipped)
	}
	return &checks.Skipped{Checker: r.Checker, Run: r.Run, Reason: o.skipped.Error(), Known: want || errors.Is(o.skipped, errClosed)}
}

// calm is how long resources must suffice before the alarm ends. Near the limit, some checks
// succeed while others fail.
const calm = 3 * time.Second

// starve records that a check lacked resources or, with nil, that one had enough.
func (p *Prober) starve(err error) {
	last := p.starved.Load()
	if err == nil && (last == 0 || time.Since(time.Unix(0, last)) < calm) {
		return
	}
	p.alarm.Lock()
	defer p.alarm.Unlock()
	last = p.starved.Load()
	switch {
	case err != nil:
		p.starved.Store(time.Now().UnixNano())
	case last != 0 && time.Since(time.Unix(0, last)) >= calm:
		p.starved.Store(0)
	default:
		return
	}
	if (last != 0) == (err != nil) {
		return
	}
	select {
	case p.alarms <- err:
	default:
	}
}

// tellAlarms calls Alarm without locks, and not on the goroutine that starts checks, which Alarm
// may need to reach.
func (p *Prober) tellAlarms() {
	for {
		select {
		case err := <-p.alarms:
			if p.opts.Alarm != nil {
				p.opts.Alarm(err)
			}
		case <-p.stopped.Done():
			return
		}
	}
}

// Close ends the checks that are running, which are answered as Skipped, and
// waits for their goroutines. Scripts are not waited for: they belong to their
// executor. Start must not be called afterwards.
func (p *Prober) Close() {
	p.stop()
	p.ended.Wait()
	p.dialer.close()
}

// timedOut is the reason of a check that got no answer in time.
func timedOut(limit time.Duration) string {
	if limit < 100*time.Millisecond {
		return fmt.Sprintf("timed out after %.0f ms", float64(limit)/float64(time.Millisecond))
	}
	return fmt.Sprintf("timed out after %.1f s", limit.Seconds())
}

// failures are the operator's words for errors of a connection.
var failures = map[syscall.Errno]string{
	syscall.ECONNREFUSED: "refused",
	syscall.ECONNRESET:   "reset by the server",
	syscall.ECONNABORTED: "reset by the server",
	syscall.EPIPE:        "reset by the server",
	syscall.ENETUNREACH:  "no route",
	syscall.EHOSTUNREACH: "host unreachable",
	syscall.EHOSTDOWN:    "host down",
	syscall.ENETDOWN:     "network down",
	syscall.EACCES:       "not permitted",
	syscall.EPERM:        "not permitted",
	syscall.EINVAL:       "no route (blackhole)",
}

func failure(errno syscall.Errno, limit time.Duration) string {
	if errno == syscall.ETIMEDOUT {
		return timedOut(limit)
	}
	if s, ok := failures[errno]; ok {
		return s
	}
	return errno.Error()
}

// blaming lists the connect errors that are the target's fault. The last two come from prohibit and
// blackhole routes (fib_props in net/ipv4/fib_semantics.c). As in keepalived, any other error means
// that the check could not run.
var blaming = []syscall.Errno{
	syscall.ENETUNREACH, syscall.EHOSTUNREACH, syscall.ECONNREFUSED, syscall.EHOSTDOWN,
	syscall.ENETDOWN, syscall.ECONNRESET, syscall.ECONNABORTED, syscall.ETIMEDOUT,
	syscall.EACCES, syscall.EINVAL,
}

// notConnected is the outcome of a connection that could not be begun.
func (c *Conn) notConnected(err error) outcome {
	var errno syscall.Errno
	to := c.To.Addr()
	switch errors.As(err, &errno); {
	case !slices.Contains(blaming, errno):
	case errno == syscall.EINVAL && to.Is6() && to.IsLinkLocalUnicast() && zoneID(to.Zone()) == 0 && (c.Via == nil || c.Via.Interface == ""):
		err = fmt.Errorf("%w: a link-local address needs an interface", err)
	case errno != syscall.ECONNREFUSED && c.Via.lost():
		err = fmt.Errorf("%w: %s is not an address of this host", err, c.Via.Source.Addr())
	default:
		return failed(failure(errno, c.Timeout))
	}
	return skipped(fmt.Errorf("connecting: %w", err))
}

// isReset says that a connection that was made is over for the other side.
func isReset(err error) bool {
	return errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.ECONNABORTED) || errors.Is(err, syscall.EPIPE)
}

// starving reports whether an error is a lack of resources on this host.
func starving(err error) bool {
	errno, _ := errors.AsType[syscall.Errno](err)
	return slices.Contains([]syscall.Errno{
		syscall.EMFILE, syscall.ENFILE, syscall.ENOMEM, syscall.ENOBUFS, syscall.ENOSPC, syscall.EAGAIN,
	}, errno)
}

func isTimeout(err error) bool {
	return errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, context.DeadlineExceeded)
}

func isEOF(err error) bool { return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) }

package lab

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/bits"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/lab/script"
)

// ProbeOptions configures a prober.
type ProbeOptions struct {
	Client    *Host
	Interface string        // of the client; default its first
	VIP       netip.Addr    // IPv4
	Interval  time.Duration // default 1 ms
	Live      func(Live)    // called about every LiveEvery, on a goroutine of the prober
	LiveEvery time.Duration // default 100 ms
	// ARPTimeout is how late an ARP reply may be and still count; default 50 ms. An emulated guest
	// needs more, because its kernel defers packets to ksoftirqd while the only CPU is busy.
	ARPTimeout time.Duration
}

// Live is the prober's current view, reported while it runs.
type Live struct {
	At      time.Duration // the time it describes, slightly in the past
	Holders []string      // seen in the last LiveEvery, by ARP
	Reached []string      // seen in the last LiveEvery, by ICMP
}

// Prober finds out every millisecond which hosts hold the address, by ARP, and which host the
// client reaches, by ICMP echo.
//
// The ARP probe has the sender address 0.0.0.0, so that it changes no cache (RFC 5227 section 1.1).
// Its sequence number is in the sender hardware address, so that a reply identifies its probe. The
// echo uses the client's own neighbour cache, as a service's packets would.
//
//	sender (process in the client, SCHED_FIFO where allowed) ── probes ──> its interface
//	receiver <── replies where they enter the switch: which host
//	         <── echo replies where they reach the client
//
// The two share an in-memory table of probes with atomic cells. The sender is a separate process
// with nothing else in its Go runtime. A real-time thread among ordinary ones would wait for locks
// that they hold while waiting for a CPU, which would defeat its priority.
type Prober struct {
	opts    ProbeOptions
	lab     *Lab
	order   []string
	bit     map[string]uint64
	table   *probeTable
	memory  *os.File // backs table
	sender  *Proc
	frames  *frameReader
	frameFD int // in the switch
	echoFD  int // in the client
	mac     net.HardwareAddr
	id      uint16

	quit chan struct{}
	stop func() (Report, error) // calls finish once
	wg   sync.WaitGroup

	mu    sync.Mutex
	marks []Mark
}

// answerWithin is how late a reply may be and still count for its probe. Echoes that waited in the
// client's neighbour queue for a new holder must count as unanswered.
const answerWithin = 50 * time.Millisecond

// proberPriority is a SCHED_FIFO priority, and so above all ordinary threads. Niceness would not
// do, because sched_autogroup makes it meaningless between sessions.
const proberPriority = 5

var probeID atomic.Uint32

// Probe starts a measurement, which ends with Stop, the context, or Close of
// the lab. Hosts added later are not counted.
func (l *Lab) Probe(ctx context.Context, opts ProbeOptions) (*Prober, error) {
	p, err := newProber(l, opts)
	if err != nil {
		return nil, fmt.Errorf("prober: %w", err)
	}
	if err := script.Attempt(func() { p.open(ctx) }); err != nil {
		p.release()
		return nil, fmt.Errorf("prober: %w", err)
	}
	p.wg.Go(p.receive)
	if p.opts.Live != nil {
		p.wg.Go(p.live)
	}
	l.onEnd(ctx, func() { _, _ = p.Stop() })
	return p, nil
}

// maxProbed is the number of bits in the holder sets.
const maxProbed = 64

func newProber(l *Lab, opts ProbeOptions) (*Prober, error) {
	opts.Interval = cmp.Or(opts.Interval, time.Millisecond)
	opts.LiveEvery = cmp.Or(opts.LiveEvery, 100*time.Millisecond)
	opts.ARPTimeout = cmp.Or(opts.ARPTimeout, answerWithin)
	hosts := l.Hosts()
	switch {
	case opts.Client == nil || len(opts.Client.opts.Interfaces) == 0:
		return nil, errors.New("a client with an interface is needed")
	case !opts.VIP.Is4():
		return nil, fmt.Errorf("%s is not an IPv4 address", opts.VIP)
	case len(hosts) > maxProbed:
		return nil, fmt.Errorf("the lab has %d hosts, but the prober supports at most %d", len(hosts), maxProbed)
	case opts.Interval < 100*time.Microsecond:
		return nil, fmt.Errorf("an interval of %s is below 100 µs", opts.Interval)
	}
	if opts.Interface == "" {
		opts.Interface = opts.Client.opts.Interfaces[0].Name
	}
	i, err := opts.Client.ifaceIndex(opts.Interface)
	if err != nil {
		return nil, err
	}
	p := &Prober{
		opts: opts, lab: l, frameFD: -1, echoFD: -1, quit: make(chan struct{}),
		mac: opts.Client.MAC(i), id: uint16(probeID.Add(1)), bit: map[string]uint64{},
	}
	p.stop = sync.OnceValues(p.finish)
	for i, h := range hosts {
		p.order = append(p.order, h.name)
		p.bit[h.name] = 1 << i
	}
	delete(p.bit, opts.Client.name)
	return p, nil
}

func (p *Prober) open(ctx context.Context) {
	var err error
	p.echoFD, err = inNamespace(p.opts.Client, p.openEcho)
	script.Checkf(err, "opening the ICMP socket")
	p.table, p.memory, err = newProbeTable()
	script.Checkf(err, "creating the probe table")
	p.frameFD, err = inNamespace(p.lab.sw, func() (int, error) { return openSniffer(answersFrom(p.opts.VIP)) })
	script.Checkf(err, "opening the sniffer")
	p.frames = newFrameReader(p.lab, p.answer)
	p.startSender(ctx)
}

func (p *Prober) openEcho() (int, error) {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.IPPROTO_ICMP)
	if err != nil {
		return -1, err
	}
	if err := errors.Join(refuse(fd, ^1), enlargeReceiveBuffer(fd)); err != nil {
		unix.Close(fd)
		return -1, err
	}
	return fd, nil
}

// Mark adds an annotation at the current time to the report.
func (p *Prober) Mark(what string) time.Duration {
	now := Now()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.marks = append(p.marks, Mark{now, what})
	return now
}

// Stop ends the measurement and returns its report. Further calls return the same report.
func (p *Prober) Stop() (Report, error) { return p.stop() }

func (p *Prober) finish() (Report, error) {
	p.table.quit.Store(1)
	<-p.sender.Exited() // after the last reply is due, or with its host
	close(p.quit)
	p.wg.Wait()
	lost := droppedFrames(p.frameFD)
	dropped, countErr := socketDrops(p.echoFD)
	report := p.evaluate()
	p.release()
	p.mu.Lock()
	defer p.mu.Unlock()
	report.Lost, report.Marks = lost+dropped, slices.Clone(p.marks)
	return report, errors.Join(p.frames.err, countErr)
}

// socketDrops returns how many packets the kernel has dropped because a socket's buffer was full.
func socketDrops(fd int) (uint32, error) {
	var info [unix.SK_MEMINFO_VARS]uint32
	size := uint32(unsafe.Sizeof(info))
	_, _, errno := unix.Syscall6(unix.SYS_GETSOCKOPT, uintptr(fd), unix.SOL_SOCKET, unix.SO_MEMINFO,
		uintptr(unsafe.Pointer(&info)), uintptr(unsafe.Pointer(&size)), 0)
	if errno != 0 {
		return 0, fmt.Errorf("counting the dropped echo replies: %w", errno)
	}
	return info[unix.SK_MEMINFO_DROPS], nil
}

func (p *Prober) release() {
	for _, fd := range []int{p.frameFD, p.echoFD} {
		if fd >= 0 {
			unix.Close(fd)
		}
	}
	if p.table != nil {
		p.table.unmap()
		p.memory.Close()
	}
}

// answer records which host a reply came from.
func (p *Prober) answer(f Frame) {
	bit := p.bit[f.Host]
	if bit == 0 {
		return
	}
	if a, ok := DecodeARP(f.Bytes); ok {
		if [2]byte(a.TargetMAC) != numberedMAC {
			return // a reply to an ordinary ARP request
		}
		if cell := p.table.find(binary.BigEndian.Uint32(a.TargetMAC[2:6])); cell.inTime(f.At, p.opts.ARPTimeout) {
			cell.holders.Or(bit)
		}
		return
	}
	if packet, ok := decodeIP(f.Bytes); ok {
		if n, ok := p.echoNumber(packet.payload); ok {
			if cell := p.table.find(n); cell.inTime(f.At, answerWithin) {
				cell.answered.Or(bit)
			}
		}
	}
}

// receiveInterval is how often the replies are read. Waking up for each one would cost more than the
// daemons under test, and the kernel has noted their times.
const receiveInterval = 20 * time.Millisecond

// receive records the replies. On a busy machine it can lag seconds behind, so after Stop it reads on
// until the sockets are empty.
func (p *Prober) receive() {
	tick := time.NewTicker(receiveInterval)
	defer tick.Stop()
	buf := make([]byte, 2048)
	for isStopped := false; !isStopped; {
		select {
		case <-p.quit:
			isStopped = true
		case <-tick.C:
		}
		_ = p.frames.drain(p.frameFD) // Stop reports the error
		p.drainEchoes(buf)
	}
}

// drainEchoes records which echo replies have reached the client.
func (p *Prober) drainEchoes(buf []byte) {
	for {
		n, _, err := unix.Recvfrom(p.echoFD, buf, unix.MSG_DONTWAIT)
		if errors.Is(err, unix.EAGAIN) {
			return
		}
		if err != nil || n < 20 {
			continue // EINTR, or an unreachable host reported here
		}
		if header := int(buf[0]&15) * 4; header < n {
			if k, ok := p.echoNumber(buf[header:n]); ok {
				if cell := p.table.find(k); cell != nil {
					cell.delivered.Store(1)
				}
			}
		}
	}
}

// live reports the results of the last period's probes, once their replies are no longer due.
func (p *Prober) live() {
	tick := time.NewTicker(p.opts.LiveEvery)
	defer tick.Stop()
	var from uint32
	for {
		select {
		case <-p.quit:
			return
		case <-tick.C:
		}
		end := Now() - answerWithin - receiveInterval
		var held, reached uint64
		to := from
		for ; to < p.table.sent.Load(); to++ {
			cell := p.table.find(to)
			if time.Duration(cell.sent.Load()) > end {
				break
			}
			held |= cell.holders.Load()
			reached |= cell.reached()
		}
		if to > from {
			p.opts.Live(Live{At: end, Holders: names(p.order, held), Reached: names(p.order, reached)})
		}
		from = to
	}
}

// evaluate merges the probes into a report.
func (p *Prober) evaluate() Report {
	count := p.table.sent.Load()
	r := Report{Probes: int(count), MaxLateness: time.Duration(p.table.lateness.Load())}
	if count == 0 {
		return r
	}
	r.Intervals = p.intervals(count, func(c *probe) uint64 { return c.holders.Load() })
	r.Reached = p.intervals(count, (*probe).reached)
	r.From = r.Intervals[0].From
	r.To = r.Intervals[len(r.Intervals)-1].To
	r.count()
	return r
}

// intervals merges the first count probes into periods with the same set of hosts.
//
// A probe stands for the time until the next one. Nothing is observed while the sender is late, so a
// period without exactly one host ends when the probe that found a single host was due.
func (p *Prober) intervals(count uint32, set func(*probe) uint64) (list []Interval) {
	sent := func(n uint32) time.Duration { return time.Duration(p.table.find(n).sent.Load()) }
	from := sent(0)
	current := set(p.table.find(0))
	for n := uint32(1); n < count; n++ {
		next := set(p.table.find(n))
		if next == current {
			continue
		}
		to := sent(n)
		hasRecovered := bits.OnesCount64(current) != 1 && bits.OnesCount64(next) == 1
		if hasRecovered {
			to = min(to, sent(n-1)+p.opts.Interval)
		}
		list = append(list, Interval{Hosts: names(p.order, current), From: from, To: to})
		from = to
		current = next
	}
	return append(list, Interval{Hosts: names(p.order, current), From: from, To: sent(count-1) + p.opts.Interval})
}

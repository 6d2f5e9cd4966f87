package relay

import (
	"context"
	"errors"
	"maps"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/keepmesh/keepmesh/internal/connsync/conntable"
	"github.com/keepmesh/keepmesh/internal/util/backoff"
	"github.com/keepmesh/keepmesh/internal/util/clock"
	"github.com/keepmesh/keepmesh/internal/util/wakeup"
	"github.com/keepmesh/keepmesh/lvs"
)

const (
	// markerPause is the least time between two bursts. It bounds how long the kernel keeps a
	// client's entry in its buffer.
	markerPause = 100 * time.Millisecond
	// markerPeriod is the longest time between two bursts. The kernel flushes its buffer sooner.
	markerPeriod = 4 * time.Second
	// markerTimeout is how long no marker may return before the path counts as broken.
	markerTimeout = 10 * time.Second
)

// markers keeps the master daemon's buffer full of entries of our own. That daemon holds its buffer
// back for up to 3 s, unless another entry does not fit. A client's entry therefore makes the
// markers return, and the next burst of them pushes that entry out.
//
// A marker is a UDP flow between two loopback sockets. Its entry is fed to the kernel in advance,
// so it needs no virtual service, and one datagram then makes the kernel report it.
type markers struct {
	feed func([]conntable.Entry) error
	due  wakeup.Bell // the buffer may hold a client's entry, or none

	cancel context.CancelFunc // nil until start
	done   chan struct{}

	mu       sync.Mutex
	loopback netip.Addr
	inFlight map[ports]uint64 // the numbers of the last markers
	// sent and seen are the numbers of the newest markers that were sent and have returned. Markers
	// are sent without delay until seen has reached awaited.
	sent, seen, awaited uint64
	seenAt              time.Time     // or the start
	progress            chan struct{} // closed and replaced when seen rises
}

func newMarkers(feed func([]conntable.Entry) error) *markers {
	return &markers{feed: feed, due: wakeup.New(), inFlight: map[ports]uint64{}, awaited: 1, progress: make(chan struct{})}
}

// start sends markers from now on. IPVS sees only the families in which it has a service.
func (m *markers) start(family lvs.Family) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.loopback = netip.AddrFrom4([4]byte{127, 0, 0, 1})
	if family == lvs.IPv6 {
		m.loopback = netip.IPv6Loopback()
	}
	if m.cancel == nil {
		var ctx context.Context
		ctx, m.cancel = context.WithCancel(context.Background())
		m.done, m.seenAt = make(chan struct{}), time.Now()
		go m.run(ctx)
	}
}

func (m *markers) stop() {
	if m.cancel != nil {
		m.cancel()
		<-m.done
	}
}

// ports identify a marker.
type ports struct{ from, to uint16 }

// marker is a flow that has an entry in the kernel.
type marker struct{ from, to *net.UDPConn }

func addressOf(conn *net.UDPConn) netip.AddrPort {
	local, _ := conn.LocalAddr().(*net.UDPAddr)
	return netip.AddrPortFrom(local.AddrPort().Addr().Unmap(), local.AddrPort().Port())
}

// entry returns the marker's entry, with which IPVS leaves its datagram unchanged.
func (k *marker) entry(timeout time.Duration) conntable.Entry {
	f := conntable.Fields{
		Protocol: lvs.UDP, Client: addressOf(k.from), Service: addressOf(k.to), Real: addressOf(k.to),
		Method: lvs.Local, Timeout: timeout,
	}
	return f.Entry()
}

// burst has as many markers as fill the buffer. They share their sockets.
type burst struct {
	sockets []*net.UDPConn
	markers []marker
}

func newBurst(loopback netip.Addr) (*burst, error) {
	const senders = 2
	at := netip.AddrPortFrom(loopback, 0)
	sample := conntable.Fields{Client: at, Service: at, Real: at}
	b := &burst{}
	for len(b.markers) < reportSize/len(sample.Entry()) {
		conn, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(at))
		if err != nil {
			b.close()
			return nil, err
		}
		if len(b.sockets) >= senders {
			for _, from := range b.sockets[:senders] {
				b.markers = append(b.markers, marker{from, conn})
			}
		}
		b.sockets = append(b.sockets, conn)
	}
	return b, nil
}

func (b *burst) entries(timeout time.Duration) (out []conntable.Entry) {
	for _, k := range b.markers {
		out = append(out, k.entry(timeout))
	}
	return out
}

func (b *burst) close() {
	for _, conn := range b.sockets {
		_ = conn.Close()
	}
}

// run ignores errors: they show as markers that do not return.
func (m *markers) run(ctx context.Context) {
	defer close(m.done)
	var used, next *burst
	defer func() { m.retire(used, next) }()
	for retryPause := time.Duration(0); ctx.Err() == nil; {
		m.retire(used)
		used = nil
		if count := m.wanted(next); next == nil || count > 0 {
			used, next = next, m.prepare()
			m.send(used, count)
		}
		clock.Wait(ctx, markerPause)
		wait := markerPeriod
		if m.isAwaited() {
			wait, retryPause = retryPause, backoff.Next(retryPause, time.Millisecond, markerPeriod)
		} else {
			retryPause = 0
		}
		m.due.Wait(ctx, wait)
	}
}

// wanted returns how many markers of a burst are due. Those that have not returned are still in the
// buffer, unless they are overdue.
func (m *markers) wanted(b *burst) int {
	if b == nil {
		return 0
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.seen < m.awaited || time.Since(m.seenAt) >= markerPeriod {
		return len(b.markers)
	}
	return len(b.markers) - int(m.sent-m.seen)
}

// prepare returns nil after an error.
func (m *markers) prepare() *burst {
	m.mu.Lock()
	loopback := m.loopback
	m.mu.Unlock()
	b, err := newBurst(loopback)
	if err != nil {
		return nil
	}
	_ = m.feed(b.entries(markerTimeout))
	return b
}

func (m *markers) send(b *burst, count int) {
	if b == nil {
		return
	}
	const remembered = 512 // markers, for a tap that is behind
	m.mu.Lock()
	for _, k := range b.markers[:count] {
		m.sent++
		m.inFlight[ports{addressOf(k.from).Port(), addressOf(k.to).Port()}] = m.sent
	}
	maps.DeleteFunc(m.inFlight, func(_ ports, number uint64) bool { return number <= m.seen || number+remembered < m.sent })
	m.mu.Unlock()
	for _, k := range b.markers[:count] {
		_, _ = k.from.WriteToUDPAddrPort(nil, addressOf(k.to))
	}
}

// retire makes the kernel forget markers, which would last as long as any UDP flow.
func (m *markers) retire(list ...*burst) {
	for _, b := range list {
		if b != nil {
			_ = m.feed(b.entries(time.Second))
			b.close()
		}
	}
}

// returned records that the tap has received a marker.
func (m *markers) returned(marker ports) {
	m.mu.Lock()
	defer m.mu.Unlock()
	number := m.inFlight[marker]
	if number <= m.seen {
		return
	}
	m.seen, m.seenAt = number, time.Now()
	close(m.progress)
	m.progress = make(chan struct{})
	m.due.Ring()
}

func (m *markers) isAwaited() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.seen < m.awaited
}

// silence returns for how long no marker has returned, and whether any has.
func (m *markers) silence() (d time.Duration, hasReturned bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return time.Since(m.seenAt), m.seen > 0
}

// flush waits for a marker that is sent after the call.
func (m *markers) flush(ctx context.Context) error {
	m.mu.Lock()
	target, hasWorked := m.sent+1, m.seen > 0
	m.awaited = target
	m.mu.Unlock()
	if !hasWorked {
		return ErrStarting
	}
	m.due.Ring()
	for {
		m.mu.Lock()
		seen, progress := m.seen, m.progress
		m.mu.Unlock()
		if seen >= target {
			return nil
		}
		select {
		case <-progress:
		case <-ctx.Done():
			return errors.New("the master sync daemon did not flush its buffer in time")
		}
	}
}
